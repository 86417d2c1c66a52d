"""Random edits, restarts and replacements around the loss of a server that has leased unheard give no duplicate.

A history leaves out one situation under "Limits" in failover.md: a server that starts alone with a stale or empty
store. DDHCP_HISTORY_SEEDS=FIRST-LAST selects other seeds.
"""

import os
import random

import pytest

from ddhcp.core.policy import ClientClass, Policy, Profile, Reservation
from ddhcp.core.pool import Pool
from support.virtual_lan import RANGE_SIZE, VirtualLan, mac

pytestmark = pytest.mark.slow

TIMES_S = (300, 900, 2400, 5000)
IN_CLASS = (1, 2, 3, 4, 5, 900, 901)
LEAD_TIMES_S = (120, 600, 1500)
NEW = 2
EARLY_CONSENT = 12168  # the seed in which a new disk consents to a claim before it is told of its loss
FIRST_SEED, LAST_SEED = map(int, os.environ.get("DDHCP_HISTORY_SEEDS", "0-39").split("-"))


class History:
    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        self.survivor, self.lost = rng.sample((0, 1), 2)
        self.times_s = {kind: rng.choice(TIMES_S) for kind in ("default", "class", "host")}
        self.lan = lan = VirtualLan(seed=seed, pool=Pool(0x0A000080, 25, 8), lease_time_s=self.times_s["default"])
        self.clients = lan.arrive(12)
        free = sorted(set(range(0x0A000081, 0x0A0000FF)).difference(lan.held.values()))
        self.hosts = dict(enumerate(rng.sample(free, 6), 900))
        self.steps = []
        self.configure()

    def configure(self):
        profile = Profile(lease_time_s=self.times_s["class"])
        own = {902: Profile(lease_time_s=self.times_s["host"]), 903: Profile(lease_time_s=self.times_s["host"])}
        policy = Policy(
            reservations=tuple(
                Reservation((mac(host),), address=x, profile=own.get(host, Profile())) for host, x in self.hosts.items()
            ),
            classes=(ClientClass("some", mac_prefixes=tuple(map(mac, IN_CLASS)), profile=profile),),
        )
        self.lan.reconfigure(lease_time_s=self.times_s["default"], policy=policy)
        self.lan.run_for(70)

    def edit(self):
        self.times_s[self.rng.choice(list(self.times_s))] = self.rng.choice(TIMES_S)
        self.configure()

    def edit_one_file(self):
        name, values = self.rng.choice([("lease_time_s", TIMES_S), ("lead_time_s", LEAD_TIMES_S)])
        self.lan.reconfigure([self.rng.choice(self.lan.running())], **{name: self.rng.choice(values)})
        self.lan.run_for(10)

    def restart_cleanly(self):
        server = self.rng.choice(self.lan.running())
        self.lan.stop(server)
        self.lan.start(server)

    def serve_together(self):
        self.lan.renew(self.clients)
        for host in list(self.hosts)[::2]:
            self.lan.boot(host)

    def fail(self, how):
        """Let one server serve without the other, and die."""
        lan = self.lan
        {"stop": lan.stop, "crash": lan.kill}.get(how, lambda _: lan.partition())(self.survivor)
        lan.run_for(80 if how == "noticed-cut" else 0)
        if self.rng.random() < 0.3:
            self.edit_one_file()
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

    def go_on(self):
        """Take one of the steps that are possible now."""
        lan, done = self.lan, set(self.steps)
        actions = {
            "edit": self.edit,
            "edit-one-file": self.edit_one_file,
            "wait": lambda: lan.run_for(650),
            "arrive": lambda: lan.arrive(30),
            "restart": lambda: lan.start(self.rng.choice(lan.running())),
            "clean-restart": self.restart_cleanly,
        }
        is_missing = self.lost in lan.stopped
        may_declare = is_missing and "retire" not in done
        offered = {
            "peer-down": (may_declare, lambda: lan.declare_down(self.lost, at=lan.running()[0])),
            "retire": (may_declare, lambda: lan.retire(self.lost, at=lan.running()[0])),
            "come-back": (is_missing, self.come_back),
            "reinstall": (is_missing or "reinstall" in done, self.reinstall),
            "unreserve": (self.hosts, self.unreserve),
            "join": ("join" not in done, lan.join),
            "lose-survivor": ("join" in done and self.survivor in lan.running(), self.lose_survivor),
        }
        actions |= {name: action for name, (is_possible, action) in offered.items() if is_possible}
        self.steps.append(self.rng.choice(list(actions)))
        actions[self.steps[-1]]()
        lan.run_for(30)


@pytest.mark.parametrize("seed", sorted({*range(FIRST_SEED, LAST_SEED + 1), EARLY_CONSENT}))
def test_no_address_is_leased_twice(seed):
    history = History(seed)
    lan, rng = history.lan, history.rng
    how = rng.choice(("cut", "cut", "noticed-cut", "noticed-cut", "stop", "crash"))
    history.serve_together()
    for _ in range(rng.randrange(4)):
        rng.choice((history.edit, history.edit_one_file))()
    if rng.random() < 0.5:
        history.serve_together()
    history.fail(how)
    for _ in range(9):
        history.go_on()
    for _ in range(2):
        lan.run_for(500)
        lan.arrive(RANGE_SIZE)
    assert lan.duplicates == [], (how, history.steps)
