"""Clients resolve each other through a failover pair, directly and by the manual's forwarding rules."""

import random
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

import pytest

from ddhcp.core.pool import dotted
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.name_servers import PATIENCE_S, NameServer, is_serving
from support.testbed.mesh import GRANTED, Mesh
from support.testbed.pair import SERVERS, DdhcpPair
from support.testbed.rewiring import Rewiring

pytestmark = [pytest.mark.netns, pytest.mark.slow]

MANUAL = (Path(__file__).parents[2] / "docs/how-to/names.md").read_text()
ADDRESSES = {"dnsmasq": "10.0.15.51", "unbound": "10.0.15.52", "BIND": "10.0.15.53"}


def rule_in_manual(resolver: str) -> str:
    return re.findall(rf"### Forward from {resolver}\n.*?```text\n(.*?)```", MANUAL, re.DOTALL)[0]


def resolver_command(resolver: str, directory: Path) -> list[str]:
    """Configure a resolver with the manual's rule, and with the protections that distributions turn on."""
    rule = rule_in_manual(resolver).replace("10.0.0.3", "10.0.0.1")
    address, path = ADDRESSES[resolver], directory / f"{resolver}.conf"
    if resolver == "dnsmasq":
        path.write_text(
            f"listen-address={address}\nbind-interfaces\nno-resolv\nno-hosts\nbogus-priv\nstop-dns-rebind\n{rule}"
        )
        return ["dnsmasq", "-d", "-C", str(path)]
    if resolver == "unbound":
        path.write_text(
            f'server:\n username: ""\n chroot: ""\n pidfile: ""\n directory: "{directory}"\n interface: {address}\n'
            " use-syslog: no\n access-control: 10.0.0.0/8 allow\n private-address: 10.0.0.0/8\n"
            f' trust-anchor: ". DS 1 8 2 {"0" * 64}"\n{rule}'
        )
        return ["unbound", "-d", "-c", str(path)]
    options, zones = rule.split("// beside")
    path.write_text(
        f'controls {{ }};\noptions {{ directory "{directory}"; pid-file none; session-keyfile none;\n'
        f"listen-on {{ {address}; }}; listen-on-v6 {{ none; }}; dnssec-validation auto;\n{options}}};\n//{zones}"
    )
    return ["named", "-g", "-n", "1", "-c", str(path)]


class RenamedClient(DhcpClient):
    """Sends ``name`` as its host name."""

    name = b"before"

    def extra_options(self) -> dict[int, bytes]:
        return {12: self.name}


class Site:
    """A pair that answers DNS, and real DHCP clients."""

    def __init__(self, pair: DdhcpPair) -> None:
        self.pair = pair
        self.mesh = pair.lan.mesh

    def configure(self, server: int) -> None:
        listen = ("0.0.0.0", self.pair.lan.addresses[1])[server]
        self.pair.settings = (
            f'name = "server{server}"\nnames.domain = "home.example"\nnames.listen = "{listen}:1053"\n'
            f'names.file = "{self.pair.directory}/hosts{server}"\n'
        )

    def start(self, *servers: int) -> None:
        for server in servers:
            self.configure(server)
            self.pair.start(server)

    def join(self, name: str) -> tuple[int, str]:
        """Start a client; return its number and its address."""
        named = replace(UDHCPC, command=lambda *where: [*UDHCPC.command(*where), "-x", f"hostname:{name}"])
        client = self.mesh.join(0, named)
        return client, self.mesh.wait_for_lease(client, PATIENCE_S)

    def dig(self, client: int, server: str, *question: str) -> list[str]:
        """Ask from a client's machine, with a stub resolver's retries: unbound backs off from a dead forwarder."""
        with kernel.entered(self.mesh.clients.namespace(client)):
            command = ["dig", "+short", "+tries=3", "+time=5", f"@{server}", *question]
            lines = subprocess.run(command, capture_output=True, text=True, check=False).stdout.splitlines()
        return [line for line in lines if not line.startswith(";; communications error")]  # not the final failure

    def await_answers(self, client: int, question: str, expected: list[str]) -> None:
        """Wait until each running server gives the expected answer."""

        def agree() -> bool:
            servers = (self.pair.lan.addresses[server] for server in self.pair.processes)
            return all(self.dig(client, server, "-p", "1053", *question.split()) == expected for server in servers)

        wait_until(agree, PATIENCE_S, f"{question}: {expected}", 0.3)


