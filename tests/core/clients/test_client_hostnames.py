"""The host name stored with a lease, from option 12 or 81."""

from __future__ import annotations

import pytest

from ddhcp.core.effects import SaveLease
from ddhcp.dhcp import constants as c
from support.segment import SERVER, Segment, discover, request


def name_of(segment: Segment) -> bytes:
    (lease,) = segment.node.leases()
    return lease.hostname


@pytest.mark.parametrize(
    ("options", "name"),
    [
        ({"o12": b"web1"}, b"web1"),
        ({"o81": b"\0\0\0web1.example"}, b"web1"),
        ({"o81": b"\5\0\0\4web1\7example\0"}, b"web1"),
        ({"o12": b"old", "o81": b"\4\0\0\3new"}, b"new"),
        ({"o12": b"old", "o81": b"\4\0\0\0"}, b"old"),  # empty FQDN
        ({"o12": b"old", "o81": b"\4\0\0\77"}, b"old"),  # truncated FQDN
        ({}, b""),
    ],
)
def test_the_hostname_comes_from_option_81_or_else_option_12(options: dict[str, bytes], name: bytes) -> None:
    segment = Segment()
    offer = segment.ask(discover(**options))
    assert segment.ask(request(o50=offer.address, o54=SERVER)).kind == c.ACK
    assert name_of(segment) == name, "many clients send a name only in the DISCOVER"


def test_a_changed_hostname_is_stored() -> None:
    segment = Segment()
    segment.lease(1, o12=b"first")
    offer = segment.ask(discover(o81=b"\0\0\0second"))
    assert segment.ask(request(o50=offer.address, o54=SERVER)).kind == c.ACK
    assert name_of(segment) == b"second"
    saved = [effect.lease for effect in segment.effects if isinstance(effect, SaveLease)]
    assert saved[-1].hostname == b"second", "persisted"
