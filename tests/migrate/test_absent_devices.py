"""Devices that are off during a change-over find their addresses again."""

import time
from dataclasses import replace
from ipaddress import IPv4Address

import pytest
from imported6 import LAN, Imported6

from ddhcp.core import NodeConfig, Pool
from ddhcp.migrate.lease_import import LeaseCounts, import_leases
from ddhcp.migrate.model import Lease
from ddhcp.system.clock import boot_time
from support.stores import load_store
from support.virtual_lan import VirtualLan, mac

FIRST = 0x0A000000
HOUR_S = 3600
LARGE = NodeConfig(pool=Pool(FIRST, 16, 32))


def lease(host, left_s, client=None):
    return Lease(IPv4Address(FIRST + host), 1, mac(client or host)[:6], b"", time.time() + left_s, b"")


@pytest.mark.parametrize("starts_after_s", [0, 48 * HOUR_S])
def test_after_a_weekend_visitors_have_not_taken_the_addresses(tmp_path, starts_after_s):
    lan = VirtualLan(1)
    lan.stop(0)
    absent = range(170, 200, 3)
    leases = [lease(130, HOUR_S), *(lease(host, -30 * HOUR_S) for host in absent)]
    counts, _ = import_leases(leases, (), lan.nodes[0].config, tmp_path / "store")
    assert counts == LeaseCounts(running=1, remembered=len(absent))
    stored = load_store(tmp_path / "store")
    shift_s = lan.now - boot_time()
    for block in stored.blocks:
        lan.disks[0].blocks[block.index] = replace(block, promised_until=block.promised_until + shift_s)
    for row in stored.leases:
        lan.disks[0].leases[row.address] = replace(row, expires_at=row.expires_at + shift_s)
    lan.run_for(starts_after_s)
    lan.start(0)
    assert lan.boot(absent[-1])
    lan.run_for(HOUR_S)
    assert len(lan.arrive(40)) == 40
    assert [lan.held[host] - FIRST for host in absent if lan.boot(host)] == list(absent)


def test_only_a_clients_latest_address_is_worth_a_block(tmp_path):
    without_client = replace(lease(200, -60), hardware=b"")
    leases = [lease(10, -900, client=1), lease(100, -600, client=1), without_client]
    counts, _ = import_leases(leases, (), LARGE, tmp_path / "store")
    assert counts == LeaseCounts(remembered=1)
    assert [row.address - FIRST for row in load_store(tmp_path / "store").leases] == [100]


def test_of_years_of_visitors_the_latest_are_kept_and_the_others_counted(tmp_path):
    hosts = range(1, 3200, 32)
    counts, _ = import_leases([lease(host, host - HOUR_S) for host in hosts], (), LARGE, tmp_path / "store")
    assert counts == LeaseCounts(remembered=32, forgotten=68)
    assert [row.address - FIRST for row in load_store(tmp_path / "store").leases] == list(hosts[-32:])


def test_a_dhcpv6_client_finds_its_address_too(tmp_path):
    duid = "00:03:00:01:02:00:5e:00:00:09"
    files = {
        "dnsmasq.conf": "dhcp-range=10.1.0.10,10.1.0.99\ndhcp-range=fd00::100,fd00::fff\n",
        "dnsmasq.leases": f"duid 00:03:00:01:02:00:5e:00:00:01\n1600000000 1 fd00::abc * {duid}\n",
    }
    assert Imported6(tmp_path, files, LAN, "eth0 fd00::1/64").gets(duid=duid)["held"] == ["fd00::abc"]
