"""The chores of the how-to pages in Chromium, on the lived-in network, judged by what clients get."""

import contextlib
import itertools
import json
import random
import re
import socket
import time
from dataclasses import dataclass
from ipaddress import IPv4Address
from urllib.request import ProxyHandler, Request, build_opener

import pytest
from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import expect

from ddhcp.core import dotted
from ddhcp.daemon.shared_config.records import edit_version_in
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.browser import DESKTOP, PHONE, change, chromium, confirm, device_row, fill, go, press, review, visit
from support.hosts import ROUTER, TIMEOUT_S, Host, Switch
from support.lived_in.daemons import LivedInSite
from support.lived_in.residents import Residents
from support.machine import run

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FIRST, SECOND, LAN = "192.168.1.2", "192.168.1.3", "192.168.1.0/24"
SECOND_PAIR = "192.168.9.2", "192.168.9.3"
PARTITION = """table inet partition {
    chain received { type filter hook input priority 0; meta l4proto udp drop; }
    chain sent { type filter hook output priority 0; meta l4proto udp drop; }
}
"""
RELAY = "172.16.8.1"
URL = f"http://{FIRST}:8067/"
NAMED_TOKEN, READ_TOKEN = "a-token-that-nobody-guesses", "a-token-only-for-reading"
MARKUP = "<img src=x onerror=document.title=1>"
MAX_KEY_PRESSES = 15
POLL_S = 0.2
_NUMBERS = itertools.count(1)


class Client(DhcpClient):
    """A new client that sends ``options``, and keeps the last reply."""

    def __init__(self, hostname="", options=None):
        number = next(_NUMBERS)
        super().__init__(bytes((0xB8, 0x27, 0xEB, 0, 0, number)), random.Random(number), hostname=hostname.encode())
        self.id, self._options = self.mac.hex(":").upper(), options or {}

    def extra_options(self):
        wanted = bytes((c.OPT_SUBNET_MASK, c.OPT_ROUTER, c.OPT_DNS, c.OPT_NTP_SERVERS))
        return super().extra_options() | {c.OPT_PARAMETER_LIST: wanted} | self._options

    def receive(self, message, now, source):
        self.reply = message
        super().receive(message, now, source)

    @property
    def boot_file(self):
        return self.reply.file.rstrip(b"\0").decode()


