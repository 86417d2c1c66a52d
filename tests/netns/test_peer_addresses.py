"""Real pairs whose servers are in different networks, or whose addresses change."""

import signal
import subprocess
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager
from ipaddress import IPv6Address
from pathlib import Path
from typing import Any

import pytest

from ddhcp import __version__
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.nodes import Node, enter_realm
from ddhcp.testbed.waiting import wait_until
from support import releases
from support.machine import run
from support.testbed.lan import new_clients
from support.testbed.mesh import Mesh
from support.testbed.pair import SERVERS, DdhcpPair, has_lost_lease
from support.testbed.sites import Sites

pytestmark = pytest.mark.netns

PATIENCE_S = 60
QUICK = "claiming = { learning-phase = false, tentative-timeout = 2 }\n"
RELAY = 2  # a realm
RELAYED = f"""{QUICK}
client-interfaces = ["{layout.SERVER_INTERFACE}"]
options.dns-servers = "10.9.0.53"
subnet = [
    {{ network = "10.9.0.0/24", reservations-only = true }},
    {{ network = "10.9.1.0/24", reservations-only = true }},
    {{ network = "10.0.0.0/20", relays = "10.0.0.1", routers = "10.0.0.1", ranges = "10.0.1.0-10.0.1.255" }},
]
"""
RESOLVER = """
import socket
real = socket.getaddrinfo
socket.getaddrinfo = lambda name, *more, **named: real({{b"dhcp2": "{}"}}[name], *more, **named)
"""


def inside(realm: int, command: str) -> str:
    return run("ip", "netns", "exec", layout.node_namespace(realm), "sh", "-c", command)


def status(node: Node) -> dict[str, Any]:
    return Daemon(node.socket).ask("status") if node.is_responding() else {}


def wait_for_health(nodes: Collection[Node]) -> None:
    """A finding, such as a lease that is not yet replicated, may outlast the step that has caused it."""

    def problems() -> list[dict[str, Any]]:
        return [each for node in nodes for each in status(node)["problems"]]

    try:
        wait_until(lambda: not problems(), PATIENCE_S, "health", 0.2)
    except TimeoutError:
        pytest.fail(f"lasting findings: {problems()}")


def are_partners(nodes: list[Node], leases: int) -> bool:
    found = [status(node).get("redundancy") for node in nodes]
    return all(
        each and [peer["state"] for peer in each["peers"]] == ["up"]
        and (each["leases"], each["unreplicated"]) == (leases, 0)
        for each in found
    )  # fmt: skip


