"""A pair of servers with unrelated client networks, a real relay agent and real clients."""

import json
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path

import pytest

from ddhcp.testbed import layout
from ddhcp.testbed.nodes import enter_realm
from ddhcp.testbed.programs import REAL_PROGRAMS, UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.seeds import new_mac
from support.testbed.mesh import GRANTED, Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PATIENCE_S = 90
WEEK_S = 7 * 86400
# The Ethernet of each realm is one network. The servers run in realms 0 and 1, the relay in realm 2.
NETWORKS = list(map(IPv4Network, ("192.168.1.0/24", "10.20.0.0/24", "172.16.5.16/28", "100.64.7.0/24", "10.99.0.0/24")))
RELAYED, ADDED, ROUTER = 3, 4, 2
SETTINGS = """
dhcp.lease-time = "1w"
[[subnet]]
network = "192.168.1.0/24"
ranges = "192.168.1.100-192.168.1.199"
[[subnet]]
network = "100.64.7.0/24"
relays = "100.64.7.3"
routers = "100.64.7.3"
"""


def inside(mesh: Mesh, realm: int, script: str) -> None:
    subprocess.run(["sh", "-ec", script], preexec_fn=enter_realm(mesh.network.require_realm(realm)), check=True)


def plug(mesh: Mesh, machine: int, vlan: int) -> None:
    port, network = f"port{machine}-{vlan}", NETWORKS[vlan]
    far_end = f"name vlan{vlan} address {new_mac()} netns {layout.node_namespace(machine)}"
    script = f"ip link add {port} type veth peer {far_end}\n"
    subprocess.run(["sh", "-ec", f"{script}ip link set {port} master {layout.realm_bridge(vlan)} up"], check=True)
    own = f"{network[machine + 1]}/{network.prefixlen}"
    inside(mesh, machine, f"ip address add {own} dev vlan{vlan}; ip link set vlan{vlan} up")


def ctl(mesh: Mesh, server: int, command: str) -> dict:
    program = [str(Path(sys.executable).with_name("ddhcpctl")), "-C", str(mesh.nodes[server].socket), "--json", command]
    return json.loads(subprocess.run(program, capture_output=True, check=True).stdout)


@pytest.fixture
def site(make_mesh: Callable[[int], Mesh]) -> Iterator[Mesh]:
    mesh = make_mesh(len(NETWORKS))
    for machine, vlans in ((0, (0, 1, 2)), (1, (0, 1, 2)), (ROUTER, (0, 1, RELAYED))):
        inside(mesh, machine, f"ip link set {layout.CLIENT_INTERFACE} down")
        for vlan in vlans:
            plug(mesh, machine, vlan)
        inside(mesh, machine, "for each in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 > $each; done")
    inside(mesh, ROUTER, "echo 1 > /proc/sys/net/ipv4/ip_forward")
    command = ["dnsmasq", "-d", "-C", "/dev/null", "-p", "0"]
    command += [f"--dhcp-relay=100.64.7.3,192.168.1.{server}" for server in (1, 2)]
    with subprocess.Popen(command, preexec_fn=enter_realm(mesh.network.require_realm(ROUTER))) as relay:
        yield mesh
        relay.kill()


def join(mesh: Mesh, vlans: list[int]) -> dict[int, str]:
    clients = {mesh.join(vlan, REAL_PROGRAMS[vlan % len(REAL_PROGRAMS)]): vlan for vlan in vlans}
    bound = {client: mesh.wait_for_lease(client, PATIENCE_S) for client in clients}
    assert all(IPv4Address(bound[client]) in NETWORKS[vlan] for client, vlan in clients.items())
    return bound


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("dead", [0, 1])
def test_either_server_alone_serves_all_subnets(site: Mesh, tmp_path: Path, dead: int) -> None:
    file, timers = tmp_path / "site.toml", "dhcp.renewal-time = 10\ndhcp.rebinding-time = 12"
    file.write_text(f'client-interfaces = ["vlan0", "vlan1", "vlan2"]\n{timers}{SETTINGS}')
    for server in (0, 1):
        inside(site, server, "ip route add 100.64.7.0/24 via 192.168.1.3")
        site.start(server, "-F", str(file), "-t", "3")
    wait_until(lambda: all("learning-ended" in x.read_log() for x in site.nodes.values()), PATIENCE_S, "both servers")
    bound = join(site, [0, 1, 2, RELAYED])

    added = '[[subnet]]\nnetwork = "10.99.0.0/24"\nranges = "10.99.0.50-10.99.0.59"\n'
    file.write_text(file.read_text().replace('"vlan2"', '"vlan2", "vlan4"') + added)
    for server in (0, 1):
        assert ctl(site, server, "reload")["needs_restart"] == []
        plug(site, server, ADDED)  # the interface appears after the reload
    bound |= join(site, [ADDED])

    def is_shared() -> bool:
        rows = [row for server in (0, 1) for row in ctl(site, server, "subnets")["subnets"]]
        ready = [row for row in rows if row["used"] and row["free_here"] and len(row["servers"]) == 2]
        return len(ready) == 2 * len(NETWORKS)

    wait_until(is_shared, PATIENCE_S, "leases and free addresses of all subnets at both servers", poll_s=1)
    site.nodes[dead].stop(signal.SIGKILL)
    seen = {client: len(site.clients.events(client)) for client in bound}
    for client in bound:
        site.clients.notice_move(client)  # udhcpc ignores T1 and T2
    newcomers = join(site, list(range(len(NETWORKS))))
    for client, address in bound.items():
        event = site.wait_for_event(client, GRANTED, PATIENCE_S, since=seen[client])
        assert (event.address, event.lease_s) == (address, WEEK_S)
    assert not set(newcomers.values()) & set(bound.values())


@pytest.mark.repetition
def test_a_relay_with_an_asymmetric_route_and_a_static_host_behind_it(site: Mesh, tmp_path: Path) -> None:
    file = tmp_path / "site.toml"
    file.write_text(f'client-interfaces = ["vlan0"]{SETTINGS}ranges = "100.64.7.50-100.64.7.50"\n')
    inside(site, 0, "ip route add 100.64.7.0/24 via 10.20.0.3")
    inside(site, ROUTER, "ip address add 100.64.7.50/32 dev lo; echo 1 > /proc/sys/net/ipv4/conf/all/arp_ignore")
    server, client = site.start(0, "-F", str(file), "-L", "-t", "2"), site.join(RELAYED, UDHCPC)
    wait_until(lambda: "relay-elsewhere" in server.read_log(), PATIENCE_S, "the dropped relay")
    file.write_text(f'dhcp.relay-interfaces = ["vlan0"]\n{file.read_text()}')
    ctl(site, 0, "reload")
    wait_until(lambda: "address-in-use" in server.read_log(), PATIENCE_S, "the echo reply")
    file.write_text(file.read_text().replace("-100.64.7.50", "-100.64.7.51"))
    ctl(site, 0, "reload")
    assert site.wait_for_lease(client, PATIENCE_S) == "100.64.7.51"
