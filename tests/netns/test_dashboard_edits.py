"""The forms in Chromium: nothing is applied unseen, and nothing that was typed is lost."""

import contextlib
import random
import subprocess
from pathlib import Path

import pytest
from playwright.sync_api import expect

from ddhcp.core import dotted
from ddhcp.testbed import kernel
from ddhcp.testbed.dhcpclient import DhcpClient
from support.browser import change, chromium, confirm, device_row, fill, go, press, review, visit
from support.hosts import Switch

pytestmark = [pytest.mark.netns, pytest.mark.slow]

SERVER, LAN, RELAY = "192.168.1.2", "192.168.1.0/24", "10.7.0.1"


@pytest.fixture(scope="module")
def site(isolated, tmp_path_factory):
    with contextlib.closing(Switch(tmp_path_factory.mktemp("site"))) as switch:
        server = switch.host("attic", SERVER)
        url = server.json("ddhcp init")["dashboard"]
        server.run("ddhcpctl config show >/run/first.toml")
        with chromium() as browser:
            yield switch, server, browser, url


@pytest.fixture
def page(site):
    _, server, browser, url = site
    with visit(browser, url) as page:
        expect(page.locator("#verdict")).to_be_visible()
        yield page
    server.run("ddhcpctl config apply --prune /run/first.toml")


def client(number, hostname):
    return DhcpClient(bytes((0xB8, 0x27, 0xEB, 0, 1, number)), random.Random(number), hostname=hostname.encode())


def shared(site):
    return site[1].run("ddhcpctl config show").stdout


@pytest.mark.repetition
def test_a_shorter_history_is_reviewed_and_a_double_click_applies_nothing(site, page):
    go(page, "settings")
    shown = review(page, "Edit settings", {"store.history": "7"})
    expect(page.locator("[aria-invalid]")).to_have_attribute("name", "store.history")
    expect(page.locator("#change .error")).to_contain_text("write 7d for days")
    fill(page, {"store.history": "", "dhcp.lease-time": "7200"})
    press(page, "Review")
    expect(shown).to_contain_text("the whole lease history is deleted for good")
    expect(shown).to_contain_text("7200 (2h)")
    page.locator("#change [type=submit]").hover()
    page.mouse.down(click_count=2)  # the second click of a double click, after a quick review
    page.mouse.up(click_count=2)
    expect(page.locator("#change [type=submit]")).to_have_text("Apply")
    assert 'history = "30d"' in shared(site)
    confirm(page)
    assert "history" not in shared(site)


def test_the_review_names_what_a_range_or_router_harms_and_the_notice_repeats_it(site, page):
    laptop = client(1, "laptop")
    assert site[0].lease([laptop])
    go(page, "settings")
    shown = review(page, "Edit settings", {"options": {"routers": dotted(laptop.address)}})
    expect(shown).to_contain_text(f"router {dotted(laptop.address)} is leased to laptop")
    press(page, "Cancel")
    go(page, f"subnets/{LAN}")
    review(page, "Edit subnet", {"ranges": "", "routers": dotted(laptop.address)})
    expect(shown).to_contain_text("all its addresses will be leased")
    expect(shown.locator("#affected")).to_contain_text("laptop")
    expect(confirm(page)).to_contain_text("1 running lease will not be renewed")


def test_a_refusal_marks_its_field_and_escape_asks_first(page):
    go(page, "subnets")
    review(page, "Add subnet", {"network": "10.9.0.0/24", "ranges": "10.9.0.9-10.9.0.1"})
    expect(page.locator("[aria-invalid]")).to_have_attribute("name", "ranges")
    fill(page, {"network": "192.168.0.0/16", "ranges": ""})
    press(page, "Review")
    expect(page.locator("[aria-invalid]")).to_have_attribute("name", "network")
    with page.expect_event("dialog") as question:
        page.once("dialog", lambda dialog: dialog.dismiss())
        page.keyboard.press("Escape")
    assert "Discard" in question.value.message
    expect(page.locator('#change [name="network"]')).to_have_value("192.168.0.0/16")
    page.once("dialog", lambda dialog: dialog.accept())
    page.keyboard.press("Escape")
    expect(page.locator("#change")).to_have_count(0)
    review(page, "Add subnet")
    page.keyboard.press("Escape")
    expect(page.locator("#change")).to_have_count(0)


