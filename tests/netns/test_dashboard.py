"""The dashboard in Chromium against real nodes: content, actions, layout and HTML escaping."""

from __future__ import annotations

import random
import re
import shutil
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import TypeVar

import pytest
from playwright.sync_api import Browser, Locator, Page, Route, expect, sync_playwright

from ddhcp.core import dotted
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.forwarder import Forwarder
from ddhcp.testbed.mesh import Mesh
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until

pytestmark = [pytest.mark.netns, pytest.mark.slow]

CHROMIUM = shutil.which("chromium")
FLAGS = (
    "--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
    "--disable-background-networking", "--disable-component-update",
)  # fmt: skip
PATIENCE_MS = 20_000
PATIENCE_S = 60
TOKEN = "a-token-that-nobody-guesses"
T = TypeVar("T")
HTML_INJECTION = "<img src=x onerror=document.title=1>"


class Site:
    """A mesh of two realms whose node 0 serves HTTP."""

    def __init__(self, mesh: Mesh, directory: Path) -> None:
        self.mesh = mesh
        self._executor = ThreadPoolExecutor(1)
        token = directory / "token"
        token.write_text(f"ann {TOKEN}")
        token.chmod(0o600)
        self._http = ("--http", f"unix:{directory}/http.sock", "--http-token-file", str(token))
        key = directory / "key"
        key.write_text("5a" * 32)
        key.chmod(0o600)
        self._common = ("-L", "-t", "2", "-b", "3", "--key-file", str(key))
        self.start()
        self.start_peer()
        mesh.wait_for_blocks(PATIENCE_S)
        self.forwarder = Forwarder(directory / "http.sock")
        self.url = f"http://127.0.0.1:{self.forwarder.port}/"

    def do(self, action: Callable[[], T]) -> T:
        """Run a mesh action outside the browser's event loop.

        All actions share one thread, because child processes die with the thread that started them.
        """
        return self._executor.submit(action).result()

    def close(self) -> None:
        self.forwarder.close()
        self._executor.shutdown()

    def lease(self) -> tuple[int, str]:
        """Start a client in realm 0 and return its number and address."""

        def join() -> tuple[int, str]:
            client = self.mesh.join(0, UDHCPC)
            return client, self.mesh.wait_for_lease(client, PATIENCE_S)

        return self.do(join)

    def start(self) -> None:
        self.mesh.start(0, *self._common, "--name", "roof", *self._http)

    def start_peer(self) -> None:
        self.mesh.start(1, *self._common, "--name", "cellar")


@pytest.fixture
def site(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> Iterator[Site]:
    site = Site(make_mesh(2), tmp_path)
    yield site
    site.close()


@pytest.fixture
def browser(site: Site) -> Iterator[Browser]:
    with sync_playwright() as playwright:  # in the namespace that the mesh is in
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=list(FLAGS))
        yield browser
        browser.close()


@pytest.fixture
def page(browser: Browser, site: Site) -> Iterator[Page]:
    with closing(browser.new_context(viewport={"width": 1280, "height": 900})) as context:
        context.set_default_timeout(PATIENCE_MS)
        expect.set_options(timeout=PATIENCE_MS)
        page = context.new_page()
        errors: list[str] = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        page.on("console", lambda line: errors.append(line.text) if "Content Security" in line.text else None)
        page.goto(site.url)
        yield page
        assert errors == []


def lease_row(page: Page, text: str) -> Locator:
    return page.locator("#leases tr", has_text=text)


def test_the_page_shows_the_mesh(site: Site, page: Page) -> None:
    expect(page.locator("#link")).to_have_text("live")
    expect(page.locator("#health")).to_have_text("healthy")
    expect(page.locator("#leases-empty")).to_be_visible()
    expect(page.locator("#peers tr")).to_have_count(1)
    expect(page.locator("#peers tr")).to_contain_text("ddhcp")
    expect(page.locator("#legend li")).to_have_count(2)
    _, address = site.lease()
    expect(lease_row(page, address)).to_contain_text("leased")  # updated by the event stream
    expect(page.locator("#events li").filter(has_text=address)).to_have_count(1)
    expect(page.locator("#card-leases")).to_have_text("1")
    expect(page.locator("#redundancy-state")).to_have_text("Replicated")
    site.mesh.nodes[1].stop()
    expect(page.locator("#redundancy-state")).to_have_text("Not redundant")


