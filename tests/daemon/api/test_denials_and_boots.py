"""Lists, ``explain`` and the dashboard's API say of a device what the rules that serve it decide."""

import contextlib
import json
import logging
import re
from itertools import count

import pytest

from ddhcp.core import dotted
from ddhcp.core import effects as f
from ddhcp.core.state import decision_log
from ddhcp.daemon.http import devices
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.reply_details import log_reply
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.managed_lan6 import ManagedLan6
from support.virtual_lan import mac

DEVICE, OTHER = (mac(number).hex(":").upper() for number in (1, 2))
SUBNET = 'subnet = [{ network = "10.0.0.0/24", ranges = "10.0.0.100-10.0.0.199", routers = "10.0.0.1" }]\n'
UEFI = b"PXEClient:Arch:00007:UNDI:003016"
BOOT = """
dhcp.next-server = "10.0.0.5"
class = [{ name = "uefi", vendor-class = "PXEClient:Arch:00007", boot-file = "ipxe.efi" }]
options.ntp-servers = ["10.0.0.6"]
"""
_xids = count(1000)


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    monkeypatch.setattr(devices, "SEARCH_TTL_S", 0)
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        configure(lan, "")
        yield lan


def configure(lan, toml):
    lan.servers[0].ask("config-apply", toml=SUBNET + toml, prune=True)
    lan.pass_time(5)


def send(lan, kind, client, options):
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,)), c.OPT_PARAMETER_LIST: bytes((1, 3)), **options}
    request = Message(xid=next(_xids), chaddr=mac(client).ljust(16, b"\0"), options=options)
    lan.answers.clear()
    for number in lan.running():
        lan.client_sends(number, request, destination=c.BROADCAST_ADDRESS)
    lan.pass_time(3)
    return next((each.message for each in lan.answers if each.message.xid == request.xid), None)


def boot(lan, options, client=1):
    """Return the ACK for a client that sends these options, if it gets one."""
    offer = send(lan, c.DISCOVER, client, options)
    chosen = offer and {50: offer.yiaddr.to_bytes(4), 54: offer.options[c.OPT_SERVER_ID]}
    return offer and send(lan, c.REQUEST, client, options | chosen)


def get(lan, path=""):
    return json.loads(lan.servers[1].http(f"/api/v1/devices{path}"))


def said(server, subject=DEVICE):
    return " ".join(server.json("explain", subject)["because"])


def shown_as_denied(lan, address):
    """Return the set of the verdicts of all displays."""
    verdicts = {get(lan, f"/{DEVICE}")["device"]["state"] == "denied", bool(get(lan, "?show=denied")["devices"])}
    for server in lan.servers:
        verdicts |= {"no renewal" in said(server, subject) for subject in (DEVICE, address)}
        for arguments in ({"everywhere": True}, {}, {"copies": True}):
            verdicts |= {"denied" in row for row in server.ask("leases", **arguments)["leases"]}
    return verdicts


ONLY_CAMERAS = """class = [
    { name = "cameras", vendor-class = "camera" }, { name = "others", none-of = ["cameras"], deny = true }
]"""


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("toml", "is_denied"),
    [
        ('class = [{ name = "c", vendor-class = "camera", deny = true }]', True),
        ('class = [{ name = "c", vendor-class = "phone", deny = true }]', False),
        (f'reservation = [{{ mac = "{DEVICE}", subnets = ["10.0.0.0/24"], deny = true }}]', True),
        ('reservation = [{ called = "porch", hostname = "door", deny = true }]', True),
        (ONLY_CAMERAS, False),
    ],
)
def test_a_lease_is_shown_as_denied_if_its_device_is_not_served(lan, toml, is_denied):
    sent = {c.OPT_VENDOR_CLASS: b"camera", c.OPT_HOSTNAME: b"porch"}
    address = dotted(boot(lan, sent).yiaddr)
    configure(lan, toml)
    assert shown_as_denied(lan, address) == {is_denied}
    assert (boot(lan, sent) is None) == is_denied


@pytest.mark.interpreted
@pytest.mark.parametrize(
    ("toml", "is_denied"), [(ONLY_CAMERAS, False), ('class = [{ name = "c", mac-prefix = "02", deny = true }]', True)]
)
def test_without_its_request_a_lease_is_denied_only_whatever_it_sends(lan, monkeypatch, toml, is_denied):
    monkeypatch.setattr(decision_log, "MAX_REQUEST_BYTES", 0)
    address = dotted(boot(lan, {c.OPT_VENDOR_CLASS: b"camera"}).yiaddr)
    configure(lan, toml)
    assert shown_as_denied(lan, address) == {is_denied}


