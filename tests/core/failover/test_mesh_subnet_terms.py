"""In a mesh with VLANs, a relay and DHCPv6, an edit of the lease times withholds no address of a lost node."""

from dataclasses import replace
from functools import cache
from itertools import count

import pytest

from ddhcp.console.durations import at_most
from ddhcp.core import events as e
from ddhcp.core.policy import Network, Policy, PrefixPool, Profile, Subnet, Subnet6
from ddhcp.core.pool import Pool
from ddhcp.dhcp import constants as c
from support.api_host import problems
from support.dhcp6 import NA, PD, Lan6, addresses, prefix
from support.mesh_edits import reload, restart_cleanly
from support.swarm_helpers import message
from support.virtual_mesh import MESH

WEEK_S = 7 * 86400
YEAR_S = 365 * 86400
HOME = Network(0x0A000000, 27)
GUESTS = Network(0x0A010000, 27)
RELAYED = Network(0x0A020000, 27)
RELAY = 0x0A020001
LINKS = {
    "home": e.ClientLink("client0", 0x0A000001, 27, b"\2\0\0\0\1\0"),
    "guests": e.ClientLink("client1", 0x0A010001, 27, b"\2\0\0\0\1\1"),
}
IA_KINDS = {"addresses6": NA, "prefixes": PD}
LEASE_S = {"home": 1200, "guests": 700, "relayed": 1800, "addresses6": 1500, "prefixes": 1500}
LOST_CLIENTS = 5  # of node 0, in each pool
MARGIN_S = 60  # for filling two pools


def settings(everywhere_s=None):
    """Return the settings with each subnet's usual lease time, or with one for all."""
    profiles = {pool: Profile(lease_time_s=everywhere_s or lease_s) for pool, lease_s in LEASE_S.items()}
    guests = Subnet(GUESTS, profile=profiles["guests"])
    relayed = Subnet(RELAYED, routers=(RELAY,), relays=(Network(RELAY, 32),), profile=profiles["relayed"])
    ipv6 = Subnet6(
        prefix("2001:db8:1::/64"),
        ranges=(addresses("2001:db8:1::100", "2001:db8:1::11f"),),
        prefix_pools=(PrefixPool(prefix("2001:db8:1000::/51"), 56),),
        profile=profiles["addresses6"],
    )
    policy = Policy(subnets=(guests, relayed), subnets6=(ipv6,))
    return {"lease_time_s": profiles["home"].lease_time_s, "policy": policy}


class Client4:
    """A DHCPv4 client at one node, with the interface of ``Client6``."""

    def __init__(self, mesh, number, pool, at):
        self.mesh = mesh
        self.number = number
        self.at = at
        self.link = LINKS.get(pool, LINKS["home"])
        self.relay = RELAY if pool == "relayed" else 0
        self.held = []

    def _ask(self, kind, **fields):
        mesh = self.mesh
        request = replace(message(kind, self.number, mesh.rng.getrandbits(32), **fields), giaddr=self.relay)
        mesh.link = self.link.name
        mesh.answers.clear()
        mesh.client_sends(self.at, request, source=self.relay)
        for wait_s in (0.01, 0.5, 1.5, 2):
            mesh.run_for(wait_s)
            for answer in mesh.answers:
                if answer.message.xid == request.xid and answer.message.yiaddr:
                    self.valid_s = answer.message.lease_time_s
                    return [answer.message.yiaddr]
        return []

    def boot(self):
        for offered in self._ask(c.DISCOVER) or self._ask(c.DISCOVER):
            self.held = self._ask(c.REQUEST, o50=offered, o54=self.link.address)
        return self.held

    def rebind(self):
        return self._ask(c.REQUEST, ciaddr=self.held[0])


class Mesh(Lan6):
    """Three nodes. Clients renew at half their lease time while their node runs, and must share no address."""

    def __init__(self, everywhere_s=None, **more):
        self._renews_at = {}  # by client
        self._leases = {}  # by address: the client, and when its lease ends
        self._refused = {}  # by pool and node
        timeouts = {"heartbeat_s": MESH.heartbeat_s, "tentative_timeout_s": MESH.tentative_timeout_s}
        super().__init__(3, pool=Pool(0x0A000000, 27, 4), **timeouts, **settings(everywhere_s), **more)
        for pool in LEASE_S:
            assert all(self.admit(pool, node) for node in [0] * LOST_CLIENTS + [1, 2])
        self.run_for(30)
        assert not any(peer.is_partner for peer in self.nodes[1].inspect.known_peers(self.now))

    def client_link(self, number):
        return LINKS["home"]

    def client_link6(self, number):
        return super().client_link6(0)

    def _boot(self, number, **how):
        self.feed(number, e.ClientLinkUp(LINKS["guests"]))
        super()._boot(number, **how)

    def _record(self, client):
        (address,) = client.held
        holder, ends_at = self._leases.get(address, (client, 0))
        assert holder is client or ends_at < self.now, f"two clients have {address}"
        self._leases[address] = (client, self.now + client.valid_s)
        self._renews_at[client] = self.now + client.valid_s / 2

    def _new_client(self, pool, node):
        if pool in IA_KINDS:
            return self.client(kinds=(IA_KINDS[pool],), at=node)
        return Client4(self, next(self._clients), pool, node)

    def admit(self, pool, node):
        """Return whether a new client gets a lease. A refused one asks again, since it may be sent a late offer."""
        client = self._refused.pop((pool, node), None) or self._new_client(pool, node)
        if not client.boot():
            self._refused[pool, node] = client
            return False
        self._record(client)
        return True

    def fill(self, pool):
        """Return how many new clients the surviving nodes serve."""
        return next(served for served in count() if not (self.admit(pool, 1) or self.admit(pool, 2)))

    def renew(self, due_at=float("inf")):
        """Let all clients renew, or those that are due, and return their lease times."""
        granted = set()
        for client, renews_at in self._renews_at.items():
            if renews_at <= due_at and client.at not in self.stopped:
                held = client.held
                assert client.rebind() == held
                self._record(client)
                granted.add(client.valid_s)
        return granted

    def live_until(self, instant):
        while self.now < instant:
            self.renew(self.now)
            self.run_until(max(self.now, min(instant, self.now + 30)))


