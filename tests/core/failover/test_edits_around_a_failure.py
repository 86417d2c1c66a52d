"""Random edits, restarts and replacements around the loss of a server that has leased unheard give no duplicate.

A history leaves out the combinations of steps that can lead to a situation under "Limits" in
docs/how-to/two-servers.md, also where their timing would be harmless.
"""

import random

import pytest

from ddhcp.core.policy import ClientClass, Policy, Profile, Reservation
from ddhcp.core.pool import Pool
from support.virtual_lan import RANGE_SIZE, VirtualLan, mac

pytestmark = pytest.mark.slow

TIMES_S = (300, 900, 2400, 5000)
IN_CLASS = (1, 2, 3, 4, 5, 900, 901)
NEW = 2


class History:
    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        self.survivor, self.lost = rng.sample((0, 1), 2)
        self.times_s = {"default": rng.choice(TIMES_S), "class": rng.choice(TIMES_S)}
        self.lan = lan = VirtualLan(seed=seed, pool=Pool(0x0A000080, 25, 8), lease_time_s=self.times_s["default"])
        self.clients = lan.arrive(12)
        free = sorted(set(range(0x0A000081, 0x0A0000FF)).difference(lan.held.values()))
        self.hosts = dict(enumerate(rng.sample(free, 6), 900))
        self.steps = []
        self.configure()

    def configure(self):
        profile = Profile(lease_time_s=self.times_s["class"])
        policy = Policy(
            reservations=tuple(Reservation((mac(host),), address=x) for host, x in self.hosts.items()),
            classes=(ClientClass("some", mac_prefixes=tuple(map(mac, IN_CLASS)), profile=profile),),
        )
        self.lan.reconfigure(lease_time_s=self.times_s["default"], policy=policy)
        self.lan.run_for(70)

    def edit(self):
        self.times_s[self.rng.choice(list(self.times_s))] = self.rng.choice(TIMES_S)
        self.configure()

    def serve_together(self):
        self.lan.renew(self.clients)
        for host in list(self.hosts)[::2]:
            self.lan.boot(host)

    def fail(self, how):
        """Let one server serve without the other, and die."""
        lan = self.lan
        {"stop": lan.stop, "crash": lan.kill}.get(how, lambda _: lan.partition())(self.survivor)
        lan.run_for(80 if how == "noticed-cut" else 0)
        lan.renew(self.clients, at=self.lost)
        for host in self.hosts:
            lan.boot(host, at=self.lost)
        assert lan.arrive(10, at=self.lost)
        lan.kill(self.lost)
        lan.partition(False)
        if self.survivor in lan.stopped:
            lan.start(self.survivor)
            lan.run_for(120)

    def unreserve(self):
        self.hosts = {}
        self.configure()

    def reinstall(self):
        self.lan.restart_with_new_disk(self.lost, self.lan.shared_config())

    def come_back(self):
        self.lan.restart(self.lost)
        self.configure()

    def lose_survivor(self):
        self.lan.kill(self.survivor)
        self.lan.declare_down(self.survivor, at=NEW)

    def go_on(self, *, has_served_alone, is_raised_lately):
        """Take one of the steps that are possible now."""
        lan, done = self.lan, set(self.steps)
        actions = {"edit": self.edit, "wait": lambda: lan.run_for(650), "arrive": lambda: lan.arrive(30)}
        is_open = not done & {"retire", "reinstall", "come-back", "lose-survivor"}
        may_start = not (is_raised_lately and "edit" in done)
        offered = {
            "retire": (is_open, lambda: lan.retire(self.lost, at=self.survivor)),
            "come-back": (is_open, self.come_back),
            "reinstall": (is_open and may_start and not has_served_alone and "unreserve" not in done, self.reinstall),
            "unreserve": (self.hosts and "reinstall" not in done, self.unreserve),
            "restart": (may_start, lambda: lan.start(self.rng.choice(lan.running()))),
            "join": (may_start and not done & {"join", "reinstall"}, lan.join),
            "lose-survivor": ("join" in done and self.survivor in lan.running(), self.lose_survivor),
        }
        actions |= {name: action for name, (is_possible, action) in offered.items() if is_possible}
        self.steps.append(self.rng.choice(list(actions)))
        actions[self.steps[-1]]()
        lan.run_for(30)


@pytest.mark.parametrize("seed", range(40))
def test_no_address_is_leased_twice(seed):
    history = History(seed)
    lan, rng = history.lan, history.rng
    how = rng.choice(("cut", "cut", "noticed-cut", "noticed-cut", "stop", "crash"))
    history.serve_together()
    is_raised_lately = how != "cut" and rng.random() < 0.5
    for _ in range(rng.randrange(3)):
        history.edit()
    if not is_raised_lately:
        history.serve_together()
    history.fail(how)
    for _ in range(7):
        history.go_on(has_served_alone=how in ("stop", "crash"), is_raised_lately=is_raised_lately)
    for _ in range(2):
        lan.run_for(500)
        lan.arrive(RANGE_SIZE)
    assert lan.duplicates == [], (how, history.steps)
