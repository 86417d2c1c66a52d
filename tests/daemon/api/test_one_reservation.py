"""A device has one reservation, and an edit that is reported as saved reaches the device."""

import contextlib
import json
import random
from ipaddress import IPv4Address

import pytest

from ddhcp.daemon.http import devices
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.managed_lan6 import ManagedLan6
from support.repetitions import repeated_after
from support.virtual_lan import mac

OLD, NEW = (mac(number).hex(":") for number in (1, 2))
SUBNETS = """subnet = [
    { network = "10.0.0.0/24", ranges = "10.0.0.100-10.0.0.199", options.routers = "10.0.0.1" },
    { network = "10.0.1.0/24", relays = "10.0.1.1" },
]
"""


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=SUBNETS)
        lan.pass_time(5)
        yield lan


@pytest.fixture
def server(lan):
    return lan.servers[0]


def next_ack(lan, device):
    """Let a device start, and take the first offer."""
    options = {c.OPT_PARAMETER_LIST: bytes((c.OPT_ROUTER, c.OPT_HOSTNAME))}
    for kind in (c.DISCOVER, c.REQUEST):
        chaddr = bytes.fromhex(device.replace(":", "")).ljust(16, b"\0")
        request = Message(xid=int(lan.now), chaddr=chaddr, options={c.OPT_MESSAGE_TYPE: bytes((kind,)), **options})
        lan.answers.clear()
        for number in lan.running():
            lan.client_sends(number, request, destination=c.BROADCAST_ADDRESS)
        lan.pass_time(3)
        reply = next(each.message for each in lan.answers if each.message.xid == request.xid)
        options |= {50: reply.yiaddr.to_bytes(4), c.OPT_SERVER_ID: reply.options[c.OPT_SERVER_ID]}
    return reply


def entries(server, device):
    return server.ask("config-entries", form="reservation", about=device)["entries"]


def add(server, **values):
    return server.ask("set-entry", form="reservation", values=values)


def edit(server, device, way, field, value):
    """Give a device a "name", "address" or "label" in one of the ways that operators have."""
    in_file = {"name": "hostname", "label": "name"}.get(field, field)
    present = entries(server, device)
    if way == "edit" and present:
        server.ask("set-entry", form="reservation", key=present[0]["key"], values={in_file: value})
    elif way in ("add", "edit"):
        add(server, mac=device, **{in_file: value})
    elif way == "import":
        server.ask("import-hosts", hosts=[{"mac": device, field: value}])
    elif way == "file":
        server.ask("config-merge", toml=f'reservation = [{{ mac = "{device}", {in_file} = "{value}" }}]')
    else:
        subnet = {"subnet": "10.0.0.0/24"} if way == "in-subnet" and field == "address" else {}
        server.ask("reserve-host", mac=device, **{field: value}, **subnet)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", repeated_after(2, range(1, 6)))
def test_after_any_edits_the_next_ack_agrees_with_the_page(lan, server, seed):
    chance = random.Random(seed)
    device, wanted, steps = OLD, {}, []
    for step in range(2, 10):
        way = chance.choice(("add", "add", "edit", "import", "file", "command", "in-subnet", "successor"))
        field = chance.choice(("name", "address", "label"))
        value = {"name": f"host{step}", "address": f"10.0.0.{step + 10}", "label": f"Label {step}"}[field]
        steps.append((way, field))
        if way == "successor" and (present := entries(server, device)):
            former, device, wanted["address"] = device, mac(step).hex(":"), f"10.0.0.{step + 10}"
            if chance.random() < 0.5:
                values = {"mac": device, "address": wanted["address"]}
                server.ask("set-entry", form="reservation", key=present[0]["key"], values=values)
            else:
                server.ask("reserve-host", mac=device, old_mac=former, address=wanted["address"])
            assert json.loads(server.http(f"/api/v1/devices/{former}"))["device"]["label"] is None, steps
        elif way == "add" and field == "address" and "address" in wanted:
            with pytest.raises(ValueError, match="has a reservation already"):
                edit(server, device, way, field, value)
        else:
            edit(server, device, way, field, value)
            wanted[field] = value
        ack = next_ack(lan, device)
        page = json.loads(lan.servers[1].http(f"/api/v1/devices/{device}"))["device"]
        address = str(IPv4Address(ack.yiaddr))
        assert len(entries(server, device)) <= 1, steps
        assert (ack.options.get(c.OPT_HOSTNAME, b"").decode() or None) == page["hostname"] == wanted.get("name"), steps
        assert page["reserved"] == ([address] if "address" in wanted else []), steps
        assert wanted.get("address", address) == address, steps
        assert page["label"] == wanted.get("label"), steps


