"""Send and receive batches of datagrams with one system call."""

from __future__ import annotations

import errno
import mmap
import os
import socket
import struct
from collections.abc import Callable
from typing import Any, Final

from . import mmsg

# Of a received message: bytes of control data, flags, bytes of payload.
_RECEIVED: Final = struct.Struct(
    f"@{mmsg.CONTROL_SIZE_AT}xNi{mmsg.LENGTH_AT - mmsg.FLAGS_AT - 4}xI{mmsg.MESSAGE_SIZE - mmsg.LENGTH_AT - 4}x"
)

SO_TIMESTAMPNS: Final = 35  # <asm-generic/socket.h>: wall-clock receive timestamps
HEADER: Final = struct.Struct("@Nii")  # struct cmsghdr: size, level and type of a piece of control data
STAMP: Final = struct.Struct(f"@{HEADER.size}sll")  # cmsghdr, then struct timespec
_STAMP_HEADER: Final = HEADER.pack(STAMP.size, int(socket.SOL_SOCKET), SO_TIMESTAMPNS)


def enable_timestamps(sock: socket.socket) -> None:
    """Enable receive timestamps.

    Where they are unsupported, as in some sandboxes, queueing delays read as 0. Raises OSError for a broken socket.
    """
    try:
        sock.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMPNS, 1)
    except OSError as error:
        if error.errno != errno.ENOPROTOOPT:
            raise


def queueing_delay_s(header: bytes, seconds: int, nanoseconds: int, wall_now: float) -> float:
    """Return a datagram's queueing delay from its timestamp, or 0 without one.

    A wall clock step can make queued datagrams look late, which is no worse than losing them.
    """
    if header != _STAMP_HEADER:
        return 0.0
    late_s = wall_now - (seconds + nanoseconds / 1e9)
    return late_s if late_s > 0.0 else 0.0


class Slots:
    """Preallocated recvmmsg and sendmmsg buffers for ``count`` messages.

    Message i has ``size`` bytes of ``payload`` from i × ``size`` on, ``name_size`` of ``names`` for its address, and
    ``control_size`` of ``control``.
    """

    def __init__(self, count: int, size: int, name_size: int = 0, control_size: int = 0) -> None:
        self.count = count
        self.size = size
        # Unlike a bytearray, an mmap uses no memory for pages that are never touched.
        self.payload = memoryview(mmap.mmap(-1, count * size, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS))
        self.names = bytearray(count * name_size)
        self.control = bytearray(count * control_size)
        self._headers = bytearray(count * mmsg.MESSAGE_SIZE)
        self._parts = bytearray(count * mmsg.IOVEC_SIZE)
        # An exported buffer cannot be reallocated.
        payload = mmsg.pin(self.payload)
        names, control, headers, parts = map(mmsg.pin, (self.names, self.control, self._headers, self._parts))
        self._pins = (payload, names, control, headers, parts)
        self._address = headers[1]
        mmsg.init_headers(
            self._headers, self._parts, count, (payload[1], size), (names[1], name_size), (control[1], control_size)
        )
        self._pristine = bytes(self._headers)
        self._sizes = memoryview(self._parts).cast("P")  # base and size in turn
        self._lengths = [size] * count

    def receive(self, descriptor: int) -> list[tuple[int, int, int]]:
        """Receive up to ``count`` messages, and return (control size, flags, length) for each. Raises OSError."""
        self._headers[:] = self._pristine  # the kernel has overwritten the sizes of names and control data
        count = mmsg.receive(descriptor, self._address, self.count)
        return list(_RECEIVED.iter_unpack(memoryview(self._headers)[: count * mmsg.MESSAGE_SIZE])) if count else []

    def socket_addresses(self, count: int, form: struct.Struct) -> list[tuple[Any, ...]]:
        """Unpack the first ``count`` socket addresses with ``form``, whose size must be ``name_size``."""
        return list(form.iter_unpack(memoryview(self.names)[: count * form.size])) if count else []

    def ancillary_data(self, count: int, form: struct.Struct) -> list[tuple[Any, ...]]:
        """Unpack the first ``count`` messages' ancillary data with ``form``, whose size must be ``control_size``.

        Bytes beyond the received length are stale.
        """
        return list(form.iter_unpack(memoryview(self.control)[: count * form.size])) if count else []

    def fill(self, index: int, payload: bytes) -> None:
        """Copy ``payload`` (at most ``size`` bytes) into datagram buffer ``index``."""
        start, length = index * self.size, len(payload)
        self.payload[start : start + length] = payload
        if self._lengths[index] != length:  # most replies are as long as the one before
            self._lengths[index] = length
            self._sizes[2 * index + 1] = length

    def payload_of(self, index: int) -> bytes:
        """Return the payload that :meth:`fill` stored in datagram buffer ``index``."""
        start = index * self.size
        return bytes(self.payload[start : start + self._lengths[index]])

    def send(self, descriptor: int, first: int, end: int) -> int:
        """Send datagram buffers ``first`` to ``end`` (exclusive), and return the number sent.

        Raises OSError if the first fails.
        """
        return mmsg.send(descriptor, self._address + first * mmsg.MESSAGE_SIZE, end - first)


class SendQueue:
    """Batches outgoing datagrams for one socket, all with the same ``control`` data.

    ``fallback(payload, address)`` is the fallback for a failed send, and returns whether it succeeded.
    """

    def __init__(
        self,
        sock: socket.socket,
        count: int,
        size: int,
        name_size: int = 0,
        control_size: int = 0,
        fallback: Callable[[bytes, bytes], bool] = lambda payload, name: False,
    ) -> None:
        self._socket = sock
        self._descriptor = sock.fileno()
        self._slots = Slots(count, size, name_size, control_size)
        self._name_size = name_size
        self._fallback = fallback
        self._waiting = 0
        self._errors: list[OSError] = []

    def set_control(self, control: bytes) -> None:
        """Set the ancillary data (at most ``control_size`` bytes) for subsequent datagrams."""
        self.send_waiting()
        slots = self._slots
        slots.control[:] = control.ljust(len(slots.control) // slots.count, b"\0") * slots.count

    def add(self, payload: bytes, name: bytes = b"") -> None:
        """Queue ``payload`` for the socket address ``name``. Raises OSError if it is longer than ``size``."""
        slots, index = self._slots, self._waiting
        if len(payload) > slots.size:
            raise OSError(errno.EMSGSIZE, os.strerror(errno.EMSGSIZE))
        slots.fill(index, payload)
        if name:
            slots.names[index * self._name_size : (index + 1) * self._name_size] = name
        self._waiting += 1
        if self._waiting == slots.count:
            self.send_waiting()

    def flush(self) -> list[OSError]:
        """Send the queued datagrams, and return one error per datagram lost since the last flush."""
        if self._waiting:
            self.send_waiting()
        if not self._errors:
            return []
        errors, self._errors = self._errors, []
        return errors

    def send_waiting(self) -> None:
        """Send the queued datagrams, keeping errors for :meth:`flush`."""
        first, end, self._waiting = 0, self._waiting, 0
        while first < end:
            try:
                first += self._slots.send(self._descriptor, first, end)
            except OSError as error:
                name = bytes(self._slots.names[first * self._name_size : (first + 1) * self._name_size])
                if not self._fallback(self._slots.payload_of(first), name):
                    self._errors.append(error)
                first += 1  # skip the failed datagram
