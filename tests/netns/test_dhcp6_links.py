"""The DHCPv6 driver on real interfaces, without a node: sockets, router advertisements and routes."""

import logging
import math
import selectors
import socket
import struct
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from ipaddress import IPv6Address, IPv6Network
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.ipv6.binding import Binding6
from ddhcp.core.ipv6.prefix import Prefix
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.policy import Policy, PrefixPool, Subnet6
from ddhcp.core.priorities import NEW, RENEWING
from ddhcp.core.records import StoredLease
from ddhcp.daemon.links.dhcp6 import advertisements
from ddhcp.daemon.links.dhcp6.links6 import Links6
from ddhcp.daemon.links.dhcp6.prefix_routes import COMPARE_EVERY_S, PrefixRoutes
from ddhcp.daemon.links.dhcp6.raw_sender import ipv6_packet
from ddhcp.daemon.links.dhcp6.route_table import METRIC, PROTOCOL, RouteTable
from ddhcp.daemon.links.intake import Intakes
from ddhcp.daemon.links.interfaces import get_interface
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.dhcp.keys import ia_chaddr, ia_identity
from ddhcp.dhcp6 import Message, Relay
from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until
from support.ipv6_site import Site, link_local, mac, open_site
from support.testbed.mesh import Mesh

pytestmark = pytest.mark.needs("ip")

PATIENCE_S = 30
SERVER, CLIENT, OTHER = range(3)
LOG = EventLog(logging.NullHandler(), logging.ERROR)
SOLICIT, RENEW, RELAY_FORWARD = b"\x01abc", b"\x05abc", b"\x0c" + bytes(33)


def number(address: str) -> int:
    return int(IPv6Address(address))


def prefix(text: str) -> Prefix:
    return Prefix(int(IPv6Network(text).network_address), IPv6Network(text).prefixlen)


POLICY = Policy(
    subnets6=tuple(
        Subnet6(prefix(f"2001:db8:{n}::/64"), prefix_pools=(PrefixPool(prefix(f"2001:db8:{n}000::/48"), 56),))
        for n in (1, 2, 3)
    )
)


class Driver:
    """``fed``: the events for the node. Time stands still at ``now``."""

    def __init__(self) -> None:
        self.fed: list[e.Event] = []
        self.now = 0.0
        self.policy = POLICY
        self.selector = selectors.DefaultSelector()
        self.intakes = Intakes(
            lambda event, now: (RENEWING if event.data.startswith(RENEW) else NEW, event.data, b""), Counter(),
            lambda: self.now,
        )  # fmt: skip
        self.links = Links6(
            self.selector, LOG, lambda event, _: self.fed.append(event), Counter(), lambda: self.policy, self.intakes
        )

    def step(self) -> None:
        self.links.refresh({"lan0": get_interface("lan0")}, self.now)
        for key, _ in self.selector.select(0):
            if self.selector.get_map().get(key.fd) == key:
                key.data(self.now)
        self.intakes.handle(lambda now: None, self.now)

    def wait(self, condition: Callable[[], object], what: str) -> None:
        wait_until(lambda: self.step() or condition(), PATIENCE_S, what)

    def hear(self, sock: socket.socket, data: bytes, *to: object) -> e.Dhcp6Received:
        self.fed.clear()
        sock.sendto(data, to)
        self.wait(lambda: any(isinstance(event, e.Dhcp6Received) for event in self.fed), "the message")
        return next(event for event in self.fed if isinstance(event, e.Dhcp6Received))

    def answer(self, sock: socket.socket, request: e.Dhcp6Received) -> tuple[str, int]:
        """Return from where the sender of a request gets the reply."""
        self.links.send(f.SendDhcp6("lan0", b"reply", request.source, request.port))
        self.links.flush()
        sock.settimeout(PATIENCE_S)
        data, source = sock.recvfrom(100)
        assert data == b"reply"
        return source[0], source[1]


