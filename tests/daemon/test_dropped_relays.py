"""Which relay agents count as in use, and when an edit drops one."""

from types import SimpleNamespace

import pytest

from ddhcp.core.events import ClientLink
from ddhcp.core.policy import Network, Policy, Subnet6
from ddhcp.core.state.arrivals import Arrivals
from ddhcp.daemon.dropped_relays import RelayInUse, dropped_relays, relays_in_use
from support.dhcp6 import address, prefix

OLD, NEW, TWIN, ON_LINK = 0x0A050001, 0x0A050002, 0x0A050003, 0x0A000009


def test_only_a_subnets_latest_relays_are_in_use() -> None:
    arrivals = Arrivals()
    for subnet, relay, at in ((5, OLD, 10), (5, NEW, 50), (5, TWIN, 50.5), (0, ON_LINK, 50)):
        arrivals.note_relayed(subnet, relay, at)
    links = [ClientLink("eth0", 0x0A000002, 24, bytes(6))]
    decisions = SimpleNamespace(arrivals=arrivals, arrivals6=Arrivals())
    node = SimpleNamespace(decisions=decisions, client_links=lambda: (links, []))
    assert [each.address for each in relays_in_use(node, 60)] == [NEW, TWIN]


def ipv4(*relays: int) -> Policy:
    return Policy(relays=tuple(Network(each) for each in relays))


def ipv6(*relays: str) -> Policy:
    return Policy(subnets6=(Subnet6(prefix("2001:db8:5::/64"), relays=tuple(map(prefix, relays))),))


@pytest.mark.parametrize(
    ("before", "after", "count"),
    [
        (ipv4(OLD), ipv4(NEW), 1),
        (ipv4(OLD), ipv4(OLD, NEW), 0),
        (ipv4(NEW), ipv4(TWIN), 0),
        (ipv6(), ipv6("2001:db8:5::2/128"), 1),
        (ipv6("2001:db8:5::1/128"), ipv6(), 0),
    ],
)
def test_an_edit_drops_a_relay(before: Policy, after: Policy, count: int) -> None:
    in_use = [RelayInUse(OLD, is_ipv6=False, ago_s=5), RelayInUse(address("2001:db8:5::1"), is_ipv6=True, ago_s=5)]
    assert len(list(dropped_relays(before, after, in_use))) == count
