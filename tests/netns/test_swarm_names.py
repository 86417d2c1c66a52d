"""Host names end to end: real daemons, DHCP clients and name servers."""

import random
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from ddhcp.core.pool import dotted
from ddhcp.daemon.names.hosts_file import HostsFile
from ddhcp.daemon.names.table import Name
from ddhcp.dhcp import Message
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.nodes import Node
from ddhcp.testbed.programs import UDHCPC, Program
from ddhcp.testbed.waiting import wait_until
from support.name_servers import PATIENCE_S, NameServer, dig, is_serving
from support.testbed.lan import Lan
from support.testbed.mesh import GRANTED, Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

QUICK = ("-L", "-t", "2")
NAME_SERVER = "10.0.15.53"


def udhcpc(*arguments: str) -> Program:
    return replace(UDHCPC, command=lambda path, directory: [*UDHCPC.command(path, directory), *arguments])


def eventually(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, PATIENCE_S, what, 0.3)


def status(node: Node) -> str:
    command = [sys.executable, "-m", "ddhcp.ctl.main", "-C", str(node.socket), "status", "--json"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


@pytest.fixture
def lan(make_mesh: Callable[[int], Mesh]) -> Iterator[Lan]:
    with closing(Lan(make_mesh(3))) as lan:
        with Netlink() as netlink:
            netlink.add_address(netlink.links()[layout.realm_bridge(0)].index, NAME_SERVER, layout.PREFIX_LEN)
        yield lan


@pytest.fixture
def server(lan: Lan, request: pytest.FixtureRequest) -> Iterator[NameServer]:
    with closing(NameServer(request.param, NAME_SERVER)) as server:
        server.start()
        yield server


def start(lan: Lan, realm: int, server: NameServer, directory: Path, more: str = "") -> Node:
    path = directory / f"{realm}.toml"
    path.write_text(
        f'names.domain = "home.example"\nddns.servers = "{NAME_SERVER}"\nddns.key-file = "{server.key_file}"\n{more}'
    )
    return lan.start(realm, *QUICK, "-F", str(path), "--store", str(directory / f"{realm}.sqlite"))


@pytest.mark.parametrize("server", ["bind"], indirect=True)
def test_records_outlive_the_granting_node_but_not_the_lease(lan: Lan, server: NameServer, tmp_path: Path) -> None:
    mesh = lan.mesh
    nodes = [start(lan, realm, server, tmp_path, "dhcp.lease-time = 20") for realm in range(3)]
    mesh.wait_for_blocks(PATIENCE_S)
    client = mesh.join(0, udhcpc("-F", "laptop"))
    address = mesh.wait_for_lease(client, PATIENCE_S)
    question, answer = ("laptop.home.example", "-x", address), [address, "laptop.home.example."]
    eventually(lambda: all(node.statistics()["ddhcp.ddns.registered"] for node in nodes), "the records")
    assert server.dig(*question) == answer
    serial = server.dig("home.example", "SOA")

    last = [event for event in mesh.clients.events(client) if event.reason in GRANTED][-1]
    nodes[lan.addresses.index(last.server or "")].stop(signal.SIGKILL)

    def is_renewed_past_the_first_lease() -> bool:
        seen = len(mesh.clients.events(client))
        mesh.clients.renew(client)
        return mesh.wait_for_event(client, GRANTED, PATIENCE_S, since=seen).at > last.at + 25

    wait_until(is_renewed_past_the_first_lease, PATIENCE_S, "renewals by the survivors", 3)
    assert server.dig(*question) == answer
    assert server.dig("home.example", "SOA") == serial, "the record was never removed"
    mesh.clients.stop(client)
    eventually(lambda: not server.dig(*question, "laptop.home.example", "DHCID"), "removal on expiry")


@pytest.mark.repetition
@pytest.mark.parametrize("server", ["knot"], indirect=True)
def test_no_update_is_lost_in_an_outage_and_a_crash(lan: Lan, server: NameServer, tmp_path: Path) -> None:
    mesh = lan.mesh
    printer = '[[reservation]]\nmac = "02:00:00:00:00:b1"\naddress = "10.0.7.1"\nhostname = "printer"\n'
    node = start(lan, 0, server, tmp_path, printer)
    leaver = mesh.join(0, udhcpc("-x", "hostname:leaver"))
    address = mesh.wait_for_lease(leaver, PATIENCE_S)
    question = ("printer.home.example", "leaver.home.example", "comer.home.example")
    eventually(lambda: node.statistics()["ddhcp.ddns.registered"] == 2, "the records")
    assert server.dig(*question) == ["10.0.7.1", address]
    server.stop()
    comer = DhcpClient(bytes((2, 0, 0, 9, 0, 1)), random.Random(1), hostname=b"comer")
    lan.lease([comer])
    mesh.clients.release(leaver)
    eventually(lambda: node.statistics()["ddhcp.ddns.backlog"] >= 2, "the backlog")
    eventually(lambda: "ddns-failing" in status(node), "the warning")
    node.stop(signal.SIGKILL)
    node = start(lan, 0, server, tmp_path, printer)
    server.start()
    eventually(lambda: server.dig(*question) == ["10.0.7.1", dotted(comer.address)], "the delayed updates")
    eventually(lambda: (text := status(node)) and "ddns-failing" not in text, "the end of the warning")


class FqdnClient(DhcpClient):
    """Sends option 81 with the last byte of its MAC address as flags, and keeps the options of the last reply."""

    def extra_options(self) -> dict[int, bytes]:
        return {81: self.mac[5:] + b"\0\0pc%d.home.example" % self.mac[5]}

    def handle(self, message: Message, source_mac: bytes, now: float) -> None:
        self.received = message.options
        super().handle(message, source_mac, now)


@pytest.mark.repetition
@pytest.mark.parametrize("server", ["knot"], indirect=True)
def test_option_81_flags_are_answered_and_honoured(lan: Lan, server: NameServer, tmp_path: Path) -> None:
    nodes = [start(lan, realm, server, tmp_path) for realm in range(2)]
    clients = [FqdnClient(bytes((2, 0, 0, 9, 0, flags)), random.Random(flags)) for flags in (8, 0, 1)]
    for client in clients:
        lan.lease([client], PATIENCE_S)
        assert client.received[81] == client.mac[5:] + b"\xff\xffpc%d.home.example." % client.mac[5]
        assert client.received[15] == b"home.example"
    eventually(lambda: all(node.is_responding() for node in nodes), "both servers")
    eventually(lambda: all(node.statistics()["ddhcp.ddns.registered"] >= 2 for node in nodes), "the records")
    answers = [server.dig(f"pc{client.mac[5]}.home.example", "-x", dotted(client.address)) for client in clients]
    assert answers == [[], ["pc0.home.example."], [dotted(clients[2].address), "pc1.home.example."]]


@pytest.mark.repetition
def test_hosts_files_agree_without_replicas_and_after_roaming(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    mesh = make_mesh(3)

    def has(realm: int, expected: set[str]) -> bool:
        path = tmp_path / str(realm)
        return path.exists() and set(path.read_text().splitlines()[1:]) == expected

    def join(realm: int, name: str) -> tuple[int, str]:
        client = mesh.join(realm, udhcpc("-x", f"hostname:{name}"))
        return client, f"{mesh.wait_for_lease(client, PATIENCE_S)}\t{name}"

    mesh.start(0, *QUICK, "--replicas", "0")
    mesh.start(1, *QUICK, "--replicas", "0", "--hosts-file", str(tmp_path / "1"))
    first, pc = join(0, "pc")
    eventually(lambda: has(1, {pc}), "a name from a node that writes no file")
    _, namesake = join(1, "pc")
    _, tv = join(1, "tv")
    seen = len(mesh.clients.events(first))
    mesh.clients.roam(first, 1)
    mesh.clients.notice_move(first)
    mesh.wait_for_event(first, GRANTED, PATIENCE_S, since=seen)
    mesh.start(2, *QUICK, "--replicas", "0", "--hosts-file", str(tmp_path / "2"))
    eventually(lambda: has(1, {pc, tv}) and has(2, {pc, tv}), "agreement with a node that came later")
    mesh.clients.release(first)
    eventually(lambda: has(1, {namesake, tv}) and has(2, {namesake, tv}), "the next holder")


@pytest.mark.repetition
def test_the_unbound_recipe_starts_without_the_file_and_then_reads_it(isolated: None, tmp_path: Path) -> None:
    page = (Path(__file__).parents[2] / "docs/how-to/names.md").read_text()
    recipe = re.findall(r"## unbound.*?```yaml\n(.*?)```", page, re.DOTALL)[0].replace(
        "/run/ddhcp/names", str(tmp_path)
    )
    config, address = tmp_path / "unbound.conf", "127.0.0.2"
    config.write_text(
        f'server:\n username: ""\n chroot: ""\n pidfile: ""\n directory: "{tmp_path}"\n interface: {address}\n'
        f' use-syslog: no\n local-zone: "." refuse\n{recipe}'
    )
    with subprocess.Popen(["unbound", "-d", "-c", config], preexec_fn=kernel.die_with_parent) as unbound:
        try:
            eventually(lambda: is_serving(address, "localhost"), "unbound")
            HostsFile(tmp_path / "hosts", "unbound").publish({0x0A000009: Name("pc", "home.example", bytes(6))})
            unbound.send_signal(signal.SIGHUP)
            eventually(lambda: is_serving(address, "pc.home.example"), "the name")
            assert dig(address, "pc.home.example", "-x", "10.0.0.9") == ["10.0.0.9", "pc.home.example."]
        finally:
            unbound.terminate()
