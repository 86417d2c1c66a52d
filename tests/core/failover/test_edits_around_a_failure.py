"""Random edits, restarts and replacements around the loss of a server that has leased unheard give no duplicate.

Nor is a device refused an address for too long (``support/judged_servers.py``). The histories run on a pair, a mesh and
a single server, and some ACKs are lost.

A history leaves out one situation under "Limits" in failover.md: a server that starts alone with a stale or empty
store. Devices answer no probe, except where the manual says that only the probe protects them: a mesh node has leased
to them while cut off, and within the lead time returns without a store, or their reservation is removed.

DDHCP_HISTORY_SEEDS=FIRST-LAST selects other seeds.
"""

import os
import random

import pytest

from ddhcp.core.policy import ClientClass, Policy, Profile, Reservation
from ddhcp.core.pool import Pool
from ddhcp.core.state.terms import Terms
from support.judged_servers import ADDRESSES, JudgedLan, JudgedMesh, longest_dynamic_s
from support.virtual_lan import mac

pytestmark = pytest.mark.slow

TIMES_S = (300, 900, 2400, 5000)
IN_CLASS = (1, 2, 3, 4, 5, 900, 901)
LEAD_TIMES_S = (120, 600, 1500)
LAYOUTS = {"pair": (JudgedLan, 2), "mesh": (JudgedMesh, 3), "single": (JudgedLan, 1)}
YEAR_S = 365 * 86400
EARLY_CONSENT = 12168  # the seed in which a new disk consents to a claim before it is told of its loss
LONG_WAITS = (50006, 50037, 50435)  # a loss dated too late; the terms of the new store; a term that was never agreed
UNSTORED_RENEWAL = 80420  # the seed in which a wait ends with a renewal that a crash may have hidden
NEWCOMERS_TIMER = 90863  # the seed in which a server's timer declares down a server that it has never met
COPIED_LEASES = (110913, 120052)  # two servers are lost, but the third has copied their leases under a lowered term
STALE_SLACK = (200995, 202033)  # a crash follows the lowering of a term, whose renewals the stored rows had covered
MISSED_LOWERING = 300037  # a server returns, whose partner has lowered a term and died meanwhile
FIXED_SEEDS = (
    EARLY_CONSENT,
    MISSED_LOWERING,
    *LONG_WAITS,
    UNSTORED_RENEWAL,
    NEWCOMERS_TIMER,
    *COPIED_LEASES,
    *STALE_SLACK,
)
MESH_SEEDS = {
    11: "a dead node misses a lowering, and then a raise",
    15: "a raise follows a lost disk",
    24: "a retired node's claim is restored",
    115: "a node crashes seconds after an undone year",
    139: "a block is released while a node that has stored its claim is off",
    153: "a retired node's claim is relayed back and forth",
    159: "a replica is told of peer-down before it has noticed the failure",
    175: "a relayed claim expires after an undone year",
    1006: "a returning node has stored the claim of a node that is down",
    1064: "the owner of a stored claim returns without its store",
    1119: "a node forgets a spare block, and restarts twice more",
    1223: "a stored claim of a released block outlasts a lowering",
    3002: "a new node's share overlaps that of a retired node",
    3106: "a node joins before the others have noticed a death",
}
MESH_WAITS = {
    4011: "a node learns late that it has lost its store",
    4119: "a new node is told of a stored claim, which is longer than its owner's others",
    4169: "a node joins after an undone year and a death",
    4268: "a dead node's claim was stored before a lowering",
    5008: "a node is retired that a new node knows only from relayed claims",
}
FIRST_SEED, LAST_SEED = map(int, os.environ.get("DDHCP_HISTORY_SEEDS", "0-39").split("-"))


