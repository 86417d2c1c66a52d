"""A failover pair on one LAN with default settings: clients are unaffected by the loss of either server."""

import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from ddhcp.core.pool import dotted
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.dhcp_client import ClientState
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.nodes import Node
from ddhcp.testbed.programs import REAL_PROGRAMS, UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.testbed.lan import Lan, new_clients
from support.testbed.mesh import GRANTED, Mesh

pytestmark = pytest.mark.netns

QUICK = ("-L", "-t", "2")
PATIENCE_S = 60  # mostly for interpreter startup on a busy machine
SHORT_LEASE_S = 20  # the shortest that dhcpcd accepts
# With the usual head start, a short pause of the preferred server or of the client rightly causes a second offer.
LONG_HEAD_START = """
from ddhcp.core.clients.admission import load_balancing
load_balancing.DEFER_S *= 4
load_balancing.LAST_S *= 4
"""


@pytest.fixture
def lan(make_mesh: Callable[[int], Mesh]) -> Iterator[Lan]:
    made = Lan(make_mesh(2))
    yield made
    made.close()


def start_both(lan: Lan, *arguments: str, setup: str = "") -> None:
    for realm in (0, 1):
        lan.start(realm, *QUICK, *arguments, setup=setup)
    lan.mesh.wait_for_blocks(PATIENCE_S)
    for node in lan.mesh.nodes.values():
        wait_until(partial(has_partner, node), PATIENCE_S, "the servers to meet")


def has_partner(node: Node) -> bool:
    return [peer["state"] for peer in Daemon(node.socket).ask("status")["redundancy"]["peers"]] == ["up"]


def addresses(clients: list[DhcpClient]) -> dict[bytes, str]:
    found = {client.mac: dotted(client.address) for client in clients}
    assert len(set(found.values())) == len(clients), "no address has two clients"
    assert not set(found.values()) & {"10.0.0.1", "10.0.0.2"}, "nobody has a server's address"
    return found


def counters(lan: Lan, name: str) -> list[int]:
    return [node.statistics().get(name, 0) for node in lan.mesh.nodes.values()]


def lost(clients: list[DhcpClient]) -> list[str]:
    return [change.reason for client in clients for change in client.changes if change.reason in ("NAK", "EXPIRE")]


def test_real_clients_keep_their_addresses_when_a_server_is_killed(lan: Lan, tmp_path: Path) -> None:
    # The default T2 would leave 2.5 s for rebinding, too little on a busy machine.
    (tmp_path / "toml").write_text(f"dhcp = {{ lease-time = {SHORT_LEASE_S}, renewal-time = 5, rebinding-time = 8 }}")
    start_both(lan, "-F", str(tmp_path / "toml"))
    mesh = lan.mesh
    clients = {mesh.join(0, program): program for program in REAL_PROGRAMS}
    before = {client: mesh.wait_for_lease(client, PATIENCE_S) for client in clients}
    wait_until(lambda: sum(counters(lan, "swarm.replica_leases")) == len(clients), PATIENCE_S, "lease replication")
    busier = max((0, 1), key=lambda realm: mesh.nodes[realm].leased())
    mesh.nodes[busier].stop(signal.SIGKILL)
    seen = {client: len(mesh.clients.events(client)) for client in clients}
    for client, program in clients.items():
        if program is UDHCPC:
            mesh.clients.renew(client)
    for client in clients:
        assert mesh.wait_for_event(client, GRANTED, PATIENCE_S, since=seen[client]).address == before[client]
        assert mesh.clients.address(client) == before[client]
        reasons = {event.reason for event in mesh.clients.events(client)[seen[client] :]}
        assert reasons <= {"RENEW", "REBIND"}, "the client did not return to INIT"


@pytest.mark.slow
def test_clients_keep_their_addresses_while_a_server_is_unplugged(lan: Lan) -> None:
    start_both(lan)
    clients = new_clients(20)
    lan.lease(clients)
    before = addresses(clients)
    wait_until(lambda: sum(counters(lan, "swarm.replica_leases")) == 20, PATIENCE_S, "lease replication")
    lan.unplug(1)
    lan.rebind(clients)
    lan.wait(clients)
    newcomers = new_clients(10, first=100)
    lan.lease(newcomers)
    lan.unplug(1, is_down=False)
    lan.rebind(clients)
    lan.lease(new_clients(10, first=200))
    all_clients = list(lan.crowd.clients.values())
    lan.wait(all_clients)
    assert addresses(all_clients).items() >= before.items()
    assert not lost(all_clients)


def test_leases_survive_a_crash_of_both_servers(lan: Lan, tmp_path: Path) -> None:
    stores = [("--store", str(tmp_path / f"{realm}.sqlite")) for realm in (0, 1)]
    for realm in (0, 1):
        lan.start(realm, *QUICK, *stores[realm])
    lan.mesh.wait_for_blocks(PATIENCE_S)
    clients = new_clients(20)
    lan.lease(clients)
    before = addresses(clients)
    for realm in (0, 1):
        lan.mesh.nodes[realm].stop(signal.SIGKILL)
    for realm in (0, 1):
        lan.start(realm, *QUICK, *stores[realm])
    lan.lease([*clients[::2], *new_clients(10, first=100)])  # switched off and on, as after a power cut
    lan.rebind(clients[1::2])
    lan.wait(clients)
    assert addresses(list(lan.crowd.clients.values())).items() >= before.items()
    assert not lost(clients)


