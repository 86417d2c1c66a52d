"""Random edits, restarts and replacements around the loss of a server that has leased unheard give no duplicate.

Nor does a wait outlast every lease that a lost server did grant, or could have granted after its last contact. The
wait for an ended binding may also cover a lease that a later ACK has shortened, whoever granted it: that ACK may have
been lost, and with the server the only record of the longer lease. A server need not store a renewal, so its crash
counts as a renewal of its running leases (``store.renewal-slack``).

A history leaves out one situation under "Limits" in failover.md: a server that starts alone with a stale or empty
store. DDHCP_HISTORY_SEEDS=FIRST-LAST selects other seeds.
"""

import os
import random

import pytest

from ddhcp.core.policy import ClientClass, Policy, Profile, Reservation
from ddhcp.core.pool import Pool
from ddhcp.dhcp.constants import ACK
from support.virtual_lan import RANGE_SIZE, VirtualLan, mac

pytestmark = pytest.mark.slow

TIMES_S = (300, 900, 2400, 5000)
IN_CLASS = (1, 2, 3, 4, 5, 900, 901)
LEAD_TIMES_S = (120, 600, 1500)
NEW = 2
YEAR_S = 365 * 86400
TRANSMISSION_S = 5  # by which an instant gets later when servers tell it to each other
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
FIRST_SEED, LAST_SEED = map(int, os.environ.get("DDHCP_HISTORY_SEEDS", "0-39").split("-"))


def with_margin(seconds):
    return 1.02 * seconds + 1.5


class JudgedLan(VirtualLan):
    """Keeps the truth about the lost servers, from their ACKs and their settings alone."""

    def __init__(self, **settings):
        self.last_end = {}  # by server: of the leases that it has granted
        self.ends = {}  # by address: of its latest lease
        self.grants = {}  # by server and address: when the latest lease began, and its seconds
        self.shortened_end = 0.0
        self.lost = set()
        self.could_grant_s = {"dynamic": 0, "any": 0}
        self.judged_at = 0.0  # the latest verdict; until then a lost server may have been running
        super().__init__(**settings)

    def _note_ack(self, message):
        super()._note_ack(message)
        if message.message_type == ACK:
            server = self.answers[-1].node
            ends_at = self.now + with_margin(message.lease_time_s)
            self.last_end[server] = max(self.last_end.get(server, 0), ends_at)
            if ends_at < self.ends.get(message.yiaddr, 0):
                self.shortened_end = max(self.shortened_end, self.ends[message.yiaddr])
            self.ends[message.yiaddr] = ends_at
            self.grants[server, message.yiaddr] = self.now, message.lease_time_s

    def restart(self, number, disk=None, **options):
        is_crash = number not in self.stopped and disk is None
        for (server, _), (granted_at, seconds) in self.grants.items():
            if is_crash and server == number and self.now < granted_at + seconds:
                renewed_at = min(self.now, granted_at + self.nodes[number].config.renewal_slack_s)
                self.last_end[number] = max(self.last_end[number], renewed_at + with_margin(seconds))
        super().restart(number, disk, **options)

    def note_lost(self, server):
        """Note the settings with which a server may serve unheard."""
        self.lost.add(server)
        config = self.nodes[server].config
        dynamic = [config.lease_time_s, *(x.profile.lease_time_s for x in config.policy.classes)]
        hosts = [x.profile.lease_time_s or 0 for x in config.policy.reservations]
        for kind, times_s in (("dynamic", dynamic), ("any", dynamic + hosts)):
            self.could_grant_s[kind] = max(self.could_grant_s[kind], *times_s)

    def feed(self, number, event):
        effects = super().feed(number, event)
        if any(getattr(effect, "event", "") in ("peer-declared-down", "store-outdated") for effect in effects):
            self.judged_at = self.now
        return effects

    def excessive_waits(self):
        granted_until = max(self.last_end.get(server, 0) for server in self.lost)
        views = [self.nodes[server].inspect.redundancy(self.now) for server in self.running()]
        if any(peer.state == "unreachable" for view in views for peer in view.peers):
            self.judged_at = self.now  # a subnet's timer gives its verdict without a log line
        found = []
        for wait in [wait for view in views for wait in view.waits if wait.reason != "partner-boot"]:
            limits = [granted_until, self.judged_at + with_margin(self.could_grant_s["dynamic"])]
            if wait.reason == "renewals":
                limits += [self.shortened_end, self.judged_at + with_margin(self.could_grant_s["any"])]
            excess_s = self.now + wait.ends_s - max(limits)
            if excess_s > TRANSMISSION_S:
                found.append((wait.reason, int(wait.ends_s), int(excess_s)))
        return found


class History:
    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        self.survivor, self.lost = rng.sample((0, 1), 2)
        self.times_s = {kind: rng.choice(TIMES_S) for kind in ("default", "class", "host")}
        self.lan = lan = JudgedLan(seed=seed, pool=Pool(0x0A000080, 25, 8), lease_time_s=self.times_s["default"])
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
        if self.lost in self.lan.running():
            self.lan.note_lost(self.lost)
        self.lan.judged_at = self.lan.now
        self.lan.restart_with_new_disk(self.lost, self.lan.shared_config())

    def come_back(self):
        self.lan.restart(self.lost)
        self.configure()

    def lose_survivor(self):
        self.lan.note_lost(self.survivor)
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


@pytest.mark.parametrize("seed", sorted({*range(FIRST_SEED, LAST_SEED + 1), *FIXED_SEEDS}))
def test_no_address_is_leased_twice_and_no_wait_is_too_long(seed):
    history = History(seed)
    lan, rng = history.lan, history.rng
    how = rng.choice(("cut", "cut", "noticed-cut", "noticed-cut", "stop", "crash"))
    history.serve_together()
    for _ in range(rng.randrange(4)):
        rng.choice((history.edit, history.edit_one_file))()
    if rng.random() < 0.5:
        history.serve_together()
    if seed % 2:
        history.undo_a_mistake()
    history.fail(how)
    for step in range(9):
        if seed % 20 == 2 * step + 1:
            history.undo_a_mistake()
        history.go_on()
        excessive = lan.excessive_waits()
        assert not excessive, f"{excessive} after {how} {' '.join(history.steps)}"
    for _ in range(2):
        lan.run_for(500)
        lan.arrive(RANGE_SIZE)
    assert lan.duplicates == [], (how, history.steps)
