"""DHCPv6 in the dashboard, in Chromium against a dual-stack pair in virtual time."""

from __future__ import annotations

import contextlib
import shutil
from ipaddress import IPv6Address

import pytest
from playwright.sync_api import expect, sync_playwright

from support.managed_lan6 import TOKEN, ManagedLan6

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]

FLAGS = ("--no-sandbox", "--disable-gpu", "--disable-background-networking", "--disable-component-update")
PATIENCE_MS = 60_000
POLICY = '[[subnet]]\nnetwork = "2001:db8:1::/64"\nprefix-pools = [{ prefix = "2001:db8:1000::/40", length = 56 }]'


def test_a_prefix_and_its_subnet_are_shown_and_managed(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=POLICY)
        lan.pass_time(10)
        router = lan.client()
        host, delegated = router.boot()
        assert lan.boot(9)
        chromium = resources.enter_context(sync_playwright()).chromium
        browser = resources.enter_context(chromium.launch(executable_path=shutil.which("chromium"), args=list(FLAGS)))
        page, errors = resources.enter_context(browser.new_page(viewport={"width": 1300, "height": 1000})), []
        page.set_default_timeout(PATIENCE_MS)
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.goto(f"http://127.0.0.1:{lan.servers[0].serve_http()}/#token={TOKEN}")

        def shows(selector, text):
            expect(page.locator(selector)).to_contain_text(text, timeout=PATIENCE_MS)

        expect(page.locator("#leases tr")).to_have_count(3, timeout=PATIENCE_MS)
        shows("#leases", host)
        assert page.get_by_role("button", name=host, exact=True).evaluate(
            "x => x.parentNode.scrollWidth <= x.parentNode.clientWidth"
        )
        shows("#subnets", "2001:db8:1000::/40 in /56")
        page.get_by_role("button", name=f"Reserve {delegated}").click()
        shows("#reservations", delegated)
        assert [str(each.prefix6) for each in lan.nodes[1].reservations()] == [delegated]
        page.select_option("#subnet-filter", "2001:db8:1000::/40")
        expect(page.locator("#leases tr")).to_have_count(1, timeout=PATIENCE_MS)
        page.get_by_role("button", name=delegated, exact=True).click()
        shows("#why-list", f"is leased to DUID {router.duid.hex(':')}")
        page.get_by_role("button", name=f"Release {delegated}").click()
        page.click("#change-submit")
        shows("#notice", f"{delegated} released")
        page.fill("#history-subject", delegated)
        page.get_by_role("button", name="Look up").click()
        shows("#history", router.duid.hex(":"))
        page.get_by_role("button", name="Edit subnet 2001:db8:1::/64").click()
        page.get_by_label("DNS servers").fill("2001:db8:1::53")
        page.click("#change-submit")
        shows("#notice", "Subnet saved")
        assert lan.nodes[1].config.policy.subnets6[0].profile.options6 == {23: IPv6Address("2001:db8:1::53").packed}
        assert errors == []