def get(server, token, path):
    request = Request(f"http://{server}:8067/api/v1/{path}", headers={"Authorization": f"Bearer {token}"})
    with build_opener(ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
        return json.load(response)


def wait_for_contact(servers, token, *, is_up=True):
    """Wait until each of two servers has, or has lost, contact with the other."""

    def has_happened(server):
        status = get(server, token, "status")
        states = [peer["state"] == "up" for peer in status["redundancy"]["peers"]]
        return states == [is_up] and not status["learning"]

    wait_until(lambda: all(map(has_happened, servers)), TIMEOUT_S, "the partners' states", POLL_S)


@dataclass
class Pair:
    switch: Switch
    attic: Host
    cellar: Host
    token: str
    join_token: str
    residents: Residents

    def see_off_visitors(self):
        """End the leases of this file's clients, as the range has few free addresses."""
        self.switch.crowd.clients.clear()  # or they would answer ARP for their released addresses
        for row in get(FIRST, self.token, "clients?search=B8:27:EB&state=leased")["clients"]:
            self.attic.run(f"ddhcpctl release {row['address']}")

    def settle(self):
        """Wait until both servers have the same configuration; a change waits only some seconds for that."""

        def versions():
            return {get(server, self.token, "config/entries")["version"] for server in (FIRST, SECOND)}

        wait_until(lambda: len(versions()) == 1, TIMEOUT_S, "one version on both servers", POLL_S)

    def wait_for(self, path, text):
        """Wait until the dashboard's server has ``text`` in an answer. A page may ask only once."""
        wait_until(lambda: text in str(get(FIRST, self.token, path)), TIMEOUT_S, f"{text} in {path}", POLL_S)

    def lease(self, hostname="", options=None):
        return self.reboot(Client(hostname, options))

    def reboot(self, client):
        self.settle()
        client.drop()
        assert self.switch.lease([client])
        return client

    def reboot_into(self, client, address):
        """Reboot a client until it has its reserved address, whose block the servers may have to claim first."""
        wait_until(lambda: dotted(self.reboot(client).address) == address, TIMEOUT_S, address, 1)

    def shared(self):
        """Return the shared configuration as the other server has it."""
        self.settle()
        return self.cellar.run("ddhcpctl config show").stdout


@pytest.fixture(scope="module")
def pair(isolated, tmp_path_factory):
    with contextlib.ExitStack() as resources:
        site = LivedInSite(tmp_path_factory.mktemp("pair"), resources)
        (attic, cellar), printed = site.servers, site.init
        run("ip", "address", "add", f"{RELAY}/32", "dev", "home")
        attic.run(
            f"cd /etc/ddhcp; echo bob {NAMED_TOKEN} >>lan.token; cp -p lan.token read.token;"
            f"echo guest {READ_TOKEN} >read.token; ddhcpctl config show >/run/first.toml;"
            """echo 'swarm.may-differ = ["http.token-file", "http.read-token-file"]' >>lan.toml;"""
            """echo 'http.read-token-file = "/etc/ddhcp/read.token"' >>lan.toml; ddhcpctl drain;"""
            "while ddhcpctl status || [ -e /run/ddhcp/lan/ddhcp.pid ]; do sleep 0.1; done; ddhcp init"
        )
        token = printed["dashboard"].partition("#token=")[2]
        wait_for_contact((FIRST, SECOND), token)
        site.wait_for_partners()
        site.residents.move_in()
        yield Pair(site.home, attic, cellar, token, printed["join_token"], site.residents)


@pytest.fixture(scope="module")
def browser(pair):
    with chromium() as browser:
        yield browser


@pytest.fixture
def page(browser, pair):
    with visit(browser, f"{URL}#token={NAMED_TOKEN}") as page:
        expect(page.locator("#user")).to_have_text("bob")
        yield page
    pair.attic.run("ddhcpctl config apply --prune /run/first.toml")
    pair.settle()
    pair.see_off_visitors()
    pair.residents.renew(pair.residents.awake)


def addresses(client, code):
    value = client.reply.options[code]
    return [str(IPv4Address(value[at : at + 4])) for at in range(0, len(value), 4)]


@pytest.mark.repetition
def test_a_refused_device_is_reserved_from_the_list(pair, page):
    closed = pair.shared().replace('name = "home"', 'name = "home"\nonly = "known"')
    pair.attic.run("cat >/run/closed.toml; ddhcpctl config apply --yes /run/closed.toml", given=closed)
    pair.settle()
    client = Client("thermostat")
    assert not pair.switch.lease([client], 1)
    go(page, "devices?show=refused")
    expect(device_row(page, "thermostat")).to_contain_text(f"No address in {LAN}: its subnet's ranges are only for")
    page.get_by_role("link", name="thermostat").click()
    expect(page.locator("#decisions .reasons")).to_be_visible()
    page.go_back()
    change(page, "Reserve for thermostat", {"address": "192.168.1.61"})
    pair.reboot_into(client, "192.168.1.61")


@pytest.mark.repetition
def test_the_check_proves_redundancy_and_finds_a_deaf_partner(pair, page):
    press(page, "Check now")
    expect(page.locator("#check-result")).to_contain_text("Checked 5 subnets on attic, cellar")
    expect(page.locator("#verdict")).to_have_text("Redundant")
    hook = "{ type filter hook ingress device eth0 priority 0; }"
    pair.cellar.run(f"nft 'add table netdev t; add chain netdev t c {hook}; add rule netdev t c udp dport 67 drop'")
    try:
        press(page, "Check now")
        expect(page.locator("#verdict")).to_have_text("Not redundant")
        page.locator("#problems").get_by_role("link", name=f"Open {LAN}").first.click()
        expect(page.locator("h1")).to_have_text(LAN)
        expect(page.locator("li", has_text="cellar")).to_contain_text("unreached")
    finally:
        pair.cellar.run("nft delete table netdev t")
    page.go_back()
    press(page, "Check now")
    expect(page.locator("#verdict")).to_have_text("Redundant")


@pytest.mark.repetition
def test_a_harmful_edit_is_warned_of_and_its_finding_leaves_once_mended(pair, page):
    go(page, "subnets/192.168.2.0/24")
    shown = review(page, "Edit subnet", {"routers": "192.168.20.1"})
    expect(shown).to_contain_text("router 192.168.20.1 is not in 192.168.2.0/24")
    expect(shown).not_to_contain_text("No client loses")
    expect(shown.locator("[data-sign]")).to_contain_text(["Routers: 192.168.2.1", "Routers: 192.168.20.1"])
    expect(shown).not_to_contain_text("192.168.2.50")
    confirm(page)
    go(page, "")
    press(page, "Check now")
    expect(page.locator("#findings")).to_contain_text("192.168.20.1")
    pair.cellar.run("ddhcpctl config rollback")
    expect(page.locator("main")).not_to_contain_text("192.168.20.1")
    expect(page.locator("#findings")).to_contain_text("192.168.1.53")  # that DNS server is still off
    expect(page.locator("#findings")).not_to_contain_text("192.168.20.1")


@pytest.mark.repetition
def test_empty_fields_show_what_they_inherit(page):
    go(page, f"subnets/{LAN}")
    press(page, "Edit subnet")
    lease_time = page.locator('[name="lease-time"]')
    expect(page.get_by_role("textbox", name="DNS servers")).to_have_attribute("placeholder", "192.168.1.53 (global)")
    expect(lease_time).to_have_attribute("placeholder", "7d (global)")
    go(page, "devices")
    press(page, "Add reservation")
    page.get_by_label("Fixed address").fill("192.168.2.9")
    expect(lease_time).to_have_attribute("placeholder", "10m (subnet guests)")


@pytest.mark.repetition
def test_a_server_links_to_the_dashboard_of_its_partner(page):
    go(page, "servers")
    page.get_by_role("link", name="Dashboard of cellar").click()
    expect(page).to_have_url(re.compile(f"^http://{SECOND}:8067/"))
    expect(page.get_by_role("dialog", name="Sign in")).to_be_visible()


@pytest.mark.repetition
@pytest.mark.parametrize("name", ["laptop", "camera"])  # the camera is reserved by its client identifier
def test_a_device_gets_a_name_and_keeps_its_address(pair, page, name):
    device, address = pair.residents.devices[name], pair.residents.addresses[name]
    go(page, f"devices/{address}")
    change(page, "Set name", {"hostname": "porch"})
    assert (f'"{address}"' in pair.shared()) == bool(device.reserved)
    pair.residents.rebind([device])
    assert pair.residents.acks[name].options[c.OPT_HOSTNAME] == b"porch"
    expect(page.locator("#reservations")).to_contain_text("porch")
    change(page, "Set name", {"hostname": ""})
    assert "porch" not in pair.shared()


def test_a_newcomer_names_and_reserves_a_device_and_adds_a_vlan_on_a_phone(pair, browser, page):
    client = pair.lease("sonos")
    address = dotted(client.address)
    pair.wait_for(f"devices/{client.id}", "'leased'")
    with visit(browser, f"{URL}#token={pair.token}", PHONE) as phone:  # this token has no name, and none is typed
        go(phone, "devices/sonos")
        facts = [re.compile("left"), re.compile("attic|cellar"), ROUTER, *addresses(client, c.OPT_DNS)]
        expect(phone.locator("#leases dd")).to_have_text(facts)
        expect(phone.locator("#decisions .reasons")).to_be_hidden()
        offer = review(phone, "Set name", {"hostname": "Zoë's speaker"})
        expect(offer).to_contain_text(re.compile("Host name: zoes-speaker.*Label: Zoë's speaker"))
        expect(confirm(phone)).to_contain_text("Name saved")
        expect(phone.locator("h1")).to_have_text("Zoë's speaker")
        go(phone, "devices")
        assert phone.locator("#notice").count() == 0
        go(page, "devices")
        expect(device_row(page, "Zoë's speaker").get_by_role("button")).to_have_text("Reserve")

        phone.go_back()
        expect(review(phone, "Reserve")).to_contain_text(address)
        expect(phone.get_by_role("textbox", name="MAC address")).to_be_in_viewport(ratio=1)
        expect(phone.locator("#review")).to_be_in_viewport(ratio=1)
        confirm(phone)

        pair.attic.run(f"ddhcpctl config set routers={ROUTER}")
        go(phone, "subnets")
        press(phone, "Add subnet")
        for network in ("", "10.20.0.0/24"):
            fill(phone, {"network": network})
            expect(phone.locator('[name="routers"]')).to_have_attribute("placeholder", re.compile("^none"))
        press(phone, "Review")
        expect(phone.get_by_text("its clients get no router")).to_be_in_viewport()


def test_a_device_is_found_labelled_reserved_and_booted(pair, page):
    client = pair.lease("beamer")
    pair.wait_for(f"devices/{client.id}", "'leased'")
    page.get_by_role("link", name="Devices", exact=True).click()
    page.get_by_label("Search devices").fill("beamer")
    expect(page.get_by_role("row").filter(has_text="beamer")).to_contain_text(re.compile(r"\d[dhms] left"))
    page.get_by_role("link", name="beamer", exact=True).click()
    expect(review(page, "Label", {"label": "Télé du salon"})).to_contain_text("Label: Télé du salon")
    expect(confirm(page)).to_contain_text("Confirmed by attic, cellar")
    page.go_back()
    page.get_by_label("Search devices").fill("salon tele")
    expect(page.locator("#devices tbody tr")).to_have_count(1)
    expect(page).to_have_url(re.compile("search=salon"))
    page.get_by_role("link", name="Télé du salon").click()
    expect(page.locator("#decisions")).to_contain_text(dotted(client.address))
    expect(review(page, "Reserve")).to_contain_text(dotted(client.address))
    confirm(page)
    for wrong, why in (("192.168.1", "address: "), (FIRST, "belongs to a server")):
        review(page, "Edit reservation", {"address": wrong})
        expect(page.locator("#change .error")).to_contain_text(why)
        press(page, "Cancel")
    change(page, "Edit reservation", {"address": " 192.168.1.20 ", "boot-file": "rescue.efi"})
    expect(page.locator("#move")).to_contain_text("moves to the reserved address")
    pair.reboot_into(client, "192.168.1.20")
    assert client.boot_file == "rescue.efi"
    assert "Télé du salon" in pair.shared()
    change(page, "Delete reservation")
    assert "rescue.efi" not in pair.shared()
    assert "Télé du salon" in pair.shared()
    page.go_back()
    expect(page.get_by_label("Search devices")).to_have_value("salon tele")


@pytest.mark.repetition
def test_a_device_is_denied_released_allowed_and_found_in_the_history(pair, page):
    go(page, "settings")
    change(page, "Edit settings", {"store.history": "7d"})
    client = pair.lease("webcam")
    address = dotted(client.address)
    pair.wait_for(f"past/{address}", client.id)
    pair.wait_for(f"devices/{client.id}", "'leased'")
    go(page, f"devices/{address}")
    expect(page.locator("#history li").first).to_contain_text(client.id)
    page.get_by_label("Only leases at this time").fill("2001-01-01T00:00")
    expect(page.locator("#history")).to_contain_text("No lease found. Leases are kept for 7d")
    go(page, "devices/webcam")
    expect(page.locator("#device")).to_contain_text("Raspberry")
    expect(review(page, "Deny").locator("#affected")).to_contain_text(f"{address} webcam")
    pair.cellar.run("ddhcpctl config set ntp-servers=192.168.1.5")
    pair.settle()
    press(page, "Deny")
    expect(page.locator("#review")).to_contain_text("Somebody else")
    expect(confirm(page)).to_contain_text("Device denied")
    pair.settle()
    press(page, f"Release {address}")
    press(page, "Release")
    expect(page.locator("#notice")).to_contain_text(f"{address} released")
    client.drop()
    assert not pair.switch.lease([client], 2)
    go(page, "devices?show=denied")
    device_row(page, "denied").get_by_role("link").click()
    change(page, "Allow")
    pair.reboot(client)


@pytest.mark.repetition
def test_a_phone_that_is_denied_stays_denied_under_its_next_mac_address(pair, page):
    phone = pair.lease("Pixel-8")
    reservation = f'[[reservation]]\nmac = "{phone.id}"\ncalled = "Pixel-8"\n'
    pair.attic.run(f"echo '{reservation}' >/tmp/phone.toml; ddhcpctl config merge /tmp/phone.toml")
    later = pair.lease("Pixel-8")
    pair.wait_for("devices/Pixel-8", later.id)
    go(page, "devices/Pixel-8")
    change(page, "Deny")
    pair.settle()
    assert not pair.switch.lease([Client("Pixel-8")], 2)
    change(page, "Allow")
    pair.lease("Pixel-8")
    change(page, "Delete settings")


def test_a_spreadsheet_is_imported_and_exported(pair, page, tmp_path):
    client, file = Client(), tmp_path / "devices.csv"
    go(page, "devices")
    file.write_text(f"mac;ip\n{client.id};192.168.1.9\n02:00:5e;192.168.1.8")
    review(page, "Import reservations", {"file": file})
    expect(page.locator("#change .error")).to_contain_text("devices.csv: row 3")
    press(page, "Cancel")
    file.write_text(f"Gerätename;MAC;IP;Büro\nplotter;{client.id};192.168.1.9;ignore", encoding="utf-8-sig")
    dialogue = review(page, "Import reservations", {"file": file})
    expect(dialogue).to_contain_text("Columns left out: Büro")
    confirm(page)
    expect(device_row(page, "plotter")).to_contain_text("reserved")
    pair.reboot_into(client, "192.168.1.9")
    expect(device_row(page, "plotter")).to_contain_text("leased")
    pair.wait_for("clients?search=192.168.1.9&state=leased", client.id)
    for what, row in (("reservations", f"{client.id},192.168.1.9,plotter"), ("leases", f"192.168.1.9,{client.id}")):
        with page.expect_download() as download:
            press(page, f"Export {what}")
        assert row in download.value.path().read_text()
        assert download.value.path().read_text().rfind("\ufeff") == 0  # which tells Excel the encoding


def test_a_subnet_gets_a_range_and_any_option(pair, page):
    earlier = pair.lease()
    pair.wait_for(f"devices/{earlier.id}", "'leased'")
    page.get_by_role("link", name=LAN, exact=True).click()
    review(page, "Edit subnet", {"options": {"ntp-server": "soon"}})
    expect(page.get_by_label("Value of ntp-server in options")).to_have_attribute("aria-invalid", "true")
    names = page.locator('#change [name="options name"]')
    names.nth([name.input_value() for name in names.all()].index("ntp-server")).fill("ntp-servers")
    options = {"ntp-servers": "192.168.1.5", "dns-servers": "9.9.9.9, 1.1.1.1"}
    fill(page, {"ranges": "192.168.1.30 - 192.168.1.93", "lease-time": "2h", "options": options})
    press(page, "Review")
    expect(page.locator("#review")).to_contain_text(re.compile(r"[1-9]\d* running leases? will not be renewed"))
    assert "9.9.9.9" not in pair.shared()
    confirm(page)
    expect(page.locator("main")).to_contain_text("192.168.1.30-192.168.1.93")
    for client in (pair.lease(), pair.reboot(earlier)):
        assert 30 <= client.address & 255 <= 93
        assert (addresses(client, c.OPT_DNS), addresses(client, c.OPT_NTP_SERVERS)) == (
            ["9.9.9.9", "1.1.1.1"],
            ["192.168.1.5"],
        )


def relayed_offer(options=None):
    """Relay a new client's DISCOVER to both servers. Returns the offered address, or None."""
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), **(options or {})}
    message = Message(xid=7, chaddr=Client().chaddr, giaddr=int(IPv4Address(RELAY)), hops=1, options=options)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as agent:
        agent.bind((RELAY, c.SERVER_PORT))
        agent.settimeout(2)
        for server in (FIRST, SECOND):
            agent.sendto(message.encode(), (server, c.SERVER_PORT))
        with contextlib.suppress(TimeoutError):
            return dotted(Message.decode(agent.recv(2048)).yiaddr)
    return None


