"""Commands, forms, files and Kea's API treat an edit alike, and take back what they show."""

import contextlib
import re
import tomllib
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st

from ddhcp.control_protocol.name_lookup import without_guests
from ddhcp.daemon.api.forms.fields import FORMS
from ddhcp.daemon.links import interfaces
from ddhcp.dhcp.constants import OPT_HOSTNAME
from ddhcp.settings.render import example_value
from ddhcp.settings.value_types import toml
from support.cluster import reload
from support.kea_client import LAN_ID, kea  # noqa: F401
from support.lived_in.network import GUESTS, HOME, PREFIX, Device, newcomer
from support.lived_in.virtual import LivedInLan

MAC = "02:00:5e:10:00:77"


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    links = {
        name: interfaces.Interface(name, 1, b"\2\0\0\0\0\1", 1500, True, (int(IPv4Address(f"{link}2")), 24), None)
        for name, link in (("client0", HOME), ("guest0", GUESTS))
    }
    links["client0"] = replace(links["client0"], ipv6=((int(IPv6Address(f"{PREFIX}2")), 64),))
    with pytest.MonkeyPatch.context() as patch, contextlib.ExitStack() as resources:
        patch.setattr(interfaces, "get_interface", links.get)
        patch.setattr("ddhcp.daemon.config_review.detect_network_defaults", lambda interface: None)
        lan = LivedInLan(tmp_path_factory.mktemp("lan"), patch, resources)
        reload(lan.servers[0], 'client-interfaces = ["client0", "guest0"]')
        lan.servers[0].api.cluster.evidence.addresses = lambda: [f"{HOME}2", f"{GUESTS}2", "10.7.0.2", "fd07::2"]
        lan.servers[1].api.cluster.evidence.addresses = lambda: [f"{HOME}3", f"{GUESTS}3", f"{PREFIX}3"]
        lan.pass_time(15)
        yield lan


@contextlib.contextmanager
def undone(server):
    backup = server.ask("config-show")["toml"]
    try:
        yield server
    finally:
        server.ask("config-apply", toml=backup, prune=True)


@pytest.fixture
def attic(network):
    with undone(network.servers[0]) as server:
        yield server


def reserve(server, way, **fields):
    """Preview a reservation. Returns the reply."""
    table = "\n[[reservation]]\n" + "".join(f"{name} = {toml(each)}\n" for name, each in {"mac": MAC, **fields}.items())
    host = {"mac": MAC} | {name.replace("hostname", "name"): each for name, each in fields.items()}
    arguments = {
        "reserve-host": host,
        "import-hosts": {"hosts": [host]},
        "set-entry": {"form": "reservation", "values": {"mac": MAC, **fields}},
        "config-merge": {"toml": table},
        "config-apply": {"toml": server.ask("config-show")["toml"] + table},
    }
    return server.ask(way, dry_run=True, **arguments[way])


@pytest.mark.parametrize("way", ["reserve-host", "import-hosts", "set-entry", "config-merge", "config-apply"])
def test_every_way_has_the_same_rules_for_a_reservation(attic, way):
    (change,) = reserve(attic, way, address=f"{PREFIX}77")["changes"]
    assert {each["name"]: each["after"] for each in change["fields"]} == {"mac": MAC, "address": "::77"}
    for fields, why in (({"address": f"{HOME}2"}, "belongs to a server"), ({"hostname": "büro"}, "not a host name")):
        if way.startswith("config-"):
            assert why in reserve(attic, way, **fields)["warnings"][0]
        else:
            with pytest.raises(ValueError, match=why):
                reserve(attic, way, **fields)


def test_networks_with_a_subnet_limit_new_devices_without_a_warning(attic):
    assert "warning" not in attic.ctl("config", "set", f"new-device-subnets=192.168.0.0/16,{HOME}0/24,{PREFIX}/48")


@pytest.mark.parametrize(("routers", "is_warned"), [("", True), ("10.20.0.1", False)])
def test_a_new_subnet_without_a_router_is_warned_of_before_its_interface_exists(attic, routers, is_warned):
    attic.ctl("config", "set", f"routers={HOME}1")
    values = {"network": "10.20.0.0/24", "ranges": "10.20.0.100-10.20.0.199", "routers": routers}
    warnings = attic.ask("set-entry", form="subnet", values=values, dry_run=True)["warnings"]
    assert any("10.20.0.0/24: its clients get no router" in each for each in warnings) == is_warned


