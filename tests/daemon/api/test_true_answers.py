"""What ``explain``, the lists and the tiles say about a device is what that device gets."""

import contextlib
import json
import re
from dataclasses import replace

import pytest

from ddhcp.core import Pool, dotted
from ddhcp.core import events as e
from ddhcp.core.policy import Policy
from ddhcp.ctl import top
from ddhcp.daemon.api import latest_leases
from ddhcp.dhcp import constants as c
from support import virtual_lan
from support.managed_lan6 import NAMES, ManagedLan6
from support.rendering import rendered
from support.virtual_lan import mac

DEVICE = mac(1).hex(":").upper()


@pytest.fixture
def start(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        yield lambda names=NAMES, **settings: ManagedLan6(tmp_path, monkeypatch, resources, names, **settings)


@pytest.fixture
def lan(start):
    return start()


def said(server, subject=DEVICE):
    return server.json("explain", subject)["because"]


def configure(lan, toml):
    lan.servers[0].ask("config-apply", toml=toml)
    lan.pass_time(5)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("toml", "first"),
    [
        (f'dhcp.deny = ["{DEVICE}"]', f"{DEVICE} gets no address and no renewal: the configuration denies this hard"),
        (f'reservation = [{{ mac = "{DEVICE}", deny = true }}]', f"{DEVICE} gets no address and no renewal: the con"),
        (f'reservation = [{{ mac = "{DEVICE}", address = "10.0.0.9" }}]', "The shared configuration reserves 10.0.0.9"),
        ('class = [{ name = "c", mac-prefix = "02:00", deny = true }]', "Judged by its MAC address alone, it gets no"),
        (f'reservation = [{{ mac = "{DEVICE}", hostname = "pi" }}]', "It would be offered one of"),
    ],
)
def test_explain_begins_with_what_a_device_gets_that_has_not_asked_yet(lan, toml, first):
    configure(lan, f'subnet = [{{ network = "10.0.0.0/24" }}]\n{toml}')
    because = said(lan.servers[0])
    assert because[0].startswith(first)
    assert not any("would be offered" in each for each in because[1:])
    assert bool(lan.boot(1)) == ("gets no" not in first)


@pytest.mark.slow
def test_a_denial_comes_before_a_running_lease_and_ends_with_the_deny_list(lan):
    server = lan.servers[0]
    assert lan.boot(1)
    for device in (mac(1), mac(2)):
        server.ctl("deny", device.hex(":"))
    for subject in (DEVICE, dotted(lan.held[1])):
        assert said(server, subject)[0].startswith(f"{DEVICE} gets no address and no renewal")
    assert not lan.boot(2)
    server.ctl("deny", "--remove", mac(2).hex(":"))
    assert said(server, mac(2).hex(":"))[0].startswith("It would be offered one of")
    assert lan.boot(2)


def test_a_dead_server_does_not_serve_the_subnet(lan):
    configure(lan, 'subnet = [{ network = "10.0.0.0/24" }]')
    assert lan.boot(1)

    def about_subnet():
        return next(each for each in said(lan.servers[0]) if "served by" in each).partition("served by ")[2]

    assert about_subnet() == "attic (10.0.0.2), cellar (10.0.0.3)."
    lan.kill(1)
    assert about_subnet() == "attic (10.0.0.2). Missing: cellar (10.0.0.3)."


def test_top_shows_a_dead_servers_share_of_both_families_apart(lan):
    assert lan.boot(1)
    assert lan.client().boot()
    lan.kill(1)
    assert rendered(top._gauges(lan.servers[0].ask("status"))).count("withheld") == 2


