"""Packet sockets (packet(7)) that copy a few kinds of IP frames, selected in the kernel by classic BPF."""

from __future__ import annotations

import contextlib
import socket
import struct
from collections.abc import Sequence
from typing import Final

from . import mmsg

Test = tuple[int, int, int, bool]  # a load instruction, its offset, a value, and whether the two must be equal

BYTE: Final = 0x30  # BPF_LD | BPF_ABS, with BPF_B, BPF_H and BPF_W
HALF: Final = 0x28
WORD: Final = 0x20
_JUMP_IF_EQUAL: Final = 0x15
_JUMP_IF_SAME: Final = 0x1D  # as the index register
_TO_INDEX: Final = 0x07
_SOURCE_MAC_AT: Final = 0xFFE00000 + 6  # SKF_LL_OFF: the link layer's header
_JUMP_IF_SET: Final = 0x45
_RETURN: Final = 0x06
_ANCILLARY: Final = 0xFFFFF000  # SKF_AD_OFF: what the kernel knows about a frame
_PROTOCOL_AT: Final = _ANCILLARY
_VLAN_TAG_AT: Final = _ANCILLARY + 44
_HAS_VLAN_TAG_AT: Final = _ANCILLARY + 48
_VLAN_ID: Final = 0xFFF
_INSTRUCTION: Final = struct.Struct("@HBBI")  # struct sock_filter
_PROGRAM: Final = struct.Struct("@HP")  # struct sock_fprog
_SO_ATTACH_FILTER: Final = 26
_SOL_PACKET: Final = 263
_PACKET_IGNORE_OUTGOING: Final = 23
_ETH_P_ALL: Final = 3
ETH_P_IPV6: Final = 0x86DD
NEXT_HEADER_AT: Final = 6  # in the IPv6 header
PAYLOAD_AT: Final = 40


def open_tap(
    name: str,
    tests: Sequence[Test],
    size: int,
    *,
    sees_outgoing: bool,
    protocol: int = ETH_P_IPV6,
    unless_source_at: int = 0,
) -> socket.socket:
    """Open a socket for the first ``size`` bytes of the IP packets on an interface that pass all ``tests``.

    The socket is bound to all protocols, because only such sockets get a frame before the IPv6 stack does. With
    ``unless_source_at``, a packet is dropped if the six bytes at that offset equal the frame's source MAC address.
    Raises OSError.
    """
    tap = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, 0)  # deaf until it is bound
    try:
        code = _compile([(WORD, _PROTOCOL_AT, protocol, True), *tests], size, unless_source_at)
        _handle, address = mmsg.pin(code)
        tap.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, _PROGRAM.pack(len(code) // _INSTRUCTION.size, address))
        if not sees_outgoing:
            with contextlib.suppress(OSError):  # Linux 4.20; it only saves time
                tap.setsockopt(_SOL_PACKET, _PACKET_IGNORE_OUTGOING, 1)
        tap.bind((name, _ETH_P_ALL))
    except OSError:
        tap.close()
        raise
    return tap


def _load_both(load: int, one: int, other: int) -> list[tuple[int, int, int, int]]:
    return [(load, 0, 0, one), (_TO_INDEX, 0, 0, 0), (load, 0, 0, other)]


def _compile(tests: Sequence[Test], size: int, unless_source_at: int) -> bytearray:
    """Return the BPF program for ``tests``. It also drops VLAN-tagged frames, which belong to other links."""
    program = [(WORD, 0, 0, _HAS_VLAN_TAG_AT), (_JUMP_IF_EQUAL, 2, 0, 0), (WORD, 0, 0, _VLAN_TAG_AT)]
    program += [(_JUMP_IF_SET, 1, 0, _VLAN_ID), (_RETURN, 0, 0, size), (_RETURN, 0, 0, 0)]
    if unless_source_at:
        to_drop = len(program) - 1
        tail = [*_load_both(HALF, _SOURCE_MAC_AT + 4, unless_source_at + 4), (_JUMP_IF_SAME, to_drop, 0, 0)]
        program[:0] = [*_load_both(WORD, _SOURCE_MAC_AT, unless_source_at), (_JUMP_IF_SAME, 0, len(tail), 0), *tail]
    for load, offset, value, is_equal in reversed(tests):
        to_drop = len(program) - 1
        program[:0] = [(load, 0, 0, offset), (_JUMP_IF_EQUAL, to_drop * (not is_equal), to_drop * is_equal, value)]
    return bytearray(b"".join(_INSTRUCTION.pack(*instruction) for instruction in program))
