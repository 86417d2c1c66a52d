"""What clients get from the real dnsmasq, radvd and ddhcp after an operator has followed the report's next steps."""

import contextlib
import json
import re
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from imported import Probe
from old_servers import Lab
from wire6 import connected

from ddhcp.dhcp import Message, parse_udp_frame
from ddhcp.dhcp import constants as c
from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until
from support.dhcp6 import NA, Client6
from support.server_lab import CLIENT_MAC, PATIENCE_S

pytestmark = [pytest.mark.netns, pytest.mark.slow]
INSIDE = ["ip", "netns", "exec", "old"]
RANGE = "dhcp-range=10.1.0.100,10.1.0.199\n"
MAC = "02:00:5e:00:00:01"


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[Lab]:
    made = Lab("eth0 10.1.0.1/24", "eth1 10.2.0.1/24")
    inside = ["link set eth0 arp on mtu 1480", "address add 2001:db8:1::1/64 dev eth0 nodad"]
    inside.append(f"neighbour add 10.1.0.9 lladdr {CLIENT_MAC.hex(':')} dev eth0")  # a relay agent
    subprocess.run(["ip", "-n", "old", "-batch", "-"], input="\n".join(inside), text=True, check=True)
    forwarding = "echo 1 | tee /proc/sys/net/ipv4/ip_forward > /proc/sys/net/ipv6/conf/all/forwarding"
    subprocess.run([*INSIDE, "sh", "-c", forwarding], check=True)
    for usable in (["ip", "-n", "old", "-6", "address", "show", "eth0"], ["ip", "-6", "address", "show", "probe0"]):
        wait_until(lambda x=usable: b"fe80" in subprocess.check_output([*x, "-tentative"]), PATIENCE_S, "an address")
    Path("/run/ddhcp/names").mkdir(parents=True, exist_ok=True)
    yield made
    made.close()
    shutil.rmtree("/run/ddhcp")  # later tests in this process share /run


@contextlib.contextmanager
def started(log: Path, ready: str, *command: str) -> Iterator[None]:
    with log.open("w") as file:
        process = subprocess.Popen([*INSIDE, *command], stdout=file, stderr=file, preexec_fn=kernel.die_with_parent)
    try:
        wait_until(lambda: process.poll() is not None or ready in log.read_text(), 3 * PATIENCE_S, command[0])
        assert process.poll() is None, log.read_text()
        yield
    finally:
        process.kill()
        process.wait()


def dnsmasq(directory: Path, name: str, text: str) -> contextlib.AbstractContextManager[None]:
    (path := directory / f"{name}.conf").write_text(text)
    options = ["-d", "--no-ping", "--no-resolv", "--no-hosts", "-C", str(path), "-l", f"{path}.leases"]
    return started(directory / f"{name}.log", "started, version", "dnsmasq", *options)


class Report:
    """An import on the old server, and the configurations that result from its next steps."""

    def __init__(self, directory: Path, text: str, *arguments: str) -> None:
        self._directory, old, new = directory, directory / "old.conf", directory / "new.toml"
        old.write_text(text)
        command = [*INSIDE, sys.executable, "-m", "ddhcp.migrate.main", "--json", "-i", "eth1", "-o", str(new)]
        command += ["--store", str(directory / "store")]
        result = json.loads(subprocess.check_output([*command, *arguments, str(old)]))
        self.notes = [note["text"] for note in result["notes"]]
        self.radvd, lines = "", text.splitlines()
        for step in result["next_steps"]:
            block = "\n".join(step["lines"]) + "\n"
            if "remove these lines" in step["text"]:
                for number in re.findall(r"old\.conf:([0-9]+):", block):
                    lines[int(number) - 1] = ""
            elif "radvd.conf" in step["text"]:
                self.radvd = block
            elif "ddhcp's configuration" in step["text"]:
                new.write_text(f"{new.read_text()}\n{block}")
            else:
                assert "dnsmasq" in step["text"]
                lines.append(block)
        self._dnsmasq = "\n".join(lines)

    def dnsmasq(self) -> contextlib.AbstractContextManager[None]:
        return dnsmasq(self._directory, "new", self._dnsmasq)

    def ddhcp(self, ready: str = "blocks-claimed") -> contextlib.AbstractContextManager[None]:
        files = ["-F", str(self._directory / "new.toml"), "-C", str(self._directory / "ctl")]
        command = [sys.executable, "-m", "ddhcp.daemon.main", "-L", "-t", "2", *files]
        return started(self._directory / "ddhcp.log", ready, *command)