@pytest.mark.slow
def test_explain_gives_the_dns_name_or_its_holder(lan):
    server = lan.servers[0]
    assert lan.boot(1)
    assert not any("DNS" in each for each in said(server))
    server.api.why_no_dns_name = {lan.held[1]: "pi.lan belongs to 10.0.0.77"}.get
    for subject in (DEVICE, dotted(lan.held[1])):
        assert said(server, subject)[1] == "It has no DNS name: pi.lan belongs to 10.0.0.77."
    assert "10.0.0.77" in json.loads(server.http(f"/api/v1/devices/{DEVICE}"))["dns"]
    server.api.dns_name = lambda address: "pi.lan"
    server.ctl("reserve", mac(2).hex(":"), "10.0.0.140")
    for subject in (DEVICE, mac(2).hex(":")):
        assert said(server, subject)[1] == "Its DNS name is pi.lan."
    server.api.why_not_in_dns = {lan.held[1]: "it is static"}.get
    assert said(server, DEVICE)[1] == "Its DNS name is pi.lan, but the name server cannot be updated: it is static."


def test_the_status_has_the_names_that_cannot_be_updated(lan):
    server = lan.servers[0]
    state = replace(server.daemon_state(), ddns_conflicts=1, ddns_taken=("pi.lan",))
    assert "ddns-conflict" not in [each["name"] for each in server.ask("status")["problems"]]
    server.daemon_state = lambda: state
    lan.pass_time(2)
    (found,) = [each for each in server.ask("status")["problems"] if each["name"] == "ddns-conflict"]
    assert ("pi.lan" in found["text"], "pi.lan" in found["summary"]) == (True, False)


def test_explain_gives_one_dns_name_of_a_device_with_an_ipv4_reservation_and_an_ipv6_lease(lan):
    server = lan.servers[0]
    assert lan.client().boot()
    device = server.ask("latest-leases", family="6")["leases"][0]["mac"]
    server.ctl("reserve", device, "10.0.0.140")
    server.api.dns_name = lambda address: f"at-{address}.lan"
    explained = server.json("explain", device)
    assert explained["dns"] == f"Its DNS name is {explained['dns_name']}."


def test_a_document_gets_one_warning_of_a_name_that_is_no_host_name(lan):
    toml = f'subnet = [{{ network = "10.0.0.0/24" }}]\nreservation = [{{ mac = "{DEVICE}", hostname = "küche" }}]'
    (warning,) = [each for each in lan.servers[0].ask("config-apply", toml=toml)["warnings"] if "küche" in each]
    assert "is not a host name" in warning


def test_explain_gives_the_dns_name_of_a_client_that_has_only_ipv6(lan):
    server = lan.servers[0]
    assert lan.client().boot()
    server.api.dns_name = lambda address: "pi.lan"
    duid = server.ask("latest-leases", family="6")["leases"][0]["duid"]
    assert "Its DNS name is pi.lan." in said(server, duid)


def test_a_tile_counts_all_devices_and_lists_the_latest(lan, monkeypatch):
    monkeypatch.setattr(latest_leases, "LISTED", 2)
    server = lan.servers[0]
    for client in range(1, 7):
        assert lan.boot(client, at=int(client > 4))
        lan.pass_time(2)
    lan.renew_by_unicast([2], 0)
    answer = server.ask("latest-leases")
    assert [row["address"] for row in answer["leases"]] == [dotted(lan.held[client]) for client in (2, 6, 5, 4)]
    assert (list(answer["by_node"].values()), answer["unplaced"]) == ([4, 2], 0)
    assert server.ask("latest-leases", family="6")["by_node"] == {}
    lan.give_back(1, at=0)
    assert list(server.ask("latest-leases")["by_node"].values()) == [3, 2]
    monkeypatch.setattr(latest_leases, "MAX_COUNTED", 5)
    assert server.ask("latest-leases")["by_node"] == {}


def test_a_restart_leaves_devices_without_a_tile(start):
    lan = start(NAMES[:1])
    assert lan.boot(1)
    lan.restart(0)
    answer = lan.manage_anew(0).ask("latest-leases")
    assert (list(answer["by_node"].values()), answer["unplaced"]) == ([0], 1)


def test_the_tiles_get_the_maker_of_a_device(lan, monkeypatch):
    monkeypatch.setattr(virtual_lan, "mac", lambda client: bytes.fromhex("b827eb000001"))
    assert lan.boot(1)
    (row,) = json.loads(lan.servers[0].http("/api/v1/latest-leases"))["leases"]
    assert row["maker"].startswith("Raspberry")


