"""``ddhcp-import`` with captures: their formats, and which differences count. scapy writes the files."""

import json
import random
import struct
from collections.abc import Callable
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from typing import Any

import pytest
from scapy.layers.inet import IP, UDP
from scapy.layers.l2 import CookedLinux, CookedLinuxV2, Dot1AD, Dot1Q, Ether, Loopback
from scapy.utils import wrpcap, wrpcapng

from ddhcp.core.events import Surroundings
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.migrate import main as command
from ddhcp.migrate.host_network import HostNetwork

CONFIGURATION = """\
client-interfaces = ["eth0"]
dhcp.lease-time = "1h"
[[subnet]]
network = "10.1.0.0/24"
ranges = "10.1.0.100-10.1.0.199"
[[subnet]]
network = "10.2.0.0/24"
ranges = "10.2.0.100-10.2.0.199"
relays = ["10.2.0.0/24"]
"""
ETHERNET = Ether(src="02:00:00:00:00:01", dst="ff:ff:ff:ff:ff:ff")
NOBODY, EVERYBODY = "0.0.0.0", "255.255.255.255"
Compare = Callable[..., Any]


def datagram(message: Message, source: str, destination: str) -> IP:
    ports = (68, 67) if message.op == c.BOOTREQUEST else (67, 68)
    return IP(src=source, dst=destination) / UDP(sport=ports[0], dport=ports[1]) / message.encode()


def exchange(
    device: int,
    address: str,
    *,
    kind: int = c.DISCOVER,
    server: str = "10.1.0.1",
    relay: str = NOBODY,
    sends: dict[int, bytes] | None = None,
    gets: dict[int, bytes] | None = None,
) -> list[IP]:
    """Return a request and its reply, as seen beside the device. A REQUEST is a renewal."""
    number, chaddr = int(IPv4Address(address)), bytes((2, 0, 0, 0, 0, device)).ljust(16, b"\0")
    is_new = kind == c.DISCOVER
    request = Message(xid=device, chaddr=chaddr, ciaddr=0 if is_new else number, options={53: bytes((kind,))})
    request.options |= sends or {}
    options = {53: bytes((c.OFFER if is_new else c.ACK,)), 54: IPv4Address(server).packed, 1: b"\xff\xff\xff\0"}
    options |= {51: (3600).to_bytes(4)} | (gets or {})
    reply = replace(request, op=c.BOOTREPLY, yiaddr=number, giaddr=int(IPv4Address(relay)), options=options)
    route = (NOBODY, EVERYBODY) if is_new else (address, server)
    return [datagram(request, *route), datagram(reply, server if relay == NOBODY else relay, address)]


@pytest.fixture(autouse=True)
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(command, "local_host_network", HostNetwork)
    Path("ddhcp.toml").write_text(CONFIGURATION)


@pytest.fixture
def compare(capsys: pytest.CaptureFixture[str]) -> Compare:
    def run(packets: list[IP] | None, *arguments: str) -> Any:
        if packets is not None:
            wrpcap("capture", packets)
        status = command.main(["--json", "capture", *arguments])
        found = json.loads(capsys.readouterr().out)["capture"]
        assert status == bool(found["differences"])
        return found

    return run


def changed(found: Any) -> list[tuple[str, list[int]]]:
    return [(group["what"], [int(each["mac"][-2:], 16) for each in group["devices"]]) for group in found["differences"]]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    "header",
    [ETHERNET, ETHERNET / Dot1AD(vlan=5) / Dot1Q(vlan=7), CookedLinux() / Dot1Q(), CookedLinuxV2(), Loopback(type=2)],
    ids=["ethernet", "two-tags", "any", "any-2", "tunnel"],
)
def test_each_link_type_is_read_from_each_format(compare: Compare, header: Any) -> None:
    other = IP(src=NOBODY) / UDP(sport=9, dport=9)
    frames = [header / each for each in (*exchange(1, "10.1.0.150"), other, *exchange(2, "10.1.0.9"))]
    for write, style in ((wrpcap, {}), (wrpcap, {"endianness": ">", "nano": True}), (wrpcapng, {})):
        write("capture", frames, **style)
        found = compare(None)
        assert (found["devices"], changed(found), found["warnings"]) == (2, [("address", [2])], [])
        assert found["untested_subnets"] == ["10.2.0.0/24"]


def test_a_pcapng_file_may_mix_link_types(compare: Compare) -> None:
    wrpcapng("first", [ETHERNET / each for each in exchange(1, "10.1.0.150")])
    wrpcapng("second", [CookedLinux() / each for each in exchange(2, "10.1.0.151")])
    Path("capture").write_bytes(Path("first").read_bytes() + Path("second").read_bytes())
    assert compare(None)["devices"] == 2


