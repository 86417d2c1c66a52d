"""The dashboard claims only what is so: Chromium against a pair or a mesh in virtual time."""

import contextlib
import re
import threading

import pytest
from playwright.sync_api import expect

from ddhcp.core import Pool, dotted
from ddhcp.daemon.http import devices
from ddhcp.daemon.links.examination import Results
from ddhcp.daemon.runtime.deferred import settled
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.browser import change, chromium, confirm, device_row, fill, go, press, review, visit
from support.managed_lan6 import TOKEN, ManagedLan6
from support.virtual_lan import mac

pytestmark = [pytest.mark.slow, pytest.mark.usefixtures("isolated")]

FIRST, SECOND, SUCCESSOR = (mac(number).hex(":").upper() for number in (1, 2, 9))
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

        change(page, "Add reservation", {"mac": SECOND, "address": "10.0.0.8"})
        go(page, f"devices/{SECOND}")
        change(page, "Set name", {"hostname": "scanner"})
        expect(page.locator("#reservations .entry")).to_have_text([re.compile(r"(?=.*scanner).*10\.0\.0\.8")])
        go(page, "devices")
        review(page, "Add reservation", {"mac": FIRST[:-1], "address": "10.0.0.7"})
        expect(page.locator("#change .error")).to_contain_text("may be cut off")
        press(page, "Cancel")

        review(page, "Deny a device", {"mac": f"{FIRST} {SUCCESSOR}"})
        expect(page.locator("#change .error")).to_contain_text("one device at a time")
        fill(page, {"mac": FIRST[:-1]})
        press(page, "Review")
        expect(page.locator("#change .error")).to_contain_text("may be cut off")
        fill(page, {"mac": f"{FIRST}:07"})
        press(page, "Review")
        expect(page.locator("#change .error")).to_contain_text("neither one MAC")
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
        with page.expect_download() as export:
            press(page, "Export leases")
        assert "at most" in export.value.path().read_text()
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


@pytest.mark.repetition
def test_a_deleted_history_line_stored_duplicates_and_a_class_in_use_are_named(lan, open_page):
    server = lan.servers[0]
    server.ask("config-set", values={"history": "7d"})
    with open_page(0) as page:
        go(page, "text")
        editor = page.get_by_label("Shared configuration")
        expect(editor).to_have_value(re.compile("history"))
        editor.fill(re.sub(r".*history.*\n", "", editor.input_value()))
        expect(review(page, "Review")).to_contain_text('store.history stays "7d"')

    both = f'reservation = [{{ mac = "{FIRST}", hostname = "nas" }}, {{ mac = "{FIRST}", address = "10.0.0.9" }}]'
    server.ask("config-merge", toml=both)
    server.ask("set-entry", form="class", values={"name": "phones", "vendor-class": "snom"})
    server.ask("reserve-host", mac=SUCCESSOR, address="10.0.0.8", classes=["phones"])
    with open_page(0) as page:
        go(page, f"devices/{FIRST}")
        expect(page.locator("#reservations .entry")).to_have_count(2)
        expect(page.locator("#reservations")).to_contain_text("#2, and gets only one of the two")

        go(page, "classes")
        for opener, values in (("Delete phones", None), ("Edit phones", {"name": "handsets"})):
            review(page, opener, values)
            expect(page.locator("#change .error")).to_contain_text("take the class out of it")
            expect(page.locator("#change")).not_to_contain_text("prune")
            press(page, "Cancel")


@pytest.mark.repetition
def test_an_address_that_is_reserved_for_an_absent_device_shows_its_own_history(lan, open_page):
    address = dotted(lan.held[1])
    lan.give_back(1, at=0)
    lan.servers[0].ask("reserve-host", mac=SUCCESSOR, address=address)
    lan.pass_time(5)
    with open_page(0) as page:
        go(page, f"devices/{address}")
        expect(page.locator("h1")).to_contain_text(SUCCESSOR)
        expect(page.locator("#history li")).to_contain_text([FIRST])


@pytest.mark.repetition
def test_a_device_is_leased_after_a_decline_and_last_seen_after_a_restart_of_both(lan, open_page):
    options = {c.OPT_MESSAGE_TYPE: bytes((c.DECLINE,)), c.OPT_REQUESTED_ADDRESS: lan.held.pop(1).to_bytes(4)}
    for number in lan.running():
        lan.client_sends(number, Message(xid=5, chaddr=mac(1).ljust(16, b"\0"), options=options))
    lan.pass_time(15)
    assert lan.boot(1)
    with open_page(0) as page:
        go(page, "devices")
        expect(device_row(page, FIRST).locator(".state")).to_have_text("leased")
        expect(page.get_by_role("button", name=f"Reserve {dotted(lan.held[1])}")).to_be_visible()

    lan.pass_time(120)
    histories = [server.history for server in lan.servers]
    lan.stop(0)
    lan.stop(1)
    lan.start(0, 1)
    for number, history in enumerate(histories):
        lan.manage_anew(number).history = history  # as from the same disk
    with open_page(0) as page:
        go(page, "devices")
        expect(page.locator("#devices tbody tr")).to_contain_text([re.compile(r"\dm( \d+s)? ago")] * 8)


