"""The devices of a rush, against a server that the test plays."""

from itertools import pairwise

import pytest
from bench.device_messages import Answer, Kind, Offer
from bench.devices import RESCAN_S, RFC_2131, RFC_8415, UDHCPC, Devices

from ddhcp.sim.phone_models import ANDROID, IPHONE


class Network:
    """Also the devices' dialect, in which messages are not encoded. ``sent``: (time, name, xid, offer)."""

    relay = 0

    def __init__(self, model, count=1):
        self.is_ipv6 = model is RFC_8415
        self.now, self.sent = 0.0, []
        self.devices = Devices(self, lambda device, message, is_renewal: self.sent.append((self.now, *message)))
        self.all = self.devices.add(count, [model])
        self.restart()

    def discover(self, sender, xid):
        return "discover", xid, None

    def request(self, sender, xid, offer):
        return "request", xid, offer

    def renewal(self, sender, xid, lease):
        return "renewal", xid, lease

    def read(self, payload):
        return payload

    def restart(self):
        self.devices.switch_on(self.all, self.now, 0)
        self.run_for(0)

    def run_for(self, seconds):
        until = self.now + seconds
        while self.devices.deadline() <= until:
            self.now = self.devices.deadline()
            self.devices.run(self.now)
        self.now = until

    def answer(self, kind, xid=None, address=7, preference=0):
        self.devices.hear(Answer(kind, xid or self.sent[-1][2], Offer(address, b"s", preference)), self.now)
        self.run_for(0)

    def names(self):
        return [each[1] for each in self.sent]


@pytest.mark.parametrize(
    ("model", "times", "xids"),
    [
        (ANDROID, [0, 1, 3, 7, 15, 18 + RESCAN_S, 22, 24, 28], [1] * 5 + [2] * 4),
        (UDHCPC, [0, 3, 6, 29], [1, 1, 1, 2]),
    ],
)
def test_an_unanswered_device_starts_over_and_ignores_late_answers(model, times, xids):
    network = Network(model)
    network.run_for(30)
    network.answer(Kind.OFFER, xid=1)
    assert [(at, name, xid) for at, name, xid, _ in network.sent] == [
        (at, "discover", xid) for at, xid in zip(times, xids, strict=True)
    ]


def test_a_plain_client_doubles_its_gaps():
    network = Network(RFC_2131)
    network.run_for(70)
    gaps = [later[0] - earlier[0] for earlier, later in pairwise(network.sent)]
    assert gaps == pytest.approx([4, 8, 16, 32], abs=1)


def test_an_iphone_gathers_offers_and_pauses_after_a_refusal():
    network = Network(IPHONE)
    network.answer(Kind.OFFER)
    network.run_for(1)
    network.answer(Kind.NAK)
    network.run_for(10)
    assert [each[:2] for each in network.sent] == [(0, "discover"), (1, "request"), (11, "discover")]


@pytest.mark.parametrize(("preference", "requests_at"), [(1, 1), (255, 0)])
def test_a_dhcpv6_client_takes_the_most_preferred_server(preference, requests_at):
    network = Network(RFC_8415)
    network.answer(Kind.OFFER, address=7)
    network.answer(Kind.OFFER, address=8, preference=preference)
    network.run_for(1.2)
    at, name, xid, offer = network.sent[1]
    assert (at, name, xid, offer.address) == (pytest.approx(requests_at, abs=0.1), "request", 2, 8)


@pytest.mark.parametrize(("model", "first"), [(ANDROID, "request"), (UDHCPC, "discover")])
def test_a_returning_device_asks_for_its_address_if_it_remembers_that(model, first):
    network = Network(model)
    network.answer(Kind.OFFER)
    network.answer(Kind.ACK)
    assert network.devices.user_of(7) is network.all[0]
    network.restart()
    assert (network.names()[2:], network.devices.user_of(7)) == ([first], None)


def test_duplicates_and_lost_renewals_are_counted():
    network = Network(UDHCPC, 2)
    for xid in (1, 2):
        network.answer(Kind.OFFER, xid)
        network.answer(Kind.ACK, xid)
    for device in network.all:
        network.devices.renew(device, network.now)
    network.run_for(3)
    network.answer(Kind.ACK)
    devices = network.devices
    assert (devices.counts["duplicates"], len(devices.unanswered), devices.slowest_renewal_s) == (1, 1, 3)