@pytest.fixture
def site(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> Iterator[Site]:
    with open_site(make_mesh(3), tmp_path) as made:
        ports = (SERVER, 0), (CLIENT, 0), (OTHER, 0), (SERVER, 1), (CLIENT, 1)
        for machine, link in ports:
            made.plug(machine, link, f"2001:db8:{link + 1}::{machine + 1}/64")
        for port in ports:
            made.wait_for_link(*port)
        yield made


@pytest.fixture
def driver(site: Site) -> Iterator[Driver]:
    made = Driver()
    with kernel.entered(site.namespace(SERVER)), made.selector, closing(made.links):
        made.wait(lambda: made.links.status().up, "the link")
        yield made


def test_clients_come_with_the_source_of_their_frames_and_are_answered(site: Site, driver: Driver) -> None:
    for machine in (CLIENT, OTHER):
        with site.udp(machine, port=546) as sock:
            got = driver.hear(sock, SOLICIT, "ff02::1:2", 547, 0, site.index(machine))
            assert (got.data, got.source, got.port) == (SOLICIT, number(link_local(machine)), 546)
            assert (got.is_multicast, got.mac.hex(":")) == (True, mac(machine))
            assert driver.answer(sock, got) == (link_local(SERVER), 547)


@pytest.mark.slow
def test_a_host_with_the_same_address_in_a_vlan_is_not_mistaken_for_a_client(site: Site, driver: Driver) -> None:
    addresses = IPv6Address(link_local(CLIENT)).packed, IPv6Address("ff02::1:2").packed
    packet = ipv6_packet(*addresses, socket.IPPROTO_UDP, struct.pack("!4H", 546, 547, 12, 0) + SOLICIT)
    with kernel.entered(site.namespace(OTHER)), socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as sock:
        for source, tag in (("020000000001", ""), ("0200000000ff", "81000005")):
            sock.sendto(bytes.fromhex(f"333300010002{source}{tag}86dd") + packet, ("lan0", 0))
    driver.fed.clear()
    driver.wait(lambda: driver.fed, "the message")
    assert [event.mac.hex(":") for event in driver.fed if isinstance(event, e.Dhcp6Received)] == [mac(CLIENT)]


@pytest.mark.slow
def test_a_relay_is_answered_from_the_address_that_it_asked(site: Site, driver: Driver) -> None:
    site.run(SERVER, "ip address add 2001:db8:1::547/64 dev lan0")
    with site.udp(CLIENT, port=547) as sock:
        for own in ("2001:db8:1::1", "2001:db8:1::547", link_local(SERVER)):
            got = driver.hear(sock, RELAY_FORWARD, own, 547, 0, site.index(CLIENT))
            assert not got.is_multicast
            assert driver.answer(sock, got) == (own, 547)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, site.index(CLIENT))
        got = driver.hear(sock, RELAY_FORWARD, "ff05::1:3", 547)
        assert got.is_multicast
        assert driver.answer(sock, got)[0].startswith("2001:db8:1::")


@pytest.mark.slow
def test_replies_follow_an_asymmetric_route(site: Site, driver: Driver) -> None:
    driver.policy = Policy(subnets6=POLICY.subnets6, relay_interfaces=("lan0",))
    with site.udp(CLIENT) as sock:
        source = IPv6Address("2001:db8:2::2").packed + struct.pack("@i", site.index(CLIENT))
        control = [(socket.IPPROTO_IPV6, socket.IPV6_PKTINFO, source)]
        driver.fed.clear()
        sock.sendmsg([RELAY_FORWARD], control, 0, ("2001:db8:1::1", 547))
        driver.wait(lambda: driver.fed, "the message")
        assert isinstance(driver.fed[0], e.Dhcp6Received)
        assert driver.answer(sock, driver.fed[0]) == ("2001:db8:1::1", 547)


