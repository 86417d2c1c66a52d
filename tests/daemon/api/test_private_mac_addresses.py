"""A phone whose reservation knows its name stays one device when it changes its MAC address."""

import contextlib
import json
import re

import pytest

from ddhcp.control_protocol.devices import Devices
from ddhcp.dhcp import constants as c
from support.cluster import reload
from support.lived_in.network import HOME, Device
from support.lived_in.residents import Residents
from support.lived_in.virtual import LivedInLan

LABEL, NAME, FIXED = "Child's phone", "Pixel-8", f"{HOME}20"
PHONES = [Device(NAME, number) for number in (901, 902, 903)]
MACS = [phone.mac.hex(":").upper() for phone in PHONES]
CALLED = f'[[reservation]]\ncalled = "{NAME.lower()}"\nname = "{LABEL}"\n'
KINDS = {
    "mac-and-address": f'{CALLED}mac = "{MACS[0]}"\naddress = "{FIXED}"',
    "name-and-address": f'{CALLED}address = "{FIXED}"\nhostname = "kid"',
    "mac-and-options": f'{CALLED}mac = "{MACS[0]}"\nhostname = "kid"\noptions.dns-servers = "9.9.9.9"',
    "name-and-options": f'{CALLED}options.dns-servers = "9.9.9.9"',
}
SUBNET = f'[[subnet]]\nnetwork = "{HOME}0/24"\nranges = "{HOME}100-{HOME}139"\n'


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(Residents, "move_in", lambda self: None)
    with contextlib.ExitStack() as resources:
        yield LivedInLan(tmp_path, monkeypatch, resources, SUBNET)


def change_mac_twice(lan, reservation):
    lan.servers[0].ask("config-merge", toml=reservation)
    for phone in PHONES:
        address = lan.residents.boot(phone)
        lan.pass_time(5)
    return address


def is_renewed(lan):
    request = lan.residents.message(PHONES[-1], c.REQUEST, ciaddr=lan.residents.acks[NAME].yiaddr)
    return lan.deliver(PHONES[-1], request, c.BROADCAST_ADDRESS) is not None


def get(server, path):
    return json.loads(server.http(f"/api/v1/{path}"))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("kind", KINDS)
def test_the_lists_explain_and_deny_follow_the_phone(lan, kind):
    address = change_mac_twice(lan, KINDS[kind])
    assert (address == FIXED) is kind.endswith("address")
    for server in lan.servers:
        rows = {row["address"]: row for row in server.json("leases", "child")["clients"]}
        assert (rows[address]["mac"], rows[address]["maker"]) == (MACS[-1], None)
        assert "private address" in server.ctl("leases", address)
        assert server.json("explain", LABEL)["because"][0].startswith(f"{LABEL} has {address}.")
        (device,) = get(server, "devices?search=child")["devices"]
        assert (device["id"], device["label"], device["state"]) == (MACS[-1], LABEL, "leased")
        page = get(server, f"devices/{MACS[-1]}")
        assert (page["device"]["has_reservation"], page.get("move")) == (True, None)
        assert (
            len(
                server.ask("config-entries", form="reservation", about=" ".join([MACS[-1], *device["reserved_as"]]))[
                    "entries"
                ]
            )
            == 1
        )
    own = [row for server in lan.servers for row in server.json("leases", "child", "--here")["leases"]]
    assert address in [row["address"] for row in own]
    assert "denied" not in server.ctl("leases", LABEL)
    server.ctl("deny", LABEL)
    for each in lan.servers:
        assert "no renewal" in each.json("explain", LABEL)["because"][0]
        assert "denied" in each.ctl("leases", LABEL)
    assert not is_renewed(lan)
    assert lan.residents.boot(Device(NAME, 904), attempts=1) is None
    assert server.ctl("deny") == "pixel-8\n"
    server.ctl("deny", "--remove", NAME)
    assert is_renewed(lan)
    assert server.json("history", LABEL)["history"][0]["mac"] == MACS[-1]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("kind", KINDS)
