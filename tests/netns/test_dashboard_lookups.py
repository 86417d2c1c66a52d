"""What the dashboard counts and looks up, in Chromium against the lived-in network in virtual time."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from support.browser import chromium, device_row, go, visit
from support.lived_in.network import DEVICES
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]

MARKUP = "<b>Lounge</b>"


def test_counts_past_holders_and_changes_after_a_device_has_left(lived_in: LivedInLan) -> None:
    server = lived_in.servers[0]
    url = f"http://127.0.0.1:{server.serve_http()}/"
    server.http("/healthz")  # the charts' first sample is from before the release
    address = next(row["address"] for row in server.json("leases")["clients"] if row["hostname"] == "tv")
    lived_in.residents.release(next(each for each in DEVICES if each.name == "tv"))
    server.json("label", "tv", MARKUP)
    listed = server.json("leases", "--state", "leased")
    with chromium() as browser, visit(browser, url) as page:
        expect(page.locator(".card .big").first).to_have_text(str(len(listed["clients"] + listed["clients6"])))
        home = [row["reserved"] for row in listed["clients"] if row["address"].startswith("192.168.1.")]
        usage = f"{home.count(False)} of 47 used, plus {home.count(True)} reserved"
        expect(page.locator("#subnets tr", has_text="192.168.1.0/24")).to_contain_text(usage)

        go(page, "devices")
        page.get_by_label("Search devices").fill(f" {address} ")
        expect(device_row(page, MARKUP)).to_contain_text("ended")
        expect(page.locator("#history li")).to_contain_text("tv")
        for row in listed["clients6"]:
            page.get_by_label("Search devices").fill(row["address"].upper())
            expect(page.locator("#history li")).to_contain_text(row["address"])

        go(page, "changes")
        expect(page.locator("#changes summary").first).to_contain_text(MARKUP)