@pytest.mark.repetition
def test_a_relayed_subnet_with_a_switch_port_is_added_and_deleted(pair, page):
    go(page, "subnets")
    review(page, "Add subnet", {"network": LAN})
    expect(page.locator("#change .error")).to_contain_text("exists already")
    press(page, "Cancel")
    subnet = {"network": "172.16.8.0/24", "name": "Büro", "relays": RELAY, "routers": RELAY}
    change(page, "Add subnet", subnet | {"ranges": "172.16.8.2 - 172.16.8.219"})  # without the addresses reserved below
    assert wait_until(relayed_offer, TIMEOUT_S, "an offer").startswith("172.16.8.")
    go(page, "devices")
    change(page, "Add reservation", {"address": "172.16.8.220", "circuit-id": "text:Gi1/0/7"})
    port = {c.OPT_RELAY_AGENT: b"\x01\x07Gi1/0/7"}
    wait_until(lambda: relayed_offer(port) == "172.16.8.220", TIMEOUT_S, "the port's address")
    go(page, "devices/172.16.8.220")
    change(page, "Delete reservation")
    pair.attic.run(f"ddhcpctl reserve {Client().id} 172.16.8.221")
    go(page, "subnets?search=buro")
    page.get_by_role("link", name="172.16.8.0/24").click()
    expect(review(page, "Delete subnet")).to_contain_text("172.16.8.221")
    confirm(page)
    expect(page.locator("#subnets tbody tr")).to_have_count(5)
    assert "172.16.8" not in pair.shared()
    assert relayed_offer() is None