@pytest.mark.slow
def test_the_request_of_another_client_with_the_same_mac_address_denies_no_lease(lan):
    configure(lan, 'class = [{ name = "c", vendor-class = "camera", deny = true }]')
    assert boot(lan, {c.OPT_CLIENT_ID: b"\0extender"})
    assert not boot(lan, {c.OPT_CLIENT_ID: b"\0camera", c.OPT_VENDOR_CLASS: b"camera"})
    assert ["denied" in row for row in lan.servers[0].json("leases")["clients"]] == [False]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("host", "sent"),
    [('called = "phone"', {c.OPT_HOSTNAME: b"phone"}), ('client-id = "text:phone"', {c.OPT_CLIENT_ID: b"phone"})],
)
@pytest.mark.parametrize("had_lease", [False, True])
def test_a_device_that_is_denied_and_allowed_stays_one_device(lan, host, sent, had_lease):
    assert not had_lease or boot(lan, sent)
    configure(lan, f'reservation = [{{ {host}, address = "10.0.0.9", deny = true }}]')
    assert not boot(lan, sent, client=2)
    assert [(row["state"], row["refusal"]["mac"]) for row in get(lan)["devices"]] == [("denied", OTHER)]
    configure(lan, f'reservation = [{{ {host}, address = "10.0.0.9" }}]')
    assert [row["refusal"] for row in get(lan)["devices"]] == [None]
    assert "no renewal" not in said(lan.servers[0], OTHER)


@pytest.mark.slow
def test_an_allowed_dhcpv6_client_is_no_longer_refused(lan):
    client = lan.client()
    lan.servers[0].ask("config-merge", toml='subnet = [{ network = "2001:db8:1::/64" }]')
    lan.servers[0].ask("deny", mac=client.duid.hex(":"))
    lan.pass_time(5)
    assert not client.boot()
    assert [row["reason"] for row in lan.servers[0].ask("refused")["refused"]] == ["denied-host"]
    lan.servers[0].ask("allow", mac=client.duid.hex(":"))
    assert lan.servers[0].ask("refused")["refused"] == []


@pytest.mark.slow
def test_allow_lifts_the_deny_list_and_the_reservations_denial(lan):
    configure(lan, f'dhcp.deny = ["{DEVICE}"]\nreservation = [{{ mac = "{DEVICE}", hostname = "a", deny = true }}]')
    lan.servers[0].ctl("deny", "--remove", DEVICE)
    assert boot(lan, {})


@pytest.mark.slow
def test_explain_tells_why_a_machine_has_not_booted_and_what_it_gets_after_the_cure(lan):
    configure(lan, BOOT.replace("00007", "00009"))
    assert not any(boot(lan, {c.OPT_VENDOR_CLASS: UEFI}).file)
    for server in lan.servers:
        assert f'the vendor class "{UEFI.decode()}". Its classes: none. It wants to boot' in said(server)
    configure(lan, BOOT)
    address = dotted(boot(lan, {c.OPT_VENDOR_CLASS: UEFI}).yiaddr)
    for server in lan.servers:
        for subject in (DEVICE, address):
            assert (
                "Its classes: uefi. It gets the boot file ipxe.efi. Its boot server (next-server): 10.0.0.5. "
                "It gets these options: subnet-mask 255.255.255.0; routers 10.0.0.1."
            ) in said(server, subject)
    assert boot(lan, {}, client=2)
    assert "boot" not in said(lan.servers[0], OTHER)
    lan.servers[0].ctl("deny", DEVICE)
    assert "It gets" not in said(lan.servers[0])


def test_the_debug_log_has_the_reply_as_it_was_sent(lan):
    configure(lan, BOOT)
    ack = boot(lan, {c.OPT_VENDOR_CLASS: UEFI, c.OPT_USER_CLASS: b"iPXE"})
    lines = []
    handler = logging.Handler()
    handler.emit = lambda record: lines.append(record.fields)
    for payload in (ack.encode(), b"a beacon", Message(chaddr=ack.chaddr).encode()):
        log_reply(lan.nodes[0], EventLog(handler, logging.DEBUG), f.SendDhcp("client0", payload, 0, 0, 68, None))
    (line,) = lines
    assert "routers 10.0.0.1" in line.pop("options")
    assert line == {
        "message": "ACK", "address": dotted(ack.yiaddr), "mac": DEVICE, "vendor_class": UEFI.decode(),
        "user_class": "iPXE", "classes": ["uefi"], "boot_file": "ipxe.efi", "next_server": "10.0.0.5",
    }  # fmt: skip


