"""Random days of a LAN, during and after which each server's history must match what the devices were told."""

import heapq
import math
import random
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from itertools import count

import pytest

from ddhcp.core import dotted
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import constants as c
from support.history_judge import Cut, Holding, Judge, Message, Run
from support.history_lan import DAY_S, EPOCH, POOL, RETENTION_S, HistoryLan
from support.repetitions import repeated_after
from support.seeds import SEED
from support.virtual_lan import FIRST_SERVER, mac

HOUR_S = 3600
LEASE_TIMES_S = (300, 1800, HOUR_S, HOUR_S, 4 * HOUR_S, DAY_S)
RESIDENTS = 4
PHONE = Reservation(address=POOL.prefix + 20, hostnames=(b"phone",))


@dataclass
class Device:
    number: int
    pause_s: float = 3  # after an answer, for that of another server
    address: int = 0
    server: int = 0
    holding: Holding | None = None


class Story:
    """Devices, mishaps and queries, all drawn from one seed."""

    def __init__(self, lan, rng):
        self.lan = lan
        self.rng = rng
        self.judge = Judge(lan.skew_s)
        self._calm_s = rng.choice([2, 6, 18]) * HOUR_S  # the longest time without a mishap
        self.config = lan.nodes[0].config
        self.servers = lan.running()  # those that have not been replaced
        self.log = []  # the mishaps, for the report of a failure
        self._agenda = []
        self._order = count()
        self._numbers = count(1)
        self._phones = [Device(next(self._numbers)) for _ in range(3)]  # one phone, under each of its MAC addresses
        lan.sent_names = {phone.number: PHONE.hostnames[0] for phone in self._phones}
        self._runs = {}
        self._busy = set()  # the servers in the middle of a mishap
        self._cut_off = None
        for number in self.servers:
            self._note_start(number)

    def play(self, seconds):
        until = self.lan.now + seconds
        for _ in range(RESIDENTS):
            self._begin(self._life(math.inf), self.rng.uniform(0, 600))
        for thread in (self._visitors(), self._phone(), self._mishaps(), self._queries()):
            self._begin(thread)
        while self._agenda[0][0] < until:
            at, _, thread = heapq.heappop(self._agenda)
            self.lan.run_until(max(at, self.lan.now))
            if (wait_s := next(thread, None)) is not None:
                self._begin(thread, wait_s)
        self._heal()
        for number in self.lan.running():
            self.lan.set_clock(number)
            self.lan.set_retention(number, RETENTION_S)  # a replacement may have just started
        self.lan.run_for(150)
        self._ask()
        for number in self.lan.running():
            self._halt(number, self.lan.crash)
        for number in self.servers:  # each must also answer alone
            self.lan.set_clock(number)
            self._launch(number)
            self.lan.run_for(30)
            self._ask()
            self._halt(number, self.lan.crash)

    def _begin(self, thread, after_s=0.0):
        """Run a generator that yields the seconds until its next step."""
        heapq.heappush(self._agenda, (self.lan.now + after_s, next(self._order), thread))

    def _span_s(self, shortest, longest):
        return shortest * (longest / shortest) ** self.rng.random()

    @property
    def _time(self):
        return EPOCH + self.lan.now

    # --- devices ------------------------------------------------------------------------------------

    def _visitors(self):
        while True:
            yield self._span_s(300, 4 * HOUR_S)
            self._begin(self._life(self._time + self._span_s(60, 6 * HOUR_S)))

    def _life(self, leaves_at):
        device = Device(next(self._numbers))
        while self._time < leaves_at:
            yield from self._stay(device, min(leaves_at, self._time + self._span_s(600, DAY_S)))
            if self._has_lease(device) and self.rng.random() < 0.3:
                self._release(device)
            yield self._span_s(10, 12 * HOUR_S)  # asleep, or away

    def _phone(self):
        """A phone whose name keeps its address. It changes its MAC address, or starts over, also within a second."""
        while True:
            for _ in range(self.rng.randint(1, 4)):
                device = self.rng.choice(self._phones)
                device.pause_s = self._span_s(0.01, 3)
                if self._has_lease(device):
                    self._release(device)
                self._discover(device)
            device.pause_s = 3
            yield from self._stay(device, self._time + self._span_s(60, 2 * HOUR_S))
            yield self._span_s(1, HOUR_S)

    def _stay(self, device, until):
        """Get a lease and keep it, with the timers of RFC 2131."""
        if self._has_lease(device):
            self._request(device, options=[(50, device.address)])
        while self._time < until:
            if not self._has_lease(device):
                self._discover(device)
            wait_s = (device.holding.ends_at - self._time) / 2 if self._has_lease(device) else 300
            yield min(max(60, wait_s), max(0.0, until - self._time))
            if self._has_lease(device) and self._time < until:
                renew = partial(self._request, device, ciaddr=device.address)
                if not renew(at=device.server, to=FIRST_SERVER + device.server) and self.rng.random() < 0.5:
                    renew()

    def _discover(self, device):
        offer = self.lan.exchange(c.DISCOVER, device.number)
        if offer is not None:
            self._request(device, options=[(50, offer.yiaddr), (54, offer.server_identifier)])

    def _has_lease(self, device):
        return device.holding is not None and device.holding.ends_at > self._time

    def _request(self, device, **fields):
        """Send a REQUEST, and obey the first answer. Returns whether there was one."""
        if device in self._phones:
            self.lan.release(PHONE.address)  # so that its next MAC address is no second client
        first = self.lan.exchange(c.REQUEST, device.number, **fields)
        if first is None:
            return False
        self.lan.run_for(device.pause_s)
        answers = [each for each in self.lan.answers if each.message.xid == first.xid]
        at = EPOCH + answers[0].at
        if device.holding is not None and (first.yiaddr != device.address or device.holding.ends_at <= at):
            device.holding.ends_at = min(device.holding.ends_at, at)
            device.holding = None
            self.lan.release(device.address)
        if first.message_type == c.ACK:
            for former in self._phones if device in self._phones else ():
                if former is not device and former.holding is not None and former.address == first.yiaddr:
                    former.holding.ends_at = min(former.holding.ends_at, at)
            device.holding = device.holding or Holding(0)
            device.holding.ends_at = at + first.lease_time_s
            device.address, device.server = first.yiaddr, answers[0].node
        for each in answers:
            if each.message.message_type == c.ACK:
                at = EPOCH + each.at
                until = at + each.message.lease_time_s
                self._tell(device, each.message.yiaddr, each.node, at, until, device.holding or Holding(at))
        return True

    def _release(self, device):
        device.holding.ends_at = self._time
        if device.server not in self.lan.stopped:
            self._tell(device, device.address, device.server, self._time, self._time, None)
        server = FIRST_SERVER + device.server
        self.lan.send(c.RELEASE, device.number, device.server, ciaddr=device.address, options=[(54, server)])
        self.lan.release(device.address)
        self.lan.run_for(device.pause_s)

    def _tell(self, device, address, number, *details):
        message = Message(mac(device.number).hex(":").upper(), self.lan.machines[number], f"server{number}", *details)
        self.judge.messages[dotted(address)].append(message)

    # --- servers ------------------------------------------------------------------------------------

    def _mishaps(self):
        while True:
            yield self._span_s(120, self._calm_s)
            free = [number for number in self.servers if number not in self._busy]
            kind = self.rng.choice([self._restart, self._power_cut, self._power_cut, self._replace, self._cut, None])
            if kind is None:
                self._change_lease_time()
            elif kind == self._replace:
                if len(free) > 1 and not self._busy and self._cut_off is None:
                    self._begin(self._occupying(free, self._replace(self.rng.choice(free))))
            elif kind == self._cut:
                if len(self.servers) > 1 and self._cut_off is None:
                    self._begin(self._cut(self.rng.choice(self.servers)))
            elif free:
                off_s = self._span_s(2, 12 * HOUR_S)
                for number in free if self.rng.random() < 0.4 else [self.rng.choice(free)]:
                    self._begin(self._occupying([number], kind(number, off_s + self.rng.uniform(0, 60))))

    def _occupying(self, numbers, mishap):
        self._busy.update(numbers)
        yield from mishap
        self._busy.difference_update(numbers)

    def _change_lease_time(self):
        self.config = replace(self.config, lease_time_s=self.rng.choice(LEASE_TIMES_S))
        self._note(f"lease time {self.config.lease_time_s}")
        self.lan.set_lease_time(self.config.lease_time_s)

    def _cut(self, number):
        """Cut a server off from the others. The devices still reach all."""
        self._note(f"server {number} is cut off")
        self._cut_off = Cut(self.lan.machines[number], self._time)
        self.judge.cuts.append(self._cut_off)
        self.lan.cut = lambda sender, receiver: number in (sender, receiver)
        yield self._span_s(5, 6 * HOUR_S)
        self._heal()

    def _heal(self):
        if self._cut_off is not None:
            self._note("the cut is healed")
            self._cut_off.ended_at, self._cut_off = self._time, None
            self.lan.partition(False)

    def _restart(self, number, off_s):
        self._halt(number, self.rng.choice([self.lan.stop, self.lan.crash]))
        yield off_s
        self._launch(number)

    def _power_cut(self, number, off_s):
        self._halt(number, self.lan.crash)
        yield off_s
        # A board without a battery resumes at the time that it saved last, or in 1970.
        error_s = self.rng.choice([0, -off_s - self.rng.uniform(0, HOUR_S), -off_s, 20 - self._time])
        self._note(f"server {number} boots with a clock error of {error_s:.0f} s")
        self.lan.power_on(number, error_s)
        self._launch(number)
        yield self._span_s(5, 3 * HOUR_S)
        if self.rng.random() < 0.3:
            self._halt(number, self.rng.choice([self.lan.stop, self.lan.crash]))
            self._begin(self._setting_clock(number), self.rng.uniform(0, 60))
            yield 30
            self._launch(number)
            yield 30
        else:
            yield from self._setting_clock(number)
        yield 5

    def _setting_clock(self, number):
        self._note(f"server {number} sets its clock")
        self.lan.set_clock(number)
        yield 0

    def _replace(self, old):
        """Let a server die. Its successor has the same address, or else it is retired."""
        self._halt(old, self.lan.crash)
        self.servers.remove(old)
        yield self._span_s(120, 3 * HOUR_S)
        new = old
        if self.rng.random() < 0.5:
            new = len(self.lan.nodes)
            self.lan.retire(old, at=self.servers[0])
        self._note(f"server {new} replaces server {old}")
        self.servers.append(new)
        self.lan.new_machine(new, self._span_s(60, 2 * DAY_S))
        self._busy.add(new)
        self._launch(new, retention_s=0)
        yield self._span_s(0.1, 20)  # until it has the shared configuration
        self.lan.set_retention(new, RETENTION_S)
        yield 1
        self._busy.discard(new)

    def _halt(self, number, how):
        self._note(f"server {number}: {how.__name__}")
        self._runs[number].ended_at = self._time
        how(number)

    def _launch(self, number, **settings):
        self._note(f"server {number} starts")
        self.lan.launch(number, replace(self.config, name=f"server{number}"), **settings)
        self._note_start(number)

    def _note_start(self, number):
        self._runs[number] = Run(self.lan.machines[number], self._time)
        self.judge.runs.append(self._runs[number])

    def _note(self, text):
        self.log.append(f"{self._time:.0f} {text}")

    # --- queries ------------------------------------------------------------------------------------

    def _queries(self):
        while True:
            yield self._span_s(600, 8 * HOUR_S)
            if not any(self.lan.machines[number].error_s for number in self.lan.running()):
                self.lan.run_for(2)
                self._ask()

    def _ask(self):
        """Ask each running server about each address, about one moment of it, and about one of its devices."""
        for number in self.lan.running():
            for address, messages in list(self.judge.messages.items()):
                message = self.rng.choice(messages)
                at = int(min(self._time, self.rng.uniform(message.at - 600, message.until + 2 * HOUR_S)))
                self._check(number, address, address=address)
                self._check(number, address, address=address, at=at)
                self._check(number, message.mac, mac=message.mac)

    def _check(self, number, subject, **query):
        now = self._time
        periods = self.lan.history(number, subject, query.get("at"))
        try:
            self.judge.check(self.lan.machines[number], now, periods, **query)
        except AssertionError as error:
            error.add_note("\n".join([f"server {number} was asked for {query}, after:", *self.log]))
            raise


