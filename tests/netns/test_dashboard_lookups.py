"""What the dashboard counts and looks up, in Chromium against the lived-in network in virtual time."""

from dataclasses import replace

import pytest
from playwright.sync_api import expect

from support.browser import PHONE, change, chromium, confirm, device_row, go, press, visit
from support.lived_in.network import DEVICES, DOMAIN, GUESTS, newcomer
from support.lived_in.virtual import LivedInLan, lived_in
from support.managed_lan6 import TOKEN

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
        expect(page.locator("#lease-total strong")).to_have_text(str(len(listed["clients"] + listed["clients6"])))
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


@pytest.mark.repetition
def test_reserve_serves_the_device_of_its_row(lived_in: LivedInLan) -> None:
    server = lived_in.servers[0]
    residents = lived_in.residents
    server.api.dns_name = {residents.acks["speaker"].yiaddr: f"speaker.{DOMAIN}"}.get
    residents.boot(replace(residents.devices["extender"], name="pi", client_id=bytes.fromhex("01b827eb000001")))
    server.ask("set-entry", form="subnet", key=f"subnet {GUESTS}0/24", values={"reservations-only": "true"})
    visitor = newcomer(1, GUESTS)
    assert residents.boot(visitor, attempts=1) is None
    with chromium() as browser, visit(browser, f"http://127.0.0.1:{server.serve_http()}/#token={TOKEN}") as page:
        expect(page.locator("#subnets")).to_be_visible()
        go(page, "devices")
        change(page, f"Reserve {residents.addresses['speaker']}")
        expect(device_row(page, "speaker")).to_contain_text("reserved")
        expect(device_row(page, "extender")).not_to_contain_text("reserved")
        press(page, f"Reserve for {visitor.name}")
        press(page, "Review")
        confirm(page)

        page.set_viewport_size(PHONE)
        expect(page.get_by_text("Raspberry").first).to_be_visible()
        page.get_by_role("link", name="speaker").click()
        expect(page.locator("#device")).to_contain_text(f"speaker.{DOMAIN}")
        expect(page.locator("#reservations")).to_contain_text(residents.addresses["speaker"])
        go(page, "settings")
        press(page, "Edit settings")
        expect(page.locator('[name="names.domain"]:visible')).to_have_value(DOMAIN)
    assert residents.boot(visitor) == f"{GUESTS}89"
    residents.renew(residents.devices[name] for name in ("speaker", "extender", "pi"))
