"""Two people, lost answers and one verdict, in Chromium."""

import contextlib
import csv
import re
import threading

import pytest
from playwright.sync_api import expect

from ddhcp.core import dotted
from ddhcp.daemon.http import devices
from support.browser import PHONE, change, chromium, confirm, edit_text, fill, go, press, retry, review, visit
from support.hosts import Switch
from support.managed_lan6 import TOKEN, ManagedLan6
from support.virtual_lan import mac

pytestmark = [pytest.mark.netns, pytest.mark.slow, pytest.mark.usefixtures("isolated")]

FIRST, SECOND = (mac(number).hex(":") for number in (1, 2))
DEAF = "add table ip deaf; add chain ip deaf in { type filter hook input priority 0; }; add rule ip deaf in"
POLICY = """
dhcp.lease-time = "1h"
store.history = "7d"
options.dns-servers = "10.0.0.53"
class = [{ name = "cams", vendor-class = "axis" }, { name = "phones", vendor-class = "snom" }]
subnet = [{ network = "10.0.0.0/24", ranges = "10.0.0.100-10.0.0.199", routers = "10.0.0.1" }]
"""


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(devices, "CLIENTS_TTL_S", 0)
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources, ("attic", "cellar", "shed"))
        lan.servers[0].ask("config-apply", toml=POLICY)
        lan.pass_time(5)
        lan.arrive(3, at=0)
        # The open page's requests run the cores in the HTTP server's threads, so they and the test take turns.
        lan.turn = threading.RLock()
        for server in lan.servers:
            server.ask = in_turn(lan.turn, server.ask)
        yield lan


def in_turn(turn, ask):
    def wrapped(command, **arguments):
        with turn:
            return ask(command, **arguments)

    return wrapped


@pytest.fixture
def page(lan):
    with (
        chromium() as browser,
        visit(browser, f"http://127.0.0.1:{lan.servers[0].serve_http()}/#token={TOKEN}") as page,
    ):
        expect(page.locator("#verdict")).to_be_visible()
        yield page


def classes(lan):
    return [each.name for each in lan.nodes[0].config.policy.classes]


def test_a_draft_meets_a_newer_version_and_keeps_its_order_and_its_deletion(lan, page):
    other = lan.servers[1]
    edit_text(page, lambda text: text.replace("axis", "sony") + '[[class]]\nname = "printers"\nvendor-class = "hp"\n')
    shown = review(page, "Review")
    expect(shown).to_contain_text("1 added, 1 changed")
    other.ask("set-entry", form="class", values={"name": "office", "mac-prefix": "02"}, position=0)
    other.ask("config-remove", keys=["class cams"])
    press(page, "Apply")
    expect(shown).to_contain_text(re.compile("Somebody else.*1 added\\..*deleted or renamed class cams", re.DOTALL))
    expect(shown).not_to_contain_text("Order")
    assert classes(lan) == ["office", "phones"]
    confirm(page)
    assert classes(lan) == ["office", "phones", "printers"]
    go(page, "changes")
    expect(review(page, "Undo")).to_contain_text("Class printers, deleted")
    other.ask("config-set", values={"lease-time": "2h"})
    press(page, "Undo")
    expect(shown).to_contain_text(re.compile("so this undoes it.*2h", re.DOTALL))
    assert lan.nodes[0].lease_time_s == 7200


@pytest.mark.repetition
def test_each_kind_of_change_can_be_tried_again(lan, page):
    edit_text(page, lambda text: text.replace('"1h"', '"2h"'))
    press(page, "Review")
    expect(retry(page, "Apply", "config")).to_contain_text("Configuration applied")
    go(page, "changes")
    expect(page.locator("#changes li").first).to_contain_text("1 changed: dhcp.lease-time")
    press(page, "Undo")
    expect(retry(page, "Undo", "config/rollback")).to_contain_text("Change undone")
    assert lan.nodes[0].lease_time_s == 3600
    go(page, "classes")
    review(page, "Edit cams", {"name": "video"})
    expect(retry(page, "Apply", "config/entries")).to_contain_text("Saved")
    expect(page.get_by_role("button", name="Delete video")).to_be_visible()
    press(page, "Delete video")
    expect(retry(page, "Delete", "config/remove")).to_contain_text("Deleted")
    assert classes(lan) == ["phones"]
    go(page, f"devices/{FIRST}")
    change(page, "Deny")
    press(page, "Allow")
    expect(retry(page, "Allow", "denied/*")).to_contain_text("Device allowed")
    press(page, f"Release {dotted(lan.held[1])}")
    expect(retry(page, "Release", "leases/*")).to_contain_text("released")
    with lan.turn:
        lan.stop(2)
    go(page, "")
    press(page, "Retire shed")
    expect(retry(page, "Retire", "peers/shed/retire")).to_contain_text("shed is retired")
    with lan.turn:
        lan.pass_time(5)
    expect(page.locator("#server-total")).to_have_text("2 of 2 servers heard")
    expect(page.locator(".summary")).not_to_contain_text("Too few copies")


