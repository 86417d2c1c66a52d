"""The host name stored with a lease, from option 12 or 81."""

import pytest

from ddhcp.core.effects import SaveLease
from ddhcp.dhcp import FqdnPolicy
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
        ({"o12": b"cam1\0\xff\x12"}, b"cam1"),
        ({"o81": b"\0\0\0cam1\0\xff\x12"}, b"cam1"),
        ({}, b""),
    ],
)
def test_the_hostname_comes_from_option_81_or_else_option_12(options: dict[str, bytes], name: bytes) -> None:
    segment = Segment()
    offer = segment.ask(discover(**options))
    assert segment.ask(request(o50=offer.address, o54=SERVER)).kind == c.ACK
    assert name_of(segment) == name, "many clients send a name only in the DISCOVER"


@pytest.mark.parametrize(
    ("publishes", "sent", "requested", "reply"),
    [
        (True, b"Ann's iPad", b"\1\x0c", b"anns-ipad"),
        (True, b"PC\0", b"\1\x0c", b"pc\0"),
        (True, b"localhost", b"\1\x0c", None),
        (True, b"pc", b"\1", None),
        (False, b"pc", b"\1\x0c", None),
    ],
)
def test_option_12_gives_the_published_name(
    publishes: bool, sent: bytes, requested: bytes, reply: bytes | None
) -> None:
    segment = Segment(fqdn_policy=FqdnPolicy(publishes=publishes))
    segment.lease(1, o12=sent, o55=requested)
    assert segment.replies[-1].message.options.get(c.OPT_HOSTNAME) == reply


@pytest.mark.parametrize(("name", "gets_a_record"), [(b"DESKTOP-1", True), (b"DESKTOP-1.corp.example", False)])
def test_only_a_client_with_a_domain_is_left_to_register_itself(name: bytes, gets_a_record: bool) -> None:
    policy = FqdnPolicy(forward=True, reverse=True)
    segment = Segment(fqdn_policy=policy)
    segment.lease(1, o81=b"\0\0\0" + name)
    (lease,) = segment.node.leases()
    assert policy.updates(lease.fqdn_flags) == (gets_a_record, True)


def test_a_changed_hostname_is_stored() -> None:
    segment = Segment()
    segment.lease(1, o12=b"first")
    offer = segment.ask(discover(o81=b"\0\0\0second"))
    assert segment.ask(request(o50=offer.address, o54=SERVER)).kind == c.ACK
    assert name_of(segment) == b"second"
    saved = [effect.lease for effect in segment.effects if isinstance(effect, SaveLease)]
    assert saved[-1].hostname == b"second", "persisted"
