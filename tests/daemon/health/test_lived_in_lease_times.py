"""After an edit of the lease times and the loss of a server, clients get addresses when the survivor says so."""

import contextlib
from itertools import count

import pytest

from support.dhcp6 import NA, PD, Client6
from support.lived_in.network import ANNEX, DEVICES, GUEST_S, GUESTS, HOME, WEEK_S, newcomer, shared_configuration
from support.lived_in.virtual import LivedInLan

pytestmark = pytest.mark.slow

SHORT_S = 1800
YEAR_S = 365 * 86400
LEAD_S = 600
JUST_BEFORE_S = 15  # the time that it takes to refuse one client in each pool
POOLS = {  # by the link or the kind of IA with which a client asks
    HOME: f"{HOME}0/24",
    GUESTS: f"{GUESTS}0/24",
    ANNEX: f"{ANNEX}0/24",  # and the relay agent's second subnet
    NA: "2001:db8:1::/64",
    PD: "2001:db8:1:1000::/52",
}
EXPIRED = {HOME: 21, ANNEX: 1, NA: 1, PD: 1}  # the sleepers' dynamic leases, except for the guest's


def configuration(lease_s, guest_s=GUEST_S):
    """Return the lived-in configuration with other lease times, and with IPv6 pools that a test can fill."""
    toml = shared_configuration("client0")
    toml = toml.replace(f"lease-time = {GUEST_S}", f"lease-time = {guest_s}").replace('"7d"', str(lease_s))
    return toml.replace("2001:db8:1000::/48", POOLS[PD]).replace('"::/64"', '"::/64"\nranges = "::100-::10f"')


class Site(LivedInLan):
    """Clients renew at half their lease time until they leave. They must keep their addresses, and share none."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self._newcomers = count()
        self._refused = {}  # by pool
        self._renews_at = {}  # by client
        self._leases = {}  # by address: the client, and when its lease ends
        self.sleepers = [*self.residents.asleep, self.client()]
        assert len(self.sleepers[-1].boot()) == 2
        for client in (*DEVICES, self.router, self.sleepers[-1]):
            self.extend(client)

    def lease_of(self, client):
        """Return a client's addresses, and their lease time."""
        if isinstance(client, Client6):
            return client.held, client.valid_s
        return [self.residents.addresses[client.name]], self.residents.acks[client.name].lease_time_s

    def _record(self, client):
        addresses, lease_s = self.lease_of(client)
        self._renews_at[client] = self.now + lease_s / 2
        for address in addresses:
            holder, ends_at = self._leases.get(address, (client, 0))
            assert holder is client or ends_at < self.now, f"two clients have {address}"
            self._leases[address] = (client, self.now + lease_s)

    def extend(self, client):
        if isinstance(client, Client6):
            held = client.held
            assert client.rebind() == held
        else:
            self.residents.rebind([client])
        self._record(client)

    def renew_all(self):
        for client in self._renews_at:
            self.extend(client)

    def leave(self, clients):
        """Switch clients off without a release."""
        for client in clients:
            del self._renews_at[client]
            if not isinstance(client, Client6):
                del self.residents.acks[client.name]

    def live_until(self, instant):
        while (due_at := min(self._renews_at.values())) < instant:
            self.run_until(max(self.now, due_at))
            self.extend(min(self._renews_at, key=self._renews_at.get))
        self.run_until(max(self.now, instant))

    def admit(self, pool):
        """Return whether a new client gets a lease. A refused one asks again, since it may be sent a late offer."""
        client = self._refused.pop(pool, None)
        if pool in (NA, PD):
            client = client or self.client(kinds=(pool,))
            is_served = client.boot()
        else:
            client = client or newcomer(next(self._newcomers), pool)
            is_served = self.residents.boot(client, attempts=1)
        if is_served:
            self._record(client)
        else:
            self._refused[pool] = client
        return bool(is_served)

    def fill(self, pools):
        """Boot new clients until the pools are full, and return how many each has served."""
        return {pool: next(served for served in count() if not self.admit(pool)) for pool in pools}

    def fill_at(self, instant, pools):
        """Like :meth:`fill`, for pools that must refuse a client just before an instant, and serve one just after."""
        self.live_until(instant - JUST_BEFORE_S)
        assert not [pool for pool in pools if self.admit(pool)], "served too early"
        self.live_until(instant + 1)
        assert not [pool for pool in pools if not self.admit(pool)], "served too late"
        return {pool: 1 + served for pool, served in self.fill(pools).items()}

    def status(self):
        return self.servers[0].ask("status")

    def promised_at(self, pools):
        """Return when the status says that new clients get addresses, which must be one time for these pools."""
        waits = {x["pool"]: x["wait_s"] for x in self.status()["devices"]["waits"]}
        (wait_s,) = {waits[POOLS[pool]] for pool in pools}
        return self.now + wait_s

    def waits(self, reason):
        """Return when the status says that a wait ends, by subnet."""
        waits = [x for x in self.status()["redundancy"]["waits"] if x["reason"] == reason]
        return {subnet: self.now + x["ends_s"] for x in waits for subnet in x["subnets"]}

    def set_lease_times(self, *seconds):
        self.servers[0].ask("config-apply", toml=configuration(*seconds))
        self.pass_time(10)
        assert {self.nodes[x].config.lease_time_s for x in self.running()} == {seconds[0]}