@pytest.mark.slow
def test_the_core_follows_the_interface(site: Site, driver: Driver) -> None:
    def after(script: str) -> e.Event:
        driver.fed.clear()
        site.run(SERVER, script)
        driver.wait(lambda: driver.fed, script)
        return driver.fed[0]

    up = after("ip address add 2001:db8:4::1/64 dev lan0")
    addresses = ((number("2001:db8:1::1"), 64), (number("2001:db8:4::1"), 64))
    link = e.ClientLink6("lan0", bytes.fromhex(mac(SERVER).replace(":", "")), number(link_local(SERVER)), addresses)
    assert up == e.ClientLink6Up(link)
    assert after("ip link set lan0 down") == e.ClientLink6Down("lan0")
    assert not driver.selector.get_map()
    assert after("echo 1 > /proc/sys/net/ipv6/conf/lan0/accept_dad; ip link set lan0 up") == up
    assert "tentative" not in site.run(SERVER, "ip -6 address show lan0 scope link")
    assert after("echo 1 > /proc/sys/net/ipv6/conf/lan0/disable_ipv6") == e.ClientLink6Down("lan0")
    assert "disable_ipv6=0" in driver.links.status().down["lan0"]


@pytest.mark.slow
@pytest.mark.parametrize("address", ["::", "2001:db8:1::1"])
def test_a_local_name_server_is_reported(site: Site, driver: Driver, address: str) -> None:
    with site.udp(SERVER, address, 53) as sock:  # the daemon's own sockets do not count
        server = subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[sock.fileno()])
    with server:
        driver.step()
    driver.step()
    links = [event.link for event in driver.fed if isinstance(event, e.ClientLink6Up)]
    assert [link.answers_at for link in links] == [(), (number("2001:db8:1::1"),), ()]


@pytest.mark.slow
def test_a_taken_port_is_explained_and_retried(site: Site, driver: Driver) -> None:
    driver.links.refresh({}, 0.0)
    with site.udp(SERVER, port=547):
        with pytest.raises(StartError, match=r"^client interface lan0: UDP port 547 is taken[^\n]*$"):
            driver.links.open_at_start(["lan0"])
        assert not driver.links.refresh({"lan0": get_interface("lan0")}, 0.0)
        assert "547 is taken" in driver.links.status().down["lan0"]
    driver.step()
    assert (driver.links.status().up, driver.links.status().down) == (("lan0",), {})


@pytest.mark.slow
def test_a_renewal_overtakes_a_backlog(site: Site, driver: Driver) -> None:
    with site.udp(CLIENT) as sock:
        to = ("2001:db8:1::1", 547)
        driver.hear(sock, SOLICIT, *to)
        driver.fed.clear()
        messages = [kind + struct.pack("!HHI", 1, 4, n) for n, kind in enumerate([SOLICIT] * 150 + [RENEW])]
        for message in messages:
            sock.sendto(message, to)
    driver.wait(lambda: len(driver.fed) == len(messages), "all messages")
    heard = [event for event in driver.fed if isinstance(event, e.Dhcp6Received)]
    assert [event.data for event in heard].index(messages[-1]) < 130
    assert {event.mac.hex(":") for event in heard} == {mac(CLIENT)}


def give_up(driver: Driver) -> None:
    while driver.links.deadline() < math.inf:
        driver.now = driver.links.deadline()
        driver.step()


@pytest.mark.slow
def test_a_relay_is_astray_if_the_route_to_it_uses_another_interface(site: Site, driver: Driver) -> None:
    site.run(SERVER, "ip route add 2001:db8:5::/64 via 2001:db8:2::2; ip route add default via 2001:db8:2::2")
    site.run(SERVER, "ip route add 2001:db8:6::/64 via 2001:db8:1::2")
    driver.step()
    links = ("2001:db8:5::1", "2001:db8:6::1", "2001:db8:7::1", "2001:db8:2::9", "fe80::1", "::")
    forward = Message(1, 1, relays=[Relay(0, number(each), 1) for each in links]).encode()
    with site.udp(CLIENT) as sock:
        assert driver.hear(sock, forward, "2001:db8:1::1", 547).astray == (number(links[0]), number(links[3]))


