"""An edit that cannot take effect yet says so, and its advice gives the device its address at the printed time."""

import contextlib
import re
import shlex
from ipaddress import IPv4Address

import pytest

from ddhcp.console.durations import read_seconds
from ddhcp.core import Pool, dotted
from ddhcp.core.policy import Policy
from ddhcp.daemon.api.arguments import RequestError
from support.dhcp6 import PD
from support.lived_in.network import HOME, newcomer
from support.lived_in.virtual import lived_in  # noqa: F401
from support.managed_lan6 import ManagedLan6
from support.virtual_lan import mac

SITE = """
dhcp.lease-time = "2h"
subnet = [
    { network = "10.0.0.0/24", ranges = "10.0.0.100-10.0.0.199" },
    { network = "2001:db8:1::/64", prefix-pools = [{ prefix = "2001:db8:1000::/48", length = 56 }] },
]
"""
OUTSIDE, INSIDE = "10.0.0.20", "10.0.0.150"
OLD, NEW = 800, 801
OUTAGES = ["none", "dead", "stopped", "down"]
FEW_SECONDS = 5
TIMER_S = 4 * 3600
SLACK_S = 65  # printed times are rounded up to two units


class Site(ManagedLan6):
    """The operator works on "attic", and "cellar" fails."""

    @property
    def attic(self):
        return self.servers[0]

    def suffer(self, outage):
        self.run_for(70)
        if outage == "stopped":
            self.stop(1)
        elif outage == "alone":  # "cellar" may have served without "attic"
            self.kill(0)
            self.kill(1)
            self.start(0)
            self.manage_anew(0).ask("config-apply", toml=SITE)
            self.run_for(120)
        elif outage.endswith("disk"):
            number = 0 if outage == "own-disk" else 1
            self.kill(number)
            self.restart_with_new_disk(number)
            self.manage_anew(number)
            self.pass_time(30)
        elif outage != "none":
            self.kill(1)
        if outage in ("down", "retired"):
            self.attic.ask("peer-down" if outage == "down" else "retire", node="cellar")
        self.run_for(1)

    def edit(self, command, **arguments):
        """Return an edit's warning, whose commands the preview must have too, and no earlier time."""
        preview = self.attic.ask(command, dry_run=True, **arguments).get("warning", "")
        warning = self.attic.ask(command, **arguments).get("warning", "")
        assert commands(preview) == commands(warning)
        assert seconds(preview) >= seconds(warning)
        return warning

    def reserve(self, client, address, **more):
        warning = self.edit("reserve-host", mac=mac(client).hex(":"), address=address, **more)
        for subject in (address, mac(client).hex(":")):
            assert_same_advice(self.explained(subject), warning)
        return warning

    def explained(self, subject):
        return " ".join(self.attic.ask("explain", subject=subject)["because"])

    def follow(self, *warnings, early_s=0):
        """Run the commands that the warnings name, and wait for the printed time."""
        for command in dict.fromkeys(x for warning in warnings for x in commands(warning)):
            self.attic.ctl(*shlex.split(command))
        self.run_for(max(FEW_SECONDS, *map(seconds, warnings)) - early_s)

    def gets(self, client):
        return dotted(self.held[client]) if self.boot(client) or self.boot(client) else None

    def unplug(self, client):
        address = self.held.pop(client)
        self.release(address)
        return dotted(address)

    def free(self):
        return [x for n in range(100, 200) if int(IPv4Address(x := f"10.0.0.{n}")) not in self.held.values()]


def commands(text):
    return re.findall(r"`ddhcpctl ((?:peer-down|release|retire) [^`]+)`", text)


def seconds(text):
    return max(map(read_seconds, re.findall(r"available within ([\w ]+)\.", text)), default=0)


def assert_same_advice(one, other):
    assert commands(one) == commands(other), (one, other)
    assert seconds(one) == pytest.approx(seconds(other), abs=SLACK_S), (one, other)


@pytest.fixture
def timer():
    return None


@pytest.fixture
def site(tmp_path, monkeypatch, timer):
    with contextlib.ExitStack() as resources:
        settings = {"pool": Pool(0x0A000000, 24, 32), "policy": Policy(serves_prefix=False), "peer_down_after_s": timer}
        site = Site(tmp_path, monkeypatch, resources, **settings)
        site.attic.ask("config-apply", toml=SITE)
        site.pass_time(20)
        assert site.nodes[0].inspect.redundancy(site.now).is_strict == (timer is None)
        yield site


