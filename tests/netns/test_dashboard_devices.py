"""The list of devices and a device's page in Chromium, on a real pair."""

import contextlib
import random

import pytest
from playwright.sync_api import expect

from ddhcp.core import dotted
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.browser import LAPTOP, change, chromium, device_row, go, press, visit
from support.hosts import TIMEOUT_S, Switch
from support.setup_site import AWAIT_EXIT

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FAMILY = "\N{MAN}\u200d\N{WOMAN}\u200d\N{GIRL} Tablet"
ABSENT, RASPBERRY = "02:00:00:00:09:09", "B8:27:EB:00:00:01"
LOCAL_MINUTE = "(s) => new Date(s * 1000).toLocaleString('sv').slice(0, 16).replace(' ', 'T')"


def client(number: int, name: bytes = b"") -> DhcpClient:
    return DhcpClient(bytes((2, 0, 0, 0, 7, number)), random.Random(number), hostname=name or b"device-%d" % number)


@pytest.fixture
def pair(isolated, tmp_path):
    with contextlib.ExitStack() as resources:
        switch = resources.enter_context(contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")))
        roof, garage = switch.host("roof", "192.168.9.2"), switch.host("garage", "192.168.9.3")
        printed = roof.json("ddhcp init --range 192.168.9.100-192.168.9.250")
        garage.run(printed["join_command"])
        page = resources.enter_context(visit(resources.enter_context(chromium()), printed["dashboard"], LAPTOP))
        expect(page.locator(".tile strong")).to_have_text(["garage", "roof"])
        yield switch, roof, garage, page


def merge(server, toml):
    server.write("/run/edit.toml", toml)
    server.run("ddhcpctl config merge /run/edit.toml")


def search(page, text):
    go(page, "devices")
    page.get_by_label("Search devices").fill(text)
    return page.locator("#devices a.name")


def test_denials_labels_and_the_history_are_true(pair):
    switch, roof, _, page = pair
    by_class, by_host, moving, phone = client(1), client(2), client(3), client(4, b"phone")
    assert switch.lease([by_class, by_host, moving, phone])
    merge(roof, f"""
        dhcp.deny = ["{RASPBERRY}"]
        class = [{{ name = "old", mac-prefix = "{by_class.mac.hex(":")}", deny = true }}]
        reservation = [
            {{ mac = "{by_host.mac.hex(":")}", hostname = "till", subnets = ["192.168.9.0/24"], deny = true }},
            {{ mac = "{moving.mac.hex(":")}", address = "192.168.9.10", name = "{FAMILY}" }},
            {{ called = "phone", address = "192.168.9.100" }},
        ]
    """)  # fmt: skip
    go(page, "devices/device-1")
    expect(page.locator("#denial")).to_contain_text("denies clients of its class")
    expect(page.get_by_role("button", name="Deny")).to_have_count(0)
    go(page, "devices/till")
    change(page, "Allow")
    assert switch.lease([by_host])

    go(page, "devices/phone")
    change(page, "Deny")
    stranger = client(5, b"phone")
    switch.lease([stranger], timeout_s=1)
    go(page, "devices?show=refused")
    expect(device_row(page, "phone")).to_contain_text(dotted(phone.address))
    page.set_viewport_size({"width": 360, "height": 740})
    go(page, "devices/phone")
    change(page, "Allow")
    go(page, "devices?show=refused")
    expect(page.get_by_text("No device matches")).to_be_visible()
    refused = client(6)
    merge(roof, f'class = [{{ name = "new", mac-prefix = "{refused.mac.hex(":")}", deny = true }}]')
    switch.lease([refused], timeout_s=1)
    expect(page.get_by_role("button", name="Reserve for device-6")).to_be_visible()
    page.set_viewport_size(LAPTOP)

    for subject in ("192.168.9.10", FAMILY):
        go(page, f"devices/{subject}")
        expect(page.locator("h1")).to_have_text(FAMILY)
        expect(page.locator("#leases .address")).to_have_text(dotted(moving.address))
        expect(page.locator("#history li")).to_contain_text(dotted(moving.address))
        expect(page.locator("main")).not_to_contain_text("`")
    expect(search(page, "192.168.9.10")).to_have_text([FAMILY])
    search(page, dotted(moving.address))
    expect(page.locator("#history li")).to_contain_text(FAMILY)
    began_at = roof.json(f"ddhcpctl history {dotted(moving.address)}")["history"][0]["began_at"]
    with page.expect_response(lambda response: "until=" in response.url) as answer:
        page.get_by_label("Only leases at this time").fill(page.evaluate(LOCAL_MINUTE, began_at))
    assert len(answer.value.json()["history"]) == 1

    go(page, f"devices/{ABSENT}")
    change(page, "Label", {"label": "Spare radio"})
    expect(page.locator("h1")).to_have_text("Spare radio")
    expect(search(page, "radio")).to_have_text(["Spare radio"])
    expect(search(page, "raspberry")).to_have_text([RASPBERRY])
    expect(search(page, "private address till")).to_have_text(["till"])


@pytest.mark.repetition
def test_the_list_keeps_its_place_and_is_true_after_a_crash(pair):
    switch, roof, garage, page = pair
    devices = [client(number) for number in range(105)]
    assert switch.lease(devices)
    go(page, "devices")
    press(page, "Show more")
    names = page.locator("#devices a.name")
    expect(page.locator("#devices tbody tr").nth(100)).to_be_focused()
    names.nth(103).click()
    expect(page.locator("#leases")).to_be_visible()
    page.go_back()
    expect(names.nth(103)).to_be_focused()
    expect(names.nth(103)).to_be_in_viewport()

    for server in (roof, garage):
        server.run(f"ddhcpctl drain; {AWAIT_EXIT}")
    for server in (roof, garage):
        server.run("ddhcp init")
    go(page, "devices?show=leased")
    expect(page.locator("#total")).to_have_text("105")
    expect(page.locator("#devices td.server")).to_have_text(["\N{EN DASH}"] * 100)

    roof.run("ddhcpctl config set lease-time=20")
    guests = [client(number) for number in range(110, 116)]
    switch.crowd.clients.clear()
    assert switch.lease(guests)

    def states():
        return {row["state"] for row in roof.json("ddhcpctl leases device-11")["clients"] if row["hostname"][9:]}

    garage.run("kill -KILL $(find /run/ddhcp -name ddhcp.pid -exec cat {} +)")
    wait_until(lambda: states() == {"kept"}, TIMEOUT_S, "the end of the guests' leases")
    garage.run("ddhcp init")
    wait_until(lambda: "held_s" in str(roof.json("ddhcpctl leases")), TIMEOUT_S, "the restarted server's records")
    expect(page.locator("#total")).to_have_text("105")
    assert states() == {"kept"}


@pytest.mark.repetition
def test_show_more_leads_to_the_first_new_subnet(pair):
    _, roof, _, page = pair
    merge(roof, "".join(f'[[subnet]]\nnetwork = "10.1.{number}.0/28"\n' for number in range(101)))
    go(page, "subnets")
    press(page, "Show more")
    expect(page.locator("#subnets tbody tr").nth(100)).to_be_focused()


@pytest.mark.repetition
def test_deny_and_allow_cover_every_mac_address_of_a_reservation(pair):
    switch, roof, _, page = pair
    cable, wifi = client(1), client(2)
    macs = [each.mac.hex(":") for each in (cable, wifi)]
    merge(roof, f'reservation = [{{ mac = {macs}, hostname = "nas", address = "192.168.9.10" }}]')
    assert switch.lease([cable])
    go(page, "devices/nas")
    change(page, "Deny")
    assert [row["mac"].lower() for row in roof.json("ddhcpctl deny")["denied"]] == macs
    change(page, "Allow")
    assert roof.json("ddhcpctl deny")["denied"] == []


@pytest.mark.repetition
def test_both_exports_name_the_label_of_a_device_without_a_reservation(pair):
    _, roof, _, page = pair
    roof.run(f"ddhcpctl label {ABSENT} TV")
    named = f"the labels of devices without a reservation ({ABSENT})"
    assert named in roof.run("ddhcpctl reserve --csv 2>&1").stdout
    go(page, "devices")
    press(page, "Export reservations")
    expect(page.locator("#notice")).to_contain_text(named)
