"""Take the screenshots in docs/images from a running testbed.

Usage (as root): PYTHONPATH=tests python -m tools.pictures. Needs Debian's chromium, and takes five minutes.
With the argument "mesh", it takes only the picture of ``network-test play``, in a minute.
"""

import contextlib
import os
import pty
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import IO

from playwright.sync_api import Page, sync_playwright
from rich.console import Console
from rich.text import Text

from ddhcp.control_protocol.protocol import RUNTIME_DIR_VARIABLE
from ddhcp.core import dotted
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.dhcp_client import ClientState
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.forwarder import Forwarder
from ddhcp.testbed.links import Netlink
from support.hosts import Switch
from support.testbed.mesh import Mesh

ROOT = Path(__file__).resolve().parent.parent
IMAGES = ROOT / "docs" / "images"
NODES = ("office", "lab", "attic", "lobby", "cafe")
REALMS = len(NODES)
LINKS = ("clt0", "clt0", "clt2", "clt3", "clt3")
ADDRESSES = ("10.0.0.1/20", "10.0.0.2/20", "10.0.0.1/20", "192.168.20.1/24", "192.168.20.2/24")
VENDOR_PREFIXES = (
    "3c22fb", "008077", "000e58", "3c286d", "accc8e", "18b430", "84cfbf", "0012fb", "74c246", "b827eb", "3c22fb",
    "240ac4",
)  # fmt: skip
HOSTNAMES = (
    "annas-laptop", "printer", "kitchen-radio", "pixel-7", "camera-east", "thermostat", "fairphone", "tv", "ereader",
    "weather", "studio-mac", "doorbell",
)  # fmt: skip
DENIED = b"\x02\0\0\0\0\x66"
SETTINGS = f"""
[dhcp]
lease-time = "12h"
deny = ["{DENIED.hex(":")}"]

[[subnet]]
name = "staff"
network = "10.0.0.0/20"
ranges = ["10.0.1.8-10.0.1.199"]
routers = ["10.0.0.1"]

[[subnet]]
name = "guests"
network = "192.168.20.0/24"
ranges = ["192.168.20.104-192.168.20.167"]
"""
TOKEN = os.urandom(16).hex()
COLUMNS = 100
ROWS = 34
TIMEOUT_S = 30
SETTLE_S = 90  # of everyday traffic
VISITORS = 24
PLAY_TIMEOUT_MS = 180_000
MARGIN = 14  # pixels below the last box of a picture
BROWSER_FLAGS = ("--headless", "--no-sandbox", "--disable-gpu", "--no-first-run")
ARGUMENTS = ("-L", "-t", "2", "-b", "3")


def clients(realm: int) -> list[DhcpClient]:
    """Create a realm's example clients."""
    rng = random.Random(realm)
    number = 12 if realm == 0 else rng.randint(3, 9)
    return [
        DhcpClient(
            bytes.fromhex(VENDOR_PREFIXES[i]) + rng.randbytes(3),
            rng,
            hostname=(f"{HOSTNAMES[i]}-{realm}" if realm else HOSTNAMES[i]).encode(),
        )
        for i in range(number)
    ]


def run_clients(groups: list[ClientGroup], seconds: float) -> None:
    """Run all clients for ``seconds``."""
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        for group in groups:
            group.run(lambda: False, 0.05)


def everyday_traffic(groups: list[ClientGroup], visitors: list[DhcpClient]) -> None:
    """Let visitors come and go, and the first group's clients renew their leases."""
    rng = random.Random(0)
    residents = list(groups[0].clients.values())
    until = time.monotonic() + SETTLE_S
    while (now := time.monotonic()) < until:
        client = rng.choice(visitors if rng.random() < 0.15 else residents)
        if not client.is_served:
            client.start(now)
        elif client in visitors:
            client.release(now)
        else:
            client.renew(now)
        run_clients(groups, rng.uniform(0.5, 3))


def connect_client_links() -> None:
    """Put each node on its client link, so that each subnet has a failover pair."""
    for realm, (link, address) in enumerate(zip(LINKS, ADDRESSES, strict=True)):
        inside = f"-n {layout.node_namespace(realm)}"
        for command in (
            f"link set {layout.realm_uplink(realm)} master {link}",
            f"{inside} addr flush dev client0",
            f"{inside} link set client0 down address 02:dd:c0:06:00:{realm:02x}",
            f"{inside} link set client0 up",
            f"{inside} addr add {address} dev client0",
        ):
            subprocess.run(["ip", *command.split()], check=True)