def test_the_history_of_the_label_has_the_former_mac_addresses(lan, kind):
    lan.servers[0].ask("config-merge", toml=KINDS[kind])
    for phone in PHONES:
        lan.residents.boot(phone)
        lan.pass_time(5)
        if phone is not PHONES[-1]:
            lan.residents.release(phone)
    assert [row["mac"] for row in lan.servers[1].json("history", LABEL)["history"]] == MACS[::-1]


def test_a_name_that_the_history_cannot_search_leaves_the_present_mac_address(lan):
    lan.servers[0].ask("config-merge", toml=KINDS["name-and-options"].replace(NAME.lower(), "1234"))
    phone = Device("1234", 901)
    lan.residents.boot(phone)
    assert [row["mac"] for row in lan.servers[0].json("history", LABEL)["history"]] == [MACS[0]]


@pytest.mark.slow
@pytest.mark.parametrize("subject", [MACS[0], f"id:01:{MACS[0]}"], ids=["mac", "client-id"])
def test_the_running_lease_of_a_denied_device_is_marked(lan, subject):
    address = lan.residents.boot(PHONES[0])
    lan.residents.boot(Device("laptop", 950))
    server = lan.servers[0]
    if subject == MACS[0]:
        server.ctl("deny", subject)
    else:
        server.ask("config-merge", toml=f'[[reservation]]\nclient-id = "01:{MACS[0]}"\ndeny = true')
    assert [row["address"] for row in server.json("leases")["clients"] if row.get("denied")] == [address]
    assert "".join(each.ctl("leases", "--here") for each in lan.servers).count("denied") == 1
    assert " ".join(server.json("explain", address)["because"]).count("no renewal") == 1


def test_a_denial_in_another_subnet_marks_no_lease(lan):
    other = '[[subnet]]\nnetwork = "10.9.0.0/24"\nranges = "10.9.0.10-10.9.0.19"\nrelays = "10.9.0.1"\n'
    lan.servers[0].ask("config-merge", toml=f'{other}{CALLED}mac = "{MACS[0]}"\ndeny = true\nsubnets = "10.9.0.0/24"')
    address = lan.residents.boot(PHONES[0])
    assert "denied" not in lan.servers[0].ctl("leases", address)


@pytest.mark.slow
def test_a_phone_whose_lease_has_ended_is_known_by_its_last_mac_address(lan):
    change_mac_twice(lan, KINDS["mac-and-address"])
    assert lan.servers[1].json("release", LABEL)["released"] == FIXED
    for server in lan.servers:
        (device,) = get(server, "devices?show=reserved")["devices"]
        assert device["id"] == device["mac"] == server.json("explain", LABEL)["mac"] == MACS[-1]
    assert server.json("history", LABEL)["history"][0]["mac"] == MACS[-1]


@pytest.mark.slow
def test_a_phone_that_was_denied_by_its_mac_address_is_allowed_by_its_label(lan):
    change_mac_twice(lan, KINDS["name-and-address"])
    server = lan.servers[1]
    assert "another MAC address" not in server.ctl("deny", "02:00:5e:10:00:66")
    server.ctl("deny", "--remove", "02:00:5e:10:00:66")
    server.ctl("deny", MACS[0])
    assert get(server, "devices?show=reserved")["devices"][0]["state"] == "leased"
    server.ctl("deny", "--remove", MACS[0])
    assert "another MAC address" in server.ctl("deny", MACS[-1])
    assert [row["mac"] for row in server.json("deny")["denied"]] == [MACS[-1]]
    server.ctl("deny", "--remove", LABEL)
    assert is_renewed(lan)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("kind", KINDS)
def test_the_phones_address_stands_for_its_reservation(lan, kind):
    address = change_mac_twice(lan, KINDS[kind])
    server = lan.servers[1]
    server.ctl("label", address, "Anna")
    assert [host["label"] for host in server.json("reserve")["hosts"]] == ["Anna"]
    server.ctl("deny", address)
    assert lan.residents.boot(Device(NAME, 904), attempts=1) is None
    lan.residents.release(PHONES[-1])
    server.ctl("deny", "--remove", address)
    assert lan.residents.boot(Device(NAME, 904))


def test_a_reservation_for_one_word_of_the_phones_name_is_not_denied_with_it(lan):
    server = lan.servers[0]
    server.ask("config-merge", toml="".join(f'[[reservation]]\ncalled = "{x}"\nname = "{x}!"\n' for x in ("a b", "b")))
    server.ctl("deny", "a b")
    assert server.ctl("deny") == "a b\n"


