"""The DNS listen address, and the reverse zones of subnets."""

from ipaddress import IPv4Network, ip_interface

import pytest

from ddhcp.daemon.names.answers import listen
from ddhcp.daemon.names.answers.reverse_zones import reverse_zones
from ddhcp.settings.names import parse_listen
from ddhcp.settings.value_types import BadValue


def test_listen_addresses() -> None:
    assert [parse_listen(text) for text in ("10.0.0.2", "10.0.0.2#54", "[FD00::2]:54", "::")] == [
        ("10.0.0.2", 53), ("10.0.0.2", 54), ("fd00::2", 54), ("::", 53),
    ]  # fmt: skip
    for text in ("53", ":53", "eth0", "ns.example:53", "10.0.0.2:0", "10.0.0.2:65536", "224.0.0.251"):
        with pytest.raises(BadValue, match="write it as"):
            parse_listen(text)


@pytest.mark.parametrize(
    ("text", "hosts"),
    [("10.0.0.12:1053", ["10.0.0.12"]), ("10.0.0.2:1053", ["10.0.0.12", "10.0.0.13"]), ("10.0.0.2:53", []),
     ("10.0.9.2:1053", []), ("[fd00::2]:1053", []), ("127.0.0.53:1053", ["127.0.0.53"]), ("0.0.0.0%gone0:1053", [])],
)  # fmt: skip
def test_a_lost_address_is_followed_within_its_network_or_reported(
    text: str, hosts: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    own = [ip_interface(each) for each in ("10.0.0.12/24", "10.0.0.13/24", "10.0.1.2/24", "fd00::12/64")]
    monkeypatch.setattr(listen, "host_addresses", lambda: [("eth0", each) for each in own])
    monkeypatch.setattr(listen, "interface_with_address", {each.packed: "eth0" for each in own}.get)
    found = listen.resolve([parse_listen(text)])
    assert [host for host, _ in found.present] == hosts
    assert bool(found.faults) != bool(hosts)


@pytest.mark.parametrize(
    ("network", "zones"),
    [("10.0.0.0/8", ["10"]), ("10.2.0.0/15", ["2.10", "3.10"]), ("10.0.2.0/23", ["2.0.10", "3.0.10"]),
     ("10.0.1.128/25", ["1.0.10"])],
)  # fmt: skip
def test_reverse_zones_end_on_an_octet(network: str, zones: list[str]) -> None:
    assert reverse_zones(IPv4Network(network)) == [f"{zone}.in-addr.arpa" for zone in zones]