@pytest.mark.slow
def test_reservations_for_different_subnets_stay_apart(server):
    add(server, mac=OLD, hostname="laptop")
    rows = [{"mac": OLD, "address": f"10.0.{n}.9", "subnet": f"10.0.{n}.0/24"} for n in (0, 1)]
    assert server.ask("import-hosts", hosts=rows)["warnings"] == []
    assert [each["values"]["address"] for each in entries(server, OLD)] == ["10.0.0.9", "10.0.1.9"]
    with pytest.raises(ValueError, match="several reservations"):
        add(server, mac=OLD, hostname="other")


@pytest.mark.slow
def test_a_successor_that_was_named_keeps_one_reservation(server):
    add(server, mac=OLD, address="10.0.0.9")
    add(server, mac=NEW, hostname="printer")
    server.ask("set-entry", form="reservation", key=f"reservation {OLD}", values={"mac": NEW})
    assert [each["values"] for each in entries(server, "")] == [
        {"mac": NEW, "hostname": "printer", "address": "10.0.0.9"}
    ]


@pytest.mark.slow
def test_stored_duplicates_open_and_are_named(server):
    both = f'reservation = [{{ mac = "{OLD}", deny = true }}, {{ mac = "{OLD}", address = "10.0.0.9" }}]'
    assert "gets only one of the two" in server.ask("config-merge", toml=both)["warnings"][0]
    server.ask("set-entry", form="reservation", key=f"reservation {OLD} #2", values={"hostname": "nas"})
    first, second = entries(server, OLD)
    assert second["key"] in first["why_not"]
    assert "deny" not in second["values"]


@pytest.mark.slow
def test_a_second_device_with_a_name_is_warned_of(server):
    add(server, mac=OLD, hostname="nas", address="10.0.0.9")
    assert add(server, mac=OLD, hostname="nas", address="10.0.1.9")["warnings"] == []
    assert "has the name NAS too" in add(server, mac=NEW, hostname="NAS")["warnings"][0]


@pytest.mark.slow
def test_new_routers_replace_the_option_that_would_override_them(lan, server):
    fragment = 'subnet = [{ network = "10.0.0.0/24", routers = "10.0.0.254" }]'
    assert "in place of its routers" in server.ask("config-merge", toml=fragment, dry_run=True)["warnings"][0]
    server.ask("set-entry", form="subnet", key="subnet 10.0.0.0/24", values={"routers": "10.0.0.254"})
    assert next_ack(lan, OLD).options[c.OPT_ROUTER] == IPv4Address("10.0.0.254").packed


def test_going_back_says_that_the_length_of_the_history_stays(server):
    before = server.ask("config-show")
    server.ask("config-set", values={"history": "7d"})
    restored = server.ask("config-restore", version=before["version"])
    applied = server.ask("config-apply", toml=before["toml"], prune=True)
    assert restored["warnings"] == applied["warnings"]
    assert restored["warnings"][0].startswith('store.history stays "7d"')
    assert server.ask("config-restore", version=restored["version"])["warnings"] == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("typed", "why"),
    [
        ("02:00:5e:10:0f:0", "may be cut off"),
        (f"{OLD} {NEW}", "one device at"),
        (f"{OLD}:07", "neither one MAC"),
    ],
)
def test_a_mistyped_mac_address_is_refused(server, typed, why):
    with pytest.raises(ValueError, match=why):
        server.ask("deny", mac=typed)
    assert why in server.ctl("deny", typed, status=2)
    with pytest.raises(ValueError, match=r"^mac: "):
        add(server, mac=f"{NEW}, {typed.replace(' ', '')}", address="10.0.0.9")


