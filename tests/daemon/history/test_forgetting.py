"""Once the history's retention time has passed, a departed device is in no list, and its name is in no store."""

import logging
import random
import sqlite3
from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from ddhcp.core import Pool, dotted
from ddhcp.core.bindings import forgetting
from ddhcp.core.ipv6.binding import Binding6
from ddhcp.sim.older_releases import older_release
from support.api_host import Host
from support.dhcp6 import Lan6
from support.history_lan import HistoryLan
from support.releases import extract
from support.virtual_lan import VirtualLan, mac

LEASE_S = 60
KEPT_S = 600
NAME = b"phone-of-a-guest"
CHADDR = mac(1).ljust(16, b"\0")


def visited(servers=2, kind=VirtualLan, *arguments, **settings):
    """Return a LAN in which the lease of a guest, device 1, has just run out."""
    lan = kind(*arguments, servers, **{"lease_time_s": LEASE_S, "history_s": KEPT_S} | settings)
    lan.sent_names = {1: NAME}
    lan.run_for(LEASE_S)
    assert lan.boot(1, at=0)
    lan.run_for(LEASE_S + 20)
    return lan


def listing(lan):
    return [number for number in lan.running() if lan.nodes[number].inspect.record(lan.held[1]) is not None]


def naming(lan):
    return [number for number in lan.running() if lan.disks[number].leases[lan.held[1]].hostname]


def regular():
    """Return a pair that keeps the address of device 1, which has left."""
    lan = VirtualLan(lease_time_s=LEASE_S * 5, history_s=KEPT_S, pool=Pool(0x0A000080, 27, 8))
    lan.sent_names = {1: NAME}
    assert all(lan.boot(device, at=device % 2) for device in range(1, 20))
    lan.run_for(5)
    lan.start(0, 1)  # after which every device counts as a regular
    lan.run_for(12 * LEASE_S)
    assert (lan.nodes[0].inspect.is_kept(lan.held[1]), listing(lan)) == (True, [0, 1])
    return lan


@pytest.mark.parametrize("servers", [1, 2])
def test_a_guest_is_forgotten_after_the_retention_time_and_still_gets_its_address_back(servers):
    lan = visited(servers)
    address, everywhere = lan.held[1], list(range(servers))
    lan.run_for(KEPT_S - 30)
    assert listing(lan) == naming(lan) == everywhere
    lan.run_for(KEPT_S / forgetting.PASSES + 30)
    assert listing(lan) == naming(lan) == []
    host = Host(lan, 0)
    answers = [host.ask("leases"), host.ask("explain", subject=dotted(address))]
    assert mac(1).hex(":") not in str(answers)
    assert dotted(address) not in str(host.ask("explain", subject=mac(1).hex(":")))
    assert lan.boot(2, at=0)
    assert lan.boot(1, at=0)
    lan.run_for(5)
    assert (lan.held[1], listing(lan), naming(lan)) == (address, everywhere, everywhere)


@pytest.mark.slow
def test_without_a_history_a_guest_is_listed_for_a_day():
    lan = visited(1, history_s=0)
    lan.run_for(forgetting.WITHOUT_HISTORY_S - 100)
    assert listing(lan) == [0]
    lan.run_for(forgetting.MAX_INTERVAL_S + 100)
    assert listing(lan) == []


@pytest.mark.interpreted
def test_turning_the_history_off_forgets_at_once_and_for_good(monkeypatch):
    monkeypatch.setattr(forgetting, "PER_STEP", 1)
    lan = visited()
    assert lan.boot(2, at=0)
    assert lan.boot(3, at=0)
    lan.give_back(3, at=0)
    lan.reconfigure(history_s=0)
    lan.run_for(1)
    lan.reconfigure(history_s=KEPT_S)
    lan.start(0, 1)
    assert listing(lan) == naming(lan) == []
    assert [lan.nodes[0].inspect.record(lan.held[device]) is not None for device in (2, 3)] == [True, False]


@pytest.mark.slow
@pytest.mark.parametrize(("history_s", "wait_s"), [(0, 1), (KEPT_S, KEPT_S * 1.2)])
def test_the_recent_events_name_no_forgotten_device(history_s, wait_s):
    lan = visited(1)
    host = Host(lan, 0)

    def numbers(**arguments):
        return [each["seq"] for each in host.ask("events", **arguments)["events"]]

    for field in ("block", "mac", "duid", "device"):
        host.recent.add(logging.INFO, "event", {field: mac(1).hex(":")})
    lan.run_for(1)
    assert numbers() == [1, 2, 3, 4]
    lan.reconfigure(history_s=history_s)
    lan.run_for(wait_s)
    lan.reconfigure(history_s=100 * KEPT_S)
    lan.run_for(1)
    host.recent.add(logging.INFO, "lease-granted", {"mac": mac(2).hex(":")})
    assert (numbers(), numbers(limit=2), numbers(after=1, limit=1)) == ([1, 5], [1, 5], [5])


def test_a_lease_that_a_missing_server_may_have_renewed_is_not_forgotten():
    lan = VirtualLan(lease_time_s=LEASE_S, history_s=LEASE_S)
    lan.sent_names = {1: NAME}
    assert lan.boot(1, at=0)
    lan.run_for(5)
    lan.kill(1)
    lan.run_for(5 * LEASE_S)
    assert listing(lan) == naming(lan) == [0]


def test_a_partner_that_remembers_longer_brings_no_name_back():
    lan = visited()
    lan.reconfigure([0], history_s=0)
    lan.stop(1)  # which hands its addresses over
    lan.start(1)
    lan.stop(0)
    lan.start(0)
    lan.run_for(60)
    assert 0 not in listing(lan) + naming(lan)