@pytest.fixture
def site(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> Iterator[Site]:
    with closing(DdhcpPair(make_mesh(2), tmp_path)) as pair:
        with Rewiring() as netlink:
            for address in ADDRESSES.values():
                netlink.add_address(netlink.links()[layout.realm_bridge(0)].index, address, layout.PREFIX_LEN)
        site = Site(pair)
        site.start(*SERVERS)
        pair.settle()
        yield site


def test_names_resolve_through_each_resolver_whichever_server_dies(site: Site, tmp_path: Path) -> None:
    with ExitStack() as stack:
        for resolver, address in ADDRESSES.items():
            process = subprocess.Popen(resolver_command(resolver, tmp_path), preexec_fn=kernel.die_with_parent)
            stack.enter_context(process)
            stack.callback(process.terminate)
            wait_until(lambda at=address: is_serving(at, "version.bind", "TXT", "CH"), PATIENCE_S, resolver, 0.2)
        # Each round asks for another host, so that no answer comes from a cache.
        hosts = {name: site.join(name) for name in ("asker", "first", "second", "third")}
        asker = hosts["asker"][0]
        for name, (_, address) in hosts.items():
            site.await_answers(asker, f"{name}.home.example", [address])
        site.await_answers(asker, "server0.home.example server1.home.example", site.pair.lan.addresses)

        def check(name: str) -> None:
            address, fqdn = hosts[name][1], f"{name}.home.example"
            answers = {resolver: site.dig(asker, at, fqdn, "-x", address) for resolver, at in ADDRESSES.items()}
            assert answers == {resolver: [address, f"{fqdn}."] for resolver in ADDRESSES}

        check("first")
        granter = site.pair.lan.addresses.index(site.mesh.wait_for_event(hosts["second"][0], GRANTED, 1).server or "")
        site.pair.power_off(granter)
        check("second")
        site.start(granter)
        site.await_answers(asker, "third.home.example", [hosts["third"][1]])
        site.pair.power_off(1 - granter)
        check("third")


@pytest.mark.repetition
def test_a_name_stays_while_its_holder_answers_and_then_moves(site: Site) -> None:
    cable, first = site.join("laptop")
    site.await_answers(cable, "laptop.home.example", [first])
    radio, second = site.join("Laptop")
    nodes = site.mesh.nodes.values()
    wait_until(lambda: all("name-refused" in node.read_log() for node in nodes), PATIENCE_S, "the refusal", 0.3)
    site.await_answers(radio, "laptop.home.example", [first])
    explained = Daemon(site.mesh.nodes[0].socket).ask("explain", subject=second)
    assert explained["dns"] == f"It has no DNS name: laptop.home.example belongs to {first}."
    site.mesh.clients.remove(cable)
    site.await_answers(radio, f"laptop.home.example -x {first} -x {second}", [second, "laptop.home.example."])


@pytest.mark.repetition
def test_a_server_that_returns_does_not_publish_outdated_names(site: Site, tmp_path: Path) -> None:
    asker, _ = site.join("asker")
    client = RenamedClient(bytes((2, 0, 0, 9, 0, 1)), random.Random(1))
    site.pair.lan.lease([client], PATIENCE_S)
    site.await_answers(asker, "before.home.example", [dotted(client.address)])
    site.pair.settle()
    site.pair.power_off(0)
    client.name = b"after"
    assert site.pair.rebind([client], PATIENCE_S)
    (hosts := tmp_path / "hosts0").unlink()
    site.configure(0)
    site.pair.processes[0] = site.pair.launch(0)  # before its link is up, as at boot
    wait_until(lambda: site.pair.status(0), PATIENCE_S, "the daemon")
    site.pair.lan.unplug(0, is_down=False)
    wait_until(hosts.exists, PATIENCE_S, "the hosts file", 0.01)
    assert sorted(line.split()[-1] for line in hosts.read_text().splitlines()[1:]) == ["after", "asker"]


@pytest.mark.repetition
def test_a_listen_address_that_appears_late_is_reported_and_then_served(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> None:
    with closing(DdhcpPair(make_mesh(2), tmp_path, 'names.domain = "lan"\nnames.listen = "10.0.0.53"')) as pair:
        pair.start(0)
        site = Site(pair)
        client, address = site.join("pc")
        assert "no interface has 10.0.0.53" in site.mesh.nodes[0].read_log()
        assert "dns-not-answered" in str(pair.status(0)["problems"])
        with Rewiring(site.mesh.network.require_realm(0)) as netlink:
            netlink.add_address(netlink.links()[layout.CLIENT_INTERFACE].index, "10.0.0.53", layout.PREFIX_LEN)
        wait_until(lambda: site.dig(client, "10.0.0.53", "pc.lan") == [address], PATIENCE_S, "the answer", 0.3)
        assert address not in site.dig(client, pair.lan.addresses[0], "pc.lan")
        assert Daemon(site.mesh.nodes[0].socket).ask("explain", subject=address)["dns_name"] == "pc.lan"
        wait_until(lambda: "dns-not-answered" not in str(pair.status(0)["problems"]), PATIENCE_S, "good health", 0.3)


@pytest.mark.repetition
def test_answers_follow_the_address_of_an_interface(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    """The second value is as the ``init`` of version 0.7 wrote it, for an address that the server has given up."""
    settings = f'names.domain = "lan"\nnames.listen = ["0.0.0.0%{layout.CLIENT_INTERFACE}", "10.0.0.52:1053"]'
    with closing(DdhcpPair(make_mesh(2), tmp_path, settings)) as pair:
        pair.start(0)
        site = Site(pair)
        client, address = site.join("pc")
        with Rewiring(site.mesh.network.require_realm(0)) as netlink:
            index = netlink.links()[layout.CLIENT_INTERFACE].index
            netlink.remove_addresses(index)
            netlink.add_address(index, "10.0.0.53", layout.PREFIX_LEN)
        wait_until(lambda: site.dig(client, "10.0.0.53", "pc.lan") == [address], PATIENCE_S, "the answer", 0.3)
        assert site.dig(client, "10.0.0.53", "-p1053", "pc.lan") == [address]


@pytest.mark.repetition
def test_a_reload_turns_dynamic_dns_on(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    with closing(DdhcpPair(make_mesh(2), tmp_path)) as pair, closing(NameServer("knot", ADDRESSES["BIND"])) as server:
        with Rewiring() as netlink:
            netlink.add_address(netlink.links()[layout.realm_bridge(0)].index, server.address, layout.PREFIX_LEN)
        server.start()
        pair.settings = f'ddns.key-file = "{server.key_file}"'
        pair.start(0)
        _, address = Site(pair).join("pc")
        path = tmp_path / "server0.toml"
        path.write_text(f'names.domain = "home.example"\nddns.servers = "{server.address}"\n{path.read_text()}')
        assert Daemon(pair.lan.mesh.nodes[0].socket).ask("reload")["needs_restart"] == []
        wait_until(lambda: server.dig("pc.home.example") == [address], PATIENCE_S, "the record", 0.3)


@pytest.mark.repetition
def test_a_name_released_while_its_server_was_off_stays_away(site: Site, tmp_path: Path) -> None:
    (stayer, kept), (leaver, address) = site.join("stayer"), site.join("leaver")
    site.await_answers(stayer, "leaver.home.example stayer.home.example", [address, kept])
    granter = site.pair.lan.addresses.index(site.mesh.wait_for_event(leaver, GRANTED, 1).server or "")
    site.pair.power_off(granter)
    site.mesh.clients.stop(leaver)
    Daemon(site.mesh.nodes[1 - granter].socket).ask("release", address=address)
    site.await_answers(stayer, "leaver.home.example", [])
    (hosts := tmp_path / f"hosts{granter}").unlink()
    site.start(granter)
    wait_until(hosts.exists, PATIENCE_S, "the hosts file", 0.01)
    assert re.findall(r"\w+$", hosts.read_text(), re.MULTILINE) == ["stayer"]