@contextlib.contextmanager
def running_mesh(directory: Path) -> Iterator[tuple[Mesh, str]]:
    """Yield a running mesh with a denied and a roamed client, and the latter's address."""
    key, token = directory / "key", directory / "token"
    for file, text in ((key, os.urandom(32).hex()), (token, f"anna {TOKEN}")):
        file.touch(0o600)
        file.write_text(text)
    with Mesh(REALMS) as mesh, contextlib.ExitStack() as stack:
        connect_client_links()
        arguments = [(*ARGUMENTS, "--name", name, "--key-file", str(key)) for name in NODES]
        for realm in range(REALMS):
            mesh.start(realm, *arguments[realm])
        mesh.wait_for_blocks(TIMEOUT_S)
        daemon = Daemon(mesh.nodes[0].socket)
        daemon.ask("config-apply", toml=SETTINGS)
        daemon.ask("reserve-host", mac=clients(2)[1].mac.hex(":"), address="10.0.0.17", name="attic-printer")
        groups = [stack.enter_context(contextlib.closing(ClientGroup(LINKS[r], clients(r)))) for r in range(REALMS)]
        denied = stack.enter_context(contextlib.closing(ClientGroup("clt0", [DhcpClient(DENIED, random.Random(0))])))
        rng = random.Random(REALMS)
        visitors = [
            DhcpClient(
                bytes.fromhex(rng.choice(VENDOR_PREFIXES)) + rng.randbytes(3), rng, hostname=b"laptop-%d" % number
            )
            for number in range(VISITORS)
        ]
        groups.append(stack.enter_context(contextlib.closing(ClientGroup("clt0", visitors))))
        for group in groups:
            for client in group.clients.values():
                client.start(time.monotonic())
                run_clients(groups, 0.4)
        # The counters begin with the daemon, so a restart keeps the set-up out of them.
        mesh.nodes[0].stop()
        mesh.start(0, *arguments[0], "--http", f"unix:{directory}/http.sock", "--http-token-file", str(token))
        everyday_traffic(groups, visitors)
        daemon.ask("check")
        for client in denied.clients.values():
            client.start(time.monotonic())
        run_clients([*groups, denied], 6)
        mover = next(iter(groups[0].clients.values()))
        elsewhere = stack.enter_context(contextlib.closing(ClientGroup("clt2", [mover])))
        mover.begin(ClientState.REBINDING, time.monotonic())  # broadcast: the new node has another MAC address
        run_clients([elsewhere], 1)
        yield mesh, dotted(mover.address)


def terminal(mesh: Mesh, name: str, *arguments: str) -> None:
    """Run ddhcpctl in a pseudo-terminal and save its output as docs/images/NAME.svg."""
    environment = os.environ | {
        "COLUMNS": str(COLUMNS), "LINES": str(ROWS), "TERM": "xterm-256color",
        RUNTIME_DIR_VARIABLE: str(mesh.network.runtime_directory(0)),
    }  # fmt: skip
    ours, theirs = pty.openpty()
    command = [sys.executable, "-m", "ddhcp.ctl.main", *arguments]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs, env=environment) as process:
        os.close(theirs)
        shown = b""
        with contextlib.suppress(OSError):  # the other end is closed
            while chunk := os.read(ours, 65536):
                shown += chunk
    os.close(ours)
    assert process.returncode == 0, shown.decode()
    text = Text.from_ansi(shown.decode().replace("\r\n", "\n"))
    with Path(os.devnull).open("w") as nowhere:
        console = Console(record=True, width=COLUMNS, file=nowhere, force_terminal=True, color_system="truecolor")
        console.print(Text.assemble(("$ ", "dim"), (f"ddhcpctl {' '.join(arguments)}", "bold")))
        console.print(text)
        picture = console.export_svg(title="ddhcpctl", unique_id=name)
    # Remove rich's reference to a remote font.
    picture = re.sub(r"@font-face \{.*?\}\s*", "", picture, flags=re.DOTALL).replace("Fira Code,", "")
    (IMAGES / f"{name}.svg").write_text("\n".join(line.rstrip() for line in picture.splitlines()) + "\n")