class History:
    def __init__(self, layout, seed):
        self.layout = layout
        self.seed = seed
        self.losses = random.Random(f"{seed} losses")
        self.rng = rng = random.Random(seed)
        self.survivor, self.lost = rng.sample((0, 1), 2)
        self.times_s = {kind: rng.choice(TIMES_S) for kind in ("default", "class", "host")}
        kind, servers = LAYOUTS[layout]
        pool = Pool(0x0A000080, 25, 8)
        timer = {"peer_down_after_s": 2 * min(TIMES_S) + 100} if layout == "pair" else {}  # a mesh waits a week
        self.lan = lan = kind(servers, seed=seed, pool=pool, lease_time_s=self.times_s["default"], **timer)
        self.unaware = set()  # the clients whose last ACK was lost
        self.clients = lan.arrive(12)
        free = sorted(set(ADDRESSES).difference(lan.held.values()))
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
        self.lose_acks()

    def lose_acks(self):
        """Let some clients renew in vain. No client misses two ACKs."""
        if self.seed in FIXED_SEEDS:
            return
        clients = [x for x in self.clients if x not in self.unaware and self.losses.random() < 0.4]
        self.unaware.update(clients)
        self.lan.loses_acks = True
        self.lan.renew(clients)
        self.lan.loses_acks = False

    def edit_one_file(self):
        name, values = self.rng.choice([("lease_time_s", TIMES_S), ("lead_time_s", LEAD_TIMES_S)])
        server = self.rng.choice(self.lan.running())
        self.lan.reconfigure(None if self.layout == "mesh" else [server], **{name: self.rng.choice(values)})
        self.lan.run_for(10)

    def undo_a_mistake(self):
        lan = self.lan
        before = {server: lan.nodes[server].config.lease_time_s for server in lan.running()}
        lan.set_lease_time(YEAR_S)
        lan.run_for(5)
        for server, lease_s in before.items():
            lan.set_lease_time(lease_s, [server])
        lan.run_for(5)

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
        lan.note_lost(self.lost)
        {"stop": lan.stop, "crash": lan.kill}.get(how, lambda _: lan.partition())(self.survivor)
        lan.run_for(80 if how == "noticed-cut" else 0)
        if self.rng.random() < 0.3:
            self.edit_one_file()
        lan.renew(self.clients, at=self.lost)
        known = set(lan.held)
        for host in self.hosts:
            lan.boot(host, at=self.lost)
        assert lan.arrive(10, at=self.lost)
        self.unknown = {x for client, x in lan.held.items() if client not in known or client in self.hosts}
        lan.note_lost(self.lost)
        self.lead_ends_at = lan.now + lan.nodes[self.lost].config.lead_time_s
        lan.kill(self.lost)
        lan.partition(False)
        if self.survivor in lan.stopped:
            lan.start(self.survivor)
            lan.run_for(120)

    def wake_unknown_devices(self):
        if self.layout == "mesh" and self.seed in MESH_SEEDS:  # their faults need the lead time to pass
            self.lan.run_until(max(self.lan.now, self.lead_ends_at))
        elif self.layout == "mesh":
            self.lan.awake_until = dict.fromkeys(self.unknown, self.lead_ends_at)

    def unreserve(self):
        self.wake_unknown_devices()
        self.hosts = {}
        self.configure()

    def reinstall(self):
        self.wake_unknown_devices()
        if self.lost in self.lan.running():
            self.lan.note_lost(self.lost)
        self.lan.restart_with_new_disk(self.lost, self.lan.shared_config())

    def come_back(self):
        self.lan.restart(self.lost)
        self.configure()

    def lose_survivor(self):
        self.lan.note_lost(self.survivor)
        self.lan.kill(self.survivor)
        self.lan.declare_down(self.survivor, at=len(self.lan.nodes) - 1)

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
        if self.layout == "single":
            offered = {"unreserve": offered["unreserve"], "renew": (True, self.serve_together)}
        actions |= {name: action for name, (is_possible, action) in offered.items() if is_possible}
        self.steps.append(self.rng.choice(list(actions)))
        actions[self.steps[-1]]()
        lan.run_for(30)

    def play(self):
        rng = self.rng
        self.steps.append(rng.choice(("cut", "cut", "noticed-cut", "noticed-cut", "stop", "crash")))
        self.serve_together()
        for _ in range(rng.randrange(4)):
            rng.choice((self.edit, self.edit_one_file))()
        if rng.random() < 0.5:
            self.serve_together()
        if self.seed % 2:
            self.undo_a_mistake()
        if self.layout != "single":
            self.fail(self.steps[0])
        for step in range(9):
            if self.seed % 20 == 2 * step + 1:
                self.undo_a_mistake()
            self.go_on()
        for _ in range(2):
            self.lan.run_for(500)
            self.lan.fill()


def histories():
    for layout, fixed in (("pair", FIXED_SEEDS), ("mesh", MESH_SEEDS | MESH_WAITS), ("single", ())):
        for seed in sorted({*range(FIRST_SEED, LAST_SEED + 1), *fixed}):
            is_repeated = seed not in fixed and seed >= FIRST_SEED + 3
            yield pytest.param(layout, seed, marks=[pytest.mark.repetition] * is_repeated)


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("layout", "seed"), list(histories()))
def test_no_address_is_leased_twice_and_no_wait_is_too_long(layout, seed):
    history = History(layout, seed)
    history.play()
    assert history.lan.withheld_too_long() == [], history.steps
    assert history.lan.duplicates == [], history.steps


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("layout", ["pair", "mesh"])
@pytest.mark.parametrize("factor", [1, 10])
def test_the_judge_catches_a_tenfold_timer(layout, factor):
    history = History(layout, 0)
    history.lan.reconfigure(peer_down_after_s=factor * (2 * longest_dynamic_s(history.lan.shared_config()) + 100))
    history.fail("cut")
    assert bool(history.lan.withheld_too_long()) == (factor > 1)


@pytest.mark.first_case_in_ci
@pytest.mark.interpreted
@pytest.mark.parametrize("layout", ["pair", "mesh"])
@pytest.mark.parametrize("is_year_kept", [False, True])
def test_the_judge_catches_an_undone_year_that_still_counts(layout, is_year_kept, monkeypatch):
    history = History(layout, 0)
    if is_year_kept:
        monkeypatch.setattr(Terms, "is_lowered_by", lambda terms, seconds: False)
        monkeypatch.setattr(Terms, "change", lambda terms, seconds, now, ends=None: keep_highest(terms, seconds))
    history.undo_a_mistake()
    history.fail("cut")
    assert bool(history.lan.withheld_too_long()) == is_year_kept


def keep_highest(terms, seconds):
    terms.seconds = {key: max(term_s, terms.seconds.get(key, 0)) for key, term_s in seconds.items()}
