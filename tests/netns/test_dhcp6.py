"""Daemons that serve DHCPv6 to real clients, on the link and behind real relay agents."""

import re
import select
import signal
import sqlite3
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from ipaddress import IPv6Address, IPv6Network
from pathlib import Path

import pytest

from ddhcp.core.ipv6.binding import read_binding
from ddhcp.daemon.links.dhcp6.route_table import METRIC, PROTOCOL
from ddhcp.testbed.nodes import MAIN, Node, enter_realm
from ddhcp.testbed.waiting import wait_until
from support import releases
from support.clients6 import PROGRAMS, Client, prefix_of
from support.daemons6 import PATIENCE_S, SERVERS, TIMERS, api, problems, wait
from support.ipv6_site import Site, link_local, mac, open_site
from support.readable_modules import readable_modules
from support.testbed.mesh import Mesh

pytestmark = pytest.mark.slow

ROUTER = 2
ROUTING = 'client-interfaces = ["lan0"]\ndhcp.route-prefixes = true\n'


def subnet(number: int) -> str:
    pools = f'[{{ prefix = "2001:db8:{number}000::/40", length = 56 }}]'
    return f'[[subnet]]\nnetwork = "2001:db8:{number}::/64"\nprefix-pools = {pools}\n'


def bound(client: Client) -> tuple[str, str]:
    addresses = wait_until(client.addresses, PATIENCE_S, f"an address and a prefix for {client}", poll_s=0.5)
    assert addresses is not None
    return addresses


@pytest.fixture
def site(make_mesh: Callable[[int], Mesh], tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Site]:
    with open_site(make_mesh(request.param), tmp_path) as made:
        yield made


