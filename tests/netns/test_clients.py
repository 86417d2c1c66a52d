"""Unmodified dhclient, udhcpc and dhcpcd against real nodes, each in its own namespace.

The tests check the client's interface address, hook events and lease file, and decode its packets with scapy.
"""

import random
import re
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime, timedelta
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import pytest
from scapy.layers.dhcp import BOOTP, DHCP
from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import Ether

from ddhcp.core.pool import dotted
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.main import main as network_test
from ddhcp.testbed.programs import DHCLIENT, DHCPCD, REAL_PROGRAMS, UDHCPC, Program
from ddhcp.testbed.waiting import wait_until
from support.testbed.mesh import GRANTED, Capture, Mesh

pytestmark = pytest.mark.netns

POOL = IPv4Network("10.0.0.0/20")
TENTATIVE_S = 2
SHORT_LEASE_S = 20  # the shortest that dhcpcd accepts
NODE = ("-L", "-t", str(TENTATIVE_S), "-b", "3")
SHORT_LEASES = (*NODE, "-o", f"51:4:0.0.0.{SHORT_LEASE_S}")
MANUAL_LEASES = (*NODE, "-o", "51:4:0.0.14.16")
PATIENCE_S = 60
DISCOVER, OFFER, REQUEST, DECLINE, ACK, NAK, RELEASE = range(1, 8)

every_program = pytest.mark.parametrize("program", REAL_PROGRAMS, ids=lambda program: program.name)


def running_mesh(make_mesh: Callable[[int], Mesh], realms: int, *arguments: str) -> Mesh:
    mesh = make_mesh(realms)
    for realm in range(realms):
        mesh.start(realm, *arguments)
    mesh.wait_for_blocks(PATIENCE_S)
    return mesh


def patient(program: Program) -> Program:
    """Return a client that does not retransmit just because the machine is busy. dhcpcd waits 3 s or more anyway."""

    def command(path: str, directory: Path) -> list[str]:
        with (directory / "dhclient.conf").open("a") as settings:
            settings.write("initial-interval 10; backoff-cutoff 30; reboot 30; timeout 60;\n")
        return program.command(path, directory) + (["-T", "10"] if program is UDHCPC else [])

    return replace(program, command=command)


def dhcp_packets(capture: Capture, client: int) -> Iterator[tuple[Ether, int]]:
    """Yield the client's captured DHCP packets with their message types."""
    chaddr = bytes.fromhex(layout.client_mac(client).replace(":", ""))
    for frame in capture.frames():
        packet = Ether(frame)
        if DHCP in packet and packet[BOOTP].chaddr[:6] == chaddr:
            yield packet, dict(o for o in packet[DHCP].options if isinstance(o, tuple) and len(o) == 2)["message-type"]


def lease_file_address(mesh: Mesh, client: int, program: Program) -> str | None:
    """The address in the program's own lease file; udhcpc keeps none."""
    directory = mesh.clients.directory(client)
    if program is DHCLIENT:
        found = re.findall(r"fixed-address ([0-9.]+);", (directory / "dhclient.leases").read_text())
        return found[-1] if found else None
    if program is DHCPCD:
        # dhcpcd stores the raw ACK
        return BOOTP((directory / "dhcpcd" / "eth0.lease").read_bytes()).yiaddr
    return mesh.clients.address(client)


def assert_holds(mesh: Mesh, client: int, program: Program, address: str) -> None:
    assert mesh.clients.address(client) == address

    def is_in_lease_file() -> bool:
        """dhclient writes its lease file only after its script has exited."""
        try:
            return lease_file_address(mesh, client, program) == address
        except FileNotFoundError:
            return False

    wait_until(is_in_lease_file, PATIENCE_S, f"{program.name} to note {address} in its lease file")


def assert_never_refused(mesh: Mesh, client: int, since: int = 0) -> None:
    refused = [e.reason for e in mesh.clients.events(client)[since:] if e.reason in ("NAK", "FAIL", "LEASEFAIL")]
    assert refused == []


# -- startup ------------------------------------------------------------------------------------------------


