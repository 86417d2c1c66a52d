"""Swarm-wide leases and reservations in the dashboard and ddhcpctl, with five nodes and sixty clients."""

import random
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect

from ddhcp.core import dotted
from ddhcp.ctl.connection import CtlError
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.forwarder import Forwarder
from ddhcp.testbed.layout import realm_bridge
from ddhcp.testbed.waiting import wait_until
from support.browser import PHONE, chromium, confirm, device_row, fill, go, review, visit
from support.testbed.mesh import Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]
TOKEN = "a-token-that-nobody-guesses"

NAMES = ("roof", "cellar", "yard", "tower", "barn")
CLIENTS = 12  # at each node
PATIENCE_S = 60


class Deployment:
    """Five named nodes, all with a dashboard, and the clients of each."""

    def __init__(self, mesh: Mesh, directory: Path, stack: ExitStack) -> None:
        self.mesh = mesh
        self.directory = directory
        self.ports: list[int] = []
        (directory / "token").write_text(TOKEN)
        (directory / "token").chmod(0o600)
        for number, name in enumerate(NAMES):
            self.start(number)
            forwarder = Forwarder(directory / f"{name}.sock")
            stack.callback(forwarder.close)
            self.ports.append(forwarder.port)
        mesh.wait_for_blocks(PATIENCE_S)
        self.crowds = [
            ClientGroup(realm_bridge(realm), [self._client(realm, number) for number in range(CLIENTS)])
            for realm in range(len(NAMES))
        ]
        for crowd in self.crowds:
            stack.callback(crowd.close)
            for client in crowd.clients.values():
                client.start(time.monotonic())
        for crowd in self.crowds:
            assert crowd.run(lambda: all(each.address for each in crowd.clients.values()), PATIENCE_S)  # noqa: B023

    def start(self, number: int) -> None:
        http = (
            "--http",
            f"unix:{self.directory}/{NAMES[number]}.sock",
            "--http-token-file",
            str(self.directory / "token"),
        )
        self.mesh.start(number, "-L", "-t", "2", "-b", "3", "--name", NAMES[number], *http)

    @staticmethod
    def _client(realm: int, number: int) -> DhcpClient:
        mac = bytes((0xB8, 0x27, 0xEB, 0, realm, number))  # of a Raspberry Pi
        return DhcpClient(mac, random.Random(number), hostname=f"{NAMES[realm]}-{number}".encode())

    def roam(self, client: DhcpClient, where: int) -> None:
        """Move a client to node ``where`` and confirm its address by INIT-REBOOT."""
        for crowd in self.crowds:
            crowd.clients.pop(client.mac, None)
        self.crowds[where].clients[client.mac] = client
        before = len(client.changes)
        client.start(time.monotonic())
        assert self.crowds[where].run(lambda: len(client.changes) > before and client.address != 0, PATIENCE_S)


@pytest.fixture
def deployment(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> Iterator[Deployment]:
    with ExitStack() as stack:
        yield Deployment(make_mesh(len(NAMES)), tmp_path, stack)


@pytest.fixture
def pages(deployment: Deployment) -> Iterator[list[Page]]:
    """The devices at two nodes, on a desktop and on a phone."""
    urls = [f"http://127.0.0.1:{port}/#token={TOKEN}" for port in deployment.ports]
    with chromium() as browser, visit(browser, urls[3]) as desktop, visit(browser, urls[4], PHONE) as phone:
        for page in (desktop, phone):
            go(page, "devices")
        yield [desktop, phone]


@pytest.mark.repetition
def test_any_dashboard_shows_every_client_and_its_node(deployment: Deployment, pages: list[Page]) -> None:
    client = deployment.crowds[0].clients[bytes((0xB8, 0x27, 0xEB, 0, 0, 5))]
    address = dotted(client.address)
    for page in pages:
        rows = page.locator("#devices tbody tr")
        expect(rows).to_have_count(CLIENTS * len(NAMES))
        expect(device_row(page, "roof-5")).to_contain_text(address)
        page.get_by_label("Search devices").fill("yard")
        expect(rows).to_have_count(CLIENTS)
        page.get_by_label("Search devices").fill("roof-5")
        expect(rows).to_have_count(1)
        expect(rows.locator(".server")).to_have_text("roof")
    deployment.roam(client, 1)
    for page in pages:
        expect(page.locator("#devices .server")).to_have_text("cellar")
    assert dotted(client.address) == address
    reserve_without_a_key(deployment, pages[0], address)
    deployment.mesh.nodes[2].process.kill()
    deployment.mesh.nodes[2].process.wait()
    expect(pages[0].locator("#missing")).to_contain_text("yard is missing")
    pages[0].get_by_label("Search devices").fill("yard-3")
    expect(device_row(pages[0], "yard-3")).to_have_count(1)  # cached from the dead node


def reserve_without_a_key(deployment: Deployment, page: Page, address: str) -> None:
    """Reserve a lease in one dashboard and wait until every node has the reservation."""
    review(page, f"Reserve {address}")
    fill(page, {"person": "Ann"})
    confirm(page)
    expect(device_row(page, address).get_by_text("reserved")).to_be_visible()

    def is_known(number: int) -> bool:
        return any(
            host["address"] == address
            for host in Daemon(deployment.mesh.nodes[number].socket).ask("reservations")["shared"]
        )

    for number in range(len(NAMES)):
        wait_until(lambda: is_known(number), PATIENCE_S, f"the reservation at {NAMES[number]}")  # noqa: B023


@pytest.mark.repetition
def test_a_reservation_reaches_a_node_that_was_down(deployment: Deployment) -> None:
    blocks = {client.address // 8 for each in deployment.crowds for client in each.clients.values()}  # in use by chance
    printer = "B8:27:EB:00:00:63"
    address = next(dotted(free) for free in range(0x0A000909, 0x0A001000, 8) if free // 8 not in blocks)
    deployment.mesh.nodes[4].stop()
    Daemon(deployment.mesh.nodes[0].socket).ask("reserve-host", mac=printer, address=address, name="printer")
    deployment.start(4)

    def is_known() -> bool:
        try:
            return bool(Daemon(deployment.mesh.nodes[4].socket).ask("reservations")["shared"])
        except CtlError:
            return False

    wait_until(is_known, PATIENCE_S, "the reservation at a node that was away")
    client = DhcpClient(bytes.fromhex(printer.replace(":", "")), random.Random(1))
    crowd = deployment.crowds[4]
    crowd.clients = {client.mac: client}
    client.start(time.monotonic())
    assert crowd.run(lambda: client.address != 0, PATIENCE_S)
    assert dotted(client.address) == address


@pytest.mark.repetition
def test_the_control_socket_lists_the_leases_of_all_nodes(deployment: Deployment) -> None:
    daemon = Daemon(deployment.mesh.nodes[1].socket)

    def lists_all_clients() -> bool:
        return len(list(daemon.leases(everywhere=True))) == CLIENTS * len(NAMES)

    wait_until(lists_all_clients, PATIENCE_S, "the clients of all nodes")
