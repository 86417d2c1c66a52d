"""Which notices of new devices the operator of the lived-in network gets, in virtual time."""

import random
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core import effects as f
from ddhcp.daemon.alerts import new_devices, service
from ddhcp.daemon.alerts.episodes import NEW_DEVICE, Alert
from ddhcp.daemon.alerts.known_devices import FEW_KNOWN, KNOWN_FOR_S, KnownDevices, Sighting, load
from ddhcp.daemon.alerts.messages import compose
from ddhcp.daemon.alerts.outbox import MAX_DEVICES, Outbox
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse
from ddhcp.testbed.virtual.host import run_inline
from support.lived_in.network import ANNEX, GUESTS, HOME, newcomer
from support.lived_in.virtual import lived_in
from support.slow_link import slow_down

__all__ = ["lived_in"]

ON = "alerts.new-devices = true"


class Site:
    """Both servers send to one inbox."""

    def __init__(self, lan, directory, patch):
        self.lan = lan
        self.residents = lan.residents
        self.directory = directory
        self.inbox = []
        self.services = {}
        self.unix_offset_s = 1.8e9
        self.urls = directory / "urls"
        self.urls.write_text("json://127.0.0.1/phone\n")
        self.urls.chmod(0o600)
        patch.setattr(service, "deliver", self.deliver)
        patch.setattr(new_devices, "time", self)
        perform = lan._perform

        def watch(number, effect):
            perform(number, effect)
            if isinstance(effect, f.StoreEffect):
                self.services[number][0].on_row(effect)

        patch.setattr(lan, "_perform", watch)
        self.restart(0, 1)

    def time(self):
        return self.lan.now + self.unix_offset_s

    def deliver(self, jobs):
        self.inbox += [message for _, message in jobs if "new device" in message.body.lower()]
        return [""] * len(jobs)

    def restart(self, *numbers, settings=ON):
        """Begin the alerts of servers anew from their files."""
        for number in numbers:
            server, path = self.lan.servers[number], self.directory / f"devices{number}"
            health = SimpleNamespace(findings=list, mesh=server.api.health.mesh)
            alerts = service.Alerts(server.node, health, server.log, None, run_inline, path, self.lan.time)
            evidence = server.api.cluster.evidence
            devices = new_devices.NewDevices(server.node, evidence, alerts, run_inline, path, self.lan.time)
            for each in (alerts, devices):
                each.configure(parse(f'alerts.url-file = "{self.urls}"\n{settings}'.encode(), "lan.toml"))
            self.services[number] = (devices, alerts)
        self.wait(1)

    def wait(self, seconds=100):
        """Let time pass, and return the headings of the new messages."""
        before = len(self.inbox)
        for _ in range(seconds):
            self.lan.pass_time(1)
            for each in (x for number in self.lan.running() for x in self.services[number]):
                while each.deadline() <= self.lan.now:
                    each.run(self.lan.now)
        return [each.title.partition(": ")[2] for each in self.inbox[before:]]


@pytest.fixture
def site(lived_in, tmp_path, monkeypatch):
    return Site(lived_in, tmp_path, monkeypatch)


@pytest.mark.slow
def test_a_pair_sends_one_notice_in_which_the_name_is_plain_words(site):
    site.residents.move_in([replace(newcomer(1, ANNEX), name="@everyone <b>*evil.example*")])
    assert site.wait() == ["New device"]
    address = site.residents.addresses["@everyone <b>*evil.example*"]
    line = f'"everyone b evil example" (02:00:5E:10:01:01), vendor unknown, {address} in 192.168.4.0/24'
    assert site.inbox[0].body == f"New device\n{line}"


@pytest.mark.slow
def test_a_crowd_that_both_servers_serve_gives_one_summary(site):
    crowd = [newcomer(number, GUESTS) for number in range(25)]
    for device in crowd:
        site.residents.move_in([device])
        assert site.wait(3) == []
    assert len({site.residents.acks[each.name].server_identifier for each in crowd}) == 2
    assert site.wait() == ["25 new devices"]
    assert site.inbox[0].body.endswith("and 15 more")


@pytest.mark.slow
def test_known_reserved_and_adopted_devices_are_no_news(site):
    residents, reserved, adopted = site.residents, newcomer(1), newcomer(2, GUESTS)
    residents.renew(residents.awake)
    residents.move_in(residents.awake)
    assert site.lan.router.boot()
    site.lan.servers[0].ctl("reserve", reserved.mac.hex(":"), f"{HOME}20")
    residents.move_in([reserved])
    residents.acks[adopted.name] = residents.message(adopted, c.ACK)  # from a former server
    residents.acks[adopted.name].yiaddr = 0xC0A80258
    residents.rebind([adopted])
    assert site.wait() == []


@pytest.mark.slow
def test_a_device_of_both_families_is_one_device(site):
    both, ipv6_only = site.lan.client(), site.lan.client()
    both.mac = newcomer(1).mac
    site.residents.move_in([newcomer(1)])
    assert both.boot()
    assert ipv6_only.boot()
    assert site.wait() == ["2 new devices"]
    assert site.inbox[0].body.endswith(" in 2001:db8:1::/64")


@pytest.mark.slow
def test_notices_can_be_limited_to_subnets(site):
    site.restart(0, 1, settings=f'{ON}\nalerts.new-device-subnets = "{HOME}0/24"')
    site.residents.move_in([newcomer(1, GUESTS), newcomer(2)])
    assert site.lan.client().boot()
    assert site.wait() == ["New device"]
    assert "newcomer2" in site.inbox[0].body