@pytest.mark.slow
def test_a_short_spelling_is_valid_and_a_file_with_a_doubtful_one_loads(server):
    add(server, mac="2:0:5e:10:3:0", address="10.0.0.9")
    answer = server.ask("config-merge", toml='reservation = [{ mac = "02:00:5e:10:0f:0", address = "10.0.0.8" }]')
    assert "may be cut off" in answer["warnings"][0]
    server.ask("set-entry", form="reservation", key="reservation 02:00:5e:10:0f:00", values={"hostname": "nas"})
    assert [row["mac"] for row in server.ask("reservations")["shared"]] == ["02:00:5E:10:03:00", "02:00:5E:10:0F:00"]


TYPO = "3c:d9:2b:1:00:13"


@pytest.mark.first_case_quick
@pytest.mark.parametrize("words", [["deny", TYPO], ["reserve", TYPO, "10.0.0.9"], ["label", TYPO, "TV"]])
def test_a_partly_padded_mac_address_makes_no_new_entry(server, words):
    assert "may lack a digit" in server.ctl(*words, status=2)
    server.ctl(words[0], "2:0:5e:30:0:1", *words[2:])


@pytest.mark.slow
def test_a_partly_padded_mac_address_in_a_file_loads_and_can_be_removed(server, tmp_path):
    sheet = tmp_path / "hosts.csv"
    sheet.write_text(f"mac,address\n{TYPO},10.0.0.9\n")
    assert "row 2: '3c:d9:2b:1:00:13' may lack" in server.ctl("reserve", "--import", str(sheet), status=2)
    with pytest.raises(ValueError, match=r"^mac: .* may lack a digit"):
        add(server, mac=TYPO, address="10.0.0.9")
    with pytest.raises(ValueError, match=r"^reservation .* may lack a digit"):  # the remembered name is no label
        server.ask("reserve-host", mac=TYPO, address="10.0.0.9", device_name="tv")
    text = f'dhcp.deny = ["{TYPO}"]\nreservation = [{{ mac = "{TYPO}", address = "10.0.0.9" }}]'
    assert sum("may lack a digit" in each for each in server.ask("config-merge", toml=text)["warnings"]) == 2
    server.ctl("reserve", "--import", str(sheet))
    server.ctl("deny", TYPO)
    server.ctl("deny", "--remove", TYPO)
    server.ctl("reserve", "--remove", TYPO)
    assert "3c:d9" not in server.ask("config-show")["toml"]


@pytest.mark.slow
@pytest.mark.parametrize("entry", ['dhcp.deny = ["{}"]', 'reservation = [{{ mac = ["' + OLD + '", "{}"] }}]'])
def test_a_text_editor_refuses_a_partly_padded_mac_address_unless_it_is_stored(server, entry):
    text = entry.format(TYPO)
    with pytest.raises(ValueError, match="may lack a digit") as refusal:
        server.ask("config-apply", toml=f"\n{text}", from_editor=True)
    assert [each["line"] for each in refusal.value.problems] == [2]
    server.ask("config-apply", toml=text, base_version=server.ask("config-show")["version"])  # a file, after its review
    server.ask("config-apply", toml=f"{text}\ndhcp.lease-time = 900", from_editor=True)


def test_two_new_reservations_with_one_name_get_a_warning(server):
    hosts = [{"mac": OLD, "name": "Till"}, {"mac": NEW, "name": "till"}]
    (warning,) = server.ask("import-hosts", hosts=hosts, dry_run=True)["warnings"]
    assert "have the name till" in warning


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("fields", "is_named"),
    [
        ("", True),
        ('all-of = "known"\nnone-of = "known"', True),
        ('vendor-class = "snom"', False),
        (f'[[reservation]]\nmac = "{OLD}"\nclasses = "snom"', False),
    ],
)
def test_a_class_that_can_match_nobody_gets_a_warning_and_no_field_is_hidden(server, tmp_path, fields, is_named):
    (file := tmp_path / "class.toml").write_text(f'[[class]]\nname = "snom"\n{fields}')
    preview = server.ctl("config", "merge", "--dry-run", str(file))
    assert ("class snom matches no device" in preview) == is_named
    assert ('vendor-class = "snom"' in preview) == ("vendor-class" in fields)
