"""Two people's edits and the one verdict on the lived-in network: a real pair, Chromium and the commands."""

import contextlib
import csv
import os
import pty
import re
import subprocess
from collections.abc import Iterator
from ipaddress import IPv4Address
from urllib.parse import urljoin

import pytest
from playwright.sync_api import Page, expect

from ddhcp.dhcp import constants as c
from ddhcp.testbed.waiting import wait_until
from support.browser import change, chromium, confirm, edit_text, fill, go, press, retry, review, visit
from support.hosts import TIMEOUT_S, Host
from support.lived_in.daemons import LivedInSite
from support.lived_in.network import GUESTS, HOME, newcomer

pytestmark = [pytest.mark.netns, pytest.mark.slow, pytest.mark.repetition]

TYPO, PADDED = "3c:d9:2b:1:00:13", "3c:d9:2b:01:00:13"
DROP = "add table inet cut; add chain inet cut in { type filter hook input priority 0; }; add rule inet cut in"


@pytest.fixture
def site(isolated, tmp_path) -> Iterator[LivedInSite]:
    with contextlib.ExitStack() as resources:
        site = LivedInSite(tmp_path, resources)
        site.residents.move_in()
        yield site


@pytest.fixture
def page(site) -> Iterator[Page]:
    """The dashboard of the first server. The second person works on the other one."""
    with chromium() as browser, visit(browser, site.init["dashboard"]) as page:
        expect(page.locator("#verdict")).to_be_visible()
        yield page


def new_class(name, fields):
    return f'[[class]]\nname = "{name}"\n{fields}\n'


def classes(server: Host):
    return re.findall(r'\[\[class\]\]\nname = "(.*)"', server.run("ddhcpctl config show").stdout)


def prints(server: Host, command, text):
    return text in server.run(f"ddhcpctl {command}").stdout


def name_server(site, device):
    """Return the DNS server that a device gets with its next renewal."""
    site.residents.renew([site.residents.devices[device]])
    return str(IPv4Address(site.residents.acks[device].options[c.OPT_DNS]))


def on_terminal(server: Host, script, keys):
    """Run a script with these keys typed ahead, and return what it prints, which must fit the terminal's buffer."""
    keyboard, terminal = pty.openpty()
    with contextlib.ExitStack() as resources:
        resources.callback(os.close, keyboard)
        resources.callback(os.close, terminal)
        os.write(keyboard, keys.encode())
        status = subprocess.call(server.command(script), stdin=terminal, stdout=terminal, timeout=TIMEOUT_S)
        printed = os.read(keyboard, 1 << 16).decode()
    assert status == 0, printed
    return printed


def exported(page, button="Export leases"):
    with page.expect_download() as export:
        press(page, button)
    return list(csv.DictReader(export.value.path().read_text("utf-8-sig").splitlines()))


def expect_level(page, level):
    """Expect this level in the headline and in the header."""
    expect(page.locator(".summary")).to_have_attribute("data-level", level)
    expect(page.locator("#health")).to_have_text(level)