def test_the_reserved_address_stands_for_the_reservation_in_a_move(lan):
    change_mac_twice(lan, KINDS["mac-and-address"])
    lan.servers[0].ctl("reserve", FIXED, f"{HOME}21")
    assert [host["address"] for host in lan.servers[0].json("reserve")["hosts"]] == [f"{HOME}21"]


def test_the_phones_address_stands_for_another_device_that_still_leases_it(lan):
    laptop = Device("laptop", 950)
    address = lan.residents.boot(laptop)
    server = lan.servers[0]
    server.ask("config-merge", toml=KINDS["mac-and-address"].replace(FIXED, address))
    server.ctl("deny", address)
    assert server.ctl("deny") == f"{laptop.mac.hex(':').upper()}  laptop\n"


@pytest.mark.parametrize("subject", [LABEL, FIXED])
def test_a_phone_in_the_servers_own_file_is_denied_by_its_present_mac_address(lan, subject):
    for server in lan.servers:
        reload(server, KINDS["mac-and-address"])
    change_mac_twice(lan, 'dhcp.lease-time = "2h"')
    assert re.search(f"{MACS[-1]} is denied.*another MAC address", lan.servers[0].ctl("deny", subject), re.DOTALL)
    assert not is_renewed(lan)


@pytest.mark.slow
def test_a_namesake_with_a_reservation_of_its_own_is_another_device(lan):
    other = Device(NAME, 950)
    lan.servers[0].ask(
        "config-merge",
        toml=f'{KINDS["mac-and-address"]}\n[[reservation]]\nmac = "{other.mac.hex(":")}"\nhostname = "{NAME.lower()}"',
    )
    lan.residents.boot(other)
    for server in lan.servers:
        assert server.json("leases", "child")["clients"] == []
        assert server.json("explain", LABEL)["mac"] == MACS[0]
        assert server.json("history", LABEL)["history"] == []
    server.ctl("deny", LABEL)
    assert "denied" not in server.ctl("leases")
    lan.residents.renew([other])


@pytest.mark.first_case_quick
@pytest.mark.parametrize("subject", [LABEL, NAME, FIXED])
@pytest.mark.parametrize("kind", ["mac-and-address", "mac-and-options"])
def test_allowing_the_phone_lifts_its_own_denial_and_not_that_of_a_namesake(lan, kind, subject):
    address = change_mac_twice(lan, KINDS[kind])
    server, other = lan.servers[0], Device(NAME, 950)
    server.ctl("reserve", other.mac.hex(":"), f"{HOME}31")
    lan.residents.boot(other)
    for mac in (other.mac.hex(":"), MACS[-1]):
        server.ctl("deny", mac)
    server.ctl("deny", "--remove", address if subject == FIXED else subject)
    assert [row["mac"] for row in server.json("deny")["denied"]] == [other.mac.hex(":").upper()]


def test_a_device_that_sends_the_phones_reserved_name_does_not_get_its_label(lan):
    lan.servers[0].ask("config-merge", toml=KINDS["name-and-address"])
    lan.residents.boot(Device("kid", 950))
    assert [server.json("leases", "child", "--here")["leases"] for server in lan.servers] == [[], []]


def test_former_mac_addresses_and_dhcpv6_leases_join_the_device_but_their_denials_do_not():
    def row(mac, heard_ago_s, address, **more):
        return {"mac": mac, "address": address, "state": "leased", "expires_in_s": 99, "heard_ago_s": heard_ago_s,
                "hostname": NAME, "called": NAME, **more}  # fmt: skip

    leases = [row(MACS[0], 60, "10.0.0.5"), row(MACS[1], 1, "10.0.0.6"), row(MACS[2], 90, "2001:db8::5", duid="00:03")]
    devices = Devices(leases, {"hosts": [], "shared": [], "labels": {}, "denied": [{"mac": MACS[0], "name": NAME}]}, [])
    assert [(x.id, x.state, len(x.leases)) for x in devices.by_id.values()] == [
        (MACS[1], "leased", 3),
        (MACS[0], "denied", 0),
    ]


