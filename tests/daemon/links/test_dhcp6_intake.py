"""What the daemon does with DHCPv6 messages before the node decodes them."""

from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core.events import Dhcp6Received
from ddhcp.daemon.runtime.muted_senders import MutedSenders
from ddhcp.dhcp6 import MAX_RELAYS, Message, Relay
from ddhcp.dhcp6 import constants as c
from ddhcp.dhcp6.summary import link_addresses, summarise


def received(kind: int, client: int, relays: int = 1) -> Dhcp6Received:
    options = {c.OPT_ELAPSED_TIME: bytes(2), c.OPT_CLIENT_ID: client.to_bytes(10, "big")}
    path = [Relay(hops, 1, 2, {c.OPT_INTERFACE_ID: b"port"}) for hops in range(relays)]
    return Dhcp6Received("lan0", Message(kind, 7, options, relays=path).encode(), 1, c.SERVER_PORT, False)


@given(st.integers(0, MAX_RELAYS), st.sampled_from(c.REQUEST_TYPES), st.integers(0, 400))
def test_type_and_client_are_found_behind_relays(relays: int, kind: int, cut: int) -> None:
    data, duid = received(kind, 5, relays).data, (5).to_bytes(10, "big")
    assert summarise(data) == (kind, duid, b"")
    assert link_addresses(data) == [1] * relays
    assert duid.startswith(summarise(data[:cut])[1])


def test_a_fatal_message_mutes_its_client_and_not_its_relay() -> None:
    muted = MutedSenders()
    assert muted.mute(received(c.SOLICIT, 1), 0.0)
    assert muted.is_muted(received(c.REQUEST, 1), 10.0)
    assert not muted.is_muted(received(c.SOLICIT, 2), 10.0)
