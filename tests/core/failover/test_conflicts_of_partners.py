"""A server that lacks a lease's record finds its client by a probe, and then meets the partner that granted it."""

from __future__ import annotations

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


@pytest.mark.parametrize(("is_holder", "storing"), [(True, [0, 1]), (False, [])])
def test_a_lease_outlasts_a_conflict_only_if_its_own_client_answered(is_holder, storing):
    lan = ProbedLan()
    lan.partition()
    (client,) = lan.arrive(1, at=1)
    lan.keep_renewing([client], 4 * LEASE_S, at=1)
    lan.responders[lan.held[client]] = mac(client if is_holder else 999)
    lan.arrive(126, at=0)
    assert lan.logged("address-in-use") == {0}
    lan.partition(False)
    lan.run_for(130)
    assert lan.storing(lan.held[client]) == storing