def test_a_roaming_client_is_shown_at_its_new_node(site: Site, page: Page) -> None:
    client, address = site.lease()
    expect(lease_row(page, address)).to_contain_text("roof")
    site.do(lambda: site.mesh.clients.roam(client, 1))
    site.do(lambda: site.mesh.clients.renew(client))
    expect(lease_row(page, address)).to_contain_text("cellar")
    expect(page.locator("#events li").filter(has_text="client-moved")).to_have_count(1)


def test_the_page_survives_the_daemons_restart(site: Site, page: Page) -> None:
    _, address = site.lease()
    expect(lease_row(page, address)).to_be_visible()
    site.mesh.nodes[0].process.kill()
    site.mesh.nodes[0].process.wait()
    expect(page.locator("#problems")).to_contain_text("not responding")
    expect(page.locator("#link")).to_have_text("reconnecting")
    expect(page.locator("#redundancy-state")).to_have_text("Unknown")
    expect(lease_row(page, address)).to_be_visible()  # the last known state
    site.do(site.start)
    expect(page.locator("#link")).to_have_text("live")
    expect(page.locator("#problems")).to_be_empty()
    expect(page.locator("#events li").filter(has_text="resumed").first).to_be_visible()
    expect(lease_row(page, address)).to_contain_text("leased")


def test_a_client_hostname_is_escaped(site: Site, page: Page) -> None:
    expect(page).to_have_title("ddhcp roof")  # set by the first status response
    title = page.title()
    client = DhcpClient(b"\x02\0\0\0\0\x77", random.Random(1), hostname=HTML_INJECTION.encode())
    with closing(ClientGroup("clt0", [client])) as crowd:
        client.start(time.monotonic())
        assert crowd.run(lambda: client.address != 0, PATIENCE_S)
    row = lease_row(page, dotted(client.address))
    expect(row).to_contain_text(HTML_INJECTION)
    assert page.locator("main img").count() == 0
    expect(page).to_have_title(title)
    page.locator("#search").fill("onerror")
    expect(page.locator("#leases tr")).to_have_count(1)
    explain(page, HTML_INJECTION)
    expect(page.get_by_role("dialog")).to_contain_text(f"is leased to {client.mac.hex(':').upper()}")
    page.keyboard.press("Escape")
    page.locator("#search").fill("nobody")
    expect(page.locator("#leases-empty")).to_contain_text("No client matches")


def test_a_lease_is_explained_and_released(site: Site, page: Page) -> None:
    _, address = site.lease()
    lease_row(page, address).get_by_role("button", name=address, exact=True).click()
    dialog = page.get_by_role("dialog")
    expect(dialog).to_contain_text("this node announces it")
    dialog.get_by_role("button", name="Release").click()
    dialog.get_by_label("Token").fill("wrong")
    dialog.get_by_role("button", name="Release").click()
    expect(dialog).to_contain_text("wrong API token")
    dialog.get_by_label("Token").fill(TOKEN)
    dialog.get_by_role("button", name="Release").click()
    expect(page.locator("#notice")).to_contain_text(f"{address} released")
    expect(dialog).to_be_hidden()
    expect(lease_row(page, address).filter(has_text="leased")).to_have_count(0)


def explain(page: Page, subject: str) -> None:
    page.locator("#subject").fill(subject)
    page.locator("#subject").press("Enter")


def test_the_dialog_offers_release_only_for_the_lease_it_shows(site: Site, page: Page) -> None:
    _, address = site.lease()
    dialog = page.get_by_role("dialog")
    end = dialog.get_by_role("button", name="Release")
    explain(page, address)
    expect(end).to_be_visible()
    page.keyboard.press("Escape")
    explain(page, "no such name")
    expect(dialog).to_contain_text("neither an IP address")
    expect(end).to_be_hidden()
    page.keyboard.press("Escape")
    # A late response for the first address must not appear in the second dialog.
    held: list[Route] = []
    page.route(f"**/explain/{address}", lambda route: held.append(route))
    explain(page, address)
    expect(dialog).to_contain_text("Loading")
    page.keyboard.press("Escape")
    explain(page, "10.0.15.7")
    expect(dialog).to_contain_text("is free")
    with page.expect_response(f"**/explain/{address}"):
        held[0].continue_()
    page.evaluate("new Promise((resolve) => setTimeout(resolve))")
    expect(dialog.locator("#why-title")).to_have_text("10.0.15.7")
    expect(dialog).to_contain_text("is free")
    expect(end).to_be_hidden()