def play(seed, directory, patch, seconds):
    rng = random.Random(seed)
    settings = {"lease_time_s": rng.choice(LEASE_TIMES_S), "policy": Policy(reservations=(PHONE,))}
    lan = HistoryLan(
        directory, patch, rng.choice([1, 2, 2, 3, 3]), seed=seed, skew_s=rng.choice([0.01, 0.5]), **settings
    )
    lan.jitter_s = rng.choice([0.001, 0.05])
    with closing(lan):
        story = Story(lan, rng)
        story.play(seconds)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("story", repeated_after(3, [(5, 2), (0, 6), (5, 6), (10, 6)]), ids=str)
def test_each_servers_history_matches_what_the_devices_were_told(story, tmp_path, monkeypatch):
    number, hours = story
    play(1000 * int(SEED) + number, tmp_path, monkeypatch, hours * HOUR_S)


@pytest.mark.slow
def test_the_history_stays_true_for_a_day_that_is_cheap_to_play(tmp_path, monkeypatch):
    play(77301033, tmp_path, monkeypatch, DAY_S)


@pytest.mark.repetition
@pytest.mark.parametrize("number", range(20, 40))
def test_the_history_stays_true_for_days(number, tmp_path, monkeypatch):
    play(1000 * int(SEED) + number, tmp_path, monkeypatch, 36 * HOUR_S)


@pytest.mark.slow
@pytest.mark.repetition
def test_a_partners_grant_before_its_crash_does_not_hide_a_later_and_shorter_one(tmp_path, monkeypatch):
    play(4711038, tmp_path, monkeypatch, 28 * HOUR_S)