@pytest.mark.slow
def test_partners_say_the_same_of_an_address_and_nothing_of_blocks(lan):
    configure(lan, f'reservation = [{{ mac = "{OTHER}", address = "10.0.0.101" }}]')
    assert lan.boot(1)
    lan.give_back(1, 0)
    lan.pass_time(10)
    for address, is_free, is_in_range in (
        ("10.0.0.20", True, False), ("10.0.0.99", True, False), ("10.0.0.127", True, True), ("10.0.0.199", True, True),
        (dotted(lan.held[1]), True, True), ("10.0.0.101", False, True),
    ):  # fmt: skip
        first, second = (said(server, address) for server in lan.servers)
        assert first == second
        assert ("it is free" in first, "in a range" in first) == (is_free, is_in_range), first
        assert ("outside the ranges" in first) != is_in_range
        assert not re.search("(?i)block|claim", first)


def test_a_partners_status_says_nothing_of_the_mesh_protocol(lan):
    assert lan.boot(1)
    assert not re.search("claim|classic|strict|block", lan.servers[0].ctl("status"))


@pytest.mark.slow
@pytest.mark.parametrize("host", [f'mac = "{DEVICE}"', 'called = "phone"', 'client-id = "text:phone"'])
def test_a_reserved_address_opens_its_device_with_the_lease_that_it_still_has(lan, host):
    address = dotted(boot(lan, {c.OPT_HOSTNAME: b"phone", c.OPT_CLIENT_ID: b"phone"}).yiaddr)
    configure(lan, f'reservation = [{{ {host}, address = "10.0.0.9", name = "Kitchen" }}]')
    for subject in ("10.0.0.9", "Kitchen"):
        assert get(lan, f"/{subject}")["device"]["addresses"] == [address, "10.0.0.9"]


@pytest.mark.slow
def test_a_label_shows_without_a_lease_and_in_the_history(lan):
    server = lan.servers[0]
    assert lan.boot(1)
    server.ctl("label", DEVICE, "Old TV")
    server.ctl("label", OTHER, "New radio")
    lan.pass_time(2)
    assert get(lan, f"/{OTHER}")["device"]["label"] == "New radio"
    assert [row["id"] for row in get(lan, "?show=all&search=radio")["devices"]] == [OTHER]
    assert [row["id"] for row in get(lan)["devices"]] == [DEVICE]
    (past,) = json.loads(server.http(f"/api/v1/past/{DEVICE}"))["history"]
    assert past["label"] == "Old TV"
    minute = f"at={past['began_at'] - 30}&until={past['began_at'] + 29}"
    assert json.loads(server.http(f"/api/v1/past/{DEVICE}?{minute}"))["history"] == [past]


@pytest.mark.slow
def test_searches_find_what_the_rows_show(lan):
    raspberry = "B8:27:EB:00:00:01"
    hosts = (
        f'{{ mac = "{DEVICE}", address = "10.0.0.9" }}, {{ mac = "{OTHER}", address = "10.0.0.90", name = "attic" }}'
    )
    configure(lan, f'dhcp.deny = ["{raspberry}"]\nreservation = [{hosts}]')
    assert lan.boot(1, at=0)
    assert lan.boot(2, at=1)
    lan.pass_time(5)
    for query, found in (
        ("search=private+address", [DEVICE, OTHER]), ("search=raspberry", [raspberry]), ("search=10.0.0.9", [DEVICE]),
        ("search=0.0.9", [DEVICE, OTHER]), ("search=attic", [DEVICE, OTHER]), ("node=attic", [DEVICE]),
    ):  # fmt: skip
        assert [row["id"] for row in get(lan, f"?{query}")["devices"]] == found, query