def test_a_devices_page_gives_the_router_and_dns_server_of_its_ack(lan):
    configure(lan, 'subnet = [{ network = "10.0.0.0/24", routers = ["10.0.0.1"], options.dns-servers = ["9.9.9.9"] }]')
    assert lan.boot(1)
    given = lan.servers[0].ask("explain", subject=dotted(lan.held[1]))["options"]
    ack = lan.exchange(c.REQUEST, 1, ciaddr=lan.held[1], options=[(55, 0x01030633)])
    assert given["routers"] == [dotted(int.from_bytes(ack.options[c.OPT_ROUTER]))] == ["10.0.0.1"]
    assert given["dns_servers"] == [dotted(int.from_bytes(ack.options[c.OPT_DNS]))] == ["9.9.9.9"]


def call(server, name):
    """Name the device as its page does, and return its host name and label."""

    def entries():
        return server.ask("config-entries", form="reservation", about=DEVICE)["entries"]

    subject = next(({"key": entry["key"]} for entry in entries()), {"values": {"mac": DEVICE}})
    server.ask("set-entry", form="reservation", called=name, **subject)
    (row,) = server.json("leases")["clients"]
    return next((entry["values"].get("hostname") for entry in entries()), "no entry"), row["label"]


@pytest.mark.slow
def test_a_label_that_only_spells_the_host_name_follows_it(lan):
    server = lan.servers[0]
    assert lan.boot(1)
    assert call(server, "Kitchen speaker") == ("kitchen-speaker", "Kitchen speaker")
    assert call(server, " Dr. Søren - Büro ") == ("dr-soren-buro", "Dr. Søren - Büro")
    assert call(server, "Bedroom") == ("Bedroom", None)
    assert call(server, "Bed room") == ("bed-room", "Bed room")
    assert call(server, "") == ("no entry", None)


@pytest.mark.slow
@pytest.mark.parametrize("is_reserved", [False, True])
def test_the_operators_own_label_stays(lan, is_reserved):
    server = lan.servers[0]
    assert lan.boot(1)
    if is_reserved:
        server.ask("set-entry", form="reservation", values={"mac": DEVICE, "name": "Room 214"})
    else:
        server.ctl("label", DEVICE, "Room 214")
    assert call(server, "Front desk") == ("front-desk", "Room 214")
    assert call(server, "Back office") == ("back-office", "Room 214")
    assert call(server, "") == (None if is_reserved else "no entry", "Room 214")


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("field", "value", "is_lost"),
    [("client-id", "text:box", True), ("called", "box", True), ("mac", DEVICE, False)],
)
def test_a_label_that_goes_with_its_reservation_is_named(lan, field, value, is_lost):
    server = lan.servers[0]
    server.ask("set-entry", form="reservation", values={field: value, "hostname": "five", "name": "Five box"})
    printed = server.ctl("reserve", "--remove", "five")
    assert "Removed the reservation" in printed
    assert ('label "Five box" is removed' in printed) == is_lost


def test_a_name_becomes_no_label_while_a_server_may_lack_the_key(lan):
    assert lan.boot(1)
    config = lan.nodes[0].config
    lan.feed(0, e.Reconfigure(replace(config, keys=replace(config.keys, is_mixed=True))))
    assert call(lan.servers[0], "Front desk") == ("front-desk", None)


def test_a_name_that_gives_no_host_name_is_refused(lan):
    with pytest.raises(ValueError, match="is not a host name"):
        call(lan.servers[0], "Кухня 1")
    with pytest.raises(ValueError, match="only for a reservation"):
        lan.servers[0].ask("set-entry", form="global", called="pi")


def test_a_partner_that_is_known_by_ipv6_alone_has_no_ipv4_address(lan):
    server = lan.servers[0]
    assert server.ask("peers")["peers"][0]["client_address"] == "10.0.0.3"
    for number in (0, 1):
        lan.feed(number, e.ClientLinkDown(lan.client_link(number).name))
    lan.run_for(60)
    assert "client_address" not in server.ask("peers")["peers"][0]