def kill(mesh):
    """Cut the power of node 0, and return when it counts as down in each pool with ``prefer-availability``."""
    mesh.renew()
    mesh.stopped.add(0)
    return {pool: mesh.now + 2 * lease_s + 100 for pool, lease_s in LEASE_S.items()}


def retire(mesh):
    """Like :func:`kill`, for a clean stop and ``retire`` after all clients have renewed twice."""
    mesh.renew()
    mesh.live_until(mesh.now + max(LEASE_S.values()) / 2 + 100)
    mesh.stop(0)
    mesh.retire(0, at=1)
    return dict.fromkeys(LEASE_S, mesh.now)


def served(mesh, down_at):
    """Return how many newcomers each pool serves just before its last wait should end, and just after."""
    ends_at = {pool: down_at[pool] + 1.02 * lease_s for pool, lease_s in LEASE_S.items()}
    visits = [(at + offset_s, pool) for pool, at in ends_at.items() for offset_s in (-MARGIN_S, MARGIN_S)]
    counts = {pool: [] for pool in LEASE_S}
    for at, pool in sorted(visits):
        mesh.live_until(at)
        counts[pool].append(mesh.fill(pool))
    return counts


@cache
def served_without_an_edit(lose):
    mesh = Mesh(prefer_availability=lose is kill)
    return served(mesh, lose(mesh))


@pytest.mark.slow
@pytest.mark.parametrize("lose", [kill, retire])
def test_each_pool_reuses_a_lost_nodes_addresses_after_its_own_lease_time(lose):
    unused = {"home": 22, "guests": 22, "relayed": 22, "addresses6": 25, "prefixes": 25}
    assert served_without_an_edit(lose) == {pool: [unused[pool], LOST_CLIENTS] for pool in LEASE_S}


@pytest.mark.slow
@pytest.mark.parametrize("edit", [reload, restart_cleanly])
def test_an_undone_year_withholds_no_address(edit):
    mesh = Mesh(prefer_availability=True)
    edit(mesh, **settings(YEAR_S))
    edit(mesh, **settings())
    assert served(mesh, kill(mesh)) == served_without_an_edit(kill)


@pytest.mark.slow
def test_a_retired_node_leaves_no_wait_of_a_week_once_its_clients_have_renewed_twice():
    mesh = Mesh(WEEK_S)
    assert mesh.renew() == {WEEK_S}
    mesh.run_for(60)  # or the next renewal counts as a retransmission
    reload(mesh, **settings())
    assert served(mesh, retire(mesh)) == served_without_an_edit(retire)


@pytest.mark.slow
def test_a_raise_after_a_death_moves_no_takeover():
    mesh = Mesh(prefer_availability=True)
    down_at = kill(mesh)
    reload(mesh, **settings(WEEK_S))
    assert mesh.renew() == set(LEASE_S.values())
    assert served(mesh, down_at) == served_without_an_edit(kill)


@pytest.mark.slow
def test_the_status_names_the_timer_of_each_subnet():
    mesh = Mesh(prefer_availability=True)
    down_at = kill(mesh)
    mesh.live_until(mesh.now + 700)
    (dead,) = [peer for peer in mesh.nodes[1].inspect.redundancy(mesh.now).peers if peer.state != "up"]
    named = [mesh.now + left_s for left_s in [*dict(dead.sooner).values(), dead.ends_s]]
    assert named == pytest.approx(sorted(set(down_at.values())), abs=MARGIN_S)


@pytest.mark.slow
def test_a_forecast_names_the_timer_of_its_own_subnet():
    mesh = Mesh(prefer_availability=True)
    down_at = kill(mesh)
    mesh.live_until(mesh.now + 800)
    address = next(x.held[0] for x in mesh._renews_at if x.at == 0 and x.valid_s == LEASE_S["guests"])
    forecast = mesh.nodes[1].inspect.forecast.at(address, mesh.now)
    assert mesh.now + forecast.timer_s == pytest.approx(down_at["guests"], abs=MARGIN_S)


@pytest.mark.slow
def test_unanswered_clients_are_reported_with_a_wait_of_their_own_subnet():
    mesh = Mesh()
    kill(mesh)
    mesh.retire(0, at=1)
    mesh.live_until(mesh.now + 620)  # the lead time is the same in all subnets
    mesh.fill("relayed")
    assert not any(mesh.admit("relayed", 1) for _ in range(6))
    waits = [wait for wait in mesh.nodes[1].inspect.redundancy(mesh.now).waits if wait.reason != "renewals"]
    first_s = min(wait.ends_s for wait in waits if str(RELAYED) in wait.subnets)
    assert waits[-1].ends_s < first_s
    assert f"for another {at_most(first_s)}," in str(problems(mesh, 1)["clients-unanswered"])
    assert mesh.nodes[1].subnets.supply.waits(mesh.now)[str(RELAYED)] == {str(RELAYED): pytest.approx(first_s)}