@pytest.mark.repetition
def test_three_nodes_have_a_block_each_soon_after_their_start(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(3)

    def slowest_start() -> timedelta:
        nodes = [mesh.start(realm, *NODE, "--store", "memory") for realm in range(3)]
        mesh.wait_for_blocks(PATIENCE_S)
        owned = [node.blocks() for node in nodes]
        flat = [block for blocks in owned for block in blocks]
        assert len(flat) == len(set(flat)), f"a block with two owners: {owned}"
        durations = []
        for node in nodes:
            node.stop(signal.SIGKILL)
            at = {line.split()[2]: datetime.fromisoformat(line.split()[0]) for line in node.read_log().splitlines()}
            durations.append(at["blocks-claimed"] - at["server-link-up"])
            node.log.unlink()
        return max(durations)

    # A node that a busy machine pauses during a claim begins that claim anew.
    assert any(slowest_start() <= timedelta(seconds=TENTATIVE_S + 2) for _ in range(3))


# -- lease, renew, rebind, reboot, release ------------------------------------------------------------------


@every_program
def test_a_client_gets_a_lease_in_four_packets(make_mesh: Callable[[int], Mesh], program: Program) -> None:
    mesh = running_mesh(make_mesh, 1, *NODE)
    client = mesh.clients.add(0)
    capture = mesh.capture_at_client(client)
    mesh.clients.start(client, patient(program), tied=True)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    assert IPv4Address(address) in POOL
    assert address not in (layout.GATEWAY, str(POOL.network_address), str(POOL.broadcast_address))
    assert_holds(mesh, client, program, address)
    event = mesh.event(client)
    assert event is not None
    assert (event.reason, event.server) == ("BOUND", layout.GATEWAY)
    packets = list(dhcp_packets(capture, client))
    assert [kind for _, kind in packets] == [DISCOVER, OFFER, REQUEST, ACK], "no retransmissions"
    for packet, kind in packets:
        if kind in (OFFER, ACK):
            flags = packet[BOOTP].flags
            assert packet.dst == ("ff:ff:ff:ff:ff:ff" if flags else layout.client_mac(client))
            assert packet[IP].dst == ("255.255.255.255" if flags else address)
            assert packet[IP].src == layout.GATEWAY
            assert_checksums_are_right(packet)


def assert_checksums_are_right(packet: Ether) -> None:
    rebuilt = Ether(packet.build())
    del rebuilt[IP].chksum, rebuilt[UDP].chksum
    again = Ether(rebuilt.build())
    assert (packet[IP].chksum, packet[UDP].chksum) == (again[IP].chksum, again[UDP].chksum)


@pytest.mark.slow
def test_clients_renew_by_unicast(make_mesh: Callable[[int], Mesh]) -> None:
    """udhcpc is signalled to renew, because its shortest lease is two minutes."""
    mesh = running_mesh(make_mesh, 1, *SHORT_LEASES)
    clients = {mesh.join(0, program): program for program in REAL_PROGRAMS}
    addresses = {client: mesh.wait_for_lease(client, PATIENCE_S) for client in clients}
    captures = {client: mesh.capture_at_client(client) for client in clients}
    for client, program in clients.items():
        if program is UDHCPC:
            mesh.clients.renew(client)
    for client, program in clients.items():
        mesh.wait_for_event(client, ("RENEW",), SHORT_LEASE_S)
        assert_holds(mesh, client, program, addresses[client])
        asked = [p for p, kind in dhcp_packets(captures[client], client) if kind == REQUEST]
        assert asked, "the renewal was seen"
        assert (asked[0][IP].dst, asked[0].dst) == (layout.GATEWAY, layout.GATEWAY_MAC)
        assert asked[0][BOOTP].ciaddr == addresses[client]


def block_unicast_renewals(mesh: Mesh, client: int) -> None:
    """Drop the client's unicast requests to the server."""
    rules = (
        "add table ip filter; add chain ip filter out { type filter hook output priority 0; };"
        f"add rule ip filter out ip daddr {layout.GATEWAY} udp dport 67 drop"
    )
    with kernel.entered(mesh.clients.namespace(client)):
        subprocess.run(["nft", rules], check=True)
    with kernel.entered(mesh.network.require_realm(0)):  # dhcpcd falls back to a raw socket, past its own filter
        subprocess.run(["nft", rules.replace("hook output", "hook input")], check=True)


@pytest.mark.repetition
def test_clients_rebind_when_unicast_renewals_are_lost(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = running_mesh(make_mesh, 1, *SHORT_LEASES)
    clients = {mesh.join(0, program): program for program in REAL_PROGRAMS}
    addresses = {client: mesh.wait_for_lease(client, PATIENCE_S) for client in clients}
    captures = {client: mesh.capture_at_client(client) for client in clients}
    for client in clients:
        block_unicast_renewals(mesh, client)
    seen = {client: len(mesh.clients.events(client)) for client in clients}
    for client, program in clients.items():
        if program is UDHCPC:
            mesh.clients.renew(client)
    for client, program in clients.items():
        mesh.wait_for_event(client, GRANTED, SHORT_LEASE_S + 5, since=seen[client])
        assert_holds(mesh, client, program, addresses[client])
        assert_never_refused(mesh, client)
        broadcast = [
            p
            for p, kind in dhcp_packets(captures[client], client)
            if kind == REQUEST and p[IP].dst == "255.255.255.255"
        ]
        assert [p[BOOTP].ciaddr for p in broadcast][:1] == [addresses[client]]


@pytest.mark.repetition
@every_program
def test_restart_after_a_move_asks_for_the_old_address(make_mesh: Callable[[int], Mesh], program: Program) -> None:
    """dhclient and dhcpcd use INIT-REBOOT. udhcpc sends the address given by -r in a DISCOVER."""
    mesh = running_mesh(make_mesh, 2, *MANUAL_LEASES)
    client = mesh.join(0, program)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    mesh.clients.stop(client)
    mesh.clients.roam(client, 1)
    seen = len(mesh.clients.events(client))
    capture = mesh.capture_at_client(client)
    mesh.clients.start(client, patient(program), tied=True, previous_address=address)
    assert mesh.wait_for_lease(client, PATIENCE_S, since=seen) == address
    assert_holds(mesh, client, program, address)
    assert_never_refused(mesh, client)
    if program is not UDHCPC:
        kinds = [kind for _, kind in dhcp_packets(capture, client)]
        assert kinds == [REQUEST, ACK]
        request = next(p for p, kind in dhcp_packets(capture, client) if kind == REQUEST)
        options = {o[0] for o in request[DHCP].options if isinstance(o, tuple)}
        assert "requested_addr" in options
        assert "server_id" not in options


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@every_program
def test_release_frees_the_address(make_mesh: Callable[[int], Mesh], program: Program) -> None:
    mesh = running_mesh(make_mesh, 1, *MANUAL_LEASES)
    node = mesh.nodes[0]
    client = mesh.join(0, program)
    mesh.wait_for_lease(client, PATIENCE_S)
    assert node.leased() == 1
    mesh.clients.release(client)
    wait_until(lambda: node.leased() == 0, PATIENCE_S, "the released address to be free")
    wait_until(lambda: mesh.clients.address(client) is None, PATIENCE_S, "the client to drop its address")
    assert node.statistics()["dhcp.recv_release"] == 1


# -- roaming ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("home_stopped", [False, True], ids=["home-alive", "home-stopped"])
@pytest.mark.slow
@pytest.mark.first_case_in_ci
def test_clients_keep_their_address_through_a_move_and_back(
    make_mesh: Callable[[int], Mesh], home_stopped: bool
) -> None:
    mesh = running_mesh(make_mesh, 3, *SHORT_LEASES)
    clients = {mesh.join(0, program): program for program in REAL_PROGRAMS}
    addresses = {client: mesh.wait_for_lease(client, PATIENCE_S) for client in clients}
    if home_stopped:
        assert mesh.nodes[0].stop() == 0
    for realm in (1, 2) if home_stopped else (1, 0):
        before = {client: len(mesh.clients.events(client)) for client in clients}
        for client, program in clients.items():
            mesh.clients.roam(client, realm)
            if program is UDHCPC:
                mesh.clients.renew(client)
        for client, program in clients.items():
            mesh.wait_for_event(client, GRANTED, SHORT_LEASE_S, since=before[client])
            assert_holds(mesh, client, program, addresses[client])
            assert_never_refused(mesh, client)
    assert len(set(addresses.values())) == len(clients)


@pytest.mark.repetition
def test_dhcpcd_sees_carrier_loss_on_each_move_and_keeps_its_address(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = running_mesh(make_mesh, 2, *NODE)
    client = mesh.join(0, DHCPCD)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    for realm in (1, 0, 1, 0):
        before = len(mesh.clients.events(client))
        mesh.clients.roam(client, realm)
        assert "NOCARRIER" in [event.reason for event in mesh.clients.events(client)[before:]]
        assert mesh.wait_for_event(client, GRANTED, PATIENCE_S, since=before).address == address


# -- many clients -------------------------------------------------------------------------------------------


@pytest.mark.repetition
def test_a_hundred_clients_hold_exactly_one_address_each(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = running_mesh(make_mesh, 1, "-L", "-t", str(TENTATIVE_S), "-b", "7", "-s", "20")
    rng = random.Random(1)
    clients = [DhcpClient(bytes((2, 0, 0, 0, 1, number)), rng) for number in range(100)]
    crowd = ClientGroup("clt0", clients)
    try:
        for client in clients:
            client.start(time.monotonic())
        assert crowd.run(lambda: all(client.address for client in clients), timeout_s=30)
        held = {dotted(client.address) for client in clients}
        assert len(held) == len(clients)
        assert all(IPv4Address(address) in POOL for address in held)
        assert mesh.nodes[0].leased() == len(clients)
        # Restarted clients get the same addresses.
        before = {client.mac: client.address for client in clients}
        for client in clients:
            client.start(time.monotonic())
        assert crowd.run(lambda: all(client.address for client in clients), timeout_s=30)
        assert {client.mac: client.address for client in clients} == before
        assert mesh.nodes[0].leased() == len(clients)
    finally:
        crowd.close()


# -- network-test roam --------------------------------------------------------------------------------------


@pytest.mark.repetition
@every_program
def test_the_roam_command_reports_the_kept_address(
    make_mesh: Callable[[int], Mesh], program: Program, capsys: pytest.CaptureFixture[str]
) -> None:
    mesh = running_mesh(make_mesh, 2, *MANUAL_LEASES)
    assert network_test(["clt-start", "0", "--client", program.name]) == 0
    address = mesh.clients.address(0)
    acknowledged = mesh.nodes[1].statistics()["dhcp.send_ack"]
    assert network_test(["roam", "0", "1"]) == 0
    assert capsys.readouterr().out.splitlines()[-1] == f"it keeps {address}"
    # The client may retransmit on a busy machine.
    assert mesh.nodes[1].statistics()["dhcp.send_ack"] > acknowledged
