"""Failover pairs on links that not every kernel has."""

import base64

import pytest

from support.emulated.machine import Client, Host

pytestmark = [pytest.mark.slow, pytest.mark.emulated]


def kill_the_busier(servers):
    """Kill the server that has granted more leases, once its partner has them."""

    def is_replicated(server):
        redundancy = server.ask("status")["redundancy"]
        return redundancy["peers"] and not redundancy["unreplicated"]

    servers[0].machine.eventually(lambda: all(map(is_replicated, servers)), "the replicas")
    max(servers, key=lambda server: server.read("log").count("lease-granted")).stop()


def wait_for_partner(servers):
    servers[0].machine.eventually(
        lambda: all(server.ask("peers")["peers"] for server in servers), "the servers to meet"
    )


def test_a_pair_serves_a_vlan_trunk_on_a_bond(machine):
    switch, *servers = (Host(machine, name) for name in ("switch", "a", "b"))
    switch.run("""
        ip link add trunk up type bridge
        for vlan in 20 30; do
            ip link add vlan$vlan up type bridge
            ip link add link trunk name trunk.$vlan up master vlan$vlan type vlan id $vlan
        done
    """)
    for number, server in enumerate(servers, 2):
        server.run(f"""
            ip link add bond0 up type bond mode active-backup miimon 100
            for port in 0 1; do
                ip link add eth$port master bond0 type veth peer name {server.name}$port netns switch
                ip -n switch link set {server.name}$port master trunk up
            done
            for vlan in 20 30; do
                ip link add link bond0 name bond0.$vlan up type vlan id $vlan
                ip address add 10.$vlan.0.{number}/24 dev bond0.$vlan
            done
        """)
        server.start("-i", "bond0", "-c", "bond0.20", "-c", "bond0.30", "-t", "2", "-o", "lease-time=1h")
    wait_for_partner(servers)
    clients = [Client(machine, f"in{vlan}", switch, f"vlan{vlan}") for vlan in (20, 30)]
    addresses = [client.lease() for client in clients]
    assert [address[:8] for address in addresses] == ["10.20.0.", "10.30.0."]

    switch.run("ip link set a0 down; ip link set b0 down")
    assert [client.renew() for client in clients] == addresses
    kill_the_busier(servers)
    assert [client.lease() for client in clients] == addresses


def test_a_pair_replicates_through_wireguard(machine):
    """The tunnel has the smallest MTU of IPv6, no MAC address and no multicast."""
    lan, *servers = (Host(machine, name) for name in ("lan", "a", "b"))
    lan.run("ip link add br-client up type bridge")
    keys = [server.run(f"wg genkey | tee {server.directory}/wg | wg pubkey").strip() for server in servers]
    servers[0].run("ip link add wan type veth peer name wan netns b")
    for own, other, server in ((1, 2, servers[0]), (2, 1, servers[1])):
        server.run(f"""
            ip address add 192.0.2.{own}/24 dev wan; ip link set wan up
            ip link add wg0 mtu 1280 up type wireguard
            wg set wg0 listen-port 51820 private-key {server.directory}/wg \
                peer {keys[other - 1]} endpoint 192.0.2.{other}:51820 allowed-ips 10.99.0.0/24
            ip address add 10.99.0.{own}/24 dev wg0
            ip link add eth0 up type veth peer name {server.name}0 netns lan
            ip -n lan link set {server.name}0 master br-client up
            ip address add 10.0.0.{own}/24 dev eth0
        """)
        key = server.write("swarm.key", base64.b64encode(bytes(range(32))).decode())
        peer = ("--key-file", key, "--peer", f"10.99.0.{other}")
        server.start("-c", "eth0", "-i", "wg0", *peer, "-t", "2", "-o", "lease-time=1h")
    wait_for_partner(servers)
    clients = [Client(machine, name, lan) for name in ("one", "two")]
    addresses = [client.lease() for client in clients]
    kill_the_busier(servers)
    assert [client.lease() for client in clients] == addresses
