"""The dashboard in Chromium against real nodes: live updates, outages, the block map and signing in."""

import random
import re
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import Page, Route, expect

from ddhcp.core import dotted
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.forwarder import Forwarder
from ddhcp.testbed.programs import UDHCPC
from support.browser import PHONE, chromium, device_row, gliding_devices, go, press, visit, watch_glides
from support.testbed.mesh import Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PATIENCE_S = 60
TOKEN = "a-token-that-nobody-guesses"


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

    def do[T](self, action: Callable[[], T]) -> T:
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
def page(site: Site) -> Iterator[Page]:
    with chromium() as browser, visit(browser, f"{site.url}#token={TOKEN}") as page:  # in the mesh's namespace
        yield page


def bind(realm: int, number: int, hostname: str = "") -> DhcpClient:
    """Get a lease for the client with MAC address 02:00:00:00:00:NUMBER."""
    client = DhcpClient(bytes((2, 0, 0, 0, 0, number)), random.Random(number), hostname=hostname.encode())
    with closing(ClientGroup(f"clt{realm}", [client])) as crowd:
        client.start(time.monotonic())
        assert crowd.run(lambda: client.address != 0, PATIENCE_S)
    return client


def test_the_pages_follow_the_mesh(site: Site, page: Page) -> None:
    expect(page.locator("#health")).to_have_text("healthy")
    assert TOKEN not in page.url
    go(page, "devices")
    expect(page.locator("main")).to_contain_text("No device has a lease")
    client, address = site.lease()
    expect(device_row(page, address)).to_contain_text("roof")
    go(page, "")
    expect(page.locator('.tile:has([aria-label^="roof"]) .device')).to_contain_text(address)
    watch_glides(page)
    site.do(lambda: site.mesh.clients.roam(client, 1))
    site.do(lambda: site.mesh.clients.renew(client))
    cellar = page.locator('.tile:has([aria-label^="cellar"])')
    expect(cellar.locator(".device")).to_contain_text(address)
    expect(page.locator("#latest p").first).to_have_text(f"roof → cellar, kept {address}")
    assert any(address in text and "from roof" in text for text in gliding_devices(page))
    go(page, "devices")
    expect(device_row(page, address)).to_contain_text("cellar")
    go(page, "events")
    expect(page.locator("#events li").filter(has_text="client-moved")).to_have_count(1)
    go(page, "")
    expect(page.locator("#verdict")).to_have_text("Replicated")
    expect(page.locator("#mesh")).to_have_text("2 of 2 nodes heard")
    expect(page.locator("#subnets .pill")).to_have_text("Mesh")
    page.set_viewport_size(PHONE)
    page.get_by_role("link", name="Table of nodes").click()
    page.locator("#nodes tr", has_text="cellar").get_by_role("link", name="1 device").click()
    expect(device_row(page, address).get_by_text("at cellar")).to_be_visible()
    go(page, "")
    site.mesh.nodes[1].stop()
    expect(page.locator("#verdict")).to_have_text("Not redundant")
    expect(page.locator("#mesh")).to_have_text("1 of 2 nodes heard")
    expect(cellar).to_contain_text("missing")
    expect(page.locator("#latest [data-kind=lost]")).to_contain_text("cellar")
    expect(page.locator("main :is(.panel, .problem)[data-level=warning]:visible")).to_have_count(2)
    page.get_by_role("link", name="Open the servers").click()
    search = page.get_by_label("Search nodes")
    expect(search).to_be_visible()
    names = page.locator("#nodes .name")
    expect(names).to_have_text(["cellar", "roof"])
    press(page, "Last contact")
    expect(names).to_have_text(["roof", "cellar"])
    search.fill("missing")
    expect(names).to_have_text(["cellar"])
    press(page, "Retire cellar")
    press(page, "Retire")
    expect(page.locator("#servers li")).to_have_count(1)


@pytest.mark.repetition
def test_the_page_survives_the_daemons_restart(site: Site, page: Page) -> None:
    address = dotted(bind(0, 1).address)
    go(page, "devices")
    expect(device_row(page, address)).to_contain_text("s ago")
    site.mesh.nodes[0].process.kill()
    site.mesh.nodes[0].process.wait()
    expect(page.locator("#offline")).to_contain_text("not responding")
    expect(device_row(page, address)).to_be_visible()  # the last known state
    go(page, "")
    expect(page.locator("#verdict")).to_have_text("Unknown")
    site.do(site.start)
    expect(page.locator("#offline")).to_have_count(0)
    go(page, "events")
    expect(page.locator("#events li").filter(has_text="resumed").first).to_be_visible()
    go(page, f"devices/{address}")
    expect(page.locator("#device")).to_contain_text("has restarted or taken over since the last renewal")