def test_a_restart_neither_loses_nor_repeats_a_notice(site):
    site.residents.move_in([newcomer(1)])
    assert site.wait(5) == []
    with (site.directory / "devices0").open("a") as file:
        file.write('[1, null]\n["cut off')
    site.restart(0, 1)
    assert site.wait() == ["New device"]
    site.restart(0, 1)
    site.residents.move_in([newcomer(1)])
    assert site.wait() == []


@pytest.mark.slow
@pytest.mark.parametrize("number", [0, 1])
def test_a_partner_that_sends_no_notices_or_dies_loses_none(site, number):
    site.restart(number, settings="")
    site.residents.move_in(map(newcomer, range(4)))
    assert site.wait() == ["4 new devices"]
    site.restart(number)
    site.residents.move_in([newcomer(4)])
    assert site.wait(20) == []
    site.lan.stopped.add(number)
    assert site.wait() == ["New device"]


@pytest.mark.slow
@pytest.mark.parametrize(("away_s", "notices"), [(KNOWN_FOR_S - 3600, []), (KNOWN_FOR_S + 3600, ["New device"])])
def test_an_absent_device_is_remembered_for_a_time_also_for_a_replaced_partner(site, away_s, notices):
    visitor = newcomer(1)
    site.residents.move_in([visitor])
    address = site.residents.addresses[visitor.name]
    assert site.wait() == ["New device"]
    site.residents.release(visitor)
    site.lan.servers[0].ctl("reserve", newcomer(2).mac.hex(":"), address)
    site.wait(30)
    assert site.residents.boot(newcomer(2)) == address  # no lease record names the visitor now
    site.unix_offset_s += away_s
    (site.directory / "devices0").unlink()
    site.restart(0, 1)
    site.residents.move_in([visitor, *site.residents.asleep])
    assert site.wait() == notices


@pytest.mark.slow
def test_a_replacement_still_knows_its_partners_devices_when_that_has_died(site, monkeypatch):
    monkeypatch.setattr(new_devices, "DEVICES_PER_PAGE", 10)
    ages_s = {newcomer(1): KNOWN_FOR_S - 3600, newcomer(2): KNOWN_FOR_S - 10}
    sightings = {each.mac.hex(":").upper(): Sighting(0, int(site.time() - age_s)) for each, age_s in ages_s.items()}
    KnownDevices(sightings).next_write(site.directory / "devices0", [])()
    site.restart(0, 1)
    assert site.wait() == []
    site.lan.stopped.add(0)
    site.restart(1)
    site.residents.move_in(ages_s)
    assert site.wait() == ["New device"]
    assert "newcomer2" in site.inbox[0].body


@pytest.mark.slow
def test_devices_are_copied_over_a_slow_link_and_written_once(site):
    macs = [random.Random(number).randbytes(6).hex(":").upper() for number in range(600)]
    sightings = {mac: Sighting(0, int(site.time()) - 997 * n) for n, mac in enumerate(macs)}
    KnownDevices(sightings).next_write(site.directory / "devices0", [])()
    slow_down(site.lan)
    site.restart(0, 1)
    copy = site.directory / "devices1"
    site.wait(50)
    assert 0 < len(load(copy)[0].keys() & macs) < len(macs)
    with copy.open() as file:  # a rewrite would replace this file
        assert site.wait(150) == []
        text = file.read()
    assert {text.count(mac) for mac in macs} == {1}


def test_a_flood_of_devices_displaces_no_finding():
    outbox = Outbox([Alert("pool-full", "", "warning", "No address is free.", 0.0)])
    outbox.add(Alert(NEW_DEVICE, str(number), "info", "a device", 0.0) for number in range(10 * MAX_DEVICES))
    message = compose("attic", outbox.due(0), ())
    assert message.title == "[ddhcp] attic: No free address (+1 more)"
    assert "At least 2,000 new devices" in message.body
    assert len(message.body) < 2000


@pytest.mark.slow
def test_devices_are_told_apart_as_their_leases_are(site):
    devices = site.residents.devices
    site.lan.servers[0].ctl("reserve", devices["extender"].mac.hex(":"), "--boot-file", "extender.img")
    behind_virtual_mac = replace(devices["laptop"], number=0x77)
    reserved_by_name = replace(devices["doorbell"], number=0x78)
    installed_anew = replace(devices["switch"], client_id=b"\0switch-vlan2")
    site.residents.move_in([behind_virtual_mac, reserved_by_name, installed_anew])
    assert site.wait() == []
    stranger = replace(devices["extender"], name="stranger", client_id=bytes.fromhex("01b827eb000001"))
    site.residents.move_in([stranger, replace(devices["workstation"], name="database", client_id=b"db")])
    assert site.wait() == ["2 new devices"]
    assert '"stranger" (B8:27:EB:00:00:01), Raspberry' in site.inbox[0].body
    assert '"database" (id:64:62)' in site.inbox[0].body


def test_visitors_displace_only_devices_that_have_long_been_away():
    known = KnownDevices({})
    crowd = [f"crowd {number}" for number in range(FEW_KNOWN + 2000)]
    assert all(known.note(device, 0) for device in ("laptop", *crowd))
    assert not any(known.note(device, 20 * 86400) for device in crowd), "a large site's holiday displaces nobody"
    for day in range(20, 85):
        if day % 10 == 0:
            assert not known.note("laptop", day * 86400)
        for number in range(200):
            known.note(f"visitor {day} {number}", day * 86400)
    assert len(known.sightings) <= FEW_KNOWN + 1
