"""Meshes on batman-adv, in the layouts of docs/how-to/mesh.md and mesh-layouts.md."""

from ipaddress import IPv4Address, IPv4Network

import pytest

from ddhcp.core.membership.startup_learning import POLL_S
from support.emulated.gluon import PEER_MULTICASTS, GluonRouter
from support.emulated.machine import Client
from support.emulated.radio import NEXT_NODE, Air, Router
from support.releases import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.emulated]

IN_A_LINE = [("a", "b"), ("b", "c")]
TIMERS = ("-b", "2", "-t", "3", "-B", "600", "-o", "lease-time=1h")
ON_EACH_NODE = ("-c", "br-client", "-i", "bat0", *TIMERS)


def routers(machine, names="abc", **options):
    air = Air(machine, "air", IN_A_LINE)
    return [Router(air, name, **options) for name in names]


def wait_for_each_other(nodes):
    """Wait until each node has learned the others' claims, and no lease lacks a replica."""

    def is_settled(node):
        status = node.ask("status")
        copies = status["redundancy"]
        is_replicated = not copies["unreplicated"] and (copies["peers"] or not copies["leases"])
        return is_replicated and not status["learning"] and len(node.ask("peers")["peers"]) >= len(nodes) - 1

    nodes[0].machine.eventually(lambda: all(map(is_settled, nodes)), "the nodes to know each other")


@pytest.mark.repetition
def test_a_client_roams_with_loss_while_each_node_reboots_without_its_store(machine):
    a, b, c = nodes = routers(machine, loss=10, avoids_loops=True)
    flags = (*ON_EACH_NODE, "-N", "10.0.0.0/26")
    for node in nodes:
        node.route_clients()
        node.wait_for_routes(2)
        node.start(*flags, *["-L"] * (node is a))
    phone = Client(machine, "phone", a)
    address = phone.lease()
    held = {address}
    for left, reached in ((a, b), (b, c), (c, a)):
        wait_for_each_other(nodes)
        left.power_cycle()
        left.start(*flags)
        phone.roam(reached)
        assert phone.renew() == address
        newcomer = Client(machine, f"at-{left.name}", left).lease()
        assert newcomer not in held
        held.add(newcomer)
    assert ["nak"] not in phone.events()
    phone.roam(c)
    assert phone.lease() == address, "also if it has forgotten its lease"


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("is_bridged", [False, True])
def test_a_node_that_boots_out_of_range_leases_nothing_until_it_hears_the_mesh(machine, is_bridged):
    """With a bridge, bat0 becomes its port only after the start."""
    a, b = routers(machine, "ab")
    flags = ("-c", "br-client", "-i", "br-mesh" if is_bridged else "bat0", "-N", "10.0.0.0/29", "-b", "2", "-B", "600")
    b.set_in_range(False)
    for node in (a, b):
        node.route_clients()
        node.run("ip link add br-mesh up type bridge")
    a.start(*flags, "-L", "-t", "2", "-s", "1")
    b.start(*flags)
    b.ask("status")
    for node in (a, b) if is_bridged else ():
        node.run("ip link set bat0 master br-mesh")
    late = Client(machine, "late", b)
    late.boot()
    address = Client(machine, "early", a).lease()
    machine.eventually(lambda: b.ask("status")["uptime_s"] > 10, "the time after which a node on a LAN serves")
    assert b.ask("status")["learning"]
    assert late.events() == [["deconfig"]]
    b.set_in_range(True)
    assert late.lease() != address