def test_two_people_edit_by_text_form_and_command(site, page):
    attic, cellar = site.servers
    cellar.run("ddhcpctl config merge -", given=new_class("cams", 'vendor-class = "axis"'))
    go(page, "classes")
    review(page, "Edit phones", {"options": {"dns-servers": f"{HOME}60"}})
    confirm(page)

    # One appends a class in the text, while the other puts a catch-all first in an editor.
    edit_text(page, lambda text: text.replace("axis", "sony") + new_class("printers", 'vendor-class = "hp"'))
    shown = review(page, "Review")
    expect(shown).to_contain_text("1 added, 1 changed")
    cellar.write("/run/office", f'name = "office"\nmac-prefix = "02"\noptions.dns-servers = "{HOME}61"\n[[class]]\n')
    cellar.write("/run/edit", r"""sed -i "$(grep -nm1 '^\[\[class' $1 | cut -d: -f1)r /run/office" $1""")
    printed = on_terminal(cellar, "EDITOR='sh /run/edit' ddhcpctl config edit", "y\n")
    assert "class office" in printed
    cellar.run("ddhcpctl config remove class cams")
    press(page, "Apply")
    expect(shown).to_contain_text(re.compile("Somebody else.*1 added\\..*deleted or renamed class cams", re.DOTALL))
    expect(shown).not_to_contain_text("Order")
    assert classes(attic) == ["office", "phones"]
    confirm(page)
    assert classes(attic) == classes(cellar) == ["office", "phones", "printers"]
    assert (name_server(site, "phone"), name_server(site, "tv")) == (f"{HOME}60", f"{HOME}61")

    # A form and a command change one field.
    go(page, "classes")
    review(page, "Edit phones", {"options": {"dns-servers": f"{HOME}62"}})
    expect(shown).to_contain_text("1 changed")
    cellar.run(
        "ddhcpctl config merge -", given=new_class("phones", f'options.dns-servers = "{HOME}63"\nboot-file = "a"')
    )
    press(page, "Apply")
    expect(shown).to_contain_text("replaces somebody else's change to options.dns-servers of class phones")
    expect(shown).not_to_contain_text("boot-file")
    assert name_server(site, "phone") == f"{HOME}63"
    confirm(page)
    assert name_server(site, "phone") == f"{HOME}62"

    # The other person changes the configuration while an editor is open.
    cellar.write("/run/edit", "sed -i s/hp/epson/ $1; ddhcpctl config set ntp-servers=$NTP >/dev/null")
    printed = on_terminal(cellar, f"NTP={HOME}7 EDITOR='sh /run/edit' ddhcpctl config edit", "y\n")
    assert "Somebody else has changed" in printed
    assert {'"epson"', f'"{HOME}7"'} <= set(attic.run("ddhcpctl config show").stdout.split())
    cellar.write("/run/edit", "sed -i s/epson/canon/ $1; ddhcpctl config unset ntp-servers")
    refusal = cellar.run("EDITOR='sh /run/edit' ddhcpctl config edit", status=2).stderr  # nobody would see a review
    assert re.search("has changed since.*your edit is kept", refusal, re.DOTALL)

    # Across a partition, one renames a class that the other removes.
    for server in site.servers:
        server.run(f"nft '{DROP} udp dport {{ 1234, 1235 }} drop'")
    wait_until(lambda: all(prints(x, "status", "unreachable") for x in site.servers), TIMEOUT_S, "the partition", 1)
    cellar.run("ddhcpctl config remove class printers")
    change(page, "Edit printers", {"name": "plotters"})
    for server in site.servers:
        server.run("nft delete table inet cut")
    go(page, "changes")
    expect(page.locator("#conflicts")).to_contain_text(re.compile(r"class plotters.*Lost: removed \(on cellar\)"))
    wait_until(lambda: prints(cellar, "config status", "lost, from cellar: removed"), TIMEOUT_S, "the conflict", 1)
    site.residents.rebind(site.residents.awake)


def test_a_review_shows_the_change_and_a_typo_makes_no_new_entry(site, page, tmp_path):
    attic, cellar = site.servers
    go(page, "classes")
    shown = review(page, "Add class", {"name": "alarms", "vendor-class": "alarms"})
    expect(shown).to_contain_text(re.compile(r"^1 added\..*Vendor class: alarms", re.DOTALL))
    confirm(page)
    review(page, "Add class", {"name": "empty", "options": {"ntp-servers": ""}})
    expect(page.locator("#change .error")).to_contain_text("ntp-servers has no value")
    fill(page, {"options": {"ntp-servers": f"{HOME}1"}})
    press(page, "Review")
    expect(shown).to_contain_text("class empty matches no device")
    press(page, "Cancel")
    preview = cellar.run("ddhcpctl config merge --dry-run -", given=new_class("snom", 'vendor-class = "snom"')).stdout
    assert 'vendor-class = "snom"' in preview
    cellar.run("ddhcpctl config set history=7d")
    export = cellar.run("ddhcpctl config show").stdout
    without_history = re.sub(r"\[store\]\nhistory = .*\n", "", export)
    assert without_history != export
    assert "Kept" not in cellar.run("ddhcpctl config apply -", given=without_history).stdout
    go(page, "changes")
    (file := tmp_path / "export.toml").write_text(export)
    expect(review(page, "Upload", {"file": file})).to_contain_text("No changes.")
    press(page, "Cancel")

    go(page, "devices")
    (sheet := tmp_path / "hosts.csv").write_text("mac,name\n02:00:00:00:09:01,scale\n02:00:00:00:09:02,scale\n")
    expect(review(page, "Import reservations", {"file": sheet})).to_contain_text("have the name scale")
    press(page, "Cancel")
    for opener, values in (("Add reservation", {"address": f"{HOME}20"}), ("Deny a device", {})):
        review(page, opener, {"mac": TYPO, **values})
        expect(page.locator("#change .error")).to_contain_text("may lack a digit")
        fill(page, {"mac": "2:0:5e:30:0:1"})
        press(page, "Review")
        expect(shown).to_contain_text("02:00:5e:30:00:01")
        press(page, "Cancel")
    for command in (f"deny {TYPO}", f"reserve {TYPO} {HOME}20", f"label {TYPO} TV"):
        assert "may lack a digit" in cellar.run(f"ddhcpctl {command}", status=2).stderr
    old_entry = f'[[reservation]]\nmac = "{TYPO}"\naddress = "{HOME}20"\n'
    edit_text(page, lambda text: old_entry + text)
    press(page, "Review")
    expect(page.locator("#text-problems")).to_contain_text(re.compile("Line 2.*may lack a digit"))
    page.once("dialog", lambda dialog: dialog.accept())
    press(page, "Discard edits")

    # An old file with that address loads after its review, and the entry can be removed.
    go(page, "changes")
    file.write_text(old_entry + export)
    expect(review(page, "Upload", {"file": file})).to_contain_text("may lack a digit")
    confirm(page)
    cellar.run(f"ddhcpctl reserve --remove {TYPO}")
    cellar.write("/run/old.toml", old_entry)
    assert "may lack a digit" in on_terminal(cellar, "ddhcpctl config merge /run/old.toml", "y\n")
    edit_text(page, lambda text: text.replace("yealink", "snom"))
    expect(page.get_by_label("Shared configuration")).to_have_value(re.compile(TYPO))
    change(page, "Review")
    go(page, f"devices/{PADDED}")
    change(page, "Delete reservation")
    assert "3c:d9" not in attic.run("ddhcpctl config show").stdout