@pytest.mark.repetition
def test_a_review_shows_the_change_and_nothing_else(lan, page, tmp_path):
    go(page, "classes")
    for name in ("alarms", "snom"):
        shown = review(page, "Add class", {"name": name, "vendor-class": name})
        expect(shown).to_contain_text(re.compile(rf"^1 added\..*Vendor class: {name}", re.DOTALL))
        confirm(page)
    review(page, "Add class", {"name": "empty", "options": {"ntp-servers": ""}})
    expect(page.locator("#change .error")).to_contain_text("ntp-servers has no value")
    fill(page, {"options": {"ntp-servers": "10.0.0.5"}})
    press(page, "Review")
    expect(shown).to_contain_text("class empty matches no device")
    with page.expect_event("dialog") as asked:
        page.once("dialog", lambda dialog: dialog.dismiss())
        page.evaluate("setTimeout(() => location.reload())")
    assert asked.value.type == "beforeunload"
    press(page, "Cancel")
    go(page, "changes")
    (file := tmp_path / "export.toml").write_text(lan.servers[0].ask("config-show")["toml"])
    review(page, "Upload", {"file": file})
    expect(shown).to_have_text(re.compile(r"^No changes\.[^.]*\.\s*$"))
    press(page, "Cancel")
    go(page, "devices")
    review(page, "Deny a device", {"mac": "3c:d9:2b:1:00:13"})
    expect(page.locator("#change .error")).to_contain_text("may lack a digit")
    fill(page, {"mac": "2:0:5e:30:0:1"})
    press(page, "Review")
    expect(shown).to_contain_text("02:00:5e:30:00:01")
    press(page, "Cancel")
    page.set_viewport_size(PHONE)
    rows = "".join(f"02:00:00:00:09:{number:02x},till\n" for number in range(30))
    (file := tmp_path / "hosts.csv").write_text(f"mac,name\n{rows}")
    review(page, "Import reservations", {"file": file})
    expect(shown).to_contain_text("have the name till")
    notice = confirm(page)
    assert notice.bounding_box()["height"] < PHONE["height"] / 2


@pytest.mark.repetition
def test_a_device_with_a_reservation_takes_another_over(lan, page):
    lan.servers[0].ask("reserve-host", mac=FIRST, address="10.0.0.9", name="printer")
    lan.servers[0].ask("reserve-host", mac=SECOND, address="10.0.0.8")
    go(page, f"devices/{SECOND}")
    review(page, "Edit reservation", {"address": "10.0.0.9"})
    press(page, "Take over its reservation")
    expect(page.locator("#review")).to_contain_text("1 changed, 1 removed")
    confirm(page)
    expect(page.locator("#reservations .entry")).to_have_text([re.compile(r"(?=.*printer).*10\.0\.0\.9")])


@pytest.mark.repetition
def test_a_check_lists_a_wait_once(lan, page):
    with lan.turn:
        lan.kill(2)
        lan.run_for(200)
        lan.servers[0].ask("retire", node="shed")
        lan.pass_time(7)
    # The partner's report is older than this server's own findings, so its text has another time.
    told = [x._replace(text=f"{x.text} Earlier.") for x in lan.servers[1].api.health.complaints()]
    lan.servers[1].api.cluster.evidence.problems = lambda: told
    press(page, "Check now")
    expect(page.locator("#check-result")).to_contain_text("Checked")
    expect(page.locator(".problem", has_text="withheld for another")).to_have_count(1)


@pytest.mark.repetition
def test_an_export_has_the_filter_of_the_list_and_enter_keeps_the_former_holders(lan, page):
    lan.servers[0].ask("deny", mac=FIRST)
    go(page, "devices?show=denied")
    expect(page.locator("#total")).to_have_text("1")
    with page.expect_download() as export:
        press(page, "Export leases")
    (row,) = csv.DictReader(export.value.path().read_text("utf-8-sig").splitlines())
    assert (row["mac"], row["state"]) == (FIRST, "denied")
    go(page, "devices")
    search = page.get_by_label("Search devices")
    search.fill(dotted(lan.held[2]))
    search.press("Enter")
    expect(page.locator("#history")).to_contain_text(re.compile(f"Who had.*{SECOND}", re.DOTALL))
    expect(page.locator("h1")).to_have_text("Devices")


@pytest.mark.repetition
def test_the_header_follows_the_headline_and_a_repeated_init_hides_nothing(tmp_path):
    with contextlib.closing(Switch(tmp_path, "switch1", "192.168.9.1")) as switch, chromium() as browser:
        roof, garage = switch.host("roof", "192.168.9.2"), switch.host("garage", "192.168.9.3")
        printed = roof.json("ddhcp init --dns 192.168.9.53")
        garage.run(printed["join_command"])
        with visit(browser, printed["dashboard"]) as page:
            expect(page.locator("#health")).to_have_text("healthy")
            press(page, "Check now")
            expect(page.locator("#findings")).to_contain_text("192.168.9.53")
            roof.run("ddhcp init")
            page.reload()
            expect(page.locator("#findings")).to_contain_text("192.168.9.53")
            expect(page.locator("#health")).to_have_text("warning")
            for host in (roof, garage):
                host.run(f"nft '{DEAF} udp dport 67 drop'")
            press(page, "Check now")
            expect(page.locator("#service")).to_contain_text("No device gets an address")
            expect(page.locator(".summary")).to_have_attribute("data-level", "failing")
            expect(page.locator("#health")).to_have_text("failing")
        assert roof.json("ddhcpctl status")["health"] == "warning"
