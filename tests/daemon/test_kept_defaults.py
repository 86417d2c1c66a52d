"""A server without a configured router or DNS server keeps the ones that it has found."""

import json
from dataclasses import replace

import pytest

from ddhcp.core.clients.subnets.network_options import network_options
from ddhcp.core.events import ClientLink, Surroundings
from ddhcp.core.policy import Network
from ddhcp.daemon.kept_defaults import KeptDefaults
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.dhcp.constants import OPT_DNS, OPT_ROUTER, THIS_SERVER

OWN, OTHER, FAR = 0x0A000002, 0x0A000001, 0x0A4D0035
ROUTER = Surroundings(forwards=True, answers_at=(OWN,))
BOOTING = Surroundings(name_servers=(FAR,))
NAS = Surroundings(forwards=True, gateway=OTHER, name_servers=(OTHER,))
WITH_VPN = Surroundings(forwards=True, name_servers=(FAR,))


def start(directory, host, address=OWN, options=()):
    interface = Interface("eth0", 2, bytes(6), 1500, True, (address, 24), None)
    return KeptDefaults(directory / "defaults", lambda _: host, lambda: dict(options))(interface)


@pytest.mark.parametrize(("first", "later"), [(ROUTER, BOOTING), (NAS, WITH_VPN), (NAS, ROUTER)])
def test_the_first_router_and_resolver_in_the_network_stay(tmp_path, first, later):
    assert [start(tmp_path, host) for host in (BOOTING, first, later)] == [BOOTING, first, first]


def test_a_new_address_or_a_configured_value_ends_that(tmp_path):
    start(tmp_path, ROUTER)
    assert start(tmp_path, NAS, address=OWN + 1) == NAS
    start(tmp_path, ROUTER, options=dict.fromkeys((3, 6), OTHER.to_bytes(4)))
    assert start(tmp_path, NAS) == NAS


@pytest.mark.parametrize("text", ["", "[]", '{"10.0.0.2/24": 1}', '{"10.0.0.2/24": [true, -1, [], []]}'])
def test_a_damaged_file_is_replaced(tmp_path, text):
    (tmp_path / "defaults").write_text(text)
    assert start(tmp_path, NAS) == start(tmp_path, WITH_VPN) == NAS


def test_a_file_that_cannot_be_written_does_no_harm(tmp_path):
    assert start(tmp_path / "missing", NAS) == NAS


def told(directory, code, host, address=OWN, options=()):
    """Start the server, and return the address that its devices get in an option."""
    link = ClientLink("eth0", address, 24, bytes(6), surroundings=start(directory, host, address, options))
    given = network_options(Network(address & ~0xFF, 24), link, None, dict(options), is_unfiltered=False)
    return int.from_bytes(given[code].value)


NO_ROUTE_YET = Surroundings(forwards=True)
WITH_UPLINK = Surroundings(forwards=True, has_uplink=True)


@pytest.mark.parametrize(
    ("hosts", "routers"),
    [
        ([NO_ROUTE_YET, NAS, NO_ROUTE_YET, WITH_UPLINK], [OWN, OTHER, OTHER, OTHER]),
        ([NAS, replace(NAS, gateway=OWN + 1), BOOTING], [OTHER, OWN + 1, OWN + 1]),
        ([NO_ROUTE_YET, WITH_UPLINK, NAS, WITH_UPLINK, BOOTING], [OWN, OWN, OTHER, OWN, OWN]),
    ],
    ids=["Docker starts before the default route", "the router is renumbered", "a router falls back on a neighbour"],
)
def test_no_passing_state_becomes_the_router_for_good(tmp_path, hosts, routers):
    assert [told(tmp_path, OPT_ROUTER, host) for host in hosts] == routers


def test_a_passing_state_that_version_0_10_has_stored_ends(tmp_path):
    (tmp_path / "defaults").write_text(json.dumps({"10.0.0.2/24": [True, 0, [], [OTHER]]}))
    assert told(tmp_path, OPT_DNS, BOOTING) == OTHER
    assert [told(tmp_path, OPT_ROUTER, host) for host in (BOOTING, NAS, WITH_UPLINK)] == [OWN, OTHER, OTHER]


def test_another_resolver_in_the_network_replaces_the_kept_one(tmp_path):
    hosts = [NAS, replace(NAS, name_servers=(OWN + 1,)), WITH_VPN]
    assert [told(tmp_path, OPT_DNS, host) for host in hosts] == [OTHER, OWN + 1, OWN + 1]


def test_this_server_is_an_address_at_which_the_resolver_listens_even_if_it_starts_late(tmp_path, monkeypatch):
    vlan = 0x0A140001
    local = {OWN.to_bytes(4): "eth0"}
    monkeypatch.setattr("ddhcp.daemon.kept_defaults.interface_with_address", local.get)

    def resolver(address, *, listens):
        host = Surroundings(forwards=True, answers_at=(address,) * listens)
        return told(tmp_path, OPT_DNS, host, address, {OPT_DNS: THIS_SERVER.to_bytes(4)})

    assert resolver(vlan, listens=False) == vlan  # nothing better is known
    for has_started in (True, False):
        assert resolver(OWN, listens=has_started) == resolver(vlan, listens=False) == OWN
    assert resolver(vlan, listens=True) == resolver(vlan, listens=False) == vlan
    local.clear()  # the LAN is renumbered
    assert resolver(OWN + 1, listens=False) == OWN + 1