def test_retries_a_takeover_and_exports(site, page, tmp_path):
    attic, cellar = site.servers
    residents = site.residents
    tv, printer = (residents.devices[name].mac.hex(":") for name in ("tv", "printer"))
    edit_text(page, lambda text: text.replace(f"{HOME}53", f"{HOME}54"))
    press(page, "Review")
    expect(retry(page, "Apply", "config")).to_contain_text("Configuration applied. Confirmed by attic, cellar")
    assert name_server(site, "tv") == f"{HOME}54"
    go(page, "changes")
    expect(page.locator("#changes li").first).to_contain_text("1 changed: options.dns-servers")
    press(page, "Undo")
    expect(retry(page, "Undo", "config/rollback")).to_contain_text("Change undone")
    assert name_server(site, "tv") == f"{HOME}53"
    go(page, "classes")
    review(page, "Add class", {"name": "cams", "vendor-class": "axis"})
    expect(retry(page, "Apply", "config/entries")).to_contain_text("Saved")
    review(page, "Edit cams", {"name": "video"})
    expect(retry(page, "Apply", "config/entries")).to_contain_text("Saved")
    press(page, "Move up video")
    retry(page, "Move", "config/entries")
    assert classes(cellar) == ["video", "phones"]
    press(page, "Delete video")
    expect(retry(page, "Delete", "config/remove")).to_contain_text("Deleted")
    assert classes(cellar) == ["phones"]
    assert "is not shared" in cellar.run("ddhcpctl config remove class phone", status=2).stderr
    expect(review(page, "Delete phones")).to_contain_text("1 removed")
    cellar.run("ddhcpctl config remove class phones")
    press(page, "Delete")
    expect(page.locator("#change .error")).to_contain_text("is not shared")  # somebody else's change is no retry
    press(page, "Cancel")
    go(page, "changes")
    expect(page.locator("#changes li").first).to_contain_text("1 removed: class phones")
    page.locator("#changes li").nth(1).get_by_role("button").click()
    expect(retry(page, "Restore", "config/restore")).to_contain_text("Configuration restored")
    assert classes(cellar) == ["phones"]
    go(page, f"devices/{tv}")
    press(page, "Deny")
    retry(page, "Deny", "denied/*")

    go(page, "devices?show=denied")
    expect(page.locator("#total")).to_have_text("1")
    assert [(row["mac"], row["state"]) for row in exported(page)] == [(tv.upper(), "denied")]
    go(page, f"devices?subnet={GUESTS}0/24")
    expect(page.locator("#total")).to_have_text("3")
    assert {row["address"] for row in exported(page)} == {residents.addresses[f"guest{n}"] for n in range(3)}
    hosts = "".join(f"02:00:00:00:{0x10 + n // 256:02x}:{n % 256:02x},meter{n}\n" for n in range(1100))
    (sheet := tmp_path / "hosts.csv").write_text(f"mac,name\n{hosts}")
    review(page, "Import reservations", {"file": sheet})
    expect(retry(page, "Import", "hosts.csv*")).to_contain_text("Reservations imported")
    go(page, "devices?search=meter")
    expect(page.locator("#total")).to_have_text("1,100")  # more than the list can show
    assert len(exported(page)) == len(exported(page, "Export reservations")) == 1100
    go(page, "devices?show=all")
    ends = {row["address"]: row["expires"] for row in exported(page)}
    assert set(residents.addresses.values()) <= ends.keys()
    assert ends[residents.addresses["nas"]] == "never"

    go(page, f"devices/{tv}")
    press(page, "Allow")
    expect(retry(page, "Allow", "denied/*")).to_contain_text("Device allowed")
    cellar.run(f"ddhcpctl reserve {tv} {HOME}20")
    review(page, "Edit reservation", {"address": f"{HOME}110"})
    press(page, "Take over its reservation")
    expect(page.locator("#review")).to_contain_text("1 changed, 1 removed")
    confirm(page)
    assert printer not in attic.run("ddhcpctl config show").stdout
    go(page, f"devices/{printer}")
    press(page, f"Release {HOME}110")
    expect(retry(page, "Release", "leases/*")).to_contain_text("released")
    del residents.acks["printer"]
    assert residents.boot(residents.devices["tv"]) == f"{HOME}110"


