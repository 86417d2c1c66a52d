"""The verdict on health in Chromium, and the next step that it offers, while a real pair fills up and breaks."""

import contextlib
import random
import re

import pytest
from playwright.sync_api import expect

from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.browser import DESKTOP, chromium, device_row, go, press, visit
from support.hosts import TIMEOUT_S, Switch
from support.managed_lan6 import TOKEN
from support.setup_site import AWAIT_EXIT
from support.subnet_redundancy import lan

__all__ = ["lan"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow, pytest.mark.usefixtures("isolated")]

SIZE = 40
DEAD_RESOLVER = "192.168.9.53"
SMALL_PHONE = {"width": 360, "height": 740}
CUT = "add table ip6 cut; add chain ip6 cut in { type filter hook input priority 0; policy drop; }"
DEAF = "add table ip deaf; add chain ip deaf in { type filter hook input priority 0; }; add rule ip deaf in"


@pytest.fixture
def pair(tmp_path):
    with contextlib.ExitStack() as resources:
        switch = resources.enter_context(contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")))
        roof, garage = switch.host("roof", "192.168.9.2"), switch.host("garage", "192.168.9.3")
        printed = roof.json(f"ddhcp init --range 192.168.9.100-192.168.9.{99 + SIZE} --dns {DEAD_RESOLVER}")
        garage.run(printed["join_command"])
        browser = resources.enter_context(chromium())
        yield switch, roof, garage, resources.enter_context(visit(browser, printed["dashboard"]))


def phones(number):
    return [DhcpClient(bytes((2, 0, 0, 0, 7, n)), random.Random(n), hostname=b"phone-%d" % n) for n in range(number)]


def problem(page, heading):
    return page.locator("#problems > li", has=page.locator("strong", has_text=heading))


def test_a_survivor_warns_in_time_and_leads_from_step_to_step(pair):
    switch, roof, garage, page = pair
    expect(page.locator("#health")).to_have_text("healthy")
    press(page, "Check now")
    expect(page.locator("#findings")).to_contain_text(DEAD_RESOLVER)
    page.reload()
    expect(page.locator("#findings")).to_contain_text(DEAD_RESOLVER)
    expect(page.locator("#health")).to_have_text("warning")
    expect(page.locator(".summary")).to_have_attribute("data-level", "warning")

    early, later = phones(SIZE)[:8], phones(SIZE)[8:]
    assert switch.lease(early)
    garage.close()
    expect(page.locator("#check-result")).to_contain_text("is outdated")
    expect(problem(page, "Server missing")).to_contain_text(re.compile("are left.*Bring garage back.*peer-down"))

    share = roof.json("ddhcpctl status")["addresses"]["available"]
    assert switch.lease(later[: share - 4])
    expect(problem(page, "Few free addresses")).to_contain_text("4 left for this server")
    expect(page.get_by_role("meter")).to_have_attribute("data-level", "warning")
    expect(page.get_by_role("meter")).to_have_attribute("aria-valuenow", str(100 * (share + 4) // (share + 8)))

    problem(page, "Server missing").get_by_role("button", name="Declare garage down").click()
    press(page, "Declare down")
    tile = page.locator(".tile[data-state=missing] > a")
    expect(tile).to_contain_text("declared down")
    page.set_viewport_size(SMALL_PHONE)
    assert page.evaluate("document.documentElement.scrollWidth") <= SMALL_PHONE["width"]
    assert tile.evaluate("link => link.scrollWidth <= link.clientWidth")
    page.set_viewport_size(DESKTOP)
    problem(page, "Server missing").get_by_role("button", name="Retire garage").click()
    press(page, "Retire")
    page.get_by_role("link", name="Add a server").first.click()
    expect(page.locator("#join")).to_be_in_viewport()


@pytest.mark.repetition
def test_a_full_pool_a_deleted_subnet_and_a_cut_cable_are_called_what_they_are(pair):
    switch, roof, garage, page = pair
    *served, late = phones(SIZE + 1)
    assert switch.lease(served)
    expect(problem(page, "No free address")).to_be_visible()
    expect(page.locator("#verdict")).to_have_text("Redundant")
    problem(page, "No free address").get_by_role("link", name="Devices that got no address").click()
    wait_until(lambda: not switch.lease([late], 1) and device_row(page, "07:28").count(), TIMEOUT_S, "its row")

    go(page, "")
    roof.run("ddhcpctl config remove subnet 192.168.9.0/24")
    expect(page.locator("#service")).to_have_text("No device gets an address, as no subnet is left.")
    expect(page.locator(".summary")).to_have_attribute("data-level", "failing")
    roof.run("ddhcpctl config rollback")
    expect(page.locator("#verdict")).to_have_text("Redundant")

    go(page, "servers")
    garage.run(f"nft '{CUT}'")
    expect(page.locator("#servers .pill")).to_have_text(["this server", "cut off"])
    expect(page.locator("#servers button")).to_have_count(0)


@pytest.mark.repetition
def test_a_lone_server_behind_a_firewall_says_what_its_check_cannot_know(tmp_path):
    with contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")) as switch, chromium() as browser:
        roof = switch.host("roof", "192.168.9.2")
        url = roof.json("ddhcp init")["dashboard"]
        roof.run(f"nft '{DEAF} udp dport 67 drop'")
        assert not switch.lease(phones(1), timeout_s=1)
        with visit(browser, url) as page:
            press(page, "Check now")
            expect(page.locator("#check-result")).to_contain_text("cannot test whether requests reach it")


@pytest.mark.repetition
def test_a_restarted_survivor_and_its_replacement_both_warn_of_a_full_pool(pair):
    switch, roof, garage, page = pair
    early, later = phones(SIZE)[:8], phones(SIZE)[8:]
    assert switch.lease(early)
    garage.close()
    problem(page, "Server missing").get_by_role("button", name="Declare garage down").click()
    press(page, "Declare down")
    problem(page, "Server missing").get_by_role("button", name="Retire garage").click()
    press(page, "Retire")
    expect(page.locator("#notice")).to_contain_text("garage is retired")
    roof.run(f"ddhcpctl drain; {AWAIT_EXIT}")
    join_command = roof.json("ddhcp init")["join_command"]
    url = switch.host("shed", "192.168.9.4").json(join_command)["dashboard"]
    expect(page.locator("#server-total")).to_have_text("2 of 2 servers heard")
    assert switch.lease(later[: roof.json("ddhcpctl status")["addresses"]["available"]])
    assert not switch.lease(later[-1:], timeout_s=1)
    with visit(page.context.browser, url) as replacement:
        for each in (page, replacement):
            expect(problem(each, "No free address")).to_contain_text("0 left for this server")
            expect(each.locator("#free-total")).to_have_text("0 free addresses")
            expect(each.locator("#health")).to_have_text("warning")


def test_a_partner_does_not_count_as_heard_before_it_has_answered(lan):
    lan.stopped.add(1)
    lan.restart(0)
    url = f"http://127.0.0.1:{lan.manage_anew(0).serve_http()}/#token={TOKEN}"
    with chromium() as browser, visit(browser, url) as page:
        expect(page.locator("#server-total")).to_have_text("1 of 2 servers heard")
        expect(page.locator(".tiles")).to_contain_text("not reached yet")
        expect(page.locator("#health")).to_have_text("learning")