def test_the_block_map_supports_keyboard_navigation_and_zoom(site: Site, page: Page) -> None:
    expect(page.locator("#map-window")).to_contain_text("10.0.0.0 – 10.0.15.255")
    page.locator("#map").focus()
    page.keyboard.press("ArrowRight")
    expect(page.locator("#map-cell")).to_contain_text("10.0.0.0 – 10.0.0.7 (block 0): free")
    page.keyboard.press("ArrowRight")
    expect(page.locator("#map-cell")).to_contain_text("(block 1)")
    page.keyboard.press("Enter")
    expect(page.locator("#map-window")).to_contain_text("10.0.0.0 – 10.0.3.255")
    page.keyboard.press("Home")
    expect(page.locator("#map-window")).to_contain_text("10.0.15.255")
    mine = page.locator("#legend button", has_text="this node")
    mine.click()
    expect(mine).to_have_attribute("aria-pressed", "true")


def test_the_browser_asks_for_a_token_once(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    reader = "a-token-only-for-reading"
    for name, text in (("write", f"ann {TOKEN}"), ("read", reader), ("key", "5a" * 32)):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(text)
    files = (f"--http-token-file={tmp_path}/write", f"--http-read-token-file={tmp_path}/read")
    make_mesh(1).start(0, "-L", "-t", "2", f"--key-file={tmp_path}/key", f"--http=unix:{tmp_path}/http.sock", *files)
    wait_until((tmp_path / "http.sock").exists, PATIENCE_S, "HTTP")
    expect.set_options(timeout=PATIENCE_MS)
    with closing(Forwarder(tmp_path / "http.sock")) as forwarder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=list(FLAGS))
        page, host = browser.new_page(), f"127.0.0.1:{forwarder.port}"
        page.goto(f"http://{host}/")
        page.locator("#sign-in-token").fill("wrong")
        page.keyboard.press("Enter")
        expect(page.get_by_role("dialog")).to_contain_text("does not know that token")
        page.locator("#sign-in-token").fill(TOKEN)
        page.keyboard.press("Enter")
        expect(page.locator("#events li").filter(has_text="started").first).to_be_visible()
        page.reload()
        expect(page.locator("#user")).to_have_text("ann")
        page.get_by_role("button", name="Add denied device").click()
        page.get_by_label("MAC address", exact=True).fill("02:00:00:00:00:01")
        page.keyboard.press("Enter")
        expect(page.locator("#notice")).to_contain_text("Device denied")
        page.get_by_role("button", name="Sign out").click()
        expect(page.locator("#sign-in")).to_be_visible()
        expect(page.locator("#denied li")).to_have_count(0)
        for url, user in ((f"{host}/#token={TOKEN}", "ann"), (f"any:{reader}@{host}/", "token (read-only)")):
            page.goto("about:blank")
            page.goto(f"http://{url}")
            expect(page.locator("#user")).to_have_text(user)
            expect(page.locator("#link")).to_have_text("live")
            assert TOKEN not in page.url
        browser.close()


def test_the_page_fits_all_widths_and_remembers_its_theme(page: Page) -> None:
    expect(page.locator("#health")).to_have_text("healthy")
    for width in (360, 768, 1440):
        page.set_viewport_size({"width": width, "height": 800})
        assert page.evaluate("document.documentElement.scrollWidth") <= width
    page.emulate_media(color_scheme="dark")
    expect(page.locator("html")).to_have_attribute("data-theme", "dark")
    page.get_by_role("button", name="Toggle dark mode").click()
    expect(page.locator("html")).to_have_attribute("data-theme", "light")
    page.reload()
    expect(page.locator("html")).to_have_attribute("data-theme", "light")  # the choice is kept


def bind(realm: int, number: int, hostname: str = "") -> DhcpClient:
    """Get a lease for the client with MAC address 02:00:00:00:00:NUMBER."""
    client = DhcpClient(bytes((2, 0, 0, 0, 0, number)), random.Random(number), hostname=hostname.encode())
    with closing(ClientGroup(f"clt{realm}", [client])) as crowd:
        client.start(time.monotonic())
        assert crowd.run(lambda: client.address != 0, PATIENCE_S)
    return client


