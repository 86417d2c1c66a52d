"""The Overview of a real pair in Chromium, on both servers, while one of them dies."""

from __future__ import annotations

import contextlib
import random
import re

import pytest
from playwright.sync_api import expect

from ddhcp.testbed.dhcpclient import DhcpClient
from support.browser import chromium, press, visit
from support.hosts import Switch

pytestmark = [pytest.mark.netns, pytest.mark.slow]

GARAGE = "http://192.168.9.3:8067/"


def test_the_page_shows_servers_and_arrivals_and_leads_to_the_survivor(isolated, tmp_path):
    with contextlib.ExitStack() as resources:
        switch = resources.enter_context(contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")))
        roof, garage = switch.host("roof", "192.168.9.2"), switch.host("garage", "192.168.9.3")
        printed = roof.json("ddhcp init")
        garage.run(printed["join_command"])
        page = resources.enter_context(visit(resources.enter_context(chromium()), printed["dashboard"]))
        asked = []
        page.on("request", lambda request: asked.append(request.url))
        expect(page.locator(".tile strong")).to_have_text(["garage", "roof"])
        expect(page.get_by_role("link", name="Its dashboard")).to_have_attribute("href", GARAGE)
        press(page, "Check now")
        expect(page.locator("main .pill")).to_have_text("Redundant")

        phones = [DhcpClient(bytes((2, 0, 0, 0, 7, n)), random.Random(n), hostname=b"phone-%d" % n) for n in range(4)]
        assert switch.lease(phones)
        leases = page.locator(".card").first
        expect(leases.locator(".big")).to_have_text("4")
        assert "0 to 4 in the last" in leases.inner_text()
        expect(page.locator("#latest p")).to_have_text([re.compile(r"got 192\.168\.9\.\d+ from (roof|garage)")] * 4)
        assert not [url for url in asked if re.search(r"/v1/(nodes|devices|clients(?!\?quick))", url)], (
            "these ask peers"
        )

        roof.close()
        expect(page.locator("#offline")).to_contain_text("Everything below is old")
        expect(page.locator("main .pill")).to_have_text("was: Redundant")
        expect(page.locator("[data-state=missing] strong")).to_have_text("roof")
        page.locator("#offline").get_by_role("link", name="garage").click()
        expect(page).to_have_url(GARAGE)
        page.get_by_label("Token").fill(printed["dashboard"])  # which the link has not passed on
        press(page, "Sign in")
        expect(page.locator("[data-state=missing] strong")).to_have_text("roof")
        expect(page.locator("[data-kind=lost] strong")).to_have_text("roof")