def advertise(site: Site, machine: int, flags: int, *, hops: int = 255, code: int = 0, options: bytes = b"") -> None:
    """Send an advertisement that the sender's own stack does not see, as systemd-networkd and odhcpd do."""
    with kernel.entered(site.namespace(machine)), socket.socket(socket.AF_INET6, socket.SOCK_RAW, 58) as sock:
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_LOOP, 0)
        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, hops)
        message, to = bytes((134, code, 0, 0, 0, flags)) + bytes(10) + options, ("ff02::1", 0, 0, site.index(machine))
        sock.sendto(message, to)


@pytest.mark.repetition
@pytest.mark.parametrize(("router", "flags"), [(OTHER, 0x80), (SERVER, 0x40)])
def test_missing_advertisements_are_reported(site: Site, driver: Driver, router: int, flags: int) -> None:
    with closing(site.mesh.capture_at_node(SERVER, "lan0")) as capture:
        site.run(SERVER, "echo 0 > /proc/sys/net/ipv6/conf/lan0/accept_ra")
        give_up(driver)
        assert driver.links.status().unadvertised == {"lan0": advertisements.NONE_HEARD}
        own = [frame for frame in capture.frames() if frame[6:12].hex(":") == mac(SERVER) and frame[20] == 58]
        assert 0 < sum(frame[54] == 133 and len(frame) == 62 for frame in own) <= advertisements.SOLICITATIONS
        assert not any(frame[54] == 134 for frame in own)
    for fault in ({"hops": 64}, {"code": 1}, {"options": bytes(8)}, {"options": b"\1\2" + bytes(6)}):
        advertise(site, router, flags, **fault)  # hosts discard these
    advertise(site, router, 0, options=b"\1\1" + bytes(6))
    driver.wait(lambda: driver.links.status().unadvertised == {"lan0": advertisements.NO_FLAGS}, "the other cause")
    advertise(site, router, flags)
    driver.wait(lambda: not driver.links.status().unadvertised, "the advertisement")
    give_up(driver)
    assert driver.now > advertisements.SILENT_AFTER_S
    assert driver.links.status().unadvertised


@pytest.mark.repetition
def test_a_link_for_relays_needs_no_advertisements(driver: Driver) -> None:
    driver.policy = Policy(subnets6=POLICY.subnets6[1:])
    driver.step()
    assert driver.links.deadline() == math.inf
    assert not driver.links.status().unadvertised


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("router", [SERVER, OTHER])
@pytest.mark.needs("radvd")
def test_a_running_radvd_answers_the_solicitations(site: Site, driver: Driver, router: int) -> None:
    site.run(router, "echo 1 > /proc/sys/net/ipv6/conf/all/forwarding")
    site.advertise(router, 0)
    driver.wait(lambda: driver.links.deadline() >= advertisements.SILENT_AFTER_S, "its first advertisement")
    driver.links.refresh({}, 0.0)
    for count in range(advertisements.SOLICITATIONS):
        driver.now = count * advertisements.SOLICIT_EVERY_S
        driver.step()
    silent_at = advertisements.SILENT_AFTER_S
    wait_until(lambda: driver.step() or driver.links.deadline() >= silent_at, 14, "an answer")  # it repeats after 16 s
    assert not driver.links.status().unadvertised


class Router:
    """The routes of a lease table that the test edits."""

    def __init__(self, site: Site) -> None:
        self.site = site
        self.rows: dict[int, StoredLease] = {}
        self.now = 0.0
        self.routes = PrefixRoutes(RouteTable(), self.rows.get, lambda: POLICY, LOG)

    def lease(self, text: str, hop: str, state: str = "leased", *, is_relayed: bool = False) -> StoredLease:
        leased, identity = prefix(text), ia_identity(25, 1, text.encode())
        network = number(f"2001:db8:{text[9]}::")
        location = Binding6(next_hop=number(hop), is_relayed=is_relayed, network=network)
        row = StoredLease(slot_of(leased.first, leased.length), identity, ia_chaddr(identity), state, 1000.0)
        row.ipv6 = location.of(identity, leased.first, leased.length)
        self.rows[row.address] = row
        self.routes.on_row(f.SaveLease(row))
        return row

    def follow(self) -> None:
        self.now += 2
        self.routes.follow(filter(None, map(get_interface, ("lan0", "lan1"))), self.now)

    def installed(self) -> dict[str, tuple[str, str]]:
        while self.routes.deadline() <= self.now:
            self.routes.run(self.now)
        return self.site.routes(SERVER, PROTOCOL)