def test_a_global_range_moves_that_of_its_subnet(network, attic):
    assert f"subnet {GUESTS}0/24" in attic.ctl("config", "set", f"ranges={GUESTS}200-{GUESTS}209")
    network.pass_time(30)
    assert re.fullmatch(rf"{GUESTS}20\d", network.residents.boot(newcomer(1, GUESTS)))
    assert "ranges" not in tomllib.loads(attic.ask("config-show")["toml"])["dhcp"]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ('subnet = [{ network = "192.168.2.0/24", routers = "192.168.20.1" }]', "router 192.168.20.1 is not in"),
        ('subnet = [{ network = "192.168.2.0/24", routers = [] }]', "get no routers"),
        ('subnet = [{ network = "10.9.0.0/24", relays = "10.9.0.1" }]', "10.9.0.0/24 get no routers"),
        ('subnet = [{ network = "10.9.0.0/24" }]', "subnet 10.9.0.0/24: no server has an address"),
        ('subnet = [{ network = "10.7.0.0/24" }]', "give one to cellar"),
        ('options.routers = "10.9.9.1"', "router 10.9.9.1 is not in 192.168.1.0/24 or 192.168.2.0/24 or 192.168.3"),
        ('options.routers = "192.168.1.255"', "broadcast address of 192.168.1.0/24"),
        ('options.dns-servers = "127.0.0.1"', "DNS server at 127.0.0.1"),
        ('options.dns-servers = ["192.168.1.53", "::1"]', "DNS server at ::1"),
        ('options.dns-servers = "192.168.1.3"', "while cellar is down"),
        ('options.dns-servers = ["192.168.1.53", "::3"]', f"{PREFIX}/64, resolve no name while cellar is down"),
        ('subnet = [{ network = "fd09::/64" }]', "subnet fd09::/64: no server has an address"),
        ('subnet = [{ network = "fd07::/64" }]', "give one to cellar"),
        (
            '[[subnet]]\nnetwork = "::/64"\ninterface = "client0"\n'
            'prefix-pools = [{ prefix = "2001:db8:77::/56", length = 60 }]',
            "does not belong to the link's present prefix",
        ),
        ("dhcp.lease-time = 12", "dhcp.lease-time: with leases of 12 seconds"),
        (f'reservation = [{{ mac = "{MAC}", lease-time = 5 }}]', f"reservation {MAC}: lease-time: "),
        ('dhcp.ranges = "192.168.1.20-192.168.1.29"', "has no effect"),
        ('alerts.new-device-subnets = "10.9.0.0/24"', "10.9.0.0/24 contains no subnet"),
    ],
)
def test_the_preview_warns_of_a_harmful_edit_once(attic, tmp_path, text, warning):
    (file := tmp_path / "edit.toml").write_text(text)
    assert re.search(f"^warning: .*{warning}", attic.ctl("config", "merge", "--dry-run", str(file)), re.MULTILINE)
    assert warning in attic.ctl("config", "merge", str(file))
    assert attic.ask("config-set", values={"boot-file": "a.efi"})["warnings"] == []


def test_a_device_gets_a_name_without_a_fixed_address(network, attic):
    residents = network.residents
    attic.ctl("reserve", residents.addresses["laptop"], "--name", "study", "--no-address")
    residents.renew([residents.devices["laptop"]])
    assert residents.acks["laptop"].options[OPT_HOSTNAME] == b"study"
    assert [row["address"] for row in attic.ask("reservations")["shared"] if row["name"] == "study"] == [None]


def test_a_hosts_lease_in_a_second_vlan_is_no_container(network, attic):
    at_home, as_guest = (Device("router", 210, link, client_id=link.encode()) for link in (HOME, GUESTS))
    addresses = [network.residents.boot(each) for each in (at_home, as_guest)]
    attic.ask("reserve-host", mac=at_home.mac.hex(":"), address=addresses[0], name="gate")
    leases = [row for row in attic.json("leases")["clients"] if row["address"] in addresses]
    assert without_guests(leases) == leases
    assert [row["hostname"] for row in leases] == ["gate", "gate"]


def test_the_listed_broadcast_address_is_that_of_the_replies(network, attic):
    attic.ask("config-merge", toml=f'subnet = [{{ network = "{HOME}0/24", options.subnet-mask = "255.255.0.0" }}]')
    assert re.search(r"28 +\S+ +192\.168\.255\.255 +follows from the subnet mask", attic.ctl("options"))


def test_a_partner_is_known_by_each_of_its_addresses(attic):
    for address in (f"{HOME}3", f"{GUESTS}3", f"{PREFIX}0003"):
        with pytest.raises(ValueError, match="cellar is up"):
            attic.ask("peer-down", node=address)