def submit(page: Page, opener: str, **values: str) -> None:
    """Open a form with the button ``opener``, fill in fields by name, and submit it."""
    page.get_by_role("button", name=opener, exact=True).click()
    expect(page.locator("#change")).to_be_visible()
    for name, value in values.items():
        page.locator(f"#change [name={name}]").fill(value)
    if page.locator("#token").is_visible():
        page.locator("#token").fill(TOKEN)
    page.locator("#change-submit").click()


def test_a_reservation_is_added_edited_and_removed(site: Site, page: Page) -> None:
    rows, peer = page.locator("#reservations li"), Daemon(site.mesh.nodes[1].socket)
    submit(page, "Add reservation", mac="02-00-00-00-00-0a", address="10.0.9", name="printer")
    expect(page.locator("#change-error")).to_contain_text("IPv4 address")
    page.get_by_label("IP address").fill(" 10.0.9.9 ")
    page.keyboard.press("Enter")
    expect(page.locator("#notice")).to_contain_text("Confirmed by roof, cellar")
    expect(rows).to_contain_text("printer")
    assert dotted(bind(1, 10).address) == "10.0.9.9"

    submit(page, "Edit reservation of 02:00:00:00:00:0A", mac="02:00:00:00:00:0b", name="")
    expect(page.locator("#notice")).to_contain_text("10.0.9.9 is still leased")
    (shared,) = peer.ask("reservations")["shared"]
    assert (shared["mac"], shared["address"], shared["name"]) == ("02:00:00:00:00:0B", "10.0.9.9", None)

    submit(page, "Remove reservation of 02:00:00:00:00:0B")
    expect(page.locator("#notice")).to_contain_text("Reservation removed")
    expect(rows).to_have_count(0)
    assert peer.ask("reservations")["shared"] == []


def test_a_peers_client_is_denied_released_and_allowed(site: Site, page: Page) -> None:
    address, peer = dotted(bind(1, 7).address), Daemon(site.mesh.nodes[1].socket)
    page.get_by_role("button", name=address, exact=True).click()
    submit(page, "Deny")
    expect(page.locator("#notice")).to_contain_text("Device denied")
    expect(lease_row(page, address)).to_contain_text("denied")
    assert peer.ask("reservations")["denied"] == [{"mac": "02:00:00:00:00:07", "shared": True, "name": None}]
    page.get_by_role("button", name=address, exact=True).click()
    submit(page, "Release")
    submit(page, "Allow 02:00:00:00:00:07")
    expect(page.locator("#notice")).to_contain_text("Device allowed")
    expect(page.locator("#denied li")).to_have_count(0)
    assert peer.ask("reservations")["denied"] == []
    assert peer.ask("leases", state="leased")["leases"] == []


def test_ended_leases_are_apart_and_a_dead_peer_is_declared_down(site: Site, page: Page) -> None:
    daemon = Daemon(site.mesh.nodes[0].socket)
    ended, current = (dotted(bind(0, number).address) for number in (1, 2))
    daemon.ask("release", address=ended)
    expect(page.locator("#leases .tag")).to_have_text(["leased"])
    expect(page.locator("#leases")).to_contain_text(current)
    page.get_by_label("Current or ended leases").select_option("Ended")
    expect(page.locator("#leases .tag")).to_have_text(["released"])
    expect(page.locator("#leases-total")).to_have_text("1")
    expect(page.locator("#partners li")).to_have_count(0)
    site.mesh.nodes[1].stop()
    submit(page, "Declare down: cellar")
    expect(page.locator("#notice")).to_contain_text("cellar is declared down")
    expect(page.locator("#events li").filter(has_text="peer-declared-down")).to_have_count(1)
    expect(page.get_by_role("button", name="Declare down: cellar")).to_have_count(0)


