"""A client bridge without an IPv4 address, as on Gluon; tests/emulated has the same with batman-adv."""

import signal
import subprocess

import pytest

from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until

pytestmark = [pytest.mark.netns, pytest.mark.needs("ip")]

PATIENCE_S = 60
FLAGS = ("-c", "br-client", "-i", "server0", "-L", "-t", "2", "-b", "2", "-N", "10.0.4.0/22", "--store", "memory")
SITE = ("-o", "54:4:10.0.0.1", "-o", "1:4:255.255.240.0")
BRIDGE = """
ip address flush dev client0
ip link add br-client up type bridge
ip link set client0 master br-client
"""
NEXT_NODE_MAC = "16:41:95:40:f7:dc"
NEXT_NODE = f"""
ip link add local-node address {NEXT_NODE_MAC} up type veth peer name local-port
ip link set local-port master br-client up
ip address add 10.0.0.1/20 dev local-node
echo 1 >/proc/sys/net/ipv4/conf/br-client/arp_ignore
"""


def run(namespace, script):
    with kernel.entered(namespace):
        return subprocess.run(["sh", "-ec", script], check=True, capture_output=True, text=True).stdout


@pytest.mark.slow
def test_a_client_leases_renews_and_releases_at_the_next_node_address(make_mesh):
    mesh = make_mesh(1)
    run(mesh.network.require_realm(0), BRIDGE + NEXT_NODE)
    node = mesh.start(0, *FLAGS, *SITE)
    client = mesh.join(0, UDHCPC)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    assert address.startswith(("10.0.4.", "10.0.5.", "10.0.6.", "10.0.7."))
    assert mesh.event(client).server == "10.0.0.1"

    def renews_by_unicast():
        log, seen = mesh.clients.directory(client) / "log", len(mesh.clients.events(client))
        before = len(log.read_text())
        mesh.clients.renew(client)
        assert mesh.wait_for_event(client, ["RENEW"], PATIENCE_S, seen).address == address
        return "broadcasting" not in log.read_text()[before:]

    # udhcpc misses a reply that arrives before it has closed its sending socket, and then rebinds.
    assert any(renews_by_unicast() for _ in range(5))
    assert NEXT_NODE_MAC in run(mesh.clients.namespace(client), "ip neighbour show 10.0.0.1")

    mesh.clients.release(client)
    wait_until(lambda: node.leased() == 0, PATIENCE_S, "the release")
    assert "pool-elsewhere" not in node.read_log()


@pytest.mark.repetition
@pytest.mark.parametrize("has_key", [False, True])
def test_a_new_node_lists_its_clients_only_with_a_key(make_mesh, has_key, tmp_path):
    flags = ("-c", "br-client", "-i", "br-client", "-b", "2", "-N", "10.0.4.0/22", "--share-needs-key", *SITE)
    key, file = tmp_path / "key", tmp_path / "own.toml"
    key.write_text("a key for all of these nodes")
    key.chmod(0o600)
    with_key = f'swarm.key-file = "{key}"'
    file.write_text(with_key if has_key else "")
    common = ("-L", "-t", "2", "--store", "memory", "-F", str(file))
    mesh = make_mesh(2)
    run(mesh.network.require_realm(0), BRIDGE + NEXT_NODE + "ip link set server0 master br-client")
    node = mesh.start(0, *flags, *common)
    other = Daemon(mesh.start(1, "-S", "-i", "server0", "-b", "2", "-N", "10.0.4.0/22", *common).socket)
    address = mesh.wait_for_lease(mesh.join(0, UDHCPC), PATIENCE_S)
    file.write_text(with_key)  # a key that is not in use before the next start opens nothing
    node.process.send_signal(signal.SIGHUP)
    wait_until(lambda: "reload" in node.read_log(), PATIENCE_S, "the reload")

    def answer():
        reply = other.ask("leases", everywhere=True)
        places = [(row["address"], row["node"] is not None) for row in reply["leases"]]
        return places, [each["why"] for each in reply["nodes"]["missing"]]

    expected = ([(address, True)], []) if has_key else ([], ["private"])
    wait_until(mesh.nodes[1].is_responding, PATIENCE_S, "the other node")
    wait_until(lambda: answer() == expected, PATIENCE_S, "the answer")


@pytest.mark.repetition
def test_the_server_identifier_need_not_be_on_this_host(make_mesh):
    mesh = make_mesh(1)
    run(mesh.network.require_realm(0), BRIDGE)
    mesh.start(0, *FLAGS, *SITE)
    client = mesh.join(0, UDHCPC)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    seen = len(mesh.clients.events(client))
    for _ in range(2):  # the second signal makes it rebind
        log = mesh.clients.directory(client) / "log"
        before = log.stat().st_size
        mesh.clients.renew(client)
        wait_until(lambda: log.stat().st_size > before, PATIENCE_S, "the request")  # noqa: B023
    assert mesh.wait_for_lease(client, PATIENCE_S, seen) == address


@pytest.mark.repetition
@pytest.mark.parametrize("more", [(), (*SITE, "-c", "lo")], ids=["no identifier", "several interfaces"])
def test_otherwise_the_interface_waits_for_an_address(make_mesh, more):
    mesh = make_mesh(1)
    run(mesh.network.require_realm(0), BRIDGE)
    node = mesh.start(0, *FLAGS, *more)
    waits = 'client-link-down interface=br-client because="it has no IPv4 address'
    wait_until(lambda: waits in node.read_log(), PATIENCE_S, "the warning")
    run(mesh.network.require_realm(0), f"ip address add {layout.GATEWAY}/20 dev br-client")
    wait_until(lambda: "client-link-up interface=br-client" in node.read_log(), PATIENCE_S, "the link")
