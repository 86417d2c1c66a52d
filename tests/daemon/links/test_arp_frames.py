"""Encoding of ARP probes and parsing of ARP frames, checked against scapy."""

import pytest
from scapy.layers.l2 import ARP, Ether

from ddhcp.daemon.links.arp_probe import own_address_near, parse_sender, probe_frame
from ddhcp.daemon.links.interfaces import Interface

OURS, THEIRS = bytes.fromhex("02000000aa01"), bytes.fromhex("020000000001")
ADDRESS = 0x0A000005


def test_a_probe_has_a_zero_sender_address() -> None:
    """RFC 5227 2.1.1."""
    frame = Ether(probe_frame(OURS, ADDRESS))
    assert (frame.dst, frame.src) == ("ff:ff:ff:ff:ff:ff", OURS.hex(":"))
    assert (frame[ARP].op, frame[ARP].psrc, frame[ARP].pdst) == (1, "0.0.0.0", "10.0.0.5")
    assert (frame[ARP].hwsrc, frame[ARP].hwdst) == (OURS.hex(":"), "00:00:00:00:00:00")


@pytest.mark.parametrize(
    ("target", "sender"), [(ADDRESS, "10.0.0.1"), (0x0A010005, "10.1.0.1"), (0x0A020005, "0.0.0.0")]
)
def test_an_ordinary_request_is_from_the_own_address_in_that_network(target: int, sender: str) -> None:
    interface = Interface("eth0", 2, OURS, 1500, True, (0x0A000001, 24), None, ((0x0A0000FE, 24), (0x0A010001, 16)))
    assert Ether(probe_frame(OURS, target, own_address_near(interface, target)))[ARP].psrc == sender


def arp(**fields: object) -> bytes:
    return bytes(Ether(src=THEIRS.hex(":"), dst=OURS.hex(":")) / ARP(hwsrc=THEIRS.hex(":"), **fields))


@pytest.mark.parametrize(
    ("frame", "user"),
    [
        (arp(op=2, psrc="10.0.0.5", pdst="0.0.0.0"), (ADDRESS, THEIRS)),
        (arp(op=1, psrc="10.0.0.5", pdst="10.0.0.1"), None),
        (arp(op=1, psrc="10.0.0.5", pdst="10.0.0.5"), None),
        (arp(op=1, psrc="0.0.0.0", pdst="10.0.0.5"), None),
        (arp(op=2, psrc="0.0.0.0", pdst="10.0.0.5"), None),
        (arp(op=3, psrc="10.0.0.5", pdst="10.0.0.5"), None),
        (arp(op=2, psrc="10.0.0.5", pdst="0.0.0.0", hwtype=6), None),
        (arp(op=2, psrc="10.0.0.5")[:41], None),
        (b"", None),
    ],
    ids=["reply", "request", "announcement", "probe of another", "reply from nobody", "RARP", "token ring", "cut", ""],
)
def test_the_sender_of_an_arp_frame_is_parsed(frame: bytes, user: tuple[int, bytes] | None) -> None:
    assert parse_sender(frame, OURS) == user


def test_another_servers_probe_is_not_a_conflict() -> None:
    assert parse_sender(probe_frame(THEIRS, ADDRESS), OURS) is None


def test_own_frames_are_ignored() -> None:
    assert parse_sender(probe_frame(OURS, ADDRESS), OURS) is None