def test_what_is_expected_is_no_difference(compare: Compare) -> None:
    expected = {
        "an address passes on": exchange(1, "10.1.0.150") + exchange(2, "10.1.0.150"),
        "a device has moved": exchange(1, "10.1.0.151", kind=c.REQUEST),
        "the other server of a pair": exchange(3, "10.1.0.152", kind=c.REQUEST, server="10.1.0.2"),
        "behind a relay agent": exchange(4, "10.2.0.150", relay="10.2.0.1"),
        "a routed renewal": exchange(5, "10.2.0.151", kind=c.REQUEST),
        "an echoed name": exchange(6, "10.1.0.153", sends={12: b"Laptop"}, gets={12: b"laptop.lan"}),
        "the rest of a lease": exchange(7, "10.1.0.154", gets={51: (3511).to_bytes(4)}),
        "a PXE proxy": exchange(1, NOBODY, server="10.1.0.69"),
        "a static address": exchange(8, "10.1.0.8", kind=c.INFORM),
    }
    found = compare([packet for each in expected.values() for packet in each])
    assert (found["devices"], changed(found), found["untested_subnets"]) == (8, [], [])


@pytest.mark.parametrize(
    ("acknowledged", "expected"), [(b"printer", []), (b"Printer", []), (b"plotter", [("host-name", [1])])]
)
def test_a_name_that_only_the_ack_has_is_compared_there(compare: Compare, acknowledged: bytes, expected: Any) -> None:
    Path("ddhcp.toml").write_text(
        f'{CONFIGURATION}\n[[reservation]]\nmac = "02:00:00:00:00:01"\nhostname = "printer"\n'
    )
    asks = {55: bytes((1, 3, 12))}
    offer = exchange(1, "10.1.0.150", sends=asks)
    ack = exchange(1, "10.1.0.150", kind=c.REQUEST, sends=asks, gets={12: acknowledged})
    assert changed(compare(offer + ack)) == expected


def test_equal_differences_are_grouped_and_the_worst_come_first(compare: Compare) -> None:
    packets = [x for n in range(12) for x in exchange(n, f"10.1.0.{100 + n}", gets={6: b"\x09\x09\x09\x09"})]
    packets += exchange(20, "10.1.0.150", gets={51: (3000).to_bytes(4)}, sends={12: b"\x1b[2J"})
    packets += exchange(21, "10.2.0.9", kind=c.REQUEST) + exchange(22, "10.3.0.9", server="10.3.0.1")
    found = compare(packets * 2)
    assert changed(found) == [
        ("no-answer", [22]),
        ("address", [21]),
        ("dns-servers", [*range(12)]),
        ("lease-time", [20]),
    ]
    assert found["differences"][1]["devices"][0]["new"].startswith("10.2.0.1")
    assert "dns-servers: 9.9.9.9 -> none (12 devices)" in found["report"]
    assert all(line.isprintable() for line in found["report"])
    assert changed(compare(None, "--network", "10.2.0.0/24")) == [("address", [21])]


def test_an_ignored_device_is_played_in_the_subnet_of_its_vlan(compare: Compare) -> None:
    vlans = {
        1: exchange(1, "10.1.0.150"),
        2: exchange(2, "10.2.0.150", server="10.2.0.1") + exchange(3, NOBODY)[:1],
        3: exchange(4, NOBODY)[:1],
    }
    found = compare([ETHERNET / Dot1Q(vlan=vlan) / each for vlan, packets in vlans.items() for each in packets])
    assert changed(found) == [("new-answer", [3])]
    assert found["differences"][0]["devices"][0]["new"].startswith("10.2.0.")
    assert "left out (1)" in found["warnings"][0]


def test_an_imported_lease_that_does_not_match_its_device_shows(compare: Compare) -> None:
    Path("leases").write_text("0 02:00:00:00:00:01 10.1.0.150 * 00:0a:0b\n")
    packets = exchange(1, "10.1.0.150", sends={61: b"\xff\0\x0a\x0b"})
    assert changed(compare(packets)) == []
    assert changed(compare(packets, "leases", "--store", "store")) == [("address", [1])]
    assert not Path("store").exists()


@pytest.mark.slow
@pytest.mark.parametrize("write", [wrpcap, wrpcapng])
def test_damage_is_reported_and_never_raises(compare: Compare, write: Callable[..., None]) -> None:
    packets = exchange(1, "10.1.0.150") + exchange(2, "10.1.0.151")
    write("capture", [IP(bytes(packets[0])[:96]), *packets])
    whole, rng = Path("capture").read_bytes(), random.Random(0)
    Path("capture").write_bytes(whole[:-50])
    cut, truncated = compare(None)["warnings"]
    assert "after packet 4" in cut
    assert "tcpdump -s 0" in truncated
    for _ in range(30):
        Path("capture").write_bytes(bytes(each if rng.random() > 0.01 else rng.randrange(256) for each in whole))
        assert command.main(["capture"]) in (0, 1, 2)