@pytest.mark.repetition
def test_a_subnet_that_follows_its_interface_is_added_edited_and_deleted(pair, page):
    prefix = "2001:db8:7::/64"
    go(page, "subnets")
    change(page, "Add subnet", {"network": "::/64", "name": "visitors", "interface": "vlan2"})
    expect(page.locator("#other-subnets").get_by_role("link", name="::/64 visitors")).to_be_visible()
    pair.attic.run("ip address add 2001:db8:7::2/64 dev vlan2")
    try:
        page.get_by_role("link", name=prefix).click()
        change(page, "Edit subnet", {"lease-time": "2h"})
        assert prefix not in pair.shared()
        pair.wait_for("subnets", "'lease_time_s': 7200")
        change(page, "Delete subnet")
        assert "visitors" not in pair.shared()
    finally:
        pair.attic.run("ip address delete 2001:db8:7::2/64 dev vlan2")


@pytest.mark.repetition
def test_network_boot_follows_the_order_of_the_classes(pair, page):
    uefi = {c.OPT_VENDOR_CLASS: b"PXEClient:Arch:00009:UNDI"}
    ipxe = uefi | {c.OPT_USER_CLASS: b"iPXE"}
    go(page, "settings")
    change(page, "Edit settings", {"dhcp.next-server": "192.168.1.5", "dhcp.boot-file": "undionly.kpxe"})
    page.get_by_role("link", name="Classes").click()
    architectures = '["PXEClient:Arch:00007", "PXEClient:Arch:00009"]'
    change(page, "Add class", {"name": "uefi", "vendor-class": architectures, "boot-file": "ipxe.efi"})
    change(page, "Add class", {"name": "ipxe", "user-class": "iPXE", "boot-file": "menu.ipxe"})
    change(page, "Add class", {"name": "cameras", "sends": {"hostname": "cam-*"}, "options": {"routers": '""'}})
    booted = [pair.lease(options=options) for options in ({}, uefi, ipxe)]
    assert [each.boot_file for each in booted] == ["undionly.kpxe", "ipxe.efi", "menu.ipxe"]
    assert (dotted(booted[0].reply.siaddr), addresses(booted[0], c.OPT_ROUTER)) == ("192.168.1.5", [ROUTER])
    assert c.OPT_ROUTER not in pair.lease("cam-7").reply.options
    change(page, "Move up ipxe")
    assert pair.reboot(booted[2]).boot_file == "ipxe.efi"
    change(page, "Delete uefi")
    assert pair.reboot(booted[1]).boot_file == "undionly.kpxe"