def dashboard(url: str) -> None:
    """Take dark and phone screenshots of the dashboard."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=BROWSER_FLAGS)
        for name, scheme, width, height, address in (
            ("dashboard-dark", "dark", 1280, 876, "subnets/10.0.0.0/20"),
            ("dashboard-phone", "light", 390, 844, "devices"),
        ):  # fmt: skip
            context = browser.new_context(viewport={"width": width, "height": height}, color_scheme=scheme)
            page = context.new_page()
            page.goto(f"{url}#token={TOKEN}")
            page.locator("#user").wait_for(state="attached")
            page.goto(f"{url}#/{address}")
            page.locator("tbody tr, .facts").first.wait_for()
            if scheme == "dark":
                page.get_by_role("button", name="Edit subnet").click()
                page.get_by_label("DNS servers").fill("10.0.0.53, 10.0.0.54")
                page.get_by_role("button", name="Review").click()
            page.wait_for_timeout(4000)  # all data has arrived
            # The footer has the version, so the picture would age with each release.
            page.locator("footer").evaluate("footer => footer.remove()")
            shown = page.locator("dialog[open]") if scheme == "dark" else page
            shown.screenshot(path=str(IMAGES / f"{name}.png"))
            context.close()
        browser.close()


@contextlib.contextmanager
def overview(link: str, name: str) -> Iterator[Page]:
    """Open an Overview. At the end, save its verdict, tiles and events as docs/images/NAME.png."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=BROWSER_FLAGS)
        page = browser.new_page(viewport={"width": 1280, "height": 1200}, color_scheme="light", device_scale_factor=1.5)
        page.set_default_timeout(PLAY_TIMEOUT_MS)
        page.goto(link)
        yield page
        bottom = page.locator(".glance").evaluate("box => box.getBoundingClientRect().bottom")
        page.screenshot(
            path=str(IMAGES / f"{name}.png"),
            clip={"x": 0, "y": 0, "width": 1280, "height": bottom + MARGIN},
            animations="disabled",
        )
        browser.close()


def survivor(directory: Path) -> None:
    """Take a screenshot of the Overview of a pair's survivor, through which three devices have just renewed."""
    with contextlib.closing(Switch(directory)) as switch:
        cellar = switch.host("cellar", "192.168.1.2")
        garage = switch.host("garage", "192.168.1.3")
        printed = garage.json("ddhcp init")
        devices = clients(0)
        switch.lease(devices[:9])
        cellar.run(printed["join_command"])
        switch.lease(devices[9:])
        with overview(printed["dashboard"].replace("192.168.1.3", "192.168.1.2"), "dashboard-light") as page:
            page.wait_for_timeout(1000 * SETTLE_S)  # the partners share out their free addresses
            garage.close()
            page.locator("#problems").wait_for()
            switch.lease(devices[:3])
            page.locator("[data-kind=kept]").nth(2).wait_for()


def lose_a_node(page: Page, terminal_input: IO[str] | None) -> None:
    """Let events gather, stop the first node, and wait until the page shows its loss and a roam."""
    page.locator("#latest li").nth(3).wait_for()
    print("stop bakery", file=terminal_input, flush=True)
    page.locator("main:has(#problems):has([data-kind=lost]) .trail p").wait_for()


def playground() -> None:
    """Take a screenshot of the Overview of ``network-test play``, with a roam and a lost node."""
    command = [str(ROOT / "network-test"), "play"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as mesh:
        try:
            link = next(line.strip() for line in mesh.stdout or () if "#token=" in line)
            with overview(link, "dashboard-mesh") as page:
                lose_a_node(page, mesh.stdin)
        finally:
            mesh.communicate("quit\n")


def main() -> None:
    """Take all screenshots."""
    if shutil.which("chromium") is None:
        sys.exit("chromium is not on the PATH; run tools/unpack bench, and add build/programs/bin")
    playground()
    if sys.argv[1:] == ["mesh"]:
        return
    kernel.isolate()
    with Netlink() as netlink:
        netlink.set_up(netlink.links()["lo"].index)
    with tempfile.TemporaryDirectory() as directory, ThreadPoolExecutor(1) as elsewhere:
        place = Path(directory)
        survivor(place)
        work = running_mesh(place)
        mesh, moved = elsewhere.submit(work.__enter__).result()
        try:
            forwarder = Forwarder(place / "http.sock")
            dashboard(f"http://127.0.0.1:{forwarder.port}/")
            forwarder.close()
            terminal(mesh, "ctl-status", "status")
            terminal(mesh, "ctl-blocks", "blocks", "--limit", "12")
            terminal(mesh, "ctl-top", "top", "--once")
            terminal(mesh, "ctl-explain", "explain", DENIED.hex(":"))
            terminal(mesh, "ctl-explain-address", "explain", moved)
        finally:
            elsewhere.submit(work.__exit__, None, None, None).result()


if __name__ == "__main__":
    main()