@pytest.fixture(scope="module")
def never_forgetting(tmp_path_factory):
    return older_release(str(extract("0.16.0", tmp_path_factory.mktemp("release"))))


@pytest.mark.slow
@pytest.mark.parametrize("granter", [0, 1])
@pytest.mark.parametrize("halt", [VirtualLan.stop, VirtualLan.kill])
def test_a_partner_of_0_16_neither_restarts_the_time_nor_brings_a_name_back(never_forgetting, halt, granter):
    lan = VirtualLan(lease_time_s=LEASE_S, history_s=KEPT_S)
    config = lan.nodes[0].config

    def restart_partner():
        halt(lan, 1)
        lan.install_core(1, never_forgetting.node(config, random.Random(lan.rng.random())))
        lan.start_core(1)
        lan.run_for(2 * LEASE_S)

    restart_partner()
    lan.sent_names = {1: NAME}
    assert lan.boot(1, at=granter)
    left_at = lan.now + lan.granted[1]
    lan.run_until(left_at + KEPT_S / 3)
    halt(lan, 0)
    lan.start(0)
    restart_partner()
    assert listing(lan) == naming(lan) == [0, 1]
    lan.run_until(left_at + KEPT_S + KEPT_S / forgetting.PASSES + 5)
    assert listing(lan) == naming(lan) == [1]
    restart_partner()
    assert 0 not in listing(lan) + naming(lan)
    lan.restart_with_new_disk(0)
    lan.run_for(60)
    assert lan.disks[0].leases[lan.held[1]].chaddr == CHADDR
    assert 0 not in listing(lan) + naming(lan)


def test_a_handover_does_not_restart_the_time():
    lan = visited()
    lan.run_for(KEPT_S / 2)
    for number in (0, 1):
        lan.stop(number)
        lan.start(number)
    assert listing(lan) == [0, 1]
    lan.run_for(KEPT_S / 2 + KEPT_S / forgetting.PASSES)
    assert listing(lan) == naming(lan) == []


def test_a_replacement_learns_no_name_of_a_departed_device():
    lan = visited()
    lan.restart_with_new_disk(1)
    lan.run_for(60)
    assert lan.disks[1].leases[lan.held[1]].chaddr == CHADDR
    assert listing(lan) == naming(lan) == [0]


def test_a_server_that_was_off_counts_from_the_end_of_the_lease():
    lan = VirtualLan(1, lease_time_s=LEASE_S, history_s=KEPT_S, renewal_slack_s=0)
    assert lan.boot(1)
    lan.kill(0)
    lan.run_for(2 * KEPT_S)
    lan.start(0)
    lan.run_for(KEPT_S / forgetting.PASSES)
    assert listing(lan) == []


@pytest.mark.slow
def test_an_address_that_is_kept_for_a_forgotten_regular_says_why_and_can_be_released():
    lan = regular()
    address = lan.held[1]
    lan.run_for(KEPT_S)
    assert listing(lan) == naming(lan) == []
    lan.restart_with_new_disk(1)
    lan.run_for(120)
    assert listing(lan) == naming(lan) == []
    host = Host(lan, 0)
    said = str(host.ask("explain", subject=dotted(address)))
    assert ("kept for a device that has left" in said, mac(1).hex(":") in said) == (True, False)
    released = []
    host.api.answer({"command": "release", "address": dotted(address)}).then(released.append)
    for _ in range(30):  # without a key, no peer answers
        lan.run_for(0.5)
        host.api.cluster.run(lan.now)
    assert [(each["released"], each["mac"]) for each in released] == [(dotted(address), bytes(6).hex(":"))]
    assert lan.nodes[0].inspect.is_free(address)
    assert listing(lan) == []


@pytest.mark.slow
def test_a_regular_is_not_forgotten_while_a_server_is_missing():
    lan = regular()
    lan.kill(1)
    lan.run_for(KEPT_S)
    assert listing(lan) == naming(lan) == [0]


def test_a_dhcpv6_lease_loses_its_port_and_keeps_its_binding():
    lan = Lan6(1, lease_time_s=LEASE_S, history_s=KEPT_S)
    client = lan.client()
    held = client.boot()
    lan.kill(0)
    rows = lan.disks[0].leases
    for slot, row in rows.items():
        port = Binding6(interface_id=b"Gi1/0/7").of(row.identity, row.binding6.address, row.binding6.length)
        rows[slot] = replace(row, ipv6=port, relay_info=port.encoded(), held_until=row.expires_at)
    lan.start(0)
    lan.run_for(2 * KEPT_S)
    assert sorted((row.binding6.text, row.binding6.interface_id) for row in rows.values()) == [
        (x, b"") for x in sorted(held)
    ]
    assert client.boot() == held


def test_no_row_of_a_real_store_names_a_forgotten_guest(tmp_path, monkeypatch):
    with ExitStack() as stack:
        lan = stack.enter_context(closing(visited(1, HistoryLan, tmp_path, monkeypatch)))
        lan.run_for(KEPT_S / 2)
        lan.set_retention(0, KEPT_S)
        db = stack.enter_context(closing(sqlite3.connect(lan.machines[0].path)))
        assert "".join(db.iterdump()).count(NAME.hex().upper()) == 2  # the lease and its period
        lan.run_for(KEPT_S / 2 + KEPT_S / forgetting.PASSES)
        assert NAME.hex().upper() not in "".join(db.iterdump())
        lan.stop(0)
        lan.launch(0, replace(lan.nodes[0].config, history_s=100 * KEPT_S))
        assert listing(lan) == []