@pytest.mark.repetition
def test_a_form_keeps_the_change_of_somebody_else(pair, page):
    go(page, f"subnets/{LAN}")
    expect(review(page, "Edit subnet", {"name": "house"})).to_contain_text("1 changed")
    answer = page.request.patch(
        f"http://{SECOND}:8067/api/v1/subnets/{LAN}",
        data={"dns_servers": ["9.9.9.9"]},
        headers={"Authorization": f"Bearer {pair.token}"},
    )
    assert answer.ok
    pair.settle()
    press(page, "Apply")
    expect(page.locator("#review")).to_contain_text("Somebody else")
    assert "house" not in pair.shared()
    confirm(page)
    assert "house" in pair.shared()
    assert addresses(pair.lease(), c.OPT_DNS) == ["9.9.9.9"]
    press(page, "Edit subnet")
    expect(page.locator("#change")).to_be_visible()
    page.go_back()
    expect(page.locator("#change")).to_have_count(0)


@pytest.mark.repetition
def test_the_text_shows_errors_at_their_lines_and_overwrites_nothing(pair, page):
    go(page, "text")
    editor = page.get_by_label("Shared configuration")
    text = editor.input_value() + '\n[[class]]\nname = "all"\nmac-prefix = "b8:27:eb"\nboot-file = "a.efi"\n'
    editor.fill(text + 'next-server = "nowhere"\n')
    press(page, "Review")
    line = text.count("\n") + 1
    expect(page.locator("#text-problems")).to_contain_text(f"Line {line}")
    expect(page.locator(".gutter .wrong")).to_have_text(str(line))
    editor.fill(text + '[[reservation]]\nmac = "3c:d9:2b:1:00:13"\n')
    press(page, "Review")
    expect(page.locator("#text-problems")).to_contain_text("may lack a digit")
    expect(page.locator(".gutter .wrong")).to_have_text(str(line + 1))
    editor.fill(text)
    change(page, "Review")
    assert pair.lease().boot_file == "a.efi"
    expect(editor).to_have_value(re.compile("a.efi"))
    editor.fill(text.replace("a.efi", "b.efi"))
    pair.cellar.run("ddhcpctl config set ntp-servers=192.168.1.5")
    pair.settle()
    expect(page.get_by_text("Somebody else has changed")).to_be_visible()
    expect(review(page, "Review")).to_contain_text("1 changed")
    press(page, "Cancel")
    page.once("dialog", lambda question: question.accept())
    press(page, "Discard edits")
    expect(editor).to_have_value(re.compile("ntp-servers"))


