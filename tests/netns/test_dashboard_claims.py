"""The dashboard claims only what is so: Chromium against a pair in virtual time."""

import contextlib
import re

import pytest
from playwright.sync_api import expect

from ddhcp.daemon.http import devices
from ddhcp.daemon.links.examination import Results
from ddhcp.daemon.runtime.deferred import settled
from support.browser import change, chromium, confirm, device_row, fill, go, press, review, visit
from support.managed_lan6 import TOKEN, ManagedLan6
from support.virtual_lan import mac

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]

FIRST, SUCCESSOR = (mac(number).hex(":").upper() for number in (1, 9))
POLICY = """
dhcp.lease-time = "1h"
options.dns-servers = "10.0.0.53"
subnet = [{ network = "10.0.0.0/24", ranges = "10.0.0.100-10.0.0.199", options.routers = "10.0.0.1" }]
"""


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=POLICY)
        lan.pass_time(5)
        assert lan.renew(lan.arrive(4, at=0) + lan.arrive(4, at=1)) == {3600}
        lan.pass_time(5)
        yield lan


@pytest.fixture
def open_page(lan):
    with chromium() as browser:
        yield lambda number: visit(browser, f"http://127.0.0.1:{lan.servers[number].serve_http()}/#token={TOKEN}")


def test_saved_means_that_devices_get_it(lan, open_page):
    with open_page(0) as page:
        go(page, f"devices/{FIRST}")
        change(page, "Label", {"label": "Office printer"})
        change(page, "Set name", {"hostname": "printer"})
        go(page, "devices")
        change(page, "Add reservation", {"mac": FIRST, "address": "10.0.0.9"})
        go(page, f"devices/{FIRST}")
        expect(page.locator("#reservations .entry")).to_have_text([re.compile(r"(?=.*printer).*10\.0\.0\.9")])
        change(page, "Edit reservation", {"mac": SUCCESSOR})
        go(page, "devices")
        expect(device_row(page, "10.0.0.9")).to_contain_text("Office printer")
        expect(device_row(page, FIRST)).not_to_contain_text("Office printer")

        review(page, "Deny a device", {"mac": f"{FIRST} {SUCCESSOR}"})
        expect(page.locator("#change .error")).to_contain_text("one device at a time")
        fill(page, {"mac": FIRST[:-1]})
        press(page, "Review")
        expect(page.locator("#change .error")).to_contain_text("may be cut off")
        press(page, "Cancel")

        go(page, "subnets/10.0.0.0/24")
        press(page, "Edit subnet")
        expect(page.locator("#field-routers")).to_have_attribute("placeholder", "10.0.0.1 (its option)")
        fill(page, {"routers": "10.0.0.254"})
        press(page, "Review")
        confirm(page)
        assert lan.servers[0].ask("subnets")["subnets"][0]["routers"] == ["10.0.0.254"]

        lan.servers[0].ask("config-set", values={"history": "7d"})
        go(page, "changes")
        expect(page.locator("#changes > li").first).to_contain_text("store.history")
        page.locator("#changes > li").nth(1).get_by_role("button", name="Restore").click()
        expect(confirm(page)).to_contain_text('Nothing has changed. Warning: store.history stays "7d"')


def test_a_check_a_crash_and_a_retirement_are_shown_as_they_are(lan, open_page):
    for server in lan.servers:
        server.api.cluster.evidence.examine = lambda _: settled(Results({}, {"10.0.0.53": "does not answer"}))
    lan.servers[1].ask("check")
    lan.pass_time(600)
    with open_page(0) as page:
        expect(page.locator("#findings")).to_contain_text("10.0.0.53")
    lan.kill(0)
    lan.start(0)
    lan.manage_anew(0).ask("config-apply", toml=POLICY)
    with open_page(0) as page:
        go(page, "devices")
        expect(page.locator("#devices")).to_contain_text("at most")
    assert lan.renew(list(lan.held), at=1) == {3600}
    lan.pass_time(5)
    lan.kill(1)
    lan.servers[0].ask("retire", node="cellar")
    with open_page(0) as page:
        expect(page.locator("#unplaced")).to_contain_text("8 devices")
        expect(page.locator("#problems")).to_contain_text("withheld")
        expect(page.locator("#problems")).not_to_contain_text(re.compile("retired|says when"))
        press(page, "Check now")
        expect(page.locator("#check-result")).to_contain_text("cannot test")
