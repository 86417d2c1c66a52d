"""Interfaces as ordinary hosts have them: with a link-local address, with an alternative name, or inside a bridge."""

import contextlib
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from unittest import mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.definitions.network import network_of
from ddhcp.daemon.config_review import site_of
from ddhcp.daemon.links import trial
from ddhcp.daemon.links.auto_interfaces import further_ipv4_interfaces
from ddhcp.daemon.links.examination import Examination, Link, Results
from ddhcp.daemon.links.host_network import is_forwarding
from ddhcp.daemon.links.interfaces import get_interface
from ddhcp.daemon.links.ipv6 import diagnose_link_local
from ddhcp.daemon.links.miswiring import interface_faults
from ddhcp.daemon.links.own_addresses import OwnAddresses
from ddhcp.daemon.links.questions import Questions
from ddhcp.daemon.start import start
from ddhcp.settings import parse
from ddhcp.setup.client_links import _default_link
from ddhcp.setup.host import has_dynamic_address, read_link
from ddhcp.system.clock import boot_time
from ddhcp.testbed.waiting import wait_until
from support.machine import run

TIMEOUT_S = 10
LINK_LOCAL = "169.254.8.223/16 scope link"


def ip(command: str) -> None:
    run("ip", *command.split())


@pytest.fixture(autouse=True)
def eth0(isolated):
    """Connect eth0, which is also called enp1s0, to far0."""
    ip("link add eth0 up type veth peer name far0")
    ip("link set far0 up")
    ip("link property add dev eth0 altname enp1s0")
    ip("address add 192.168.1.2/24 dev eth0")
    wait_until(lambda: all(get_interface(name).is_up for name in ("eth0", "far0")), TIMEOUT_S, "the carrier")
    yield
    ip("link delete eth0")


def test_a_link_local_address_is_not_taken_for_the_lan(tmp_path):
    for name in ("eth0", "far0"):
        ip(f"address add {LINK_LOCAL} dev {name}")
    state = mock.Mock(**{"instance.config": tmp_path / "missing", "dialogue.is_interactive": False})
    assert _default_link(state, None).address == IPv4Interface("192.168.1.2/24")


def test_a_link_local_address_does_not_hide_that_the_other_one_expires():
    ip(f"address add {LINK_LOCAL} dev eth0")
    assert not has_dynamic_address(get_interface("eth0"))
    ip("address change 192.168.1.2/24 dev eth0 valid_lft 600 preferred_lft 600")
    assert has_dynamic_address(get_interface("eth0"))


def test_an_interface_is_not_found_again_under_its_other_name():
    networks = [network_of(int(IPv4Address("192.168.1.0")), 24)]
    assert list(further_ipv4_interfaces(networks, [])) == ["eth0"]
    ip("address add 192.168.1.3/24 dev far0")
    assert not further_ipv4_interfaces(networks, ["enp1s0"])
    ip("address flush dev far0")
    text = b'client-interfaces = ["enp1s0"]\nauto-interfaces = true\nsubnet = [{ network = "192.168.1.0/24" }]'
    assert [link.name for link in site_of(parse(text, "lan.toml"), [get_interface("enp1s0")]).links] == ["enp1s0"]


def test_addresses_and_sysctls_are_read_by_the_alternative_name():
    with contextlib.closing(OwnAddresses(lambda: ["enp1s0"])) as addresses:
        assert ("enp1s0", "192.168.1.2") in [(each.interface, str(each.address)) for each in addresses.of_clients()]
        assert {get_interface(name).mac for name in ("eth0", "far0")} <= addresses.of_clients()[0].machine_macs
    for setting in ("ipv4/conf/eth0/forwarding", "ipv6/conf/eth0/disable_ipv6"):
        Path("/proc/sys/net", setting).write_text("1")
    assert is_forwarding("enp1s0")
    assert "conf/eth0/disable_ipv6=0" in diagnose_link_local("enp1s0", 1500)


def test_the_check_hears_router_and_partner_on_the_alternative_name(monkeypatch):
    ip("address add 192.168.1.1/24 dev far0")
    Path("/proc/sys/net/ipv4/conf/far0/accept_local").write_text("1")  # the request comes from this very host
    Path("/proc/sys/net/ipv4/conf/far0/rp_filter").write_text("2")
    router = "enp1s0", "192.168.1.1"
    results = Results({}, {})
    with contextlib.closing(Questions()) as questions:
        trial._ask_neighbours(Examination([], [], [router], seeks_conflicts=False), results, questions)
        questions.ask(1, 0)
        questions.receive(boot_time() + TIMEOUT_S, lambda: not results.routers[router])
    assert results.routers == {router: True}
    monkeypatch.setattr(trial, "steers_dhcp", lambda name: True)
    monkeypatch.setattr(trial, "ARP_REPEAT_S", 0.02)
    wanted = Examination([Link("enp1s0", False)], [], [], False, partners=(int(IPv4Address("192.168.1.1")),))
    heard = {"enp1s0": [get_interface("far0").mac]}
    wait_until(lambda: trial._partners_beyond_broadcasts(wanted) == heard, TIMEOUT_S, "the partner's answer")


def test_a_port_of_a_bridge_is_not_advised_to_get_an_address():
    ip("address flush dev eth0")
    attempts = (lambda: start(["-c", "eth0", "--store", "memory"]), lambda: read_link("eth0"))
    for attempt in attempts:
        with pytest.raises(StartError, match="has no IPv4"):
            attempt()
    ip("link add br0 type bridge")
    try:
        ip("link set eth0 master br0")
        for attempt in attempts:
            with pytest.raises(StartError, match=r"port of the bridge br0.*write br0 instead in client-interfaces"):
                attempt()
        for file, place in (("", "(-c)"), ("lan.toml", "(client-interfaces in lan.toml), and replace the port")):
            assert place in interface_faults(["eth0"], None, is_mesh=False, file=file)[0].text
        for file, place in (("", "(-i)"), ("lan.toml", "(server-interface in lan.toml), and replace the port")):
            assert place in interface_faults([], "eth0", is_mesh=False, file=file)[0].text
    finally:
        ip("link delete br0")