@pytest.fixture
def router(site: Site) -> Iterator[Router]:
    with kernel.entered(site.namespace(SERVER)):
        made = Router(site)
        with closing(made.routes):
            made.follow()
            yield made


def test_routes_follow_the_lease_table(site: Site, router: Router) -> None:
    site.run(SERVER, "ip route add 2001:db8:3::/64 via 2001:db8:2::9")
    first, second, third = "2001:db8:1000::/56", "2001:db8:2000::/56", "2001:db8:3000::/56"
    renewed = router.lease(first, "fe80::1")
    router.lease(second, "fe80::1")
    router.lease(third, "2001:db8:3::1", is_relayed=True)
    router.lease("2001:db8:3000:100::/56", "fe80::1")  # a partner's client, on a link that this host lacks
    router.lease("2001:db8:1::5/128", "fe80::1")
    reserved = "2001:db8:2f00::/48"  # outside all pools
    router.lease(reserved, "fe80::3")
    assert router.installed()[reserved] == ("fe80::3", "lan1")
    router.lease(reserved, "fe80::3", "expired")
    wanted = {first: ("fe80::1", "lan0"), second: ("fe80::1", "lan1"), third: ("2001:db8:2::9", "lan1")}
    assert router.installed() == wanted
    released = router.lease(second, "fe80::2")
    assert router.installed()[second] == ("fe80::2", "lan1")
    released.state = "kept"
    router.routes.on_hook(("release6", second, "-", "00"))
    assert set(router.installed()) == {first, third}
    renewed.expires_at, router.now = 1010.0, 1000.0  # most renewals are not stored
    assert set(router.installed()) == {first}
    router.now = 1010.0
    assert (router.installed(), router.routes.error) == ({}, "")


@pytest.mark.slow
def test_lost_routes_return_and_only_own_stale_ones_go(site: Site, router: Router) -> None:
    leased, stale, static, foreign = (f"2001:db8:{n}::/56" for n in (1000, 7000, 8000, 9000))
    ours = f"proto {PROTOCOL} metric {METRIC}"
    site.run(
        SERVER,
        f"ip route add {stale} via fe80::7 dev lan0 {ours}; ip route add {foreign} via fe80::7 dev server0 {ours}\n"
        f"for each in {static} {leased}; do ip route add $each via fe80::7 dev lan1 proto static; done",
    )
    row = router.lease(leased, "fe80::1")
    wanted = {leased: ("fe80::1", "lan0"), foreign: ("fe80::7", "server0")}
    assert router.installed() == wanted
    site.run(SERVER, "ip link set lan0 down")
    router.follow()
    assert (set(router.installed()), router.routes.error) == ({foreign}, "")
    site.run(SERVER, "ip link set lan0 up")
    wait_until(lambda: router.follow() or router.installed() == wanted, PATIENCE_S, "the route")
    site.run(SERVER, f"ip route del {leased} {ours}")
    router.now += COMPARE_EVERY_S
    assert router.installed() == wanted
    del router.rows[row.address]
    router.routes.on_row(f.ForgetLease(row.address))
    assert set(router.installed()) == {foreign}
    assert set(site.routes(SERVER, "static")) == {static, leased}


@pytest.mark.slow
def test_a_refused_route_is_reported_until_its_lease_ends(router: Router) -> None:
    router.lease("2001:db8:1000::/56", link_local(SERVER))
    assert router.installed() == {}
    assert router.routes.error.startswith("2001:db8:1000::/56: ")
    router.lease("2001:db8:1000::/56", link_local(SERVER), "released")
    assert (router.installed(), router.routes.error) == ({}, "")