def start_relays(site: Site, dnsmasq: int) -> None:
    """ISC's relay agent sends link 1's messages to All_DHCP_Servers, and dnsmasq those of link 2 to each server."""
    for link, machine in ((1, ROUTER), (2, dnsmasq)):
        site.plug(machine, 0, f"2001:db8:1::{machine + 1:x}/64")
        site.plug(machine, link, f"2001:db8:{link + 1}::1/64")
        site.run(machine, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
        site.wait_for_link(machine)
        site.wait_for_link(machine, link)
        for server in SERVERS:
            site.run(server, f"ip route add 2001:db8:{link + 1}::/64 via 2001:db8:1::{machine + 1:x}")
    site.start(ROUTER, "exec dhcrelay -6 -d --no-pid -I -l lan1 -u lan0")
    relays = " ".join(f"--dhcp-relay=2001:db8:3::1,2001:db8:1::{server + 1}" for server in SERVERS)
    site.start(dnsmasq, f"exec dnsmasq -d -C /dev/null -p 0 {relays}")


def wait_for_renewals(clients: dict[Client, tuple[str, str]], since: float) -> None:
    """Wait until each client has extended both leases after ``since``, and see that it keeps them meanwhile."""

    def ends() -> list[float]:
        found = []
        for client, addresses in clients.items():
            held = [each for kind in client.held() for each in kind]
            assert tuple(each.address for each in held) == addresses, client
            found += [time.monotonic() - since + each.valid_s for each in held]
        return found

    seen, renewed = ends(), set[int]()

    def are_renewed() -> bool:
        renewed.update(n for n, (first, end) in enumerate(zip(seen, ends(), strict=True)) if abs(end - first) > 3)
        return len(renewed) == len(seen)

    wait(are_renewed, "renewals")


def reaches(site: Site, client: Client, address: str) -> bool:
    with site.udp(client.machine, address) as receiver, site.udp(ROUTER) as sender:
        sender.sendto(b"hello", receiver.getsockname())
        return bool(select.select([receiver], [], [], 0.5)[0])


@pytest.mark.parametrize("site", [11], indirect=True)
def test_clients_keep_their_leases_and_routes_through_the_death_of_either_server(site: Site, tmp_path: Path) -> None:
    """The servers have no IPv4 address."""
    dnsmasq, behind_dnsmasq = 9, 10
    file = tmp_path / "pair.toml"
    file.write_text(
        f"{ROUTING}{TIMERS}{subnet(1)}{subnet(2)}{subnet(3)}"
        f'[[reservation]]\nmac = "{mac(3)}"\naddress = "2001:db8:1::17"\nprefix = "2001:db8:f100::/56"\n'
        f'[[reservation]]\nmac = "{mac(behind_dnsmasq, 2)}"\n'
        'address = "2001:db8:3::17"\nprefix = "2001:db8:f300::/56"\n'
    )

    def start(server: int) -> Node:
        return site.mesh.start(server, "-F", str(file), "-t", "2", "--store", str(tmp_path / f"{server}.sqlite"))

    for server in SERVERS:
        site.plug(server, 0, f"2001:db8:1::{server + 1}/64")
        site.run(server, "cd /proc/sys/net; echo 1 > ipv6/conf/all/forwarding; ip -4 address flush dev client0")
    nodes = [start(server) for server in SERVERS]
    start_relays(site, dnsmasq)
    site.advertise(ROUTER, 0)
    wait(lambda: all("learning-ended" in node.read_log() for node in nodes), "both servers")
    places = [(link, program) for link in (0, 1) for program in PROGRAMS] + [(2, "dhclient")]
    started = [Client(site, at, *place) for at, place in zip((*range(3, 9), behind_dnsmasq), places, strict=True)]
    clients = {client: bound(client) for client in started}
    assert clients[started[0]] == ("2001:db8:1::17", "2001:db8:f100::1")
    assert clients[started[-1]] == ("2001:db8:3::17", "2001:db8:f300::1")
    assert all(IPv6Address(x) in IPv6Network(f"2001:db8:{c.link + 1}::/64") for c, (x, _) in clients.items())
    relays = {1: f"2001:db8:1::{ROUTER + 1}", 2: f"2001:db8:1::{dnsmasq + 1:x}"}
    routes = {prefix_of(x): (relays.get(c.link, link_local(c.machine)), "lan0") for c, (_, x) in clients.items()}
    assert len(routes) == len({address for address, _ in clients.values()}) == len(clients)

    for dead, survivor in (SERVERS, SERVERS[::-1]):
        wait(lambda: all(site.routes(server, PROTOCOL) == routes for server in SERVERS), "the routes at both servers")
        wait(lambda: all(node.is_responding() and not problems(node) for node in nodes), "health")
        nodes[dead].stop(signal.SIGKILL)
        site.run(dead, "ip link set lan0 down")
        wait_for_renewals(clients, time.monotonic())
        assert site.routes(survivor, PROTOCOL) == routes
        site.run(ROUTER, f"ip -6 route flush cache; ip route replace 2001:db8::/32 via {link_local(survivor)} dev lan0")
        for client in started[:3]:
            wait(lambda client=client: reaches(site, client, clients[client][1]), f"traffic to {client}")
        if dead == SERVERS[0]:
            nodes[dead] = start(dead)  # before its interface is up
            script = "".join(f"; ip route add 2001:db8:{link + 1}::/64 via {relay}" for link, relay in relays.items())
            site.run(dead, f"ip link set lan0 up{script}")
    assert not any("internal-error" in node.read_log() for node in nodes)


@pytest.mark.parametrize("site", [7], indirect=True)
def test_a_released_pair_keeps_its_clients_through_a_rolling_upgrade(site: Site, tmp_path: Path) -> None:
    sources = releases.extract(releases.LATEST, tmp_path)
    file = tmp_path / "pair.toml"
    file.write_text(f'client-interfaces = ["lan0"]\n{TIMERS}{subnet(1)}')

    def start(server: int, environment: dict[str, str] | None = None) -> Node:
        store = str(tmp_path / f"{server}.sqlite")
        return site.mesh.start(server, "-F", str(file), "-t", "2", "--store", store, environment=environment)

    def stored(server: int) -> set[str]:
        with closing(sqlite3.connect(tmp_path / f"{server}.sqlite")) as db:
            rows = db.execute("select relay_info from lease where state = 'leased'")
            return {read_binding(b"", relay_info).text for (relay_info,) in rows}

    def add_replicated_clients(*machines: int) -> None:
        started = [Client(site, machine, 0, list(PROGRAMS)[machine % len(PROGRAMS)]) for machine in machines]
        clients.update({client: bound(client) for client in started})
        held = {text for address, routed in clients.values() for text in (address, prefix_of(routed))}
        assert len(held) == 2 * len(clients)
        wait(lambda: all(stored(server) >= held for server in SERVERS), "all leases in both stores")

    for server in SERVERS:
        site.plug(server, 0, f"2001:db8:1::{server + 1}/64")
    nodes = [start(server, {"PYTHONPATH": str(sources)}) for server in SERVERS]
    site.plug(ROUTER, 0, "2001:db8:1::3/64")
    site.advertise(ROUTER, 0)
    wait(lambda: all("learning-ended" in node.read_log() for node in nodes), "both servers")
    clients: dict[Client, tuple[str, str]] = {}
    add_replicated_clients(3, 4)
    for server in SERVERS:
        assert api(nodes[server], "status")["version"] == releases.LATEST, "the released daemon is running"
        nodes[server].stop()
        nodes[server] = start(server)
        wait(lambda: all(node.is_responding() and not problems(node) for node in nodes), "health")
        add_replicated_clients(5 + server)
        wait_for_renewals(clients, time.monotonic())
    nodes[0].stop(signal.SIGKILL)
    wait_for_renewals(clients, time.monotonic())
    assert not any("internal-error" in node.read_log() for node in nodes)


DHCP4_TAPS = 1  # DHCPv4 has a socket for all frames too, to see repeaters


def dhcp6_sockets(site: Site, machine: int) -> int:
    """Count the sockets on port 547, for ICMPv6, and for all frames."""
    tables = site.run(machine, "cat /proc/net/udp6 /proc/net/raw6 /proc/net/packet")
    return len(re.findall(r"^ *\d+: 0{32}:(?:0223|003A) |^\w+ +\d+ +\d +0003 ", tables, re.MULTILINE))


def capabilities(node: Node) -> int:
    return int(Path(f"/proc/{node.process.pid}/status").read_text().partition("CapEff:")[2].split()[0], 16)


@pytest.mark.repetition
@pytest.mark.parametrize("site", [4], indirect=True)
def test_an_unprivileged_daemon_follows_a_prefix_that_comes_changes_and_goes(site: Site, tmp_path: Path) -> None:
    place = Path("/run/ddhcp-prefix")
    file = Path("/run/ddhcp-prefix.toml")
    file.write_text(ROUTING + TIMERS)
    file.chmod(0o644)
    site.plug(0, 0, "10.1.0.1/24")
    site.run(0, f"ip route add 2001:db8:7000::/56 via fe80::7 dev lan0 proto {PROTOCOL} metric {METRIC}")
    arguments = ("--user", "nobody", "--store", f"{place}/state/leases.sqlite", "-C", f"{place}/run/ddhcp.sock")
    node = site.mesh.start(0, "-F", str(file), "-L", "-t", "2", *arguments, environment=readable_modules())
    node.socket = place / "run" / "ddhcp.sock"
    wait(node.is_responding, "the daemon")
    assert capabilities(node) == 1 << 10 | 1 << 12 | 1 << 13
    wait(lambda: not site.routes(0, PROTOCOL), "the end of a stale route")
    assert dhcp6_sockets(site, 0) == DHCP4_TAPS

    def edit(subnets: str) -> None:
        file.write_text(ROUTING + TIMERS + subnets)
        assert api(node, "reload")["needs_restart"] == []

    site.run(0, "ip address add 2001:db8:1::1/64 dev lan0")
    edit(subnet(1))
    clients = [Client(site, machine, 0, program) for machine, program in enumerate(PROGRAMS, 1)]

    def have_leases_of(number: int) -> bool:
        """dhclient leaves it to its script to remove an address."""
        networks = IPv6Network(f"2001:db8:{number}::/64"), IPv6Network(f"2001:db8:{number}000::/40")
        routes = {}
        for client in clients:
            for kind, network in zip(client.held(), networks, strict=True):
                preferred = [each.address for each in kind if each.preferred_s]
                new = [each for each in preferred if IPv6Address(each) in network]
                if len(new) != 1 or (preferred != new and client.program != "dhclient"):
                    return False
            routes[prefix_of(new[0])] = (link_local(client.machine), "lan0")
        return site.routes(0, PROTOCOL) == routes

    wait(lambda: have_leases_of(1), "the first prefix")
    site.run(0, "ip address add 2001:db8:2::1/64 dev lan0; ip address del 2001:db8:1::1/64 dev lan0")
    edit(subnet(2))
    wait(lambda: have_leases_of(2), "the second prefix")
    wait(lambda: "no-router-advertisement" in problems(node), "the warning")

    site.stop(clients[0].home)
    site.run(1, f"cd {clients[0].home}; dhclient -6 -N -P -r -cf /dev/null -sf /bin/true -lf leases --no-pid lan0")
    wait(lambda: len(site.routes(0, PROTOCOL)) == len(clients) - 1, "the end of a released prefix's route")
    assert dhcp6_sockets(site, 0) == DHCP4_TAPS + 4
    edit("")
    wait(lambda: dhcp6_sockets(site, 0) == DHCP4_TAPS, "the end of the DHCPv6 sockets")
    assert "no-router-advertisement" not in problems(node)
    assert "internal-error" not in node.read_log()


@pytest.mark.repetition
@pytest.mark.parametrize("site", [3], indirect=True)
def test_a_server_without_ipv6_subnets_loads_no_dhcpv6_until_a_peer_shares_one(site: Site, tmp_path: Path) -> None:
    key, file = tmp_path / "key", tmp_path / "ddhcp.toml"
    key.write_text("5a" * 32)
    key.chmod(0o600)
    file.write_text('client-interfaces = ["lan0"]\nipv6-only-interfaces = ["lan0"]\n')
    report = "import atexit, sys; atexit.register(lambda: print('modules', *sys.modules))"
    arguments = ("-F", str(file), "--key-file", str(key), "-t", "2", "--store", "memory")
    for server in SERVERS:
        site.plug(server, 0, f"2001:db8:1::{server + 1}/64")
    first = site.mesh.start(0, *arguments, setup=report)
    wait(first.is_responding, "the daemon")
    assert (dhcp6_sockets(site, 0), first.stop()) == (0, 0)
    assert "ddhcp.daemon.loop" in first.read_log()
    assert not re.findall(r"ddhcp\S*\.(?:dhcp6|slot_plan)\b", first.read_log())

    first, second = (site.mesh.start(server, *arguments) for server in SERVERS)
    wait(lambda: all("peer-up" in node.read_log() for node in (first, second)), "both servers")
    (tmp_path / "shared.toml").write_text(subnet(1))
    ctl = [str(Path(sys.executable).with_name("ddhcpctl")), "-C", str(first.socket)]
    subprocess.run([*ctl, "config", "apply", str(tmp_path / "shared.toml")], check=True)
    wait(lambda: "dhcp6-link-up" in second.read_log(), "DHCPv6 at the peer")
    bound(Client(site, 2, 0, "dhclient"))
    site.run(1, "echo 1 > /proc/sys/net/ipv6/conf/lan0/disable_ipv6")
    wait(lambda: "dhcp6-link-down" in problems(second), "the problem")
    assert "client-link-down" not in problems(second)


@pytest.mark.repetition
@pytest.mark.parametrize("site", [2], indirect=True)
def test_a_server_without_ipv4_waits_for_its_shared_subnet_and_restarts_with_it(site: Site, tmp_path: Path) -> None:
    key, file = tmp_path / "key", tmp_path / "ddhcp.toml"
    key.write_text("5a" * 32)
    key.chmod(0o600)
    file.write_text(f'client-interfaces = ["lan0"]\nswarm.key-file = "{key}"\nswarm.wait-for-policy = true\n')
    site.plug(0, 0, "2001:db8:1::1/64")
    site.wait_for_link(0)
    arguments = ("-F", str(file), "-t", "2", "--store", str(tmp_path / "leases.sqlite"))
    node = site.mesh.start(0, *arguments)
    wait(lambda: node.is_responding() and "policy-missing" in problems(node), "the wait for the policy")
    assert "pool=none" in node.read_log()
    (tmp_path / "shared.toml").write_text(subnet(1))
    ctl = [str(Path(sys.executable).with_name("ddhcpctl")), "-C", str(node.socket)]
    subprocess.run([*ctl, "config", "apply", str(tmp_path / "shared.toml")], check=True)
    wait(lambda: "dhcp6-link-up" in node.read_log(), "DHCPv6")
    wait(lambda: not {"policy-missing", "client-link-down"} & problems(node), "the end of the wait")
    assert node.stop() == 0
    node = site.mesh.start(0, *arguments)
    bound(Client(site, 1, 0, "dhclient"))
    assert "pool=2001:db8:1::/64" in node.read_log()


@pytest.mark.repetition
@pytest.mark.parametrize("site", [1], indirect=True)
def test_what_prevents_the_start_is_said_in_one_line(site: Site, tmp_path: Path) -> None:
    file = tmp_path / "ddhcp.toml"
    file.write_text(ROUTING + subnet(1))
    site.plug(0, 0, "2001:db8:1::1/64")
    site.wait_for_link(0)
    command = [sys.executable, "-c", MAIN, "-F", str(file), "--store", "memory", "-C", str(tmp_path / "socket")]

    def error(*wrapper: str) -> str:
        enter = enter_realm(site.namespace(0))
        done = subprocess.run(
            [*wrapper, *command], preexec_fn=enter, capture_output=True, text=True, timeout=PATIENCE_S
        )
        assert (done.returncode, done.stderr.count("\n")) == (2, 1)
        return done.stderr

    assert "route-prefixes needs the capability CAP_NET_ADMIN" in error("setpriv", "--bounding-set", "-net_admin")
    with closing(site.udp(0, port=547)):
        assert "lan0: UDP port 547 is taken" in error()