@pytest.mark.repetition
def test_a_class_keeps_its_text_and_the_heading_gets_the_focus_after_its_deletion(site, page):
    name = "[IoT] \N{WOMAN}\N{ZERO WIDTH JOINER}\N{PERSONAL COMPUTER}"
    go(page, "classes")
    change(page, "Add class", {"name": name, "vendor-class": "Cisco Systems, Inc. IP Phone"})
    assert 'vendor-class = "Cisco Systems, Inc. IP Phone"' in shared(site)
    change(page, f"Delete {name}")
    expect(page.get_by_text("No classes.")).to_be_visible()
    expect(page.locator("h1")).to_be_focused()


@pytest.mark.repetition
def test_a_draft_survives_an_edit_elsewhere(site, page):
    go(page, "text")
    editor = page.get_by_label("Shared configuration")
    editor.fill(editor.input_value().replace('"30d"', '"40d"'))
    site[1].run("ddhcpctl config set lease-time=3h")
    expect(page.get_by_text("Somebody else has changed")).to_be_visible()
    press(page, "Discard edits")  # nobody confirms that
    expect(review(page, "Review")).to_contain_text("1 changed")
    confirm(page)
    assert '"40d"' in shared(site)
    assert '"3h"' in shared(site)


def test_a_successor_takes_a_reservation_over_and_releases_its_address(site, page):
    old, new = client(7, "old"), client(8, "new")
    assert site[0].lease([old, new])
    address = dotted(old.address)
    site[0].crowd.clients.clear()
    site[1].run(f"ddhcpctl reserve {address} --name printer")
    go(page, f"devices/{dotted(new.address)}")
    review(page, "Reserve", {"address": address})
    expect(page.locator("#change .error")).to_contain_text("(printer)")
    press(page, "Take over its reservation")
    expect(page.locator("#review")).to_contain_text("b8:27:eb:00:01:08", ignore_case=True)
    confirm(page)
    page.locator("#move").get_by_role("button", name=f"Release {address}").click()
    press(page, "Release")
    expect(page.locator("#notice")).to_contain_text(f"{address} released")


def test_input_is_not_dropped_and_a_lost_answer_is_no_failure(page):
    go(page, "classes")
    go(page, "subnets")
    review(page, "Add subnet", {"network": "10.9.0.0/24", "relays": "10.9.0.1"})
    expect(page.locator("#review")).to_contain_text("1 added")
    with page.expect_event("dialog") as asked:
        page.evaluate("history.back()")
    asked.value.dismiss()
    expect(page.locator("h1")).to_have_text("Subnets")
    held = []
    page.route("**/config/entries", lambda route: held.append(route), times=1)
    press(page, "Apply")
    expect(page.get_by_role("button", name="Cancel")).to_be_disabled()
    held[0].fetch()
    held[0].abort()
    expect(page.locator("#change .error")).to_contain_text("may have been made")
    press(page, "Apply")
    expect(page.locator("#notice")).to_contain_text("Saved. Confirmed by attic")


def test_a_refused_device_keeps_its_name_when_it_is_reserved(site, page):
    go(page, f"subnets/{LAN}")
    change(page, "Edit subnet", {"reservations-only": "true"})
    assert not site[0].lease([client(2, "Lisas Tablet")], 1)
    site[0].crowd.clients.clear()
    go(page, "devices?show=refused")
    change(page, "Reserve for Lisas Tablet", {"address": "192.168.1.61"})
    go(page, "devices")
    expect(device_row(page, "192.168.1.61")).to_contain_text("Lisas Tablet")


def test_a_subnet_from_the_form_serves_the_clients_of_a_real_relay_agent(page, tmp_path):
    go(page, "subnets")
    subnet = {"network": "10.7.0.0/24", "ranges": "10.7.0.50-10.7.0.59", "routers": RELAY, "relays": RELAY}
    change(page, "Add subnet", subnet)
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    relay = ["dnsmasq", "-k", "-p0", "-C/dev/null", "--pid-file", "--user=root", f"--dhcp-relay={RELAY},{SERVER}"]
    with contextlib.ExitStack() as resources:
        far = resources.enter_context(contextlib.closing(Switch(tmp_path, "switch1", RELAY)))
        resources.callback(resources.enter_context(subprocess.Popen(relay, preexec_fn=kernel.die_with_parent)).kill)
        camera = far.host("camera", "10.7.0.200")
        leased = camera.run("ip address flush eth0; udhcpc -fqn -t 20 -T 1 -i eth0 -s /bin/true -x hostname:camera")
    assert "lease of 10.7.0.5" in leased.stdout + leased.stderr
    go(page, "devices")
    expect(device_row(page, "camera")).to_contain_text("10.7.0.5")