def in_outages(*outages):
    """Run a test in these outages by default, and beside a dead partner with a timer too."""
    cases = [pytest.param(each, None, id=each) for each in outages]
    return pytest.mark.parametrize(("outage", "timer"), [*cases, pytest.param("dead", TIMER_S, id="dead-timer")])


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@in_outages(*OUTAGES, "retired", "alone", "own-disk", "other-disk")
def test_just_the_reservations_that_wait_say_so(site, outage):
    site.arrive(6)
    site.suffer(outage)
    hosts = dict(enumerate([OUTSIDE, *site.free()[::9]], 900))
    warnings = {host: site.reserve(host, address) for host, address in hosts.items()}
    site.run_for(6)
    waiting = [host for host, address in hosts.items() if site.gets(host) != address]
    warned = {host for host in hosts if "cannot go to" in warnings[host]}
    # A server that has lost its store doubts all unclaimed blocks, while its partner may claim some.
    assert warned >= set(waiting) if outage == "own-disk" else warned == set(waiting)
    assert bool(waiting) == (outage not in ("none", "stopped"))
    if waiting:
        site.follow(*(site.explained(hosts[host]) for host in waiting), early_s=SLACK_S)
        assert site.gets(waiting[0]) != hosts[waiting[0]]
        site.run_for(SLACK_S)
        assert {host: site.gets(host) for host in hosts} == hosts


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@in_outages(*OUTAGES)
@pytest.mark.parametrize(
    ("address", "way"),
    [
        (OUTSIDE, "released first"),
        (OUTSIDE, "released late"),
        (INSIDE, "one edit"),
        (INSIDE, "two edits"),
        (INSIDE, "never leased"),
    ],
)
def test_a_printer_is_swapped(site, outage, address, way):
    site.reserve(OLD, address)
    site.run_for(10)
    if way != "never leased":
        assert site.gets(OLD) == site.unplug(OLD) == address
    site.suffer(outage)
    if way == "one edit":
        warning = site.reserve(NEW, address, old_mac=mac(OLD).hex(":"))
    else:
        site.edit("unreserve-host", mac=mac(OLD).hex(":"))
        warning = site.reserve(NEW, address)
    if way.startswith("released"):
        site.run_for(300 if way == "released late" else 0)
        warning = site.edit("release", address=address)
        assert_same_advice(site.explained(address), warning)
    if commands(warning):
        assert site.gets(NEW) != address
    assert seconds(warning) <= (0 if address == OUTSIDE else 620)
    site.follow(warning)
    assert site.gets(NEW) == address, warning


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@in_outages(*OUTAGES, "alone")
@pytest.mark.parametrize("has_expired", [False, True])
def test_dynamic_leases_give_way_to_reservations(site, outage, has_expired):
    clients = site.arrive(2, at=0) + site.arrive(2, at=1)
    site.suffer(outage)
    hosts = {900 + client: site.unplug(client) for client in clients + site.arrive(1)}
    site.run_for(7300 if has_expired else 0)
    site.follow(*[site.reserve(host, address) for host, address in hosts.items()])
    assert {host: site.gets(host) for host in hosts} == hosts


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@in_outages(*OUTAGES)
def test_released_addresses_go_to_new_clients(site, outage):
    site.edit("set-subnet", network="10.0.0.0/24", ranges=["10.0.0.100-10.0.0.105"])
    site.run_for(20)
    clients = site.arrive(6)
    site.run_for(20)
    site.renew(clients)
    site.suffer(outage)
    warnings = [site.edit("release", address=site.unplug(client)) for client in clients]
    assert len(site.arrive(6)) == warnings.count("")
    site.follow(*warnings)
    site.arrive(6)
    assert len(set(site.held.values())) == 6


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("outage", OUTAGES)
def test_prefixes_are_reserved_and_moved(site, outage):
    (taken,) = site.client(kinds=(PD,)).boot()
    site.suffer(outage)
    prefixes = dict.fromkeys([taken, *(f"2001:db8:1000:{n:x}100::/56" for n in range(1, 16, 3))])
    routers = {prefix: site.client(kinds=(PD,)) for prefix in prefixes}
    warnings = [site.reserve(int.from_bytes(x.mac[-2:], "big"), prefix) for prefix, x in routers.items()]
    assert f"release {taken}" in commands(warnings[0])
    site.follow(*warnings)
    assert [router.boot() for router in routers.values()] == [[prefix] for prefix in prefixes]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("outage", [*OUTAGES, "alone"])