def test_the_label_means_the_listed_mac_address_while_that_has_the_lease(lan):
    lan.servers[0].ask("config-merge", toml=KINDS["mac-and-options"])
    lan.residents.boot(PHONES[-1])
    lan.residents.release(PHONES[-1])
    address = lan.residents.boot(Device("renamed", 901))
    assert lan.servers[0].json("explain", LABEL)["address"] == address
    assert [device["id"] for device in get(lan.servers[0], "devices?show=reserved")["devices"]] == [MACS[0]]


@pytest.mark.parametrize("subject", [MACS[0], f"id:01:{MACS[0]}"], ids=["mac", "client-id"])
def test_the_devices_page_says_when_it_will_move(lan, subject):
    address = lan.residents.boot(PHONES[0])
    server = lan.servers[0]
    assert "move" not in get(server, f"devices/{address}")
    server.ctl("reserve", subject, FIXED)
    for page in (address, MACS[0]):
        assert f"it has {address}, and moves to the reserved address" in get(server, f"devices/{page}")["move"]


@pytest.mark.slow
@pytest.mark.parametrize("match", ['client-id = "01:02:03"', f'called = "{NAME}"\nmac = "{MACS[0]}"'])
def test_explain_tells_of_the_move_however_the_device_is_named(lan, match):
    phone = Device(NAME, 902, client_id=b"\1\2\3")
    address = lan.residents.boot(phone)
    lan.servers[0].ask("config-merge", toml=f'[[reservation]]\n{match}\naddress = "{FIXED}"\nname = "{LABEL}"')
    for server in lan.servers:
        for subject in (NAME, LABEL, "id:01:02:03", MACS[1], address):
            said = " ".join(server.json("explain", subject)["because"])
            assert f"reserves {FIXED} for it. It does not have that now: it has {address}, and moves" in said, subject
    assert lan.residents.boot(phone) == FIXED
    assert " ".join(server.json("explain", FIXED)["because"]).count("reserves") == 1


def test_explain_promises_no_move_to_an_address_in_another_subnet(lan):
    other = '[[subnet]]\nnetwork = "10.9.0.0/24"\nranges = "10.9.0.10-10.9.0.19"\nrelays = "10.9.0.1"\n'
    lan.servers[0].ask("config-merge", toml=f'{other}{CALLED}address = "10.9.0.5"')
    assert "moves" not in lan.servers[0].ctl("explain", lan.residents.boot(PHONES[0]))


@pytest.mark.slow
def test_a_lease_that_has_run_out_during_an_outage_is_not_the_devices_any_more(lan):
    lan.servers[0].ask("config-merge", toml='dhcp.lease-time = "60s"')
    former = lan.residents.boot(PHONES[0])
    owner = int(not lan.servers[0].json("leases", "--here")["leases"])
    server = lan.servers[1 - owner]
    assert former in server.ctl("leases"), "the owner reports the lease"
    lan.kill(owner)
    server.ctl("reserve", MACS[0], FIXED)
    lan.pass_time(60)
    assert lan.residents.boot(PHONES[0]) == FIXED
    assert [row["address"] for row in server.json("leases", "--state", "leased")["clients"]] == [FIXED]
    said = " ".join(server.json("explain", NAME)["because"])
    assert (f"has {FIXED}" in said, f"has {former}" in said) == (True, False)
    assert [row["address"] for row in server.json("reserve", NAME, f"{HOME}21")["affected"]] == [FIXED]


def test_a_search_for_leases_names_a_refused_device(lan):
    server = lan.servers[0]
    server.ask("config-apply", toml=SUBNET.replace(f'ranges = "{HOME}100-{HOME}139"', "reservations-only = true"))
    assert lan.residents.boot(PHONES[0], attempts=1) is None
    for search in ("pixel", MACS[0]):
        said = server.ctl("leases", search)
        assert re.search(f"serves only reserved addresses.*{MACS[0]}", said, re.DOTALL)
    for arguments in (["laptop"], ["pixel", "--state", "leased"]):
        assert server.ctl("leases", *arguments) == "No client matches.\n"
    assert server.ctl("leases") == "No server has a lease.\n"