def test_the_log_names_the_person_and_a_backup_returns(pair, browser, page, tmp_path):
    with visit(browser, f"{URL}#token={pair.token}") as unnamed:
        go(unnamed, "settings")
        change(unnamed, "Edit settings", {"options": {"dns-servers": "9.9.9.9"}, "person": "Zoë"})
        go(unnamed, "devices/02:00:5e:10:00:08")
        change(unnamed, "Label", {"label": "Küche"})
    go(page, "changes")
    log = page.locator("#changes > li")
    labelled = re.compile("label 02:00:5e:10:00:08.*Zoë")
    expect(log.first).to_contain_text(labelled)
    with page.expect_download() as download:
        press(page, "Export settings")
    download.value.save_as(backup := tmp_path / "backup.toml")
    fragment = tmp_path / "fragment.toml"
    fragment.write_text('options.ntp-servers = "192.168.1.5"\nlabels."02:00:5e:10:00:08" = "Bad"')
    change(page, "Upload", {"file": fragment, "mode": "merge"})
    expect(log.first).to_contain_text("token bob on attic")
    client = pair.lease()
    assert (addresses(client, c.OPT_DNS), addresses(client, c.OPT_NTP_SERVERS)) == (["9.9.9.9"], ["192.168.1.5"])
    change(page, "Upload", {"file": backup})
    assert c.OPT_NTP_SERVERS not in pair.reboot(client).reply.options
    assert "Küche" in pair.shared()
    expect(log.first).to_contain_text("1 changed, 1 removed")
    change(page, "Undo")
    assert c.OPT_NTP_SERVERS in pair.reboot(client).reply.options
    expect(log.nth(3)).to_contain_text(labelled)  # until the list is refreshed, this row is Zoë's other change
    log.nth(3).get_by_role("button", name="Restore").click()
    confirm(page)
    assert pair.shared().endswith(backup.read_text())