def test_a_subnet_is_edited_while_a_peer_is_down(site: Site, page: Page) -> None:
    expect(page.locator("#peers tr")).to_contain_text("cellar")
    site.mesh.nodes[1].process.kill()
    site.mesh.nodes[1].process.wait()
    submit(page, "Edit subnet 10.0.0.0/20", ranges="10.9.0.1-10.9.0.9")
    expect(page.locator("#change-error")).to_contain_text("10.9.0.1")
    page.keyboard.press("Escape")
    submit(
        page, "Edit subnet 10.0.0.0/20",
        ranges="10.0.4.10 - 10.0.4.209", routers="10.0.0.254", dns_servers="10.0.0.53, 10.0.0.54", lease_time="2h",
    )  # fmt: skip
    expect(page.locator("#notice")).to_contain_text("Not confirmed by cellar")
    site.do(site.start_peer)
    site.mesh.wait_for_blocks(PATIENCE_S)
    peer = Daemon(site.mesh.nodes[1].socket)
    wait_until(lambda: peer.ask("subnets")["subnets"][0]["lease_time_s"] == 7200, 30, "the change at the peer")
    (subnet,) = peer.ask("subnets")["subnets"]
    assert (subnet["routers"], subnet["dns_servers"]) == (["10.0.0.254"], ["10.0.0.53", "10.0.0.54"])
    client = bind(1, 1)
    assert dotted(client.address).startswith("10.0.4.")
    expect(page.locator("#subnets")).to_contain_text("1 of 200 used")
    expect(page.locator("#leases .expiry")).to_have_text(re.compile(r"\d+[hm]"))
    page.get_by_role("button", name="Edit subnet").click()
    expect(page.get_by_label("DNS servers")).to_have_value("10.0.0.53, 10.0.0.54")


def test_a_subnet_is_added_and_an_earlier_version_restored(site: Site, page: Page) -> None:
    peer, changes = Daemon(site.mesh.nodes[1].socket), page.locator("#changes > li")
    submit(page, "Add subnet", network="10.0.0.0/20")
    expect(page.locator("#change-error")).to_contain_text("exists already")
    page.keyboard.press("Escape")
    submit(page, "Add subnet", network="172.16.8.0/24", relays="172.16.8.1", routers="172.16.8.1")
    expect(page.locator("#subnets")).to_contain_text("172.16.8.0/24")
    expect(changes).to_contain_text("token ann on roof")
    assert [each["relays"] for each in peer.ask("subnets")["subnets"] if each["relays"]] == [["172.16.8.1"]]
    peer.ask("config-set", values={"dns-servers": "10.0.0.99"})
    expect(changes).to_have_count(2)
    changes.first.locator("summary").click()
    expect(changes.first.locator(".difference")).to_contain_text("10.0.0.99")
    changes.last.get_by_role("button", name="Restore").click()
    expect(page.locator("#change-preview")).to_contain_text("1 removed")
    assert "10.0.0.99" in peer.ask("config-show")["toml"]
    page.locator("#change-submit").click()
    expect(changes).to_have_count(3)
    toml = peer.ask("config-show")["toml"]
    assert ("172.16.8.0/24" in toml, "10.0.0.99" in toml) == (True, False)


def test_a_spreadsheet_is_imported_and_its_client_found_in_the_history(site: Site, page: Page, tmp_path: Path) -> None:
    submit(page, "Retention", history="30d")
    expect(page.locator("#notice")).to_contain_text("Confirmed by roof, cellar")
    file = tmp_path / "devices.csv"
    page.get_by_role("button", name="Import reservations").click()
    file.write_text("mac;ip\n02:00:00:00:00:0a;10.0.9\nnonsense;10.0.9.8")
    page.get_by_label("CSV file").set_input_files(file)
    expect(page.locator("#change-error")).to_contain_text("devices.csv: row 3")
    file = tmp_path / "corrected.csv"
    file.write_text("Gerätename;MAC;IP;Büro\nprinter;02-00-00-00-00-0A;10.0.9.9;12", encoding="cp1252")
    page.get_by_label("CSV file").set_input_files(file)
    expect(page.locator("#change-preview")).to_contain_text("1 added.Columns left out: Büro")
    page.locator("#change-submit").click()
    expect(page.locator("#reservations li")).to_contain_text("printer")
    assert dotted(bind(1, 10).address) == "10.0.9.9"
    page.get_by_role("button", name="10.0.9.9", exact=True).click()
    page.get_by_role("button", name="History").click()
    expect(page.locator("#history li").first).to_contain_text("02:00:00:00:00:0A")
    page.locator("#history-at").fill("2001-01-01T00:00")
    page.get_by_role("button", name="Look up").click()
    expect(page.locator("#history-note")).to_contain_text("No lease found. Leases are kept for 30d")
    for what, row in (
        ("reservations", "02:00:00:00:00:0A,10.0.9.9,printer"),
        ("clients", "10.0.9.9,02:00:00:00:00:0A"),
    ):
        with page.expect_download() as download:
            page.get_by_role("button", name=f"Export {what}").click()
        assert download.value.path().read_text().splitlines()[1].startswith(row)