def lease(lab: Lab, mac: str, name: bytes) -> str:
    (offer,) = lab.offers([Probe(mac, {12: name})], [True])
    chosen = {12: name, 50: offer.yiaddr.to_bytes(4), 53: bytes((c.REQUEST,)), 54: offer.options[54]}
    (ack,) = lab.offers([Probe(mac, chosen)], [True])
    return str(IPv4Address(ack.yiaddr))


def look_up(question: str) -> str:
    answer = subprocess.check_output([*INSIDE, "dig", "+short", "@10.1.0.1", *question.split()], text=True)
    return "".join(answer.split()[-1:])


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("upstream", ["server=127.0.0.1#5353", "server=/home.example/127.0.0.1#5353"])
def test_all_names_of_the_domain_still_resolve(lab: Lab, tmp_path: Path, upstream: str) -> None:
    other = "port=5353\nhost-record=www.home.example,192.0.2.80\nsrv-host=_ldap._tcp.home.example,www.home.example,389"
    text = f"interface=eth0\ndomain=home.example\ncname=print.home.example,printer.home.example\n{upstream}\n{RANGE}"

    def check() -> None:
        address = lease(lab, MAC, b"printer")
        wait_until(lambda: look_up("printer") == address, PATIENCE_S, "the bare name")
        assert look_up("printer.home.example") == look_up("print.home.example") == address
        assert look_up(f"-x {address}") == "printer.home.example."
        assert look_up("www.home.example") == "192.0.2.80"
        assert look_up("_ldap._tcp.home.example SRV") == "www.home.example."

    with dnsmasq(tmp_path, "other", other):
        with dnsmasq(tmp_path, "old", text):
            check()
            report = Report(tmp_path, text)
        assert not report.notes
        with report.dnsmasq(), report.ddhcp():
            check()
            address = lease(lab, MAC, b"scanner")
            wait_until(lambda: (look_up("scanner"), look_up("printer")) == (address, ""), PATIENCE_S, "the new name")


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("is_proxy_first", [True, False])
@pytest.mark.parametrize("binding", ["", "bind-interfaces"])
def test_beside_the_pxe_proxy(lab: Lab, tmp_path: Path, is_proxy_first: bool, binding: str) -> None:
    report = Report(tmp_path, f'port=0\ninterface=eth0\n{binding}\n{RANGE}pxe-service=x86PC,"Install",pxelinux\n')
    first, second = (report.dnsmasq, report.ddhcp) if is_proxy_first else (report.ddhcp, report.dnsmasq)
    with first(), second():
        assert answerers(lab) == {"proxy", "ddhcp"}
        assert lab.offers([Probe(MAC, relay="10.1.0.9")], [True])[0].yiaddr, "unicasts reach ddhcp"


@pytest.mark.repetition
def test_beside_a_proxy_that_is_bound_to_the_interface(lab: Lab, tmp_path: Path) -> None:
    text = "port=0\ninterface=eth0\nbind-interfaces\n"
    proxy = dnsmasq(tmp_path, "proxy", f"{text}dhcp-range=10.1.0.0,proxy\npxe-service=x86PC,Install,pxelinux")
    with proxy, Report(tmp_path, text + RANGE).ddhcp():
        assert answerers(lab) == {"proxy", "ddhcp"}