def test_a_capture_that_proves_nothing_is_refused(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ddhcp.migrate.capture.traffic.MAX_EXCHANGES", 1)
    wrpcap("requests", exchange(1, NOBODY)[:1])
    wrpcap("radio", [bytes(400)], linktype=127)
    wrpcap("large", exchange(1, "10.1.0.150") + exchange(2, "10.1.0.151"))
    Path("empty.pcap").touch()
    causes = {"requests": "both directions", "radio": "link type 127", "large": "split it", "empty.pcap": "is empty"}
    for name, cause in causes.items():
        assert command.main([name]) == 2
        assert cause in capsys.readouterr().err


@pytest.mark.slow
def test_a_full_range_stays_full_during_the_replay(compare: Compare) -> None:
    Path("ddhcp.toml").write_text(CONFIGURATION.replace("10.1.0.199", "10.1.0.100"))
    found = compare([x for n in range(120) for x in exchange(n, f"10.1.0.{100 + n}", kind=c.REQUEST)])
    assert changed(found) == [("no-answer", [*range(1, 120)])]


@pytest.fixture
def machine(monkeypatch: pytest.MonkeyPatch) -> HostNetwork:
    """A new server with an interface in each subnet, beside the old one."""
    made = HostNetwork([("eth0", IPv4Interface("10.1.0.2/24")), ("eth1", IPv4Interface("10.2.0.2/24"))])
    made.further_interfaces = lambda policy, listed: [each for each in made.interfaces if each not in listed]
    monkeypatch.setattr(command, "local_host_network", lambda: made)
    return made


def test_default_options_are_those_of_this_machine(compare: Compare, machine: HostNetwork) -> None:
    old = IPv4Address("10.1.0.1")
    machine.surroundings["eth0"] = Surroundings(gateway=int(old), name_servers=(int(old),))
    found = compare(exchange(1, "10.1.0.150", gets={3: old.packed, 6: old.packed}))
    assert (changed(found), found["assumed_networks"]) == ([], [])
    machine.surroundings["eth0"] = Surroundings(forwards=True, answers_at=(int(old + 1),))
    assert [each["devices"][0]["new"] for each in compare(None)["differences"]] == ["10.1.0.2", "10.1.0.2"]
    machine.local.clear()
    assert compare(None)["assumed_networks"] == ["10.1.0.0/24"]


@pytest.mark.usefixtures("machine")
@pytest.mark.parametrize("kind", [c.DISCOVER, c.REQUEST])
def test_devices_on_an_interface_that_will_not_be_served_get_no_answer(compare: Compare, kind: int) -> None:
    assert changed(compare(exchange(1, "10.2.0.150", kind=kind, server="10.2.0.1"))) == []
    Path("ddhcp.toml").write_text(f"auto-interfaces = false\n{CONFIGURATION}")
    assert changed(compare(None)) == [("no-answer", [1])]
    assert changed(compare(None, "-c", "eth1")) == []


def test_what_no_request_has_used_is_named(compare: Compare) -> None:
    more = """\
        class = [
            { name = "bios", vendor-class = "bios", boot-file = "bios.pxe" },
            { name = "uefi", vendor-class = "uefi", boot-file = "uefi.efi" },
        ]
        reservation = [
            { mac = "02:00:00:00:00:01", address = "10.1.0.7" },
            { mac = "02:00:00:00:00:02", address = "10.2.0.7", name = "visitor" },
            { mac = "02:00:00:00:00:03", name = "phone", options = { boot-file-name = "phone.cfg" } },
        ]
    """
    Path("ddhcp.toml").write_text(more + CONFIGURATION)
    leases = [(0, 2, 150), (0, 4, 151), (1_600_000_000, 5, 152)]  # the last has expired
    Path("leases").write_text("".join("{} 02:00:00:00:00:0{} 10.1.0.{} * *\n".format(*each) for each in leases))
    found = compare(exchange(1, "10.1.0.7", sends={60: b"bios"}) + exchange(2, "10.1.0.150"), "leases")
    assert [line for line in found["report"] if line.startswith("Untested ")] == [
        "Untested classes: uefi",
        "Untested reservations: visitor (10.2.0.7), phone",
        "Untested boot files: phone.cfg, uefi.efi",
        "Untested leases: 10.1.0.151",
    ]


def test_a_capture_from_a_bystander_gets_a_warning(compare: Compare) -> None:
    request, reply = exchange(1, "10.1.0.150")
    reply.dst = EVERYBODY
    assert "only broadcasts" in compare([request, reply])["warnings"][0]


@pytest.mark.parametrize(("block_type", "warnings"), [(3, 1), (5, 0)], ids=["simple-packet", "statistics"])
def test_skipped_packets_of_a_pcapng_file_get_a_warning(compare: Compare, block_type: int, warnings: int) -> None:
    wrpcapng("capture", [ETHERNET / each for each in exchange(1, "10.1.0.150")])
    with Path("capture").open("ab") as file:
        file.write(struct.pack("<II12xI", block_type, 24, 24))
    assert sum("skipped (1," in each for each in compare(None)["warnings"]) == warnings