@pytest.fixture
def build(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        yield lambda *seconds: Site(tmp_path, monkeypatch, resources, configuration(*seconds))


def near(expected):
    return pytest.approx(expected, abs=3)


def after_wait(began_at, seconds):
    return near(began_at + 1.02 * seconds)


def check_reuse(site, down_at):
    """Check that the sleepers' addresses go to newcomers one short lease after the partner counts as down."""
    site.live_until(down_at + SHORT_S)
    waits = site.waits("renewals")
    assert waits == {POOLS[pool]: after_wait(down_at, SHORT_S) for pool in (HOME, ANNEX, NA)}
    assert site.promised_at(EXPIRED) == near(waits[POOLS[HOME]])
    assert site.fill_at(waits[POOLS[HOME]], EXPIRED) == EXPIRED
    site.renew_all()


def lose_without_an_edit(site):
    site.live_until(site.now + SHORT_S / 2)
    site.leave(site.sleepers)
    site.kill(1)


def lose_after_an_undone_year(site):
    site.set_lease_times(YEAR_S, YEAR_S)
    site.set_lease_times(SHORT_S)
    lose_without_an_edit(site)


def lose_and_raise_to_a_week(site):
    lose_without_an_edit(site)
    site.set_lease_times(WEEK_S, WEEK_S)


@pytest.mark.parametrize("lose", [lose_without_an_edit, lose_after_an_undone_year, lose_and_raise_to_a_week])
def test_a_lease_time_that_the_dead_server_never_granted_moves_no_takeover(build, lose):
    site = build(SHORT_S)
    lose(site)
    assert site.fill(POOLS) == {HOME: 4, GUESTS: 18, ANNEX: 9, NA: 7, PD: 7}
    site.servers[0].ask("peer-down", node="cellar")
    down_at = site.now
    served_at = site.promised_at(POOLS)
    assert served_at == after_wait(down_at, LEAD_S)
    assert site.fill_at(served_at, POOLS) == {HOME: 3, GUESTS: 20, ANNEX: 9, NA: 7, PD: 7}
    check_reuse(site, down_at)


def test_a_retired_server_leaves_no_wait_of_a_week_once_all_devices_have_renewed_twice(build):
    site = build(WEEK_S, WEEK_S)
    assert {site.lease_of(client)[1] for client in site.sleepers} == {WEEK_S}
    site.set_lease_times(SHORT_S)
    site.renew_all()
    site.live_until(site.now + SHORT_S / 2 + 100)  # the second renewal
    site.leave(site.sleepers)
    site.stop(1)
    site.servers[0].json("retire", "cellar")
    retired_at = site.now

    assert site.fill(POOLS) == {HOME: 4, GUESTS: 29, ANNEX: 10, NA: 7, PD: 7}
    served_at = site.promised_at(POOLS)
    assert served_at == after_wait(retired_at, LEAD_S)
    assert site.fill_at(served_at, POOLS) == {HOME: 3, GUESTS: 9, ANNEX: 8, NA: 7, PD: 7}
    check_reuse(site, retired_at)
