"""Waits in the dashboard, in Chromium against the lived-in network in virtual time."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from support.browser import chromium, visit
from support.lived_in.virtual import LivedInLan, lived_in
from support.managed_lan6 import TOKEN

__all__ = ["lived_in"]

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]


def test_the_pages_of_a_survivor_and_its_replacement_show_the_waits_of_their_status(lived_in: LivedInLan) -> None:
    survivor = lived_in.retire_after_service_alone()
    lived_in.join()
    with chromium() as browser:
        for server in (survivor, lived_in.servers[2]):
            (said,) = (x["text"] for x in server.json("status")["problems"] if x["name"] == "takeover-pending")
            assert "withheld for another 7d" in said
            with visit(browser, f"http://127.0.0.1:{server.serve_http()}/#token={TOKEN}") as page:
                expect(page.locator("#problems")).to_contain_text(said.replace("`", ""))
                expect(page.get_by_role("button", name="End the wait")).to_be_visible()
