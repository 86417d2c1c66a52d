"""Who reaches a mesh's dashboard: TLS by default, and signing in and out in Chromium."""

import re
from contextlib import closing

import pytest
from playwright.sync_api import expect

from support.browser import chromium, go, press, visit
from support.hosts import Switch
from support.setup_site import FIRST, SECOND, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

INIT = "ddhcp init --mesh -c eth0 -i mesh0 --router 192.168.1.1 --dns 192.168.1.1"


def sign_in_dialog(page):
    return page.get_by_role("dialog", name="Sign in")


def test_a_new_mesh_has_tls_on_every_node_and_between_their_pages(switch, tmp_path):
    with closing(Switch(tmp_path, "backbone", "192.168.2.1")) as backbone, chromium() as browser:
        attic, cellar = switch.host("attic", FIRST), switch.host("cellar", SECOND)
        backbone.add_interface(attic, "mesh0", "192.168.2.2")
        backbone.add_interface(cellar, "mesh0", "192.168.2.3")
        first = attic.json(INIT)
        second = cellar.json(first["join_command"])
        assert second["dashboard"].startswith(f"https://{SECOND}:8067/#token=")
        with visit(browser, first["dashboard"]) as page:
            assert page.url.startswith("https://")
            go(page, "servers")
            expect(page.locator("main")).to_contain_text("cellar")
            page.wait_for_event("response", lambda each: each.url.endswith("/status") and each.json()["dashboards"])
            attic.close()
            page.locator("#offline").get_by_role("link", name="cellar").click()
            expect(page).to_have_url(f"https://{SECOND}:8067/")
            page.get_by_label("Token").fill(first["dashboard"])
            press(page, "Sign in")
            expect(page.get_by_role("button", name="Sign out")).to_be_visible()


def test_signing_out_ends_access_in_every_tab(switch):
    link = switch.host("attic", FIRST).json("ddhcp init --router 192.168.1.1 --dns 192.168.1.1")["dashboard"]
    url = link.partition("#")[0]
    with chromium() as browser, visit(browser, f"{link}x") as page:
        expect(sign_in_dialog(page)).to_contain_text("does not know that token")
        page.goto(link)
        with page.expect_download() as download:
            page.get_by_role("link", name="Metrics").click()
        assert "ddhcp_" in download.value.path().read_text()
        plain, drafting = page.context.new_page(), page.context.new_page()
        assert plain.goto(f"{url}metrics").headers["www-authenticate"] == 'Bearer realm="ddhcp"'
        plain.goto(f"{url}#/devices")
        expect(plain.get_by_role("button", name="Sign out")).to_be_visible()
        drafting.on("dialog", lambda dialog: dialog.dismiss())  # the user stays with the draft
        drafting.goto(f"{url}#/text")
        draft = drafting.get_by_label("Shared configuration")
        expect(draft).to_be_editable()
        draft.click()
        draft.fill("# a draft")
        errors = []
        drafting.on("pageerror", lambda error: errors.append(str(error)))
        press(drafting, "Review")
        expect(drafting.locator("#change")).to_be_visible()

        press(page, "Sign out")
        for tab in (page, plain, drafting):
            tab.bring_to_front()
            expect(sign_in_dialog(tab)).to_be_visible()
            expect(sign_in_dialog(tab).get_by_role("alert", include_hidden=True)).to_be_empty()
            expect(tab.locator("main")).to_be_empty()
        assert errors == []
        drafting.get_by_label("Token").fill(link)
        press(drafting, "Sign in")
        expect(draft).to_have_value(re.compile("a draft"))