@pytest.mark.repetition
def test_a_late_answer_does_not_appear_on_the_next_page(site: Site, page: Page) -> None:
    leased = bind(0, 1).address
    # The block of the only lease is this server's. Its addresses 2 and 3 are never the gateway or the pool's ends.
    address, free = dotted(leased), dotted(leased // 8 * 8 + (3 if leased % 8 == 2 else 2))
    held: list[Route] = []
    page.route(f"**/api/v1/devices/{address}", lambda route: held.append(route))
    go(page, f"devices/{address}")
    expect(page.locator("main")).to_contain_text("Loading")
    go(page, f"devices/{free}")
    expect(page.locator("#decisions")).to_contain_text("is free")
    with page.expect_response(f"**/api/v1/devices/{address}"):
        held[0].continue_()
    page.evaluate("new Promise((resolve) => setTimeout(resolve))")
    expect(page.locator("h1")).to_have_text(free)
    expect(page.get_by_role("button", name="Release")).to_have_count(0)
    go(page, "devices/no such name")
    expect(page.locator("main")).to_contain_text("neither an IP address")


@pytest.mark.repetition
def test_the_block_map_supports_keyboard_navigation_and_zoom(site: Site, page: Page) -> None:
    owners = [name for realm, name in enumerate(("this server", "cellar")) if 0 in site.mesh.nodes[realm].blocks()]
    state = f"owned by {owners[0]}" if owners else "free"  # nodes choose their blocks at random
    go(page, "blocks")
    expect(page.locator("#map-window")).to_contain_text("10.0.0.0 – 10.0.15.255")
    expect(page.locator("#legend li")).to_have_count(2)
    page.locator("#map").focus()
    page.keyboard.press("ArrowRight")
    expect(page.locator("#map-cell")).to_contain_text(f"10.0.0.0 – 10.0.0.7 (block 0): {state}")
    page.keyboard.press("ArrowRight")
    expect(page.locator("#map-cell")).to_contain_text("(block 1)")
    page.keyboard.press("Enter")
    expect(page.locator("#map-window")).to_contain_text("10.0.0.0 – 10.0.3.255")
    page.keyboard.press("Home")
    expect(page.locator("#map-window")).to_contain_text("10.0.15.255")
    mine = page.locator("#legend button", has_text="this server")
    mine.click()
    expect(mine).to_have_attribute("aria-pressed", "true")


def test_a_visitor_signs_in_and_the_theme_is_remembered(site: Site, page: Page) -> None:
    press(page, "Sign out")
    expect(page.get_by_role("button", name="Sign in")).to_be_visible()
    expect(page.locator("#health")).to_have_text("healthy")
    expect(page.get_by_role("button", name="Check now")).to_have_count(0)
    press(page, "Sign in")
    page.get_by_label("Token").fill(f" {TOKEN} ")
    page.keyboard.press("Enter")
    expect(page.get_by_role("button", name="Check now")).to_be_visible()
    page.emulate_media(color_scheme="dark")
    expect(page.locator("html")).to_have_attribute("data-theme", "dark")
    press(page, "Toggle dark mode")
    page.reload()
    expect(page.locator("#user")).to_have_text("ann")
    expect(page.locator("html")).to_have_attribute("data-theme", "light")
    press(page, "Sign out")
    expect(page.get_by_role("button", name="Sign in")).to_be_visible()
    page.goto(site.url.replace("//", f"//any:{TOKEN}@"))
    expect(page.locator("#user")).to_have_text("ann")


@pytest.mark.repetition
def test_long_lists_are_paged_filtered_and_sorted(site: Site, page: Page) -> None:
    networks = ["10.0.0.0/20", *(f"192.168.{number}.0/24" for number in range(12))]
    toml = "".join(f'[[subnet]]\nnetwork = "{each}"\nname = "{"w" * 40}{n}"\n' for n, each in enumerate(networks))
    toml += "".join(
        f'[[reservation]]\nmac = "02:00:00:01:{n >> 8:02x}:{n & 255:02x}"\nhostname = "{"w" * 50}{n}"\n'
        for n in range(1200)
    )
    daemon = Daemon(site.mesh.nodes[0].socket)
    daemon.ask("config-apply", toml=toml)
    ended, current = (dotted(bind(0, number, name).address) for number, name in ((1, "gone"), (2, "a" * 250)))
    daemon.ask("release", address=ended)
    page.set_viewport_size(PHONE)
    go(page, "devices")
    rows = page.locator("#devices tbody tr")
    expect(page.locator("#total")).to_have_text("1,201")
    expect(rows.first).to_contain_text(current)
    expect(rows.nth(1)).to_be_in_viewport(ratio=1)
    press(page, "Show more")
    expect(rows).to_have_count(200)
    page.get_by_label("Subnet").select_option(networks[1])
    expect(page.locator("main")).to_contain_text("No device matches")
    page.get_by_label("Subnet").select_option(networks[0])
    expect(rows).to_have_count(1)
    page.get_by_label("Kind of devices").select_option("ended")
    expect(rows).to_contain_text([ended])
    go(page, "devices?search=w119")
    expect(rows).to_have_count(11)
    for order in ("ascending", "descending"):
        press(page, "Name")
        expect(page.locator("#devices th").first).to_have_attribute("aria-sort", order)
    expect(rows.first).to_contain_text("w1199")
    go(page, f"blocks?subnet={networks[4]}")
    expect(page.locator("#map-window")).to_contain_text("192.168.3.0 – 192.168.3.255")
    page.locator("#map").click(position={"x": 5, "y": 5})
    expect(page.locator("#map-cell")).to_contain_text("192.168.3.0 – 192.168.3.7")


@pytest.mark.repetition
def test_an_unknown_state_of_a_partner_is_shown_as_the_daemon_words_it(site: Site, page: Page) -> None:
    status = Daemon(site.mesh.nodes[0].socket).ask("status")
    page.route("**/api/v1/status", lambda route: route.fulfill(json=status))
    partner = {
        "name": "garage",
        "address": "fe80::2",
        "state": "down",
        "condition": "a-new-state",
        "meaning": "It is off.",
    }
    status["redundancy"]["peers"] = [partner | {"ends_s": 3600, "at_end": "It ends", "command": "ddhcpctl mend it"}]
    status["mesh"] = None
    page.reload()
    go(page, "servers")
    expect(page.locator("#servers")).to_contain_text(
        re.compile("a-new-state.*It is off. It ends in 1h.*ddhcpctl mend it")
    )
