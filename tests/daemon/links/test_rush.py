"""Many devices ask at once, repeat themselves and give up, while each message costs a server time."""

from dataclasses import replace

import pytest
from bench.devices import RFC_2131, UDHCPC

from ddhcp.core import events as e
from ddhcp.core.clients.admission.load_balancing import DEFER_S
from ddhcp.core.priorities import RESUMED_AT_ONCE
from ddhcp.sim.phone_models import PhoneModel
from ddhcp.testbed.virtual.disk import VirtualDisk
from support.rush import LAN, MESH, RANGE, Rush

DEVICES, COST_S = 150, 0.05
WORK_S = 2 * DEVICES * COST_S  # for one server that wastes nothing: an offer and an ACK for each device
RENEWED_S = 2.0
NETWORKS = pytest.mark.parametrize(
    "network",
    [{}, {"is_relayed": True}, {"is_ipv6": True}, {"is_ipv6": True, "is_relayed": True}],
    ids=["link", "relayed", "link6", "relayed6"],
)
FAMILIES = pytest.mark.parametrize("is_ipv6", [False, True], ids=["ipv4", "ipv6"])
FLOODER = PhoneModel(discover_gaps_s=(0.5,) * 8, reboot_gaps_s=(), request_gaps_s=(0.5,) * 8)


def slow_rush(*arguments, **settings):
    rush = Rush(*arguments, **settings)
    rush.slow_down(COST_S)
    return rush, rush.devices.add(DEVICES)


def assert_undisturbed(rush):
    assert (rush.devices.counts["duplicates"], rush.devices.unanswered) == (0, {})
    assert rush.devices.slowest_renewal_s < RENEWED_S
    assert not rush.logged["peer-unreachable"]


def assert_few_offers(rush, most=1.2):
    assert rush.devices.counts["repeats"] > DEVICES / 2, "this was no overload"
    assert rush.devices.counts["offers"] <= most * DEVICES


@pytest.mark.first_case_quick
@NETWORKS
def test_a_lone_server_wastes_no_work_in_a_rush(network):
    rush, devices = slow_rush(**network)
    assert rush.bind(devices, renewing=rush.calm) < 1.25 * WORK_S
    assert_few_offers(rush, 1.05)
    assert_undisturbed(rush)


def test_begun_exchanges_end_before_new_ones_begin():
    rush = Rush()
    devices = rush.devices.add(DEVICES, [UDHCPC])  # known clients are served in the order of their arrival
    rush.bind(devices)
    rush.slow_down(COST_S)
    rush.devices.switch_on(devices, rush.now, 0)
    rush.run_until(rush.now + WORK_S / 2)
    assert DEVICES - len(rush.devices.waiting) > DEVICES / 3


@pytest.mark.slow
def test_returning_devices_keep_their_addresses():
    rush = Rush()
    devices = rush.devices.add(DEVICES)
    rush.bind(devices)
    before = [device.lease for device in devices]
    rush.slow_down(COST_S)
    assert rush.bind(devices, renewing=rush.calm) < WORK_S
    assert [device.lease for device in devices] == before
    assert_undisturbed(rush)


@pytest.mark.slow
def test_probes_are_judged_rightly_in_a_rush():
    rush, devices = slow_rush()
    rush.squatted = set(RANGE[::5]) - {device.lease.address for device in rush.calm}
    rush.run_until(rush.now + 11)  # the results of earlier probes are outdated
    assert rush.bind(devices) < 2 * WORK_S
    assert not rush.squatted & {device.lease.address for device in devices}


@pytest.mark.slow
@FAMILIES
def test_a_server_that_starts_with_its_devices_does_not_answer_them_in_one_go(is_ipv6):
    rush = Rush(is_ipv6=is_ipv6)
    rush.disks[0] = VirtualDisk()
    rush.restart(0)
    rush.slow_down(0.005)
    assert rush.bind(rush.devices.add(6 * RESUMED_AT_ONCE, [RFC_2131] * (not is_ipv6))) < 20
    assert rush.servers[0].longest_turn_s < 2 * RESUMED_AT_ONCE * 0.005


@pytest.mark.slow
@FAMILIES
def test_a_mesh_node_renews_its_own_and_roamed_devices_in_a_rush(is_ipv6):
    rush, devices = slow_rush(3, MESH, is_ipv6=is_ipv6)
    visitors = rush.devices.add(0 if is_ipv6 else 2)  # a Renew is for its own server alone
    rush.node_of = dict.fromkeys(visitors, 1)
    rush.bind(visitors)
    rush.node_of.clear()
    assert rush.bind(devices, renewing=[*visitors, rush.calm[0]]) < 1.5 * WORK_S
    assert_undisturbed(rush)


