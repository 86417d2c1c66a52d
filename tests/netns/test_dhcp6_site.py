"""Daemons follow the prefix that a real router advertises, and serve many dual-stack interfaces."""

import json
import re
import resource
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from ipaddress import IPv6Address, IPv6Network
from pathlib import Path

import pytest

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import ask
from ddhcp.dhcp6 import Message
from ddhcp.dhcp6 import constants as c
from ddhcp.settings.schema import MAX_CLIENT_INTERFACES
from ddhcp.testbed.nodes import Node
from support.clients6 import PROGRAMS, Client, prefix_of
from support.daemons6 import PATIENCE_S, SERVERS, TIMERS, api, problems, wait
from support.ipv6_site import Site, mac, open_site
from support.testbed.mesh import Mesh

pytestmark = pytest.mark.slow

ROUTER = 2
OLD, NEW, LOCAL = (IPv6Network(each) for each in ("2001:db8:1::/64", "2001:db8:2::/64", "fd00:1::/64"))
VALID_S = 300  # of the prefixes, and shorter than the lease time


@pytest.fixture
def site(make_mesh: Callable[[int], Mesh], tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Site]:
    with open_site(make_mesh(request.param), tmp_path) as made:
        yield made


def ctl(node: Node, *arguments: str) -> str:
    command = [str(Path(sys.executable).with_name("ddhcpctl")), "-C", str(node.socket), *arguments]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def advertise(site: Site, preferred_s: dict[IPv6Network, int]) -> Path:
    prefixes = "".join(
        f"prefix {network} {{ AdvValidLifetime {VALID_S}; AdvPreferredLifetime {seconds}; }};"
        for network, seconds in preferred_s.items()
    )
    return site.advertise(ROUTER, 0, f"AdvManagedFlag on; MinRtrAdvInterval 3; MaxRtrAdvInterval 4; {prefixes}")


def leased(client: Client, *networks: IPv6Network) -> list[str] | None:
    """Return the preferred addresses of a client, if it has just one in each of these networks."""
    held = sorted((each for each in client.held()[0] if each.preferred_s), key=lambda each: each.address)
    assert all(each.valid_s <= VALID_S for each in held)
    is_right = len(held) == len(networks) and all(
        IPv6Address(x.address) in y for x, y in zip(held, networks, strict=True)
    )
    return [each.address for each in held] if is_right else None


def names(path: Path) -> set[str]:
    return set(re.findall(r"^(\S+)\s+printer", path.read_text(), re.MULTILINE)) if path.exists() else set()