@contextmanager
def relay(mesh: Mesh, sites: Sites) -> Iterator[None]:
    """Make the third realm's node a relay agent that sends its clients' messages to both servers."""
    run("ip", "route", "add", "10.0.0.0/20", "via", sites.address(RELAY))
    for realm in SERVERS:
        inside(realm, f"ip link del {layout.CLIENT_INTERFACE}; ip route add default via {sites.address(realm, 1)}")
    command = ["dnsmasq", "--no-daemon", "--port=0", "--conf-file=/dev/null", "--quiet-dhcp"]
    command += [f"--dhcp-relay={layout.GATEWAY},{sites.address(realm)}" for realm in SERVERS]
    with subprocess.Popen(command, preexec_fn=enter_realm(mesh.network.require_realm(RELAY))) as process:
        try:
            yield
        finally:
            process.kill()


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("has_ipv6", [False, True])
def test_a_routed_pair_needs_one_address_and_survives_a_kill(
    make_mesh: Callable[[int], Mesh], tmp_path: Path, has_ipv6: bool
) -> None:
    """The path has an MTU of 1280. With IPv6, the peer is a host name that has only an IPv6 address."""
    mesh = make_mesh(3)
    sites = Sites(mesh, tmp_path, "10.9", members=())
    peer = Sites(mesh, tmp_path, "fd09:0", members=()).address(1) if has_ipv6 else sites.address(1)
    for realm in SERVERS:
        run("ip", "link", "set", layout.server_port(realm), "mtu", "1280")
        run("ip", "address", "add", "fe80::ff/64", "dev", layout.server_port(realm), "nodad")  # a router's, for NDP
        inside(realm, f"ip link set {layout.SERVER_INTERFACE} mtu 1280")
        inside(realm, f"echo {int(not has_ipv6)} > /proc/sys/net/ipv6/conf/all/disable_ipv6")
    (tmp_path / "toml").write_text(RELAYED)
    naming = {0: ("--peer", "dhcp2" if has_ipv6 else peer), 1: ()}
    clients, newcomers = new_clients(60), new_clients(5, first=100)  # enough to fill several datagrams
    with relay(mesh, sites), closing(ClientGroup(layout.realm_bridge(RELAY), clients + newcomers)) as crowd:

        def serve(begin: Callable[[DhcpClient, float], None], group: list[DhcpClient]) -> None:
            for client in group:
                begin(client, time.monotonic())
            assert crowd.run(lambda: all(client.state == "BOUND" for client in group), PATIENCE_S)

        nodes = [
            mesh.start(
                realm, "-F", str(tmp_path / "toml"), "--key-file", str(tmp_path / "key"),
                "--store", str(tmp_path / f"{realm}.sqlite"), *naming[realm], "-s", str(len(newcomers)),
                setup=RESOLVER.format(peer),
            )
            for realm in SERVERS
        ]  # fmt: skip
        wait_until(lambda: are_partners(nodes, 0), PATIENCE_S, "the servers to meet")
        serve(DhcpClient.start, clients)
        wait_until(lambda: are_partners(nodes, len(clients)), PATIENCE_S, "lease replication")
        wait_for_health(nodes)
        wait_until(lambda: status(nodes[1])["leases"]["free"] >= len(newcomers), PATIENCE_S, "the survivor's share")

        nodes[0].stop(signal.SIGKILL)  # the survivor is the one that names nobody
        serve(DhcpClient.rebind, clients)
        serve(DhcpClient.start, newcomers)
    assert len({client.address for client in clients + newcomers}) == len(clients + newcomers)
    assert not any(map(has_lost_lease, clients))
    assert not any("Traceback" in node.read_log() for node in nodes)