def answerers(lab: Lab) -> set[str]:
    """Broadcast the DISCOVER of a boot ROM until a proxy and a server have made an offer."""
    found = set()
    with lab.sockets() as sockets:
        sockets["eth0"].settimeout(PATIENCE_S)
        sockets["eth0"].send(lab.frame(Probe(MAC, {60: b"PXEClient:Arch:00000:UNDI:002001", 93: b"\0\0"}), 1))
        while len(found) < 2:
            if (frame := parse_udp_frame(sockets["eth0"].recv(2048))) and frame.destination_port == c.CLIENT_PORT:
                found.add("ddhcp" if Message.decode(frame.payload).yiaddr else "proxy")
    return found


@pytest.mark.repetition
def test_a_network_that_is_left_out_stays_with_dnsmasq(lab: Lab, tmp_path: Path) -> None:
    report = Report(tmp_path, f"port=0\n{RANGE}dhcp-range=10.2.0.100,10.2.0.199\n", "--network", "10.1.0.0/24")
    with report.ddhcp(), report.dnsmasq():
        offers = lab.offers([Probe(MAC, relay="10.1.0.9"), Probe(MAC, interface="eth1")], [True, True])
    assert [offer.yiaddr >> 16 for offer in offers] == [0x0A01, 0x0A02]
    assert "10.1.0." not in (tmp_path / "new.log").read_text()


@pytest.mark.repetition
def test_a_dhcpv6_client_renews_its_address_in_a_constructed_range(lab: Lab, tmp_path: Path) -> None:
    text, leases = "port=0\ndhcp-range=::100,::101,constructor:eth0\n", tmp_path / "old.conf.leases"
    with connected() as wire:
        client, newcomer = (Client6(wire, number, kinds=(NA,)) for number in (1, 2))
        with dnsmasq(tmp_path, "old", text):
            (held,) = client.boot()
            wait_until(lambda: held in leases.read_text(), PATIENCE_S, "the lease")
            report = Report(tmp_path, text, str(leases))
        assert not report.notes
        with report.ddhcp("dhcp6-link-up"):
            newcomer.ias = client.ias
            assert held not in newcomer.rebind()
            assert client.renew() == [held]


def advertisement(router: contextlib.AbstractContextManager[None]) -> dict[object, object]:
    """Solicit a router, and return its flags, its lifetime and its options. DNS lifetimes differ, and are left out."""
    with router, socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as icmp:
        icmp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        icmp.settimeout(2 * PATIENCE_S)
        icmp.sendto(bytes((133, *bytes(7))), ("ff02::2", 0, 0, socket.if_nametoindex("probe0")))
        while (message := icmp.recv(2048))[0] != 134:
            pass
    found, rest = {"flags": message[5], "lifetime": int.from_bytes(message[6:8])}, message[16:]
    while rest:
        option, rest = rest[: 8 * rest[1]], rest[8 * rest[1] :]
        found[option[0]] = option[8:] if option[0] in (25, 31) else option
    return found


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("text", "lifetime_s"),
    [
        ("port=0\nenable-ra\nra-param=eth0,0,0\ndhcp-range=2001:db8:1::100,2001:db8:1::1ff,64,12h", 0),
        (
            "ra-param=eth*,mtu:1400,high,60\ndhcp-range=2001:db8:1::,ra-stateless,2m\n"
            "dhcp-option=option6:domain-search,a.example,b.example",
            180,
        ),
    ],
    ids=["no-router", "stateless"],
)
def test_radvd_advertises_what_dnsmasq_did(lab: Lab, tmp_path: Path, text: str, lifetime_s: int) -> None:
    before = advertisement(dnsmasq(tmp_path, "old", text))
    (path := tmp_path / "radvd.conf").write_text(Report(tmp_path, text).radvd)
    command = ["radvd", "-n", "-m", "stderr", "-C", str(path), "-p", str(tmp_path / "pid")]
    assert advertisement(started(tmp_path / "radvd.log", "started", *command)) == before
    assert before["lifetime"] == lifetime_s