def test_long_names_and_many_subnets_leave_clients_on_the_first_screen(site: Site, page: Page) -> None:
    networks = ["10.0.0.0/20", *(f"192.168.{number}.0/24" for number in range(12))]
    toml = "".join(f'[[subnet]]\nnetwork = "{each}"\nname = "{"w" * 40}{n}"\n' for n, each in enumerate(networks))
    toml += "".join(
        f'[[reservation]]\nmac = "02:00:00:01:{n >> 8:02x}:{n & 255:02x}"\nhostname = "{"w" * 50}{n}"\n'
        for n in range(1200)
    )
    applied = page.request.put(
        f"{site.url}api/v1/config", data={"toml": toml}, headers={"Authorization": f"Bearer {TOKEN}"}
    )
    assert applied.ok, applied.text()
    bind(0, 1, "W" * 250)
    bind(0, 2, "short")
    rows = page.locator("#leases tr")
    expect(rows).to_have_count(2)
    expect(page.locator("#subnets li")).to_have_count(len(networks))
    expect(page.locator("#reservations-total")).to_have_text("1,200")
    for width, height in ((1280, 720), (360, 640)):
        page.set_viewport_size({"width": width, "height": height})
        expect(rows.last.locator(".expiry")).to_be_in_viewport(ratio=0.9)
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        first, second = rows.evaluate_all("rows => rows.map(row => row.offsetHeight)")
        assert first == pytest.approx(second, abs=1)
    page.get_by_label("Filter by subnet").select_option(networks[1])
    expect(page.locator("#leases-empty")).to_contain_text("No client matches")
    page.get_by_label("Filter by subnet").select_option(networks[0])
    expect(rows).to_have_count(2)
    page.get_by_label("Network shown in the block map").select_option(networks[4])
    expect(page.locator("#map-window")).to_contain_text("192.168.3.0 – 192.168.3.255")
    page.get_by_label("Search reservations").fill("w1199")
    expect(page.locator("#reservations li")).to_have_count(1)


def test_each_replication_state_has_its_headline(site: Site, page: Page) -> None:
    status = Daemon(site.mesh.nodes[0].socket).ask("status")
    page.route("**/api/v1/status", lambda route: route.fulfill(json=status))
    for states, unreplicated, headline, detail in (
        (["up", "up"], 0, "Redundant", "2 of 2 failover peers up"),
        (["up", "down"], 0, "Degraded", "peer-1: down"),
        (["up"], 2, "Degraded", "Too few replicas for 2 of 9 leases"),
        (["unreachable"], 0, "Not redundant", "0 of 1 failover peer up"),
        ([], 9, "Not redundant", "No peer shares"),
    ):
        peers = [
            {"name": f"peer-{n}", "state": state, "silent_s": 5, "partner": True, "phase": "normal"}
            for n, state in enumerate(states)
        ]
        status["redundancy"] = {"leases": 9, "unreplicated": unreplicated, "peers": peers}
        page.reload()
        expect(page.locator("#redundancy")).to_contain_text(detail)
        expect(page.locator("#redundancy-state")).to_have_text(headline)
    partner = {"name": "garage", "address": "fe80::2", "state": "down", "silent_s": 90, "partner": True}
    partner |= {
        "phase": "partner-down",
        "meaning": "It was declared down.",
        "ends_s": 3600,
        "at_end": "The takeover is",
    }
    status["redundancy"]["peers"] = [partner]
    expect(page.locator("#partners")).to_contain_text(
        "garage: partner-down. It was declared down. The takeover is in 1h."
    )
    submit(page, "Retire: garage")
    expect(page.locator("#change-error")).not_to_be_empty()  # the daemon does not know this peer
    expect(page.locator("#change-error")).not_to_contain_text("Not Found")
    status["replicas"] = 0
    expect(page.locator("#redundancy")).to_contain_text("Replication is turned off")