@pytest.fixture
def second_pair(browser, tmp_path):
    """Another pair, which a test may break: its switch, its servers, their token, and the first one's dashboard."""
    with contextlib.ExitStack() as resources:
        switch = resources.enter_context(contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")))
        roof, garage = map(switch.host, ("roof", "garage"), SECOND_PAIR, strict=False)
        printed = roof.json("ddhcp init")
        garage.run(printed["join_command"])
        token = printed["dashboard"].partition("#token=")[2]
        wait_for_contact(SECOND_PAIR, token)
        yield switch, roof, garage, token, resources.enter_context(visit(browser, printed["dashboard"]))


def test_concurrent_edits_are_resolved_and_a_dead_partner_is_declared_down_and_retired(second_pair):
    switch, roof, garage, token, page = second_pair
    garage.run("nft -f /dev/stdin", given=PARTITION)
    wait_for_contact(SECOND_PAIR, token, is_up=False)
    go(page, "settings")
    change(page, "Edit settings", {"options": {"dns-servers": "9.9.9.9"}, "person": "Ann"})
    seen = get(SECOND_PAIR[0], token, "config/entries")["version"]
    wait_until(lambda: time.time() > edit_version_in(seen) + 1, TIMEOUT_S, "a later second, whose edit wins")
    garage.run("ddhcpctl config set dns-servers=1.1.1.1; nft delete table inet partition")
    wait_for_contact(SECOND_PAIR, token)
    go(page, "")
    page.get_by_role("link", name="Open the changes").first.click()
    conflicts = page.locator("#conflicts")
    expect(conflicts).to_contain_text('In force: "1.1.1.1" (on garage)')
    expect(conflicts).to_contain_text('Lost: "9.9.9.9" (on roof)')
    press(page, "Keep the values in force")
    press(page, "Keep them")
    expect(conflicts).to_have_count(0)
    expect(page.locator("#changes > li").first).to_contain_text(re.compile("Conflicts resolved.*Ann"))
    assert switch.lease([client := Client()])
    assert addresses(client, c.OPT_DNS) == ["1.1.1.1"]

    go(page, "servers")
    partner = page.locator("#servers li", has_text="garage")
    expect(partner).to_contain_text("failover partner")
    garage.close()
    go(page, "settings")
    notice = change(page, "Edit settings", {"dhcp.lease-time": "2h"})
    expect(notice).to_contain_text("Not confirmed by garage")
    go(page, "")
    expect(page.locator("#verdict")).to_have_text("Not redundant")
    page.locator("#problems").get_by_role("button", name="Declare garage down").first.click()
    press(page, "Declare down")
    expect(notice).to_contain_text("garage is declared down")
    assert switch.lease([Client()])
    go(page, "servers")
    press(page, "Retire garage")
    press(page, "Retire")
    expect(notice).to_contain_text("garage is retired")
    expect(partner).to_have_count(0)
    assert roof.json("ddhcpctl status")["redundancy"]["peers"] == []


@pytest.fixture
def pages(pair, page):
    """The address of every page, and an element that shows that it has loaded. Each page has users' text."""
    client = pair.lease(MARKUP)
    pair.lease("w" * 250)
    pair.attic.run(
        f"ddhcpctl reserve {client.id} {dotted(client.address)}; ddhcpctl config merge /dev/stdin",
        given=f'[[class]]\nname = "{MARKUP}"\nuser-class = "x"\n[[subnet]]\nnetwork = "{LAN}"\nname = "{MARKUP}"',
    )
    return {
        "": "#subnets", "devices": "#devices", f"devices/{client.id}": ".entry", "subnets": "#subnets",
        f"subnets/{LAN}": ".facts", "classes": ".facts", "settings": ".facts", "servers": "#join", "blocks": "#map",
        "events": "#events", "changes": "#changes li", "text": "textarea",
    }  # fmt: skip


def show(page, path, loaded):
    go(page, path)
    expect(page.locator(loaded).first).to_be_visible()
    expect(page.get_by_text("Loading…")).to_have_count(0)


def test_every_page_is_accessible_fits_a_phone_and_keeps_text_as_text(page, pages):
    def check(name):
        for scheme, size in (("light", DESKTOP), ("dark", PHONE)):
            page.emulate_media(color_scheme=scheme, reduced_motion="reduce")
            page.set_viewport_size(size)
            expect(page.locator("html")).to_have_attribute("data-theme", scheme)
            page.evaluate("document.getAnimations().forEach((each) => each.finish())")  # fading text lacks contrast
            found = page.evaluate("axe.run({resultTypes: ['violations']}).then(results => results.violations)")
            serious = [x for x in found if x["impact"] in ("serious", "critical")]
            assert [(x["id"], x["nodes"][0]["html"]) for x in serious] == [], (name, scheme)
            assert page.evaluate("document.documentElement.scrollWidth") <= size["width"], name
        assert page.locator("main img, dialog img").count() == 0

    page.evaluate(Axe().axe_script)
    for path, loaded in pages.items():
        show(page, path, loaded)
        check(path)
    go(page, f"subnets/{LAN}")
    expect(review(page, "Edit subnet", {"boot-file": MARKUP})).to_contain_text(MARKUP)
    check("a form")
    press(page, "Cancel")
    go(page, "devices?search=onerror")
    expect(page.locator("#devices .name").first).to_have_text(MARKUP)


def test_a_read_token_sees_no_secret_and_no_control(pair, browser, pages):
    harmless = re.compile(r"Sign out|◐|Export .*|Pause|[+−]|All|.* \d+|Name|Address|Hardware|Server|Last seen")
    with visit(browser, URL) as page:
        page.get_by_label("Token").fill("wrong")
        page.keyboard.press("Enter")
        expect(page.get_by_role("dialog")).to_contain_text("does not know that token")
        page.get_by_label("Token").fill(READ_TOKEN)
        page.keyboard.press("Enter")
        expect(page.locator("#user")).to_have_text("guest (read-only)")
        for path, loaded in pages.items():
            show(page, path, loaded)
            assert [x for x in page.get_by_role("button").all_inner_texts() if not harmless.fullmatch(x.strip())] == []
            assert not any(secret in page.content() for secret in (pair.token, pair.join_token, NAMED_TOKEN))
        expect(page.get_by_label("Shared configuration")).not_to_be_editable()
        go(page, "servers")
        expect(page.locator("#join pre")).to_have_text(f"sudo ddhcp join {FIRST}")
        page.reload()
        press(page, "Sign out")
        expect(page.get_by_role("dialog", name="Sign in")).to_be_visible()


@pytest.mark.repetition
def test_each_main_action_is_a_few_keys_away(pair, page):
    pair.wait_for("devices?search=toaster", pair.lease("toaster").id)
    for steps in (
        ["Check now"],
        *(["Devices", action] for action in ("Add reservation", "Deny a device")),
        *(["Devices", "Search devices", action] for action in ("Deny", "Reserve")),
        ["Subnets", "Add subnet"],
        ["Subnets", LAN, "Edit subnet"],
        ["Subnets", "Classes", "Add class"],
        ["Subnets", "Global settings", "Edit settings"],
        ["Changes", "Upload"],
    ):
        go(page, "")
        expect(page.locator("h1")).to_have_text("Overview")
        page.get_by_role("link", name="Overview").focus()  # as after the first Tab
        presses = 1
        for name in steps:
            expect(page.get_by_label(name, exact=True).or_(page.get_by_text(name, exact=True)).first).to_be_visible()
            while page.evaluate("(x => x.ariaLabel ?? x.innerText)(document.activeElement)") != name:
                page.keyboard.press("Tab")
                presses += 1
                assert presses < MAX_KEY_PRESSES, steps
            if name != steps[-1]:
                title = "toaster" if name == "Search devices" else name
                if title != name:
                    page.keyboard.insert_text(title)
                page.keyboard.press("Enter")
                presses += 1
                expect(page.locator("h1")).to_have_text(title)
