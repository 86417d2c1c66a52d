"""Chapters about the homes in which nodes stand: their routers, their private hosts and their lines."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from . import debian
from .steps import expect_alive, recovery
from .village import COMMON_ADDRESS, HOME_ROUTER, OUTSIDE, Device, Namespace, Node, Village, eventually, step

_FILE_SERVER = "192.168.1.10"
_LIAR = "192.168.1.53"
_MODEM = "192.168.100.1"  # behind the home router
_PUBLIC_HOME_HOST = "192.0.2.1"
_PUBLIC_PEER = "203.0.113.9"
_ON_LINK_HOST = "198.18.0.1"  # in a second subnet of the home, which DHCP option 121 names
_HOME_ROUTER_SERVICES = (
    "dnsmasq -k --conf-file=/dev/null --pid-file --port=0 --leasefile-ro --no-ping --enable-ra --ra-param=eth0,4 "
    "--dhcp-range=192.168.0.100,192.168.0.200 --dhcp-range=2001:db8:5::,ra-only"
)
_DHCP = 67
_DHCPV6 = 547
_HEARD = """table netdev heard { chain port { type filter hook ingress device eth0 priority 0
    ip saddr 192.168.0.1 udp sport 67 counter; udp sport 547 counter; }; }"""


def add_resolvconf(node: Node) -> None:
    """Like systemd-resolved's, this one writes no list of servers for dnsmasq."""
    node.machine.path("/usr/sbin/resolvconf").unlink(missing_ok=True)
    debian.add_program(node.machine, "/usr/sbin/resolvconf", "#!/bin/sh\n")


def keep_homes_private(village: Village, uplink: Node, devices: list[Device]) -> None:
    step("Guests reach no host of a home, but for the one that its owner shares")
    for address in (_FILE_SERVER, _MODEM, _PUBLIC_HOME_HOST, _PUBLIC_PEER, _ON_LINK_HOST):
        village.cables.run(f"ip address add {address}/24 dev provider")
    uplink.network.run(f"""
        ip route add 198.18.0.0/24 dev eth0 proto dhcp
        ip address add 203.0.113.10 peer {_PUBLIC_PEER} dev eth0  # as pppd does
        ip address add 192.0.2.2/24 dev eth0 noprefixroute  # as dhcpcd does
        ip route add 192.0.2.0/24 dev eth0 proto dhcp
    """)
    eventually(lambda: not devices[0].reaches(_PUBLIC_HOME_HOST), "the filter for a newly attached network")
    for address in (HOME_ROUTER, _FILE_SERVER, _MODEM, _PUBLIC_HOME_HOST, _PUBLIC_PEER, _ON_LINK_HOST):
        assert uplink.network.reaches(address)
        assert not any(device.reaches(address) for device in devices), address
    uplink.change_setting(f"SHARED_NETWORKS={_FILE_SERVER}")
    assert all(device.reaches(_FILE_SERVER) and not device.reaches(HOME_ROUTER) for device in devices)
    uplink.change_setting(f"SHARED_NETWORKS={_MODEM}/32")
    routes = uplink.network.run("ip route show table 221").split()
    assert _MODEM in routes
    assert _FILE_SERVER not in routes

    for address, is_answered in ((uplink.line_address, True), (COMMON_ADDRESS, False)):
        answers = village.cables.run(f"busybox arping -c 1 -w 1 -I provider -s {HOME_ROUTER} {address} || true")
        assert ("reply from" in answers) == is_answered, answers


def ask_only_the_uplink(village: Village, uplink: Node, node: Node, device: Device) -> None:
    step("A home's resolver lies, which matters only at the active uplink")
    liar = _host(village, "liar", "provider")
    liar.run(f"ip address add {_LIAR}/24 dev eth0")
    liar.spawn("dnsmasq -k --conf-file=/dev/null --pid-file --no-resolv --no-hosts --address=/#/10.0.0.1")
    uplink.run(f"echo nameserver {_LIAR} >/etc/resolv.conf")
    lookup = f"busybox nslookup -type=a w$$.example.org. {COMMON_ADDRESS} || true"
    eventually(lambda: "10.0.0.1" in device.run(lookup), "the uplink's new resolver")
    uplink.run(f"echo nameserver {HOME_ROUTER} >/etc/resolv.conf; mesh-node")
    node.run(f"echo nameserver {_LIAR} >/etc/resolv.conf; mesh-node; systemctl restart dnsmasq")
    assert all(device.resolves_a_name() for _ in range(10))
    node.run(f"echo nameserver {HOME_ROUTER} >/etc/resolv.conf")


