"""A server that lacks its partner's leases finds their clients by probing."""

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from support.virtual_lan import LEASE_S, VirtualLan, mac


class ProbedLan(VirtualLan):
    """``responders``: the MAC that answers a probe, by address."""

    def __init__(self):
        self.responders = {}
        super().__init__()

    def _perform(self, number, effect):
        if isinstance(effect, f.ProbeAddress) and effect.address in self.responders:
            self.feed(number, e.AddressProbed(effect.link, effect.address, True, self.responders[effect.address]))
        else:
            super()._perform(number, effect)


@pytest.mark.slow
@pytest.mark.parametrize(("is_holder", "storing"), [(True, [0, 1]), (False, [])])
def test_a_lease_outlasts_a_conflict_only_if_its_own_client_answered(is_holder, storing):
    lan = ProbedLan()
    lan.reconfigure(peer_down_after_s=2 * LEASE_S)
    lan.partition()
    (client,) = lan.arrive(1, at=1)
    lan.keep_renewing([client], 4 * LEASE_S, at=1)
    lan.responders[lan.held[client]] = mac(client if is_holder else 999)
    lan.arrive(126, at=0)
    assert lan.logged("address-in-use") == {0}
    lan.partition(False)
    lan.run_for(130)
    assert lan.storing(lan.held[client]) == storing


@pytest.mark.first_case_quick
@pytest.mark.parametrize("record", ["leased", "expired", "released"])
def test_a_server_that_returns_alone_probes_the_address_of_its_former_client(record):
    lan = ProbedLan()
    (former,) = lan.arrive(1, at=1)
    if record == "released":
        lan.give_back(former, at=1)
    lan.stop(1)
    lan.declare_down(1, at=0)
    lan.run_for(2 * LEASE_S if record == "expired" else 700)
    if record == "leased":
        lan.give_back(former, at=0)
    (holder,) = [client for client in lan.arrive(126, at=0) if lan.held[client] == lan.held[former]]
    lan.responders[lan.held[holder]] = mac(holder)
    lan.kill(0)
    lan.start(1)
    assert lan.reboot([former], at=1) == {0}
    del lan.responders[lan.held[holder]]
    lan.expects_duplicates = True  # the probe was the only protection of the holder
    lan.run_for(110)
    # The released address was among those that the server handed over.
    assert lan.boot(former, at=1) if record == "released" else lan.reboot([former], at=1) != {0}
