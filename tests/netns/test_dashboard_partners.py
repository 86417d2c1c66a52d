"""The Overview of a real pair in Chromium, on both servers, while one of them dies."""

import contextlib
import random
import re

import pytest
from playwright.sync_api import expect

from ddhcp.core import dotted
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.browser import LAPTOP, chromium, press, visit
from support.hosts import TIMEOUT_S, Switch

pytestmark = [pytest.mark.netns, pytest.mark.slow]

GARAGE = "http://192.168.9.3:8067/"


def test_the_page_shows_servers_and_arrivals_and_the_survivor_shows_the_failover(isolated, tmp_path):
    with contextlib.ExitStack() as resources:
        switch = resources.enter_context(contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")))
        roof, garage = switch.host("roof", "192.168.9.2"), switch.host("garage", "192.168.9.3")
        printed = roof.json("ddhcp init")
        phones = [DhcpClient(bytes((2, 0, 0, 0, 7, n)), random.Random(n), hostname=b"phone-%d" % n) for n in range(16)]
        first, *others = phones[:5]
        assert switch.lease([first, *others])  # these have their leases from roof
        garage.run(printed["join_command"])
        browser = resources.enter_context(chromium())
        page = resources.enter_context(visit(browser, printed["dashboard"], LAPTOP))
        asked = []
        page.on("request", lambda request: asked.append(request.url))
        expect(page.locator(".tile strong")).to_have_text(["garage", "roof"])
        expect(page.get_by_role("link", name="Its dashboard")).to_have_attribute("href", GARAGE)
        press(page, "Check now")
        expect(page.locator("main .pill")).to_have_text("Redundant")

        assert switch.lease(phones[5:])
        expect(page.locator("#lease-total")).to_have_text("16 leases")
        expect(page.locator("#latest p")).to_have_text([re.compile(r"got 192\.168\.9\.\d+ from (roof|garage)")] * 5)
        page.get_by_text("Charts of the last hour").click()
        expect(page.locator(".card").first).to_contain_text(" to 16 in the last")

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

        address = dotted(first.address)
        assert switch.lease([first])
        expect(page.locator("[data-kind=kept] p")).to_have_text(f"roof → garage, kept {address}")
        expect(page.locator("[data-state='this node'] .device").first).to_contain_text(address)
        assert switch.lease(others)
        page.reload()
        expect(page.locator("#latest p")).to_have_text([re.compile("roof → garage, kept")] * 4 + ["contact lost"])
        expect(page.locator("#problems")).to_contain_text("Server missing")
        expect(page.locator("main")).not_to_contain_text(re.compile("interrupted|unreachable"))

        def shows_available():
            (subnet,) = garage.json("ddhcpctl subnets")["subnets"]
            return page.locator("#free-total strong").inner_text() == str(subnet["available"])

        wait_until(shows_available, TIMEOUT_S, "the survivor's own free addresses")
        expect(page.locator("#withheld-total")).to_be_visible()

        def counts_all_devices():  # a tile without devices has no number, and a slow server may have got none
            texts = page.locator(".tile .number").all_inner_texts()
            return sum(int(re.search(r"(\d+) device", text)[1]) for text in texts) == len(phones)

        wait_until(counts_all_devices, TIMEOUT_S, "the tiles' numbers of devices")
        for part in ("#service", "#verdict", "#stop", ".totals", ".tiles", "#latest"):
            expect(page.locator(part)).to_be_in_viewport(ratio=1)
        assert not [url for url in asked if re.search(r"/v1/(nodes|devices|clients)", url)], "these scan or ask peers"