def pull_the_installation_cable(village: Village, node: Node, device: Device) -> None:
    with recovery("A node loses the cable of its installation, but keeps its route and its DNS server", [device]):
        village.cables.run(f"ip link set wan{node.number} down")
    eventually(partial(node.network.reaches, OUTSIDE), "the outside for the node itself")
    assert node.network.resolves_a_name(HOME_ROUTER)


def name_a_home_resolver(uplink: Node, neighbour: Node, devices: dict[Node, Device]) -> None:
    step("The operator names a home's resolver, and the check says whose devices cannot reach it")

    def named_by_check() -> set[Node]:
        findings = json.loads(uplink.operate("ddhcpctl check --json || true"))["findings"]
        said = " ".join(each["text"] for each in findings if HOME_ROUTER in each["text"])
        print(said)
        return {node for node in devices if f"node{node.number}" in said}

    def expect_failure_at(nodes: set[Node]) -> None:
        with ThreadPoolExecutor() as pool:  # each failed lookup takes seconds
            lookups = {node: pool.submit(device.resolves_a_name, HOME_ROUTER) for node, device in devices.items()}
            eventually(lambda: named_by_check() == nodes, "a check that agrees with the devices")
        assert {node for node, lookup in lookups.items() if not lookup.result()} == nodes

    uplink.operate(f"ddhcpctl config set dns-servers={COMMON_ADDRESS},{HOME_ROUTER}")
    expect_failure_at(set(devices))
    neighbour.change_setting(f"SHARED_NETWORKS={HOME_ROUTER}")
    expect_failure_at(set(devices) - {neighbour})
    uplink.change_setting(f"SHARED_NETWORKS={HOME_ROUTER}")
    expect_failure_at(set())
    uplink.operate("ddhcpctl config set dns-servers=this-server")


def plug_in_a_home_router(village: Village, node: Node, other_node: Node) -> None:
    step("A home router on a port for devices configures nobody beyond that port")
    node.change_setting('CLIENT_PORTS="lan0 lan1"')  # before that port exists, as with a late USB adapter
    village.cables.run(f"""
        ip link add kitchen up type bridge mcast_snooping 0
        ip link add socket up master kitchen type veth peer name lan1 netns {node.network.name}
    """)
    router, beside = (_host(village, name, "kitchen") for name in ("router", "beside"))
    near, far = (_host(village, f"at{each.number}", f"room{each.number}") for each in (node, other_node))
    router.run("ip address add 192.168.0.1/24 dev eth0; ip address add 2001:db8:5::1/64 dev eth0 nodad")
    eventually(lambda: "master br-client" in node.network.run("ip link show lan1"), "the late port")
    services = router.spawn(_HOME_ROUTER_SERVICES)
    eventually(partial(_has_ipv6_router, beside), "an advertisement on the router's own switch")
    _send_as_dhcpv6_server(router)
    eventually(partial(_has_heard, beside, _DHCPV6), "the router's DHCPv6 on its own switch")
    near.run("udhcpc -f -q -n -B -t 20 -i eth0 -s /bin/true")
    eventually(partial(_has_heard, beside, _DHCP), "the router's offer on its own switch")
    for host in (near, far):
        assert not _has_ipv6_router(host)
        assert not _has_heard(host, _DHCP)
        assert not _has_heard(host, _DHCPV6)
    node.change_setting("IPV6_ROUTER_PORTS=lan1")
    eventually(partial(_has_ipv6_router, far), "the admitted router")
    _send_as_dhcpv6_server(router)
    eventually(partial(_has_heard, far, _DHCPV6), "the admitted router's DHCPv6")
    services.kill()
    village.cables.run("ip link delete socket")


def _host(village: Village, name: str, switch: str) -> Namespace:
    host = Namespace(village.stack, name)
    village.cables.run(f"ip link add name {name} up master {switch} type veth peer name eth0 netns {name}")
    host.run(f"ip link set eth0 up; nft '{_HEARD}'")
    return host


def _has_ipv6_router(host: Namespace) -> bool:
    return bool(host.run("ip -6 route show default; ip -6 address show scope global"))


def _send_as_dhcpv6_server(router: Namespace) -> None:
    with router.entered(), socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as server:
        server.bind(("::", _DHCPV6))
        server.sendto(b"\x07abc", ("ff02::1", 546, 0, socket.if_nametoindex("eth0")))


def _has_heard(host: Namespace, server_port: int) -> bool:
    return f"sport {server_port} counter packets 0 " not in host.run("nft list table netdev heard")


def narrow_the_line(village: Village, uplink: Node, device: Device) -> None:
    step("The line has the MTU of PPPoE, and drops larger packets without notice")
    uplink.network.run("ip link set eth0 mtu 1492")
    connection = village.connect(device)
    for end in connection:
        assert end.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) <= 1492 - 52  # IP, and TCP with timestamps
    expect_alive(connection)
    uplink.network.run("ip link set eth0 mtu 1500")