def test_a_difference_lists_only_the_changed_fields(attic):
    values = {"options": {"dns-servers": "9.9.9.9"}, "vendor-class": "snom"}
    (change,) = attic.ask("set-entry", form="class", key="class phones", values=values)["changes"]
    assert [(each["title"], each["before"], each["after"]) for each in change["fields"]] == [
        ("Vendor class", "yealink", "snom"),
        ("DNS servers", None, "9.9.9.9"),
    ]


@pytest.mark.parametrize(
    ("url", "is_shown"),
    [(f"https://{HOME}3:8067/", True), ("javascript:alert(1)", False), ("http://10.9.9.9:80/", False)],
)
def test_a_partner_tells_where_its_dashboard_is(network, attic, url, is_shown):
    network.servers[1].api.cluster.evidence.dashboard = lambda: url
    network.pass_time(15)
    assert attic.ask("peers")["peers"][0].get("dashboard") == (url if is_shown else None)


# --- what is read can be written back -----------------------------------------------------------------

TEXTS = st.sampled_from(["false", "7", "text:a", "hex:00", "n" * 70]) | st.text('ab1 ,."[{\\ü-', min_size=1, max_size=5)
OPTIONS = st.fixed_dictionaries(
    {},
    optional={
        "dns-servers": st.sampled_from(["", False, "10.0.0.53", ["10.0.0.53", "2001:db8::53"]]),
        "routes": st.just(["10.1.0.0/16 via 10.0.0.1", "10.2.0.0/16 via 10.0.0.1"]),
        "interface-mtu": st.just(1400),
        "ip-forwarding": st.booleans(),
        "root-path": TEXTS,
        "224": st.sampled_from(["text:a,b", "hex:0102", 7, True, ["10.0.0.1", "10.0.0.2"]]),
    },
)
HOSTS = st.fixed_dictionaries(
    {"mac": st.just(MAC)}, optional={"hostname": TEXTS, "name": TEXTS, "boot-file": TEXTS, "options": OPTIONS}
)
GLOBALS = [key for key in FORMS["global"] if "." in key and key != "dhcp.ranges"]


@pytest.mark.repetition
@settings(max_examples=20, deadline=None, phases=[Phase.generate])
@given(HOSTS, OPTIONS, TEXTS, st.lists(st.sampled_from(GLOBALS), unique=True, max_size=8))
def test_what_is_shown_can_be_written_back(network, host, options, text, keys):
    tables = {
        "reservation": [host | {"address": [f"{HOME}77", "::77"]}],
        "class": [{"name": "drawn", "user-class": text, "options": options}],
        "options": options,
    }
    with undone(network.servers[0]) as attic:
        for key, value in (tables | {key: example_value(FORMS["global"][key]) for key in keys}).items():
            with contextlib.suppress(ValueError):  # what is refused is never shown
                attic.ask("config-merge", toml=f"{key} = {toml(value)}")
        shown = attic.ask("config-show")["toml"]
        assert attic.ask("config-apply", toml=shown, prune=True, dry_run=True)["changes"] == []
        for form in FORMS:
            for row in attic.ask("config-entries", form=form)["entries"]:
                assert (
                    attic.ask("set-entry", form=form, key=row["key"], values=row["values"], dry_run=True)["changes"]
                    == []
                )
        sections = {
            name: each for name, each in tomllib.loads(shown).items() if isinstance(each, dict) and name != "labels"
        }
        items = [f"{name}.{key}={toml(value)}" for name, each in sections.items() for key, value in each.items()]
        assert attic.json("config", "set", "--dry-run", *items)["changes"] == []
        for row in attic.ask("reservations")["shared"]:
            fields = {name: row[name] for name in ("mac", "address", "name", "boot_file", "options") if row[name]}
            assert attic.ask("reserve-host", dry_run=True, **fields)["changes"] == []


@pytest.mark.slow
@settings(
    max_examples=20, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow]
)
@given(host=HOSTS)
@example(host={"mac": MAC, "options": {"root-path": "text: /srv "}})
def test_a_reservation_that_kea_s_api_shows_can_be_written_back(kea, host):  # noqa: F811
    with contextlib.suppress(ValueError):
        kea.run(0, "config-merge", toml=f"reservation = {toml([host | {'address': '10.0.3.77'}])}")
    for shown in kea.reply("reservation-get-all", {"subnet-id": LAN_ID})["arguments"]["hosts"]:
        kea.ask("reservation-update", {"reservation": shown})
        assert kea.ask("reservation-get", {"subnet-id": LAN_ID, "ip-address": shown["ip-address"]}) == shown
        kea.run(0, "unreserve-host", mac=shown["hw-address"])