def states_and_servers(server):
    return [(row["state"], row["node"]) for row in server.json("leases")["clients"]]


@pytest.mark.slow
@pytest.mark.parametrize(("names", "named"), [(NAMES, None), (NAMES[:1], NAMES[0])])
def test_after_a_restart_only_a_single_server_knows_that_it_has_served_a_device(start, names, named):
    lan = start(names)
    numbers = range(len(names))
    for number in numbers:
        assert lan.boot(number + 1, at=number)
    for number in numbers:
        lan.stop(number)
    lan.start(*numbers)
    for server in [lan.manage_anew(number) for number in numbers]:
        assert states_and_servers(server) == [("leased", named)] * len(names)
        assert any("has been at" in each for each in said(server)) == bool(named)
    lan.renew_by_unicast([len(names)], numbers[-1])
    assert ("leased", names[-1]) in states_and_servers(lan.servers[-1])


def counts(lan):
    """Return the leases that all servers own, and what each says of the stored leases and the used addresses."""
    statuses = [server.ask("status") for server in lan.servers]
    shown = {each["redundancy"]["leases"] for each in statuses} | {each["addresses"]["used"] for each in statuses}
    return {sum(each["leases"]["leased"] for each in statuses), *shown}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("crashed", [0, 1])
@pytest.mark.parametrize("down_s", [0, 30, 1500])
def test_leases_that_ended_while_a_partner_was_dead_stay_ended(lan, crashed, down_s):
    lan.set_lease_time(300)
    for client in range(4):
        assert lan.boot(client, at=client % 2)
    lan.run_for(100)
    assert lan.renew_by_unicast(range(4), crashed) == {300}
    lan.run_for(100)
    assert counts(lan) == {4}
    lan.kill(crashed)
    lan.run_for(300)
    survivor = lan.servers[1 - crashed]
    if down_s:
        survivor.ask("peer-down", node=NAMES[crashed])
        lan.run_for(down_s)
        assert bool(survivor.ask("leases", state="expired")["leases"]) == (down_s > 300)
    lan.start(crashed)
    lan.manage_anew(crashed)
    for server in lan.servers:
        assert {state for state, _ in states_and_servers(server)} == {"kept"}
        assert not server.ask("leases", state="leased")["leases"]
        assert not server.ask("latest-leases")["leases"]
        counted = server.ask("leases", everywhere=True, count=True)
        assert (counted["states"], counted["by_node"]) == ({"kept": 4}, {})
    assert counts(lan) == {0}
    assert lan.boot(9) not in [lan.held[client] for client in range(4)]
    assert lan.boot(1)
    assert "leased" in dict(states_and_servers(lan.servers[0]))
    assert counts(lan) == {2}


@pytest.mark.slow
@pytest.mark.parametrize("lease_s", [600, 14400], ids=["unwritten", "written"])
def test_a_lease_that_was_renewed_in_a_cut_is_listed_as_running_after_a_crash(lan, lease_s):
    lan.set_lease_time(lease_s)
    assert lan.boot(1, at=0)
    assert lan.keep_renewing([1], lease_s, at=0) == {lease_s}
    lan.partition()
    assert lan.keep_renewing([1], lease_s, at=0) == {lease_s}
    assert lan.renew([1], at=0) == {lease_s}
    lan.kill(0)
    lan.partition(False)
    lan.start(0)
    lan.manage_anew(0)
    for server in lan.servers:
        assert [state for state, _ in states_and_servers(server)] == ["leased"]
    assert counts(lan) == {1}


@pytest.mark.slow
def test_a_crash_beside_one_of_two_partners_does_not_hide_that_a_lease_has_run_out(start):
    lan = start(("a", "b", "c"))
    lan.set_lease_time(300)
    assert lan.boot(1, at=0)
    lan.kill(2)
    lan.kill(0)
    lan.run_for(300)
    lan.start(0)
    assert [state for state, _ in states_and_servers(lan.servers[1])] == ["kept"]


