"""Two routers share a VLAN's only address, so the standby serves that subnet only after a failure."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet
from support.virtual_lan import VirtualLan

VLAN, SIZE = 0x0A050000, 100
ROUTER = VLAN + 1


class Routers(VirtualLan):
    """The clients are on the VLAN. The servers are partners through another link."""

    def __init__(self, active, address=ROUTER):
        ranges = (AddressRange(VLAN + 100, VLAN + 99 + SIZE),)
        super().__init__(policy=Policy(subnets=(Subnet(Network(VLAN, 24), "", ranges, (ROUTER,)),)))
        self.activate(active, address)

    def activate(self, number, address=ROUTER):
        self.feed(number, e.ClientLinkUp(e.ClientLink("vlan5", address, 24, self.server_mac(number))))
        self.run_for(30)

    def feed(self, number, event):
        if isinstance(event, e.DhcpReceived) and event.data.startswith(b"\1"):
            event = e.DhcpReceived("vlan5", event.data, event.source, event.destination)
        return super().feed(number, event)

    def free_at(self, number):
        return self.nodes[number]._components.leases.free_in_scope(1)


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("known", [0, 4, 70])
@pytest.mark.parametrize("active", [0, 1])
@pytest.mark.parametrize("end", [Routers.kill, Routers.stop])
def test_the_standby_leases_a_third_of_the_free_addresses(end, active, known):
    lan = Routers(active)
    clients = lan.arrive(known, at=active)
    assert len(clients) == known
    lan.run_for(20)
    end(lan, active)
    lan.activate(1 - active)
    assert 0 not in lan.renew(clients)
    assert len(lan.arrive(SIZE)) >= (SIZE - known) / 3
    assert all(address >> 8 == VLAN >> 8 for address in lan.held.values())
    assert not lan.duplicates


@pytest.mark.first_case_quick
@pytest.mark.parametrize("active", [0, 1])
def test_the_active_router_can_use_the_whole_range(active):
    assert len(Routers(active).arrive(SIZE + 1, at=active)) == SIZE


def test_a_server_that_is_not_the_router_keeps_the_addresses_of_its_own_vlan():
    lan = Routers(0, VLAN + 2)
    assert len(lan.arrive(70, at=0)) == 70
    assert lan.free_at(1) == 0
