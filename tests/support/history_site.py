"""A LAN with lease histories, and the steps of stories about them."""

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.history_lan import EPOCH, POOL, HistoryLan
from support.virtual_lan import FIRST_SERVER, mac

HOUR_S = 3600
NIGHT_S = 12 * HOUR_S
LEASE_S = 600
MOVED = Policy(reservations=(Reservation((mac(1),), address=POOL.prefix + 20),))


class Site(HistoryLan):
    def time(self):
        return EPOCH + self.now

    def start(self, *numbers):
        for number in numbers:
            self.launch(number, self.nodes[number].config)
        self.run_for(30)

    def reboot_servers(self):
        """Boot all servers, whose new rows are then recent."""
        numbers = self.running()
        for number in numbers:
            self.stop(number)
            self.power_on(number)
        self.start(*numbers)

    def lease(self, device, at=None):
        """Let a device get a lease, and return when that was."""
        assert self.boot(device, at) or self.boot(device, at)
        return EPOCH + self.answers[0].at

    def prolong(self, device, at=0):
        assert 0 not in self.renew_by_unicast([device], at)
        return self.time()

    def release_after_a_wait(self, device, at):
        """Give a server a RELEASE that has waited in its socket."""
        options = {c.OPT_MESSAGE_TYPE: bytes((c.RELEASE,))}
        release = Message(chaddr=mac(device).ljust(16, b"\0"), ciaddr=self.held[device], options=options)
        self.feed(at, e.DhcpReceived("client0", release.encode(), 0, FIRST_SERVER + at, waited_s=0.3))
        self.release(self.held[device])

    def periods(self, number, device, *, fields=("began_at", "ended_at")):
        """Return some fields of a device's periods, oldest first, in one list."""
        return [row[field] for row in reversed(self.history(number, mac(device).hex(":"))) for field in fields]

    def alone(self, number):
        """Let the other servers die, so that only one history answers."""
        for other in set(self.running()) - {number}:
            self.crash(other)
        self.run_for(200)
        return number


def about(*times):
    return pytest.approx(list(times), abs=3)