def test_the_verdict_follows_the_checks_and_a_repeated_init_hides_nothing(site, page):
    attic, cellar = site.servers
    press(page, "Check now")
    expect(page.locator("#findings")).to_contain_text(f"{HOME}53")
    attic.run("ddhcp init")
    page.reload()
    expect(page.locator("#findings")).to_contain_text(f"{HOME}53")
    expect(page.locator("#health")).to_have_text("warning")
    assert f"{HOME}53" in attic.run("ddhcpctl status").stdout

    # The annex still counts as served, since no check can stand in for its relay agent.
    for server in site.servers:
        server.run(f"nft '{DROP} udp dport {{ 67, 547 }} drop'")
    press(page, "Check now")
    expect(page.locator("#problems")).to_contain_text("Subnet not served")
    expect_level(page, "warning")
    cellar.run("ddhcpctl config remove --prune subnet annex annex-overflow")
    expect(page.locator("#service")).to_contain_text("No device gets an address")
    expect_level(page, "failing")
    assert attic.json("ddhcpctl status")["health"] == "warning"
    assert page.request.get(urljoin(page.url, "readyz")).status == 200
    for server in site.servers:
        server.run("nft delete table inet cut")
    cellar.run("ddhcpctl config rollback")
    press(page, "Check now")
    expect(page.locator("#problems")).not_to_contain_text("Subnet not served")
    expect_level(page, "warning")


def test_a_wait_appears_once_after_a_death(site, page):
    attic, cellar = site.servers
    site.stop(cellar, "KILL")
    page.locator(".problem", has_text="Server missing").get_by_role("button", name="Declare cellar down").click()
    retry(page, "Declare down", "peers/cellar/down")
    press(page, "Check now")
    expect(page.locator("#check-result")).to_contain_text("on attic")
    expect(page.locator("#problems")).to_contain_text("Takeover pending")
    for text in (
        page.locator(".summary").inner_text(),
        attic.run("ddhcpctl status").stdout,
        on_terminal(attic, "ddhcpctl status", ""),
    ):
        assert len(re.findall(r"(for\s+another|complete\s+in|usable\s+in)\s+\d", text)) == 1, text
    site.residents.rebind(site.residents.awake)
    site.residents.move_in([newcomer(0)])


def test_a_retired_third_server_is_no_missing_copy_and_a_check_repeats_no_wait(site, page):
    shed = site.home.host("shed", f"{HOME}4")
    shed.run(f"{site.init['join_command']} -c eth0")
    expect(page.locator("#server-total")).to_have_text("3 of 3 servers heard")
    site.stop(shed)
    press(page, "Retire shed")
    expect(retry(page, "Retire", "peers/shed/retire")).to_contain_text("shed is retired")
    expect(page.locator("#server-total")).to_have_text("2 of 2 servers heard")
    expect(page.locator(".summary")).not_to_contain_text("Too few copies")
    press(page, "Check now")
    expect(page.locator("#check-result")).to_contain_text("on attic, cellar")
    expect(page.locator("#findings")).not_to_contain_text("withheld")