def test_a_moved_range_is_usable_at_the_printed_time(site, outage):
    site.suffer(outage)
    assert not site.edit("set-subnet", network="10.0.0.0/24", ranges=["10.0.0.100-10.0.0.190"])
    warning = site.edit("set-subnet", network="10.0.0.0/24", ranges=["10.0.0.28-10.0.0.67"])
    assert bool(warning) == (outage not in ("none", "stopped"))
    site.follow(warning)
    site.run_for(10)  # for the claims
    assert len(site.arrive(40)) == 40


@pytest.mark.slow
def test_an_edit_warns_of_a_partner_whose_failure_is_not_detected_yet(site):
    site.stopped.add(1)
    answer = site.attic.ask("set-subnet", network="10.0.0.0/24", ranges=["10.0.0.28-10.0.0.199"])
    assert "cellar may just have failed" in answer["warning"]


@pytest.mark.slow
def test_a_range_that_grows_into_the_blocks_of_a_stopped_partner_is_usable_at_the_printed_time(site):
    site.arrive(80)
    site.edit("set-subnet", network="10.0.0.0/24", ranges=["10.0.0.100-10.0.0.101"])
    site.suffer("stopped")
    site.follow(site.edit("set-subnet", network="10.0.0.0/24", ranges=["10.0.0.96-10.0.0.223"]))
    site.run_for(10)
    assert len(site.arrive(48)) == 48


@pytest.mark.first_case_quick
@pytest.mark.parametrize("outage", [*OUTAGES, "retired"])
def test_a_raised_lease_time_applies_after_the_advised_command(site, outage):
    clients = site.arrive(2)
    site.suffer(outage)
    assert "warning" not in site.attic.ask("config-set", values={"lease-time": "1h"}, dry_run=True)
    warning = site.edit("config-set", values={"lease-time": "1d"})
    site.run_for(70)
    assert site.renew(clients) == {7200 if warning else 86400}
    site.follow(warning)
    assert site.renew(clients) == {86400}


@pytest.mark.slow
def test_opening_the_only_subnet_raises_no_time(site):
    subnet = 'dhcp.lease-time = "2h"\n[[subnet]]\nnetwork = "10.0.0.0/24"\n'
    site.attic.ask("config-apply", toml=f"{subnet}reservations-only = true", prune=True)
    site.suffer("dead")
    warning = site.edit("config-apply", toml=subnet)
    assert "new addresses may be unusable" in warning
    assert "Lease and lead times" not in warning


@pytest.mark.slow
def test_a_raised_lead_time_waits_for_a_missing_partner(site):
    assert "warning" not in site.attic.ask("config-set", values={"lead-time": "30m"}, dry_run=True)
    site.suffer("dead")
    assert not site.edit("config-set", values={"lead-time": "5m"})
    address = next(x for n, x in enumerate(site.free(), 900) if site.reserve(n, x))
    assert 600 < seconds(site.explained(address)) < 620, "the partner's own lead time counts"
    warning = site.edit("config-set", values={"lead-time": "30m"})
    clients = site.arrive(1)
    assert max(site.renew(clients)) <= 600
    site.follow(warning)
    assert site.renew(clients) == {1800}


@pytest.mark.repetition
@pytest.mark.parametrize("number", [0, 2], ids=["survivor", "replacement"])
def test_the_advice_works_after_a_join_beside_a_dead_server(lived_in, number):  # noqa: F811
    lived_in.kill(1)
    lived_in.join()
    server, residents = lived_in.servers[number], lived_in.residents
    for device in residents.devices.values():
        assert not commands(" ".join(server.ask("explain", subject=residents.addresses[device.name])["because"]))
    free = [x for n in range(100, 140) if (x := f"{HOME}{n}") not in residents.addresses.values()]
    hosts = {newcomer(n): address for n, address in enumerate(free)}
    rows = [{"mac": host.mac.hex(":"), "address": address} for host, address in hosts.items()]
    warning = server.ask("import-hosts", hosts=rows)["warning"]
    assert commands(warning) == ["peer-down cellar"]
    server.ctl("peer-down", "cellar")
    lived_in.run_for(seconds(warning))
    assert {host: residents.boot(host) for host in hosts} == hosts


@pytest.mark.slow
@pytest.mark.parametrize("timer", [TIMER_S])
def test_without_a_command_the_timer_ends_the_delay(site):
    site.suffer("dead")
    host, address, warning = next((n, x, said) for n, x in enumerate(site.free(), 900) if (said := site.reserve(n, x)))
    site.run_for(read_seconds(re.search(r"timer does that within (.+?)\)", warning)[1]) - 2 * SLACK_S)
    assert site.gets(host) != address
    site.run_for(2 * SLACK_S + seconds(warning))
    assert site.gets(host) == address