@pytest.mark.repetition
def test_a_named_peer_is_missed_until_it_answers_also_on_the_same_link(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> None:
    key = tmp_path / "key"
    key.write_text("a key for both of these nodes")
    key.chmod(0o600)
    settings = QUICK + f'swarm = {{ key-file = "{key}", peers = ["10.0.0.1", "10.0.0.2"] }}'
    with closing(DdhcpPair(make_mesh(2), tmp_path, settings)) as pair:
        pair.start(0)
        wait, problem = wait_until(lambda: pair.status(0).get("problems"), PATIENCE_S, "the warnings")
        assert wait["name"] == "unconfirmed", "the store is empty, and the named peer may have leases"
        assert problem["name"] == "peers-unanswered"
        assert "10.0.0.2" in problem["text"]
        assert "10.0.0.1" not in problem["text"]
        pair.start(1)
        pair.settle()
        pair.lan.wait(pair.join(10), PATIENCE_S)
        wait_for_health(pair.lan.mesh.nodes.values())
        assert pair.run_until(lambda: are_partners(list(pair.lan.mesh.nodes.values()), 10), PATIENCE_S)


@pytest.mark.repetition
def test_a_virtual_link_local_address_is_never_used(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    """VRRP's fe80::1 is on one server at its start, and then moves to the other."""
    virtual = f"fe80::1/64 dev {layout.CLIENT_INTERFACE}"
    with closing(DdhcpPair(make_mesh(2), tmp_path, QUICK)) as pair:
        inside(0, f"ip address add {virtual} nodad")
        captures = [pair.lan.mesh.capture_at_node(server, layout.CLIENT_INTERFACE) for server in SERVERS]
        pair.start(*SERVERS)
        pair.settle()
        pair.lan.wait(pair.join(10), PATIENCE_S)
        inside(0, f"ip address del {virtual}")
        inside(1, f"ip address add {virtual} nodad")
        pair.lan.wait(pair.join(10), PATIENCE_S)
        nodes = list(pair.lan.mesh.nodes.values())
        assert pair.run_until(lambda: are_partners(nodes, 20), PATIENCE_S)
        wait_for_health(nodes)
        sources = set()
        for capture in captures:
            with closing(capture):
                udp = [each for each in capture.frames() if each[12:14] == b"\x86\xdd" and each[20] == 17]
                sources |= {IPv6Address(frame[22:38]) for frame in udp}
        assert len(sources) == 2
        assert IPv6Address("fe80::1") not in sources


@pytest.mark.repetition
def test_a_server_whose_link_local_address_is_taken_says_so_until_it_has_its_own(make_mesh, tmp_path):
    with closing(DdhcpPair(make_mesh(2), tmp_path, QUICK)) as pair:
        pair.start(*SERVERS)
        pair.settle()
        device = f"dev {layout.CLIENT_INTERFACE}"
        inside(1, f"ip address add fe80::aaaa/64 {device} nodad")
        for setting in ("accept_dad", "dad_transmits"):
            inside(0, f"echo 1 > /proc/sys/net/ipv6/conf/{layout.CLIENT_INTERFACE}/{setting}")
        inside(0, f"ip -6 address flush {device} scope link; ip address add fe80::aaaa/64 {device}")
        assert pair.run_until(lambda: "may be a clone" in str(pair.status(0)["problems"]), PATIENCE_S)
        assert "its own MAC address" in str(pair.status(0)["problems"])
        inside(0, f"ip address add fe80::bbbb/64 {device}")
        pair.lan.wait(pair.join(10), PATIENCE_S)
        assert pair.run_until(lambda: are_partners(list(pair.lan.mesh.nodes.values()), 10), PATIENCE_S)
        assert pair.duplicates() == []


@pytest.mark.repetition
def test_a_replaced_link_local_address_changes_nothing(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    with closing(DdhcpPair(make_mesh(2), tmp_path, QUICK)) as pair:
        pair.start(*SERVERS)
        pair.settle()
        pair.lan.wait(pair.join(10), PATIENCE_S)
        device = f"dev {layout.CLIENT_INTERFACE}"
        inside(0, f"ip -6 address flush {device} scope link; ip address add fe80::aaaa:1:2:3/64 {device} nodad")
        pair.lan.wait(pair.join(10), PATIENCE_S)
        assert pair.run_until(lambda: are_partners(list(pair.lan.mesh.nodes.values()), 20), PATIENCE_S)
        assert pair.duplicates() == []


@pytest.mark.slow
@pytest.mark.parametrize("has_key", [False, True])
def test_a_released_pair_replicates_throughout_an_upgrade(
    make_mesh: Callable[[int], Mesh], tmp_path: Path, has_key: bool
) -> None:
    sources = releases.extract(releases.LATEST, tmp_path)
    key = tmp_path / "key"
    key.write_text("a key for both of these nodes")
    key.chmod(0o600)
    with closing(DdhcpPair(make_mesh(2), tmp_path, QUICK + f'swarm.key-file = "{key}"' * has_key)) as pair:

        def add_replicated_leases() -> None:
            pair.lan.wait(pair.join(10), PATIENCE_S)
            nodes = list(pair.lan.mesh.nodes.values())
            assert pair.run_until(lambda: are_partners(nodes, len(pair.clients)), PATIENCE_S)

        pair.sources = dict.fromkeys(SERVERS, sources)
        pair.start(*SERVERS)
        pair.settle()
        add_replicated_leases()
        for server in SERVERS:
            assert pair.status(server)["version"] != __version__, "the released daemon is running"
            pair.stop(server)
            assert pair.rebind(pair.clients, PATIENCE_S) == pair.clients
            del pair.sources[server]
            pair.start(server)
            pair.settle()
            add_replicated_leases()
            wait_for_health(pair.lan.mesh.nodes.values())
        pair.power_off(0)
        assert pair.rebind(pair.clients, PATIENCE_S) == pair.clients
        assert pair.duplicates() == []
        assert not any("Traceback" in node.read_log() for node in pair.lan.mesh.nodes.values())