@pytest.mark.repetition
@pytest.mark.parametrize("site", [6], indirect=True)
def test_real_clients_follow_a_prefix_change_while_one_server_is_dead(site: Site, tmp_path: Path) -> None:
    """The subnet is in the shared configuration. The second server's interface has another name."""
    key, shared = tmp_path / "key", tmp_path / "shared.toml"
    key.write_text("5a" * 32)
    key.chmod(0o600)
    shared.write_text(
        f'{TIMERS}[[subnet]]\nnetwork = "::/64"\ninterface = "lan0"\n'
        f'[[reservation]]\nmac = "{mac(3)}"\naddress = "::9"\nhostname = "printer"\n'
    )

    def start(server: int) -> Node:
        file, own = tmp_path / f"{server}.toml", '[[subnet]]\nnetwork = "::/64"\ninterface = "eth7"\n' * server
        interfaces = json.dumps(["eth7" if server else "lan0"])
        file.write_text(
            f'client-interfaces = {interfaces}\nipv6-only-interfaces = {interfaces}\nswarm.key-file = "{key}"\n'
            f'names.file = "{tmp_path}/hosts{server}"\nswarm.may-differ = ["subnet ::/64"]\n{own}'
        )
        return site.mesh.start(server, "-F", str(file), "-t", "2", "--store", str(tmp_path / f"{server}.sqlite"))

    for machine in (*SERVERS, ROUTER):
        site.plug(machine)
    site.run(1, "ip link set lan0 down; ip link set lan0 name eth7; ip link set eth7 up")
    site.run(ROUTER, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
    nodes = [start(server) for server in SERVERS]
    wait(lambda: all("peer-up" in node.read_log() for node in nodes), "both servers")
    ctl(nodes[0], "config", "apply", str(shared))
    wait(lambda: "dhcp6-link-down" in problems(nodes[0]), "the warning that there is no prefix")
    router = advertise(site, {OLD: 200, LOCAL: 200})
    wait(lambda: all(len(api(node, "subnets")["subnets6"]) == 2 for node in nodes), "the prefixes at both servers")
    for machine in (3, 4, 5):  # their only addresses are to be leased ones
        site.run(machine, "echo 0 > /proc/sys/net/ipv6/conf/default/accept_ra")
    clients = [Client(site, machine, 0, program, is_router=False) for machine, program in enumerate(PROGRAMS, 3)]
    wait(lambda: all(leased(client, OLD, LOCAL) for client in clients), "an address in each prefix")
    before = [leased(client, OLD, LOCAL) or [] for client in clients]
    assert before[0] == [str(OLD[9]), str(LOCAL[9])]
    wait(lambda: problems(nodes[0]) <= {"subnet-not-redundant"}, "the end of the warnings")

    nodes[0].stop(signal.SIGKILL)
    site.stop(router)
    advertise(site, {OLD: 0, NEW: 200, LOCAL: 200})
    wait(lambda: all(leased(client, NEW, LOCAL) for client in clients), "addresses in the new prefix")
    after = [leased(client, NEW, LOCAL) or [] for client in clients]
    assert after[0][0] == str(NEW[9])
    assert [each[1] for each in after] == [each[1] for each in before]
    for client, (old, _) in zip(clients, before, strict=True):
        assert [each.preferred_s for each in client.held()[0] if each.address == old] == [0], "connections go on"
    wait(lambda: names(tmp_path / "hosts1") == set(after[0]), "the names")
    assert [each["network"] for each in api(nodes[1], "subnets")["subnets6"]] == [str(NEW), str(LOCAL)]
    assert "own-address" not in problems(nodes[1])

    nodes[0] = start(0)
    wait(lambda: nodes[0].is_responding() and not problems(nodes[1]) - {"subnet-not-redundant"}, "the return")
    nodes[1].stop(signal.SIGKILL)

    def are_renewed() -> bool:
        granted = re.findall(r"dhcp6-lease-granted address=(\S+)", nodes[0].read_log().rpartition(" started ")[2])
        return {address for each in after for address in each} <= set(granted)

    wait(are_renewed, "renewals at the server that was dead")
    assert [leased(client, NEW, LOCAL) for client in clients] == after
    assert not any("internal-error" in node.read_log() for node in nodes)


@pytest.mark.repetition
@pytest.mark.parametrize("site", [6], indirect=True)
def test_real_routers_follow_with_their_delegated_prefixes_while_one_server_is_dead(site: Site, tmp_path: Path) -> None:
    file = tmp_path / "ddhcp.toml"
    file.write_text(
        f'client-interfaces = ["lan0"]\n{TIMERS}[[subnet]]\nnetwork = "::/64"\ninterface = "lan0"\n'
        'prefix-pools = [{ prefix = "::/56", length = 60 }]\n'
    )
    for machine in (*SERVERS, ROUTER):
        site.plug(machine)
    site.run(ROUTER, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
    provider = advertise(site, {OLD: 200})
    nodes = [site.mesh.start(x, "-F", str(file), "-t", "2", "--store", str(tmp_path / f"{x}.sqlite")) for x in SERVERS]
    wait(lambda: all("peer-up" in node.read_log() for node in nodes), "both servers")
    wait(lambda: all(api(node, "subnets")["subnets6"] for node in nodes), "the prefix at both servers")
    routers = [Client(site, machine, 0, program) for machine, program in enumerate(PROGRAMS, 3)]

    def are_numbered_beside(link: IPv6Network) -> bool:
        """Whether each router prefers just one prefix, its own, from the provider's present /56."""
        held = [{prefix_of(x.address, 60) for x in router.held()[1] if x.preferred_s} for router in routers]
        usable = set(map(str, link.supernet(8).subnets(4))) - {prefix_of(str(link[0]), 60)}
        return all(len(each) == 1 for each in held) and len(usable & set().union(*held)) == len(routers)

    wait(lambda: are_numbered_beside(OLD), "delegations from the first prefix")
    nodes[0].stop(signal.SIGKILL)
    site.stop(provider)
    advertise(site, {OLD: 0, NEW: 200})
    wait(lambda: are_numbered_beside(NEW), "delegations from the new prefix, and the old ones deprecated")
    assert all(each.valid_s <= VALID_S for router in routers for each in router.held()[1])
    assert "prefix-pool-lost" not in problems(nodes[1])
    assert "internal-error" not in nodes[1].read_log()


@pytest.mark.repetition
@pytest.mark.parametrize("site", [3], indirect=True)
def test_a_registered_address_is_listed_also_after_a_restart_and_stays_in_the_history(
    site: Site, tmp_path: Path
) -> None:
    own, file = "2001:db8:1:0:a:b:c:d", tmp_path / "ddhcp.toml"
    file.write_text(
        'client-interfaces = ["lan0"]\nstore.history = "1d"\n[[subnet]]\nnetwork = "::/64"\nreservations-only = true\n'
    )
    for machine, address in enumerate(("2001:db8:1::1", own)):
        site.plug(machine, 0, f"{address}/64")
        site.wait_for_link(machine)
    arguments = ("-F", str(file), "-t", "2", "--store", str(tmp_path / "leases.sqlite"))
    node = site.mesh.start(0, *arguments)

    def register(valid_s: int, own: str = own) -> bool:
        value = IPv6Address(own).packed + valid_s.to_bytes(4, "big") * 2
        options = {c.OPT_CLIENT_ID: b"\0\2phone-1", c.OPT_IA_ADDRESS: value, c.OPT_CLIENT_FQDN: b"\1\5phone"}
        with site.udp(1, own, c.CLIENT_PORT) as sock:
            sock.settimeout(1)
            sock.sendto(Message(c.ADDR_REG_INFORM, 7, options).encode(), ("ff02::1:2", 547, 0, site.index(1)))
            try:
                return Message.decode(sock.recv(1500)).options[c.OPT_IA_ADDRESS] == value
            except TimeoutError:
                return False

    def rows() -> list[tuple[str, str, str]]:
        return [(x["address"], x["mac"], x["hostname"]) for x in json.loads(ctl(node, "leases", "--json"))["clients6"]]

    wait(lambda: register(600), "the reply")
    assert rows() == [(own, mac(1), "phone")]
    assert node.stop() == 0
    node = site.mesh.start(0, *arguments)
    wait(node.is_responding, "the restart")
    assert rows() == [(own, mac(1), "phone")]
    assert "has made this address itself" in " ".join(ctl(node, "explain", own).split())
    wait(lambda: register(0), "the reply")
    assert rows() == []
    wait(lambda: "phone" in ctl(node, "history", own), "the history")

    site.run(0, "echo 0 > /proc/sys/net/ipv6/conf/lan0/accept_ra")
    site.run(1, f"ip address add {LOCAL[9]}/64 dev lan0 nodad")
    assert not register(600, str(LOCAL[9]))
    site.plug(ROUTER)
    advertise(site, {LOCAL: 200})
    wait(lambda: register(600, str(LOCAL[9])), "the reply in a prefix to which the server has no route")
    assert "internal-error" not in node.read_log()


@pytest.mark.repetition
@pytest.mark.parametrize("site", [1], indirect=True)
def test_all_allowed_interfaces_are_served_in_both_families_within_the_limits_of_the_unit(
    site: Site, tmp_path: Path
) -> None:
    unit = (Path(__file__).parents[2] / "packaging/systemd/ddhcp@.service").read_text()
    files, memory_mb = (
        int(re.findall(rf"^{key}=(\d+)", unit, re.MULTILINE)[0]) for key in ("LimitNOFILE", "MemoryMax")
    )
    numbers, file = range(MAX_CLIENT_INTERFACES), tmp_path / "ddhcp.toml"
    (tmp_path / "links").write_text("".join(
        f"link add v{n} up type veth peer name c{n}\nlink set c{n} addrgenmode none\nlink set c{n} up\n"
        f"address add 10.1.{n}.1/24 dev v{n}\naddress add 2001:db8:{n + 1:x}::1/64 dev v{n} nodad\n" for n in numbers
    ))  # fmt: skip
    site.run(0, f"echo 0 > /proc/sys/net/ipv6/conf/default/accept_dad; ip -batch {tmp_path}/links")
    subnets = "".join(f'[[subnet]]\nnetwork = "{each}"\n' for each in ("::/64", *(f"10.1.{n}.0/24" for n in numbers)))
    file.write_text(f"client-interfaces = {json.dumps([f'v{n}' for n in numbers])}\n{subnets}")
    limit = f"import resource; resource.setrlimit({resource.RLIMIT_NOFILE}, (1024, {files}))"
    node = site.mesh.start(0, "-F", str(file), "-t", "2", "--store", "memory", setup=limit)
    wait(lambda: "router-advertisement-missing" in node.read_log(), "the time at which most sockets are open")
    request = Request(Command.JSON, arguments={"command": "status"})
    status = json.loads(b"".join(ask(node.socket, request, timeout_s=PATIENCE_S)))  # closing a socket blocks briefly
    assert len(status["ipv6"]["interfaces"]) == status["ipv6"]["subnets"] == len(numbers)
    assert not {"client-link-down", "dhcp6-link-down"} & {each["name"] for each in status["problems"]}
    assert "Too many open files" not in node.read_log()
    peak_kb = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0]
    assert int(peak_kb) < memory_mb * 1024 // 2