@pytest.fixture
def absent_regulars(start):
    lan = start(pool=Pool(0x0A000080, 27, 8), policy=Policy())
    for _ in range(2):
        assert all(map(lan.boot, range(1, 17)))
        lan.run_for(3 * 3600)
    return lan


@pytest.mark.slow
def test_kept_addresses_are_counted(absent_regulars):
    server = absent_regulars.servers[0]
    assert [(row["free"], row["kept"]) for row in server.json("subnets")["subnets"]] == [(30, 16)]
    assert re.search(r"free +kept +full.*\n.* 30 +16 +0 %", server.ctl("subnets"))
    assert 'ddhcp_subnet_kept_addresses{subnet="10.0.0.128/27"} 16.0' in server.http("/metrics")
    assert len(server.json("leases", "--state", "expired")["clients"]) == 16


@pytest.mark.slow
def test_a_kept_address_can_be_released(absent_regulars):
    lan = absent_regulars
    lan.servers[0].ask("release", address=dotted(lan.held[1]))
    lan.run_for(5)
    assert not lan.nodes[1].inspect.is_kept(lan.held[1])


@pytest.mark.slow
def test_the_advice_names_a_longer_wait_for_kept_addresses(absent_regulars):
    lan = absent_regulars
    assert lan.boot(1)
    lan.run_for(30)
    lan.kill(1)
    assert "kept ones" not in " ".join(lan.servers[0].ctl("status").split())
    lan.run_for(3 * 3600)
    assert re.search(r"within 10m \d+s, and the kept ones within 2h", " ".join(lan.servers[0].ctl("status").split()))


@pytest.mark.slow
def test_the_address_of_an_absent_regular_is_neither_leased_nor_free(absent_regulars):
    lan = absent_regulars
    for server in lan.servers:
        assert {state for state, _ in states_and_servers(server)} == {"expired"}
        for subject in (DEVICE, dotted(lan.held[1])):
            text = " ".join(said(server, subject))
            assert "is kept for that device for up to 4d" in text
            assert "it is free" not in text
            assert "would be offered" not in text


@pytest.mark.slow
def test_all_mac_addresses_of_a_host_are_denied_in_one_change_that_the_preview_shows(lan):
    server = lan.servers[0]
    macs = [mac(number).hex(":") for number in (1, 2)]
    configure(lan, f'reservation = [{{ mac = {json.dumps(macs)}, hostname = "nas" }}]')
    assert all(map(lan.boot, (1, 2)))
    for flags, denied in (((), 2), (("--remove",), 0)):
        preview = server.json("deny", "nas", *flags, "--dry-run")
        assert [change["key"] for change in preview["changes"]] == [f"deny {each}" for each in macs]
        assert preview["clients_affected"] == denied
        assert server.json("deny", "nas", *flags)["changes"] == preview["changes"]
        assert len(server.json("deny")["denied"]) == denied


def test_a_host_is_allowed_although_only_one_of_its_mac_addresses_is_denied(lan):
    server = lan.servers[0]
    first, second = (mac(number).hex(":") for number in (1, 2))
    configure(lan, f'reservation = [{{ mac = ["{first}", "{second}"], hostname = "nas" }}]')
    server.ctl("deny", second)
    device = json.loads(server.http(f"/api/v1/devices/{first}"))["device"]
    assert device["reserved_macs"] == [first.upper(), second.upper()]
    server.http(f"/api/v1/denied/{first}?also={second}", "DELETE")
    assert server.json("deny")["denied"] == []


def test_a_routers_address_with_a_running_lease_is_not_called_never_leased(lan):
    server = lan.servers[0]
    assert lan.boot(1)
    address = dotted(lan.held[1])
    server.ctl("config", "set", f"routers={address}")
    because = " ".join(said(server, address))
    assert "never leased" not in because
    assert "no new client gets it" in because
    assert f"{address} is leased to" in because