@pytest.mark.repetition
def test_leases_survive_a_rolling_pool_change(lan: Lan, tmp_path: Path) -> None:
    stores = [("--store", str(tmp_path / f"{realm}.sqlite")) for realm in (0, 1)]
    for realm in (0, 1):
        lan.start(realm, *QUICK, "-N", "10.0.0.128/25", *stores[realm])
    lan.mesh.wait_for_blocks(PATIENCE_S)
    clients = new_clients(20)
    lan.lease(clients)
    before = addresses(clients)
    for realm in (0, 1):
        lan.mesh.nodes[realm].stop(signal.SIGTERM)
        lan.start(realm, *QUICK, "-N", "10.0.0.0/23", *stores[realm])
        lan.mesh.wait_for_blocks(PATIENCE_S)
        lan.lease(new_clients(20, first=100 * (1 + realm)))
        addresses(list(lan.crowd.clients.values()))
    lan.rebind(clients)
    lan.wait(clients)
    assert addresses(list(lan.crowd.clients.values())).items() >= before.items()
    assert not lost(clients)


class PatientClient(DhcpClient):
    """Does not retransmit just because the machine is busy."""

    def retry_delay_s(self, now: float) -> float:
        return 10.0


class SingleServerClient(DhcpClient):
    """Accepts offers from only one server, chosen by the parity of its MAC address."""

    def handle(self, message: Message, source_mac: bytes, now: float) -> None:
        if message.message_type != c.OFFER or dotted(message.server_identifier or 0) == f"10.0.0.{1 + self.mac[5] % 2}":
            super().handle(message, source_mac, now)


class RapidCommitClient(DhcpClient):
    """Requests rapid commit (RFC 4039), but also accepts an OFFER."""

    def extra_options(self) -> dict[int, bytes]:
        return super().extra_options() | {c.OPT_RAPID_COMMIT: b""}

    def handle(self, message: Message, source_mac: bytes, now: float) -> None:
        if message.message_type == c.ACK and self.state is ClientState.SELECTING:
            self.state = ClientState.REQUESTING
        super().handle(message, source_mac, now)


@pytest.mark.repetition
def test_each_client_gets_exactly_one_lease_from_the_pair(lan: Lan, tmp_path: Path) -> None:
    """Includes clients that select the deferring server, use rapid commit or have a reservation."""
    path = tmp_path / "ddhcp.toml"
    plain, single_server = new_clients(20, kind=PatientClient), new_clients(10, first=100, kind=SingleServerClient)
    rapid, known = new_clients(10, first=200, kind=RapidCommitClient), new_clients(4, first=300)
    path.write_text(
        "[dhcp]\nrapid-commit = true\n"
        + "".join(
            f'[[reservation]]\nmac = "{client.mac.hex(":")}"\naddress = "10.0.7.{number}"\n'
            for number, client in enumerate(known, 1)
        )
    )
    start_both(lan, "-F", str(path), "-s", str(len(plain)), setup=LONG_HEAD_START)  # neither must wait for a claim
    lan.lease(plain)
    assert sum(counters(lan, "dhcp.send_offer")) == len(plain)
    assert all(counters(lan, "dhcp.send_offer")), "the load is shared"
    lan.lease(rapid)
    lan.lease(known)
    lan.lease(single_server)  # last, as the servers take the ignored offers for lost ones, and change who answers first
    assert {client.server_id & 1 for client in single_server} == {0, 1}
    assert [dotted(client.address) for client in known] == [f"10.0.7.{number}" for number in range(1, 5)]
    all_clients = list(lan.crowd.clients.values())
    addresses(all_clients)
    nodes = lan.mesh.nodes.values()  # reserved hosts are served before their block is claimed
    wait_until(lambda: sum(node.leased() for node in nodes) == len(all_clients), PATIENCE_S, "one address for each")
    assert not lost(all_clients)


@pytest.mark.repetition
def test_leases_imported_on_one_server_are_honoured_by_both(lan: Lan, tmp_path: Path) -> None:
    clients = new_clients(60)
    old = {client.mac: f"10.0.1.{number}" for number, client in enumerate(clients, 10)}
    leases, store, settings = tmp_path / "dnsmasq.leases", tmp_path / "leases.sqlite", tmp_path / "lan.toml"
    until = int(time.time()) + 3600
    leases.write_text("".join(f"{until} {mac.hex(':')} {address} * *\n" for mac, address in old.items()))
    settings.write_text('network = "10.0.0.0/20"\n')
    command = [sys.executable, "-m", "ddhcp.migrate.main", "-o", str(settings), "--store", str(store), str(leases)]
    assert lan.run(0, command, os.environ).wait(PATIENCE_S) == 0
    lan.start(0, "-F", str(settings), "--store", str(store))
    lan.start(1, "-F", str(settings))
    lan.lease([*new_clients(20, first=100), *clients], PATIENCE_S)  # all clients start in INIT
    assert addresses(list(lan.crowd.clients.values())).items() >= old.items()


@pytest.mark.repetition
def test_both_servers_log_an_option_mismatch(lan: Lan) -> None:
    lan.start(0, *QUICK, "-o", "router=10.0.0.1")
    lan.start(1, *QUICK, "-o", "router=10.0.0.9")  # if each named itself, the servers would be gateways
    for node in lan.mesh.nodes.values():
        wait_until(lambda node=node: "peer-options-differ" in node.read_log(), PATIENCE_S, "the warning")  # type: ignore[misc]
