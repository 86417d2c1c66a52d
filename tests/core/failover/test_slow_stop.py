"""A partner's clean stop hands over before it does anything that takes time for each lease."""

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.failover import supervisor
from support.virtual_lan import VirtualLan


class RecordingLan(VirtualLan):
    def __init__(self):
        self.written_at = []  # the event that caused each write of a running lease on the first server
        super().__init__(lease_time_s=600)
        self.clients = self.arrive(4, at=0)
        self.run_for(20)
        self.written_at = []

    def feed(self, number, event):
        effects = super().feed(number, event)
        if number == 0:
            self.written_at += [event for x in effects if isinstance(x, f.SaveLease) and x.lease.state == "leased"]
        return effects


def stop(lan):
    """Stop the first server, and return how long that takes."""
    began = lan.now
    lan.feed(0, e.Stop())
    while 0 not in lan.stopped:
        lan.run_for(0.1)
    lasted_s = lan.now - began
    lan.run_for(2)
    return lasted_s


def test_the_leases_are_written_again_only_after_the_last_message_has_left():
    lan = RecordingLan()
    stop(lan)
    assert lan.written_at == [e.Exit()] * len(lan.clients)
    assert (lan.logged("peer-stopped"), lan.logged("handover-failed")) == ({1}, set())


def test_a_stop_beside_a_dead_partner_is_quick_and_says_that_it_could_not_hand_over():
    lan = RecordingLan()
    lan.stopped.add(1)
    assert stop(lan) < 2
    assert lan.logged("handover-failed") == {0}


def test_the_second_of_two_servers_to_stop_has_nobody_to_hand_over_to():
    lan = RecordingLan()
    lan.stop(1)
    stop(lan)
    assert not lan.logged("handover-failed")


@pytest.mark.interpreted
@pytest.mark.parametrize(("per_lease_s", "hands_over"), [(supervisor.STOP_S_PER_LEASE, False), (5.0, True)])
def test_a_busy_partner_that_has_answered_gets_time_for_each_lease(monkeypatch, per_lease_s, hands_over):
    monkeypatch.setattr(supervisor, "STOP_S_PER_LEASE", per_lease_s)
    lan = RecordingLan()
    lan.feed(0, e.Stop())
    lan.feed(0, e.Wake())
    lan.run_for(1.5 * lan.delay_s)  # the first answer is on its way
    lan.delay_s = 2.0
    lan.run_for(25)
    assert 0 in lan.stopped
    assert (lan.logged("peer-stopped"), lan.logged("handover-failed")) == (({1}, set()) if hands_over else (set(), {0}))