@pytest.mark.slow
@pytest.mark.parametrize("mishap", ["dead", "stopped", "unnoticed"])
def test_a_deleted_history_is_not_turned_on_behind_a_missing_partner(site, mishap):
    for retention in ("30d", "0", "30d"):
        site.attic.ctl("config", "set", f"history={retention}")
    if mishap == "unnoticed":
        site.stopped.add(1)
    else:
        site.suffer(mishap)
    site.attic.ctl("config", "set", "history=0")
    assert "cellar may still have the deleted history" in site.attic.ctl("config", "set", "history=30d", status=2)
    site.attic.ctl("config", "set", "lease-time=2h")
    site.run_for(60)
    site.attic.ask("retire", node="cellar")
    site.attic.ctl("config", "set", "history=30d")


@pytest.mark.slow
def test_a_delegated_length_is_not_changed_behind_a_missing_partner(site):
    site.suffer("dead")
    site.attic.ask("config-apply", toml=SITE.replace("1000::/48", "2000::/48").replace("56", "60"), dry_run=True)
    with pytest.raises(RequestError, match="cellar may still delegate prefixes of the former length"):
        site.attic.ask("config-apply", toml=SITE.replace("56", "60"))
    site.attic.ask("peer-down", node="cellar")
    assert site.attic.ask("config-apply", toml=SITE.replace("56", "60"))["counts"]["changed"] == 1


@pytest.mark.slow
def test_a_delegated_length_is_not_changed_behind_a_partner_that_has_just_missed_an_edit(site):
    site.suffer("none")
    site.stopped.add(1)
    site.attic.ctl("config", "set", "history=7d")
    with pytest.raises(RequestError, match="cellar may still delegate prefixes of the former length"):
        site.attic.ask("config-apply", toml=SITE.replace("56", "60"))


@pytest.mark.slow
def test_a_partner_that_runs_is_not_to_be_declared_down(site):
    address = site.unplug(*site.arrive(1))
    site.partition(splits_lan=False)
    site.run_for(80)
    for warning in (site.reserve(NEW, address), site.edit("release", address=address)):
        assert "Repair the server link" in warning
        assert "peer-down" not in warning
    site.partition(False)
    site.pass_time(70)
    assert site.gets(NEW) == address


@pytest.mark.slow
def test_every_way_to_edit_prints_the_advice(site, tmp_path):
    address = site.unplug(*site.arrive(1))
    site.suffer("dead")
    attic, device = site.attic, mac(NEW).hex(":")
    (sheet := tmp_path / "hosts.csv").write_text(f"mac,address\n{device},{address}\n")
    (file := tmp_path / "site.toml").write_text(f'{SITE}reservation = [{{ mac = "{device}", address = "{address}" }}]')
    texts = [
        attic.ctl("reserve", device, address, "--dry-run"),
        attic.ctl("reserve", "--import", str(sheet), "--dry-run"),
        attic.ctl("config", "apply", str(file), "--dry-run"),
        attic.ask("set-entry", form="reservation", values={"mac": device, "address": address}, dry_run=True)["warning"],
        attic.ctl("reserve", device, address),
        attic.ctl("release", address, "--dry-run"),
        attic.http(f"/api/v1/leases/{address}", "DELETE"),
    ]
    advised = [commands(" ".join(text.split())) for text in texts]
    assert advised == [["peer-down cellar", f"release {address}"]] * 5 + [["peer-down cellar"]] * 2


@pytest.mark.slow
def test_a_former_host_is_listed_without_an_identifier(site):
    addresses = [INSIDE, "2001:db8:1000:7700::/56"]
    for address in addresses:
        site.reserve(OLD, address)
    site.suffer("dead")
    site.edit("unreserve-host", mac=mac(OLD).hex(":"))
    site.run_for(700)
    (row,), (row6,) = (site.attic.ask("leases", everywhere=True, family=each)["leases"] for each in (4, 6))
    assert (row["former_host"], row["client_id"], row6["former_host"], row6["duid"]) == (True, None, True, "")
    assert site.attic.ctl("leases").count("former-host") == 2
    for address in addresses:
        assert "last leased to" not in site.attic.ctl("explain", address)
    assert "of its client" in site.attic.ctl("release", addresses[1])


@pytest.mark.slow
def test_a_device_may_be_called_former_host(site):
    site.reserve(OLD, INSIDE, name="former-host")
    site.run_for(10)
    assert site.boot(OLD, at=0)
    site.run_for(10)
    site.suffer("dead")
    site.edit("release", address=INSIDE)
    assert "last leased to former-host" in site.attic.ctl("explain", INSIDE)