@pytest.mark.repetition
def test_gluon_nodes_serve_with_their_rules_and_not_without(machine):
    flags = f"""-c br-client -i br-client -N 10.0.4.0/27 -b 2 -B 600 -t 3 -s 2 --share-needs-key
        -o lease-time=3600 -o 1:4:255.255.0.0 -o 54:4:{NEXT_NODE}""".split()
    air = Air(machine, "air", IN_A_LINE)
    a, b = nodes = [GluonRouter(air, name) for name in "ab"]
    printer = Client(machine, "printer", b)
    printer.run("ip address add 10.0.4.9/16 dev eth0")
    phone = Client(machine, "phone", a)
    mac = phone.run("ip -brief link show eth0").split()[2]
    reservation = f'[[reservation]]\nmac = "{mac}"\naddress = "10.0.4.9"'
    for node in nodes:
        node.start(*flags, "-F", node.write("ddhcp.toml", reservation), *["-L"] * (node is a))
    a.eventually(lambda: a.ask("status")["blocks"]["ours"], "a block")

    visitor = Client(machine, "visitor", a)
    visitor.boot()
    a.eventually(lambda: a.rejected() >= 6, "the rejection of three DISCOVERs on both interfaces")
    assert visitor.events() == [["deconfig"]]
    for node in nodes:
        node.open_firewall()
    rejected = [node.rejected() for node in nodes]
    visitor.lease()

    visitor.eventually(lambda: visitor.run("ping -c 1 -W 1 10.0.4.9 || true").count("1 received"), "the mesh")
    machine.sleep(3 * POLL_S)
    assert a.ask("peers")["peers"] == b.ask("peers")["peers"] == []
    assert b.ask("status")["learning"]
    for node in nodes:
        node.add_ebtables_rules(PEER_MULTICASTS)
    wait_for_each_other(nodes)

    address = phone.lease()
    assert IPv4Address(address) in IPv4Network("10.0.4.0/27")
    assert address != "10.0.4.9", "the probe reaches a host at the other node"
    phone.roam(b)
    assert phone.renew() == address
    machine.eventually(lambda: not a.problems() and not b.problems(), "health")
    assert [node.rejected() for node in nodes] == rejected


@pytest.mark.repetition
def test_a_gateway_attracts_dhcp_only_while_its_daemon_serves(machine):
    """Node b is between the gateways a and c."""
    a, b, c = routers(machine)
    script = ROOT / "packaging" / "examples" / "batman-gateway" / "ddhcp-gateway"
    flags = ("-c", "bat0", "-i", "bat0", "-N", "10.0.0.0/24", *TIMERS)
    b.bridge_clients()
    b.run("batctl gw_mode client")
    for number, gateway in enumerate((a, c), 1):
        gateway.wait_for_routes(2)
        gateway.run(f"ip address add 10.0.0.{number}/24 dev bat0")
        gateway.start(*flags, *["-L"] * (gateway is a))
    wait_for_each_other([a, c])
    a.spawn(f"'{script}' {a.socket} bat0 100mbit/100mbit")
    machine.eventually(lambda: "*" in b.run("batctl gateways -H -n"), "the selection of a")
    c.run("batctl gw_mode server 1mbit/1mbit")
    first = Client(machine, "first", b).lease()

    a.stop()
    assert Client(machine, "second", b).lease() != first
    a.eventually(lambda: a.run("batctl gw_mode").strip() == "off", "the end of the gateway mode")


@pytest.mark.repetition
def test_a_released_address_is_leased_again_although_the_mesh_has_cached_it(machine):
    a, b = routers(machine, "ab")
    b.bridge_clients()
    a.run("ip address add 10.0.0.1/24 dev bat0")
    a.start("-c", "bat0", "-i", "bat0", "-L", *TIMERS, "--range", "10.0.0.100-10.0.0.100")
    first, second = Client(machine, "first", b), Client(machine, "second", b)
    address = first.lease()
    assert first.renew() == address
    first.release()
    machine.eventually(lambda: not a.ask("status")["leases"]["leased"], "the release")
    released_at = a.ask("status")["uptime_s"]
    machine.eventually(
        lambda: a.ask("status")["uptime_s"] > released_at + 11, "the result of the idle probe to be stale"
    )
    assert address in a.run("batctl dat_cache -H -n")
    assert second.lease() == address
    assert "address-in-use" not in a.read("log")
