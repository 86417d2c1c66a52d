"""Waits and findings in the dashboard, in Chromium against the lived-in network in virtual time."""

from dataclasses import replace
from ipaddress import IPv4Address

import pytest
from playwright.sync_api import expect

from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.browser import chromium, go, press, visit
from support.lived_in.network import HOME, newcomer
from support.lived_in.virtual import LivedInLan, lived_in
from support.managed_lan6 import TOKEN

__all__ = ["lived_in"]

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]


@pytest.mark.repetition
def test_the_pages_of_a_survivor_and_its_replacement_show_the_waits_of_their_status(lived_in: LivedInLan) -> None:
    survivor = lived_in.retire_after_service_alone()
    lived_in.join()
    assert not all(lived_in.residents.boot(newcomer(number)) for number in range(100))
    with chromium() as browser:
        for server in (survivor, lived_in.servers[2]):
            (said,) = (x["text"] for x in server.json("status")["problems"] if x["name"] == "takeover-pending")
            assert "withheld for another 7d" in said
            with visit(browser, f"http://127.0.0.1:{server.serve_http()}/#token={TOKEN}") as page:
                expect(page.locator("#problems")).to_contain_text(said.replace("`", ""))
                for heading in ("No free address", "Takeover pending"):
                    problem = page.locator("#problems > li", has=page.locator("strong", has_text=heading))
                    expect(problem.get_by_role("button", name="End the wait")).to_be_visible()


@pytest.mark.repetition
def test_a_release_beside_a_dead_partner_has_its_advice_and_a_failing_disk_has_none(lived_in: LivedInLan) -> None:
    survivor = lived_in.servers[0]
    address = lived_in.residents.addresses["tv"]
    lived_in.kill(1)
    with chromium() as browser, visit(browser, f"http://127.0.0.1:{survivor.serve_http()}/#token={TOKEN}") as page:
        go(page, f"devices/{address}")
        press(page, f"Release {address}")
        expect(page.locator("#change")).to_contain_text("ddhcpctl peer-down cellar")
        press(page, "Release")
        expect(page.locator("#notice")).to_contain_text(f"The release does not free {address} yet")
        go(page, "servers")
        expect(page.locator("#servers button")).to_have_count(2)
    state = replace(survivor.daemon_state(), store_error="attempt to write a readonly database")
    survivor.daemon_state = lambda: state
    lived_in.feed(0, e.StoreHealth(False))
    with chromium() as browser, visit(browser, f"http://127.0.0.1:{survivor.serve_http()}/#token={TOKEN}") as page:
        expect(page.locator("#problems")).to_contain_text("readonly database")
        expect(page.locator("#problems")).not_to_contain_text("cellar")
        go(page, "servers")
        expect(page.locator("#servers")).to_contain_text("cannot write to its disk")
        expect(page.locator("#servers button")).to_have_count(0)


@pytest.mark.repetition
def test_a_foreign_server_is_accepted_with_a_button(lived_in: LivedInLan) -> None:
    server = lived_in.servers[0]
    server.ctl("config", "set", f"accepted-servers={HOME}9")
    device = newcomer(0)
    router = int(IPv4Address(f"{HOME}1"))
    request = lived_in.residents.message(device, c.REQUEST, requested=router + 50, server=router)
    for message in (lived_in.residents.message(device, c.DISCOVER), request):
        lived_in.deliver(device, message, c.BROADCAST_ADDRESS)
    lived_in.pass_time(11)
    with chromium() as browser, visit(browser, f"http://127.0.0.1:{server.serve_http()}/#token={TOKEN}") as page:
        expect(page.locator("#service")).to_contain_text("wrong address")
        press(page, f"Accept {HOME}1")
        press(page, "Accept")
        expect(page.locator("#service")).to_have_text("Known and new devices get addresses.")
    assert len(lived_in.nodes[1].config.policy.accepted_servers) == 2