@pytest.mark.slow
def test_explain_says_that_each_partner_names_itself_as_the_boot_server(lan):
    configure(lan, 'dhcp.boot-file = "ipxe.efi"')
    assert boot(lan, {c.OPT_PARAMETER_LIST: bytes((c.OPT_BOOT_FILE,))})
    for server in lan.servers:
        assert "(next-server): the DHCP server that answers." in said(server)
        assert said(server).count("ipxe.efi") == 2
        assert "x00" not in said(server)


@pytest.mark.slow
def test_an_address_outside_the_pool_is_compared_with_all_subnets(lan):
    lan.servers[0].ask("config-merge", toml='subnet = [{ network = "10.9.0.0/24", relays = "10.9.0.1" }]')
    assert "10.8.0.1 is not in the pool (10.0.0.0/24, 10.9.0.0/24)" in said(lan.servers[0], "10.8.0.1")


@pytest.mark.slow
def test_a_container_is_not_listed_under_the_names_of_its_host(lan):
    host = dotted(boot(lan, {c.OPT_CLIENT_ID: b"\1" + mac(1)}).yiaddr)
    guest = dotted(boot(lan, {c.OPT_CLIENT_ID: b"\0box", c.OPT_HOSTNAME: b"box"}).yiaddr)
    configure(lan, f'reservation = [{{ mac = "{DEVICE}", address = "{host}", hostname = "nas", name = "Storage" }}]')
    expected = sorted([(host, "nas", "Storage"), (guest, "box", None)])
    assert [(*row["addresses"], row["hostname"], row["label"]) for row in get(lan)["devices"]] == expected
    for server in lan.servers:
        assert [(row["address"], row["hostname"], row["label"]) for row in server.json("leases")["clients"]] == expected


NAS, BOX = {c.OPT_CLIENT_ID: b"\1" + mac(1)}, {c.OPT_CLIENT_ID: b"\0box", c.OPT_HOSTNAME: b"box"}


def host_and_container(lan, container=BOX, more=""):
    """Returns their addresses. The container asks with the host's MAC address, and is the last to renew."""
    lan.servers[0].ask("config-merge", toml='store.history = "1d"')
    host, guest = (dotted(boot(lan, options).yiaddr) for options in (NAS, container))
    reservation = f'{{ mac = "{DEVICE}", address = "{host}", hostname = "nas", name = "Storage"{more} }}'
    configure(lan, f'store.history = "1d"\nreservation = [{reservation}]')
    assert dotted(boot(lan, container).yiaddr) == guest
    return host, guest


@pytest.mark.first_case_quick
@pytest.mark.parametrize("name", ["nas", "Storage"])
def test_a_reserved_name_does_not_mean_the_hosts_container(lan, name):
    host, guest = host_and_container(lan)
    for server in lan.servers:
        explained = server.json("explain", name)
        assert [row["address"] for row in explained["clients"]] == [host]
        assert guest not in json.dumps([explained["because"], explained["decisions"]])
        assert {row["address"] for row in server.json("history", name)["history"]} == {host}
    assert {row["address"] for row in server.json("history", DEVICE)["history"]} == {host, guest}
    assert "several leases" in server.ctl("release", DEVICE, status=2)
    assert server.json("release", name)["released"] == host
    lan.pass_time(5)
    assert "no active lease" in server.ctl("release", name, status=2)
    assert guest not in said(server, name)
    for subject, address in {name: host, "box": guest}.items():
        assert {row["address"] for row in server.json("history", subject)["history"]} == {address}
    assert server.json("release", "box")["released"] == guest


@pytest.mark.first_case_quick
@pytest.mark.parametrize("more", [', called = "nas"', ""])
def test_a_container_that_sends_its_hosts_name_is_not_released_by_it(lan, more):
    host, _ = host_and_container(lan, BOX | {c.OPT_HOSTNAME: b"nas"}, more)
    server = lan.servers[1]
    assert server.json("explain", "nas")["address"] == host
    assert server.json("release", "nas")["released"] == host
    server.ctl("release", "nas", status=2)


@pytest.mark.slow
def test_explain_keeps_the_requests_of_a_host_and_its_container_apart(lan):
    host_and_container(lan)
    server = lan.servers[0]
    assert "It gets these options" in said(server, "box")
    assert "nas" not in said(server, "box")
    assert "reserves" not in said(server, "box")
    assert "Its last request" not in said(server, "nas")
    boot(lan, NAS)
    assert "host-name nas" in said(server, "nas")
    assert "Its last request" not in said(server, "box")
