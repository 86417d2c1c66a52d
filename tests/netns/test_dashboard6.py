"""DHCPv6 and shortened leases in the dashboard, in Chromium against a dual-stack pair in virtual time."""

import contextlib
import re
from ipaddress import IPv6Address

import pytest
from playwright.sync_api import expect

from ddhcp.core import dotted
from support.browser import PHONE, change, chromium, device_row, go, press, visit
from support.managed_lan6 import TOKEN, ManagedLan6

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]


SUBNET = {
    "network": "2001:db8:1::/64",
    "prefix-pools": '{ prefix = "2001:db8:1000::/40", length = 56 }',
    "options": {"dns-servers": "2001:db8:1::53"},
}
IS_WHOLE = "x => x.scrollWidth <= x.clientWidth && x.scrollHeight <= x.clientHeight && x.clientWidth > 200"


@pytest.mark.repetition
def test_a_shortened_lease_is_shown_with_its_end_and_then_as_ended(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        assert lan.boot(1, at=0)
        address = dotted(lan.held[1])
        lan.set_lease_time(240)
        assert lan.renew_by_unicast([1], 1) == {240}
        browser = resources.enter_context(chromium())
        steps = ((10, "leased", r"3m \d+s left", r"leased.*3m \d+s left"), (240, "ended", "ago", r"ran out \d+s ago"))
        for wait_s, state, in_list, on_page in steps:
            lan.pass_time(wait_s)
            with visit(browser, f"http://127.0.0.1:{lan.servers[0].serve_http()}/#token={TOKEN}") as page:
                go(page, "devices")
                if state == "ended":
                    page.get_by_label("Kind of devices").select_option("ended")
                expect(device_row(page, address)).to_contain_text(re.compile(in_list))
                expect(device_row(page, address).locator(".state")).to_have_text(state)
                go(page, f"devices/{address}")
                expect(page.locator("main")).to_contain_text(re.compile(on_page))


def test_a_device_has_one_row_for_both_families_and_its_prefix_is_managed(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        url = f"http://127.0.0.1:{lan.servers[0].serve_http()}/"
        browser = resources.enter_context(chromium())
        with visit(browser, f"{url}#token={TOKEN}") as page:
            go(page, "subnets")
            change(page, "Add subnet", SUBNET)
        assert lan.nodes[1].config.policy.subnets6[0].profile.options6 == {23: IPv6Address("2001:db8:1::53").packed}
        lan.pass_time(10)
        router = lan.client()
        host, delegated = router.boot()
        assert lan.boot(router.mac[-1])
        assert lan.boot(9)

        page = resources.enter_context(visit(browser, f"{url}#token={TOKEN}", PHONE))
        go(page, "devices")
        expect(page.locator("#total")).to_have_text("2")
        row = device_row(page, host)
        expect(row.locator(".addresses p")).to_have_text([re.compile(r"^10\."), host, delegated])
        address = row.locator(".addresses p").first.inner_text()
        assert all(each.evaluate(IS_WHOLE) for each in row.locator(".name, .addresses p").all())
        go(page, "subnets/2001:db8:1::/64")
        page.get_by_role("link", name="2001:db8:1000::/40").click()
        expect(page.locator("#total")).to_have_text("1")
        page.locator("#devices .name").click()
        change(page, "Reserve")
        expect(page.locator("#reservations")).to_contain_text(delegated)
        (reserved,) = lan.nodes[1].reservations()
        assert (dotted(reserved.address), str(IPv6Address(reserved.address6))) == (address, host)
        assert str(reserved.prefix6) == delegated
        press(page, f"Release {delegated}")
        press(page, "Release")
        expect(page.locator("#notice")).to_contain_text(f"{delegated} released")
        go(page, f"devices/{delegated}")
        expect(page.locator("#history")).to_contain_text(delegated)
        change(page, "Delete reservation")
        assert list(lan.nodes[1].reservations()) == []