@pytest.mark.repetition
def test_both_pages_give_a_takeover_in_two_stages_the_same_ends(lan, open_page):
    lan.run_for(3400)
    lan.kill(1)
    lan.run_for(200)
    lan.servers[0].ask("peer-down", node="cellar")
    for at_end, waits in (("Its free addresses are usable", 2), ("The takeover is complete", 1)):
        with open_page(0) as page:
            expect(page.locator("#problems")).to_contain_text("Takeover pending")
            ends = re.findall(r"withheld for another (\w+ \w+)", page.locator("#problems").inner_text())
            assert len(ends) == waits
            go(page, "servers")
            expect(page.locator("#servers")).to_contain_text(f"{at_end} in {ends[0]}.")
        lan.run_for(min(wait["ends_s"] for wait in lan.servers[0].ask("status")["redundancy"]["waits"]) + 1)


@pytest.mark.repetition
def test_the_figures_of_a_full_pool_add_up_after_short_leases_have_ended(lan, open_page):
    lan.renew(lan.arrive(88)[:64])
    lan.kill(1)
    lan.run_for(700)
    with open_page(0) as page:
        lines = ["75 of 99 used", "1 free, 23 withheld", "Of the unused, 21 kept for absent devices"]
        expect(page.locator(".usage p")).to_have_text(lines)
    lan.start(1)
    lan.manage_anew(1).ask("config-apply", toml=POLICY)
    with open_page(0) as page:
        expect(page.locator(".usage p")).to_have_text(["75 of 99 used, 21 not free yet"])
        expect(page.locator("#problems")).to_contain_text("96 of 99 taken: 75 used, 21 not free yet")
        expect(page.locator("#free-total")).to_have_text("3 free addresses")


@pytest.mark.repetition
def test_a_dead_mesh_node_keeps_its_devices_on_its_tile_and_its_share_until_it_is_retired(tmp_path, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    settings = {"is_mesh_node": True, "lease_time_s": 300, "pool": Pool(0x0A000000, 26, 4)}
    with contextlib.ExitStack() as resources:
        mesh = ManagedLan6(tmp_path, monkeypatch, resources, ("hall", "cafe", "mill"), **settings)
        mesh.is_lan_split = True  # each node has its own client link
        mesh.arrive(2, at=2)
        mesh.arrive(1, at=0)
        # The open page's requests run the cores in the HTTP server's threads, so they and the test take turns.
        turn = threading.RLock()
        ask = mesh.servers[0].ask

        def ask_in_turn(command, **arguments):
            with turn:
                return ask(command, **arguments)

        mesh.servers[0].ask = ask_in_turn
        url = f"http://127.0.0.1:{mesh.servers[0].serve_http()}/#token={TOKEN}"
        page = resources.enter_context(visit(resources.enter_context(chromium()), url))
        at_mill = page.locator(".tile", has_text="mill").locator(".device")
        expect(at_mill).to_have_count(2)
        with turn:
            mesh.kill(2)
        expect(page.locator("#service")).to_contain_text("Unless mill still runs, devices there get no address")
        with turn:
            mesh.pass_time(700)
        expect(page.locator("#device-total")).to_have_text("0 devices in sight")
        expect(at_mill).to_have_count(2)
        page.reload()
        expect(at_mill).to_have_count(2)

        with turn:
            mesh.arrive(mesh.servers[0].ask("subnets")["subnets"][0]["available"] - 5, at=0)
        expect(page.locator("#problems")).to_contain_text(re.compile(r"Few addresses .*\d left for this server"))
        with turn:
            mesh.arrive(64, at=0)
        shortage = page.locator("#problems > li", has_text="No free address")
        expect(shortage).to_contain_text("Bring mill back")
        expect(page.locator("#free-total")).to_have_text("0 free addresses")
        expect(page.locator("#service")).to_contain_text("New ones get no address")
        shortage.get_by_role("button", name="Retire mill").click()
        press(page, "Retire")
        expect(page.locator("#notice")).to_contain_text("mill is retired")
        with turn:
            mesh.pass_time(700)
        expect(page.locator("#withheld-total")).to_have_count(0)
        expect(page.locator("#service")).to_have_text("Known and new devices get addresses.")
