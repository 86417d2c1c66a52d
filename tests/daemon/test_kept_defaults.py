"""A server without a configured router or DNS server keeps the ones that it has found."""

from __future__ import annotations

import pytest

from ddhcp.core.events import Surroundings
from ddhcp.daemon.kept_defaults import KeptDefaults
from ddhcp.daemon.links.interfaces import Interface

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