@pytest.mark.first_case_quick
@NETWORKS
def test_a_pair_shares_a_rush(network):
    rush, devices = slow_rush(2, **network)
    assert rush.bind(devices, renewing=rush.calm) < 0.8 * WORK_S
    assert_few_offers(rush, 1.25)
    assert_undisturbed(rush)


@pytest.mark.slow
@FAMILIES
def test_nobody_offers_last_after_a_rush(is_ipv6):
    rush, devices = slow_rush(2, is_ipv6=is_ipv6)
    rush.bind(devices)
    offers = rush.devices.counts["offers"]
    later = rush.devices.add(8, [UDHCPC] * (not is_ipv6))
    rush.bind(later, within_s=8)
    assert max(device.waited_s for device in later) < (1.2 if is_ipv6 else DEFER_S)  # DHCPv6 gathers for a second
    assert rush.devices.counts["offers"] - offers == len(later) * (2 if is_ipv6 else 1)


@pytest.mark.slow
@NETWORKS
def test_a_server_takes_the_clients_of_a_partner_that_does_not_hear_them(network):
    rush, devices = slow_rush(2, **network)
    rush.deaf.add(1)
    assert rush.bind(devices) < 1.25 * WORK_S
    assert_undisturbed(rush)


@pytest.mark.slow
@FAMILIES
def test_a_server_takes_the_clients_of_a_dry_partner(is_ipv6):
    rush, devices = slow_rush(2, is_ipv6=is_ipv6)
    rush.feed(1, e.Reconfigure(replace(rush.nodes[1].config, max_new_blocks_per_min=1)))
    assert rush.bind(devices, renewing=rush.calm) < 1.25 * WORK_S
    assert_undisturbed(rush)


@pytest.mark.slow
@FAMILIES
def test_a_server_takes_the_clients_of_a_partner_that_dies_in_a_rush(is_ipv6):
    rush, devices = slow_rush(2, is_ipv6=is_ipv6)
    rush.devices.switch_on(devices, rush.now, 2)
    rush.run_until(rush.now + 4)
    rush.stopped.add(1)
    rush.run_until(rush.now + 1)
    others = [device for device in devices if device.offer is None]  # the rest may wait for the dead server's ACK
    assert len(others) > DEVICES / 4
    assert rush.wait_for(others) < WORK_S
    assert not rush.devices.counts["duplicates"]


@pytest.mark.slow
def test_slow_servers_do_not_answer_their_deferred_clients_in_one_go():
    rush = Rush(2)
    rush.slow_down(0.005)
    rush.feed(0, e.Slowness(True))
    rush.deaf.add(1)
    assert rush.bind(rush.devices.add(12 * RESUMED_AT_ONCE, [RFC_2131]), within_s=1) < 20
    assert rush.servers[0].longest_turn_s < 2 * RESUMED_AT_ONCE * 0.005


@pytest.mark.slow
@FAMILIES
def test_a_partners_beacon_gets_through_a_flood(is_ipv6):
    rush = Rush(2, is_ipv6=is_ipv6)
    rush.cut = lambda sender, receiver: True
    rush.run_until(rush.now + 20)
    rush.slow_down(4 * COST_S)
    rush.devices.switch_on(rush.devices.add(2 * DEVICES, [RFC_2131] * (not is_ipv6)), rush.now, 1)
    for _ in range(20):
        rush.run_until(rush.now + 1)
        (partner,) = rush.nodes[0].inspect.redundancy(rush.now).peers
        assert partner.is_on_client_link


@pytest.mark.slow
@FAMILIES
def test_clients_that_share_a_mac_address_are_all_served_in_a_rush(is_ipv6):
    rush, devices = slow_rush(is_ipv6=is_ipv6)
    sharing = rush.devices.add(LAN.policy.limits.identities_per_mac, mac=b"\2share")
    assert rush.bind(devices[:100] + sharing) < 2 * WORK_S
    assert_undisturbed(rush)


@pytest.mark.slow
@FAMILIES
def test_a_flood_that_accepts_its_offers_starves_no_former_client(is_ipv6):
    rush = Rush(is_ipv6=is_ipv6)
    rush.slow_down(COST_S)
    flooders = []
    for second in range(12):
        if second == 6:
            rush.devices.switch_on(rush.calm, rush.now, 0)
        bound = [device for device in flooders if device.waited_s is not None]
        for device in bound * 4:
            rush.devices.renew(device, rush.now)
        new = rush.devices.add(30, [FLOODER])
        rush.devices.switch_on(new, rush.now, 1)
        flooders += new
        rush.run_until(rush.now + 1)
    assert bound
    assert rush.devices.waiting.isdisjoint(rush.calm)
