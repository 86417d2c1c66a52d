"""The client identifier (option 61) as binding key, and its echo. Brackets name Kea's equivalent tests."""

import pytest

from ddhcp.core.policy import Policy
from support.segment import SERVER, Segment, address, discover, mac, request


def test_g1_g2_the_client_identifier_takes_precedence_over_chaddr() -> None:
    """D12: same hardware, new identifier."""
    segment = Segment()
    first = segment.lease(1, o61=b"\0a")
    assert segment.lease(1, o61=b"\0b") != first, "two identifiers are two clients"
    assert segment.lease(2, o61=b"\0a") == first, "[changingHWAddress]"


def test_g2_an_identifier_equal_to_the_hardware_address_is_the_same_client() -> None:
    segment = Segment()
    assert segment.lease(1, o61=b"\1" + mac(1)) == segment.lease(1)


def test_g4_ignore_client_id() -> None:
    """A PXE ROM, its loader and the system share one MAC ([ignoreChangingClientId], Q11)."""
    segment = Segment(Policy(ignore_client_id=True))
    assert segment.lease(1, o61=b"\0a") == segment.lease(1, o61=b"\0b") == segment.lease(1)


def test_two_allocations_do_not_overlap() -> None:
    """[twoAllocationsOverlap, oneAllocationOverlap]: one client by identifier, another by hardware address."""
    segment = Segment()
    first = segment.lease(1, o61=b"\0a")
    second = segment.lease(2)
    third = segment.lease(2, o61=b"\0a")
    assert first == third != second


@pytest.mark.parametrize(("echoes", "expected"), [(True, b"\0id"), (False, None)])
def test_c4_the_client_identifier_is_echoed_unless_disabled(echoes: bool, expected: bytes | None) -> None:
    """Old devices refuse an echo of their identifier (RFC 6842 3, Q20)."""
    segment = Segment(Policy(echo_client_id=echoes))
    offer = segment.ask(discover(o61=b"\0id"))
    ack = segment.ask(request(o50=offer.address, o54=SERVER, o61=b"\0id"))
    nak = segment.ask(request(o50=address("192.168.0.1"), o61=b"\0id"))
    assert [x.message.options.get(61) for x in (offer, ack, nak)] == [expected] * 3
    assert 61 not in segment.ask(discover(2)).message.options
