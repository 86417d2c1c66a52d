"""A server whose cable loses packets leaves new DHCPv6 clients to its partner."""

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.admission.last_offers import LAST_AFTER_LOSS
from ddhcp.dhcp6 import Message
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import Lan6

COLLECT_S = 1.1  # the longest first timeout of a Solicit (RFC 8415 15, 18.2.1)


class LossyLan(Lan6):
    """A pair in which server ``sick`` loses half of its client messages in the ``lossy_ways``."""

    sick, lossy_ways = 0, ()

    def _loses(self, number, way):
        return number == self.sick and way in self.lossy_ways and self.rng.random() < 0.5

    def feed(self, number, event):
        return [] if isinstance(event, e.Dhcp6Received) and self._loses(number, "in") else super().feed(number, event)

    def _perform(self, number, effect):
        if not (isinstance(effect, f.SendDhcp6) and self._loses(number, "out")):
            super()._perform(number, effect)

    def select(self, *, is_hasty=False):
        """Return the server that a new client selects. Unless it takes the first Advertise, a tie goes to ``sick``."""
        client, began_at = self.client(), self.now
        self.send6(Message(c.SOLICIT, 1, {c.OPT_CLIENT_ID: client.duid}, client.ias), sender_mac=client.mac)
        number, advertise = self.answers6[0]
        if not is_hasty:
            if not any(c.OPT_PREFERENCE in each.options for _, each in self.answers6):
                self.run_for(max(0, began_at + COLLECT_S - self.now))
            number, advertise = max(self.answers6, key=lambda x: (c.OPT_PREFERENCE in x[1].options, x[0] == self.sick))
        client.server_id = advertise.server_id
        client.send(c.REQUEST, advertise.ias)
        self.run_for(2)  # a late Advertise must not reach the next client
        return number

    def selected(self, clients, **manner):
        return {self.select(**manner) for _ in range(clients)}


def with_noticed_loss(sick=0, ways="in"):
    lan = LossyLan(has_ipv4=False)
    lan.sick, lan.lossy_ways = sick, ways.split()
    lan.selected(24)
    return lan


@pytest.mark.first_case_quick
@pytest.mark.parametrize("sick", [0, 1])
@pytest.mark.parametrize("ways", ["in out", "in"])
def test_new_clients_select_the_healthy_server(ways, sick):
    assert with_noticed_loss(sick, ways).selected(24) == {1 - sick}


@pytest.mark.slow
def test_the_server_returns_by_itself_after_the_repair():
    lan = with_noticed_loss()
    lan.lossy_ways = ()
    lan.selected(LAST_AFTER_LOSS)
    assert lan.selected(12) == {0, 1}


def test_no_address_is_set_aside_for_a_client_that_has_selected_the_partner():
    lan = with_noticed_loss()
    lan.lossy_ways = ()
    lan.select()
    assert [(number, answer.kind) for number, answer in lan.answers6] == [(1, c.REPLY)]


def test_only_one_client_waits_for_a_dead_partner():
    lan = with_noticed_loss()
    lan.lossy_ways = ()
    lan.kill(1)
    lan.run_for(30)
    assert lan.client().boot()
    began_at = lan.now
    assert lan.client().boot()
    assert lan.now < began_at + 1


def test_lost_advertises_leave_the_pair_balanced():
    lan = with_noticed_loss(ways="out")
    lan.lossy_ways = ()
    assert lan.selected(12) == {0, 1}


def test_clients_that_ignore_the_preference_are_no_sign_of_loss():
    lan = LossyLan()
    lan.selected(12, is_hasty=True)
    assert lan.selected(12) == {0, 1}
