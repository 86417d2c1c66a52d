"""Devices are served beside a server that is only half broken."""

import math
from dataclasses import replace
from itertools import cycle

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.clients.admission.last_offers import LAST_AFTER_LOSS
from ddhcp.core.clients.admission.load_balancing import DEFER_S
from ddhcp.core.state.lease import SELF
from ddhcp.daemon.runtime.starvation import Starvation
from ddhcp.dhcp import constants as c
from support.ailing_swarm import AilingLan, AilingMesh
from support.api_host import problems
from support.virtual_lan import FIRST_SERVER, VirtualLan

FAULTS = {
    "slow disk": lambda machine: setattr(machine, "sync_s", 7),
    "hung disk": lambda machine: setattr(machine, "sync_s", 9999),
    "short pauses": lambda machine: machine.starve(1, 0.05, 9999),
    "long pauses": lambda machine: machine.starve(12, 0.1, 9999),
    "lossy cable": lambda machine: setattr(machine, "loss", 0.5),
}


class LargeLan(AilingLan):
    """A pair in which either server has addresses for 300 devices."""

    def __init__(self):
        super().__init__(2, pool=Pool(0x0A000400, 22, 32), spare_leases=320)

    def client_link(self, number):
        return replace(super().client_link(number), prefix_len=16)


def pair():
    """Return partners with 10 leases, about 50 free addresses and a short timer."""
    lan = AilingLan(2, peer_down_after_s=30, lead_time_s=20)
    lan.come(10, then_s=10)
    return lan


def longest_wait_s(devices):
    return max(device.waited_s for device in devices)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("sick", [0, 1])
@pytest.mark.parametrize("fault", [each for each in FAULTS if each != "long pauses"])
def test_newcomers_get_the_free_addresses_of_a_sick_partner(fault, sick):
    lan = pair()
    FAULTS[fault](lan.machines[sick])
    assert longest_wait_s(lan.come(45, gap_s=3, then_s=70)) < 70
    assert lan.losses() == 0


@pytest.mark.slow
@pytest.mark.parametrize("sick", [0, 1])
def test_a_nearly_frozen_partner_keeps_its_free_addresses_until_it_is_switched_off(sick):
    lan = pair()
    FAULTS["long pauses"](lan.machines[sick])
    assert longest_wait_s(lan.come(15, gap_s=3, then_s=10)) < 10
    lan.stopped.add(sick)
    assert longest_wait_s(lan.come(30, gap_s=3, then_s=70)) < 70
    assert lan.losses() == 0


@pytest.mark.parametrize("is_slow", [False, True])
def test_a_slow_server_that_is_cut_off_does_not_write_a_renewal_for_the_history_alone(is_slow):
    lan = VirtualLan(lease_time_s=600, history_s=3600)
    (client,) = lan.arrive(1, at=0)
    lan.partition(splits_lan=False)
    lan.run_for(30)
    lan.keep_renewing([client], 1, at=0)
    lan.feed(0, e.Slowness(is_slow))
    lan.run_for(5)
    row = lan.disks[0].leases[lan.held[client]]
    assert lan.keep_renewing([client], 1, at=0)
    assert (lan.disks[0].leases[lan.held[client]] == row) is is_slow


@pytest.mark.slow
def test_the_partner_of_a_slow_server_does_not_blame_the_link():
    lan = pair()
    lan.machines[1].sync_s = 9
    texts = [problems(lan).get("peer-partitioned", {}).get("text") for _ in range(12) if lan.come(1, then_s=2)]
    assert any(texts)
    assert all("slow disk" in text for text in texts if text)


def chosen_servers(lan):
    """Return the servers that new devices select, none of which must have to retransmit."""
    devices = lan.come(8, then_s=2)
    assert longest_wait_s(devices) < 3
    return {device.lease.server_identifier - FIRST_SERVER for device in devices}


def lose_server_messages(lan):
    """Drop every third message between the servers, and none of the devices."""
    losses = cycle([True, False, False])
    lan.cut = lambda _sender, _receiver: next(losses)
    lan.run_for(20)


def miss_a_discover(lan, number):
    """Let a server hear only the REQUEST with which a new device selects the partner."""
    (device,) = lan.come(1, at=1 - number, gap_s=0, then_s=0)
    device.servers = [0, 1]
    lan.run_for(3)


def lose_an_offer(lan, number):
    """Let devices come until one has missed the first offer of its preferred server, as on Wi-Fi."""
    deliver = lan._note_ack
    lan._note_ack = lambda reply: lan.answers[-1].node == number or deliver(reply)
    assert any(lan.come(1, then_s=0)[0].waited_s > DEFER_S for _ in range(20))
    del lan._note_ack


@pytest.mark.slow
@pytest.mark.parametrize("ways", ["in out", "in"])
@pytest.mark.parametrize("has_sync_cable", [False, True])
@pytest.mark.parametrize(("sick", "loss"), [(0, 0.5), (1, 0.5), (1, 0.8)])
def test_a_server_with_a_lossy_cable_leaves_newcomers_to_its_partner(sick, loss, has_sync_cable, ways):
    lan = LargeLan()
    lan.has_sync_cable = has_sync_cable
    lan.machines[sick].loss, lan.machines[sick].lossy_ways = loss, ways.split()
    # The server notices its loss, and remembers it through a quiet time. At 80%, only one device in six shows the loss.
    lan.come(60 if loss > 0.5 else 20, then_s=200)
    assert longest_wait_s(lan.come(30, then_s=3)) < 3, "before any retransmission"


@pytest.mark.first_case_quick
@pytest.mark.parametrize("kind", [AilingLan, AilingMesh])
def test_the_status_counts_the_copies_that_a_lossy_link_holds_up(kind):
    swarm = kind(2, pool=Pool(0x0A000080, 25, 32))
    swarm.come(4, at=0, then_s=5)
    swarm.machines[1].loss = 0.5
    counts = []
    for _ in range(40):
        swarm.come(1, at=0, then_s=0)
        copied = {lease.address for lease in swarm.nodes[1].inspect._leases}
        earlier = [x.lease.yiaddr for x in swarm.devices.values() if x.came_at + x.waited_s < swarm.now - 4]
        counts.append((len(set(earlier) - copied), swarm.nodes[0].inspect.redundancy(swarm.now).unreplicated))
    assert any(missing for missing, _ in counts)
    assert all(missing <= reported for missing, reported in counts)
    swarm.machines[1].loss = 0
    swarm.run_for(60)
    assert swarm.nodes[0].inspect.redundancy(swarm.now).unreplicated == 0


class BreakingLan(AilingLan):
    """A pair whose server link breaks just as one server has been invited to the other's new block."""

    def __init__(self, owner, **settings):
        super().__init__(2, pool=Pool(0x0A000080, 25, 32), **settings)
        sets = self.nodes[1 - owner].inspect._replica_sets
        self.cut = lambda _sender, _receiver: not all(replicas.has_active(SELF) for replicas in sets.all())
        for _ in range(100):
            self.come(1, at=owner, then_s=0)
            if self.cut(0, 1):
                return
        pytest.fail("the server has claimed no further block")


@pytest.mark.first_case_quick
@pytest.mark.parametrize("owner", [0, 1])
def test_a_new_block_stays_open_if_only_the_claims_of_the_joining_partner_arrive(owner):
    lan = BreakingLan(owner)
    carry = lan._carry
    lan._carry = lambda *packet, is_multicast: is_multicast and carry(*packet, is_multicast=True)
    lan.cut = lambda sender, _receiver: sender == owner
    lan.run_for(120)
    assert longest_wait_s(lan.come(25, at=owner, then_s=3)) < 3, "before any retransmission"


@pytest.mark.slow
@pytest.mark.parametrize("peer_down_after_s", [30, 9999])
def test_a_joining_partner_keeps_the_devices_of_a_new_block_whose_owner_dies(peer_down_after_s):
    lan = BreakingLan(0, lease_time_s=600, peer_down_after_s=peer_down_after_s)
    lan.come(20, at=0, then_s=3)
    lan.stopped.add(0)
    for device in lan.devices.values():
        device.servers = [1]
    lan.run_for(2000)
    assert all(device.lease for device in lan.devices.values())
    assert (lan.losses() == 0) == (peer_down_after_s == 30), "only a server that is down has its clients believed"


def test_a_device_starts_over_at_the_partner_if_its_server_dies_after_the_offer():
    lan = AilingLan(2)
    (device,) = lan.come(1, gap_s=0, then_s=0)
    while not device.offer and lan.now < device.came_at + 1:
        lan.run_for(lan.delay_s / 2)
    lan.stopped.add(device.offer.server_identifier - FIRST_SERVER)
    lan.run_for(40)
    assert 25 < device.waited_s < 33, "three REQUESTs, as for a lossy server at its worst"


@pytest.mark.slow
@pytest.mark.parametrize("sick", [0, 1])
def test_after_one_lost_discover_the_server_returns_by_itself(sick):
    lan = LargeLan()
    miss_a_discover(lan, sick)
    devices = lan.come(LAST_AFTER_LOSS, then_s=2)
    assert {device.lease.server_identifier - FIRST_SERVER for device in devices} == {1 - sick}
    lan.answers.clear()
    assert chosen_servers(lan) == {0, 1}
    assert [answer.message.message_type for answer in lan.answers] == [c.OFFER, c.ACK] * 8


def test_devices_that_collect_offers_for_a_second_make_neither_server_offer_last():
    lan = AilingLan(2)
    lan._note_ack = lambda reply: lan.after(1, lan.devices[reply.chaddr].hear, reply)
    for _ in range(3):
        assert chosen_servers(lan) == {0, 1}


@pytest.mark.parametrize("sick", [0, 1])
def test_a_lost_offer_leaves_the_pair_balanced_and_quick(sick):
    lan = AilingLan(2)
    lose_an_offer(lan, sick)
    lan.answers.clear()
    devices = lan.come(8, then_s=2)
    assert len({device.lease.server_identifier for device in devices}) == 2
    assert longest_wait_s(devices) < DEFER_S, "a foreign server would win a device that waits"
    assert [answer.message.message_type for answer in lan.answers] == [c.OFFER, c.ACK] * 8


def test_two_servers_that_missed_a_discover_do_not_keep_waiting_for_each_other():
    lan = AilingLan(2)
    for device in [lan.come(1, at=number, gap_s=0, then_s=0)[0] for number in (0, 1)]:
        device.servers = [0, 1]
    lan.run_for(3)
    assert longest_wait_s(lan.come(6, then_s=2)[1:]) < 1


def test_a_server_that_missed_a_discover_waits_only_once_for_a_dead_partner():
    lan = AilingLan(2)
    miss_a_discover(lan, 0)
    lan.stopped.add(1)
    lan.run_for(30)
    assert [round(device.waited_s) for device in lan.come(4, then_s=2)] == [1, 0, 0, 0]


def test_a_server_still_offers_last_after_a_retransmitted_request():
    lan = AilingLan(2)
    (device,) = lan.come(1, at=0, gap_s=0, then_s=0)
    device.servers = []  # its first REQUEST is lost
    miss_a_discover(lan, 0)
    device.servers = [0]
    lan.run_for(12)
    assert device.lease
    assert chosen_servers(lan) == {1}


def test_loss_between_the_servers_makes_neither_offer_last():
    lan = AilingLan(2)
    lose_server_messages(lan)
    assert chosen_servers(lan) == {0, 1}
    assert longest_wait_s(lan.devices.values()) < 1


def test_a_repeated_request_is_no_missed_discover():
    lan = AilingLan(2)
    (device,) = lan.come(1, gap_s=0, then_s=0)
    device.servers = [0, 0, 1, 1]
    lan.run_for(3)
    assert chosen_servers(lan) == {0, 1}


@pytest.mark.slow
@pytest.mark.parametrize("slower", [0, 1])
def test_the_quicker_of_two_slow_partners_serves_the_newcomers(slower):
    lan = AilingLan(2, pool=Pool(0x0A000080, 25, 32))
    lan.machines[slower].sync_s, lan.machines[1 - slower].sync_s = 12, 3
    lan.come(4, then_s=40)
    assert longest_wait_s(lan.come(10, gap_s=5, then_s=10)) < 8, "two commits of the quicker server"


@pytest.mark.parametrize("slower", [0, 1])
def test_a_slower_partner_that_notices_later_gets_no_newcomers(slower):
    lan = AilingLan(2, pool=Pool(0x0A000080, 25, 32))
    lan.machines[slower].sync_s, lan.machines[1 - slower].sync_s = 7, 3
    lan.come(4, at=1 - slower, then_s=4)
    assert longest_wait_s(lan.come(8, then_s=15)) < 8, "two commits of the quicker server"


@pytest.mark.parametrize("kind", [AilingLan, AilingMesh])
def test_a_slow_disk_delays_an_ack_by_one_commit_and_the_renewal_has_the_full_time(kind):
    swarm = kind(2, pool=Pool(0x0A000080, 25, 32), lead_time_s=300)
    swarm.machines[0].sync_s, swarm.machines[1].sync_s = 3, 7
    swarm.come(4, at=0, then_s=40)
    devices = swarm.come(3, at=0, gap_s=37, then_s=0)
    assert min(device.waited_s for device in devices) < 4
    assert {device.lease.lease_time_s for device in devices} == {300}, "no replica had the lease"
    swarm.run_for(150)
    assert {device.lease.lease_time_s for device in devices} == {3600}


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("sync_s", [2.5, 7])
@pytest.mark.parametrize("slow", [0, 1])
def test_a_slow_server_serves_its_free_addresses_and_the_devices_that_reach_only_it(slow, sync_s):
    lan = AilingLan(2)
    lan.come(20, then_s=10)
    lan.machines[slow].sync_s = sync_s
    lan.come(4, then_s=40)
    assert longest_wait_s(lan.come(2, at=slow, then_s=40)) < 40
    assert longest_wait_s(lan.come(30, then_s=70)) < 70


@pytest.mark.slow
def test_a_slow_server_offers_last_until_its_disk_recovers():
    lan = pair()
    lan.machines[1].sync_s = 7
    lan.come(2, then_s=10)
    assert longest_wait_s(lan.come(8, then_s=80)) < 3, "before any retransmission"
    lan.machines[1].sync_s = 0.002
    lan.run_for(40)
    assert len({device.lease.server_identifier for device in lan.come(8, then_s=2)}) == 2


@pytest.mark.slow
def test_a_starved_server_returns_by_itself():
    lan = pair()
    lan.machines[0].starve(3, 0.1, 90)
    lan.run_for(80)
    assert chosen_servers(lan) == {1}
    lan.run_for(40)
    assert len({device.lease.server_identifier for device in lan.come(8, then_s=2)}) == 2


@pytest.mark.slow
@pytest.mark.parametrize("sync_s", [3, 7])
def test_two_slow_partners_both_go_on(sync_s):
    lan = AilingLan(2)
    lan.machines[0].sync_s = lan.machines[1].sync_s = sync_s
    assert longest_wait_s(lan.come(20, gap_s=3, then_s=30)) < 30


@pytest.mark.slow
@pytest.mark.parametrize("later_s", [0, 66])  # the pauses coincide, as on one host
def test_two_starved_partners_share_the_newcomers(later_s):
    lan = AilingLan(2)
    lan.machines[0].starve(1, 0.1, 9999)
    lan.run_for(later_s)
    lan.machines[1].starve(1, 0.1, 90)
    lan.run_for(40)
    devices = lan.come(8, then_s=5)
    assert longest_wait_s(devices) < 3, "before any retransmission"
    assert min(device.waited_s for device in devices) < 1, "the servers do not both wait for the other"
    assert len({device.lease.server_identifier for device in devices}) == 2
    lan.run_for(60)
    assert chosen_servers(lan) == {1}, "the partner has recovered"


def test_a_hung_disk_leaves_the_devices_to_a_slow_partner():
    lan = AilingLan(2)
    lan.machines[0].sync_s, lan.machines[1].sync_s = 9999, 3
    assert longest_wait_s(lan.come(10, gap_s=8, then_s=30)) < 45


@pytest.mark.parametrize("slow", [0, 1])
def test_a_slow_server_serves_while_its_partner_lacks_the_client_link(slow):
    lan = AilingLan(2)
    lan.machines[slow].sync_s = 3
    lan.come(4, then_s=60)
    lan.feed(1 - slow, e.ClientLinkDown("client0"))
    assert longest_wait_s(lan.come(4, at=slow, then_s=40)) < 40


@pytest.mark.slow
def test_a_slow_server_serves_when_its_partner_dies():
    lan = AilingLan(2, lease_time_s=600)
    lan.come(10, then_s=10)
    lan.machines[1].sync_s = 7
    lan.come(4, then_s=60)
    lan.stopped.add(0)
    assert longest_wait_s(lan.come(5, then_s=700)) < math.inf
    assert lan.losses() == 0


@pytest.mark.slow
@pytest.mark.parametrize("slow", [0, 1])
def test_a_partner_that_was_down_does_not_lease_the_slow_servers_addresses_again(slow):
    lan = AilingLan(2, peer_down_after_s=30)
    lan.come(10, then_s=10)
    lan.stopped.add(1 - slow)
    lan.run_for(800)
    lan.machines[slow].sync_s = 7
    assert longest_wait_s(lan.come(35, then_s=60)) < math.inf
    lan.restart(1 - slow)
    assert longest_wait_s(lan.come(10, gap_s=25, then_s=200)) < math.inf
    assert lan.losses() == 0


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("fault", ["slow disk", "long pauses", "lossy cable"])
def test_a_mesh_serves_newcomers_and_the_roamers_of_a_sick_node(fault):
    mesh = AilingMesh(4, lease_time_s=120)
    for device in mesh.come(6, at=1, then_s=10):
        device.servers = [2]
    FAULTS[fault](mesh.machines[1])
    assert longest_wait_s(mesh.come(15, at=0, gap_s=3, then_s=90)) < 4
    assert mesh.losses() == 0


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_slow_server_without_a_partner_serves_its_devices(nodes):
    mesh = AilingMesh(nodes)
    mesh.machines[0].sync_s = 7
    assert longest_wait_s(mesh.come(8, at=0, gap_s=5, then_s=70)) < 70


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("full_disks", [(0,), (0, 1)])
@pytest.mark.parametrize("kind", [AilingLan, AilingMesh])
def test_known_devices_outlast_full_disks_and_a_restart(kind, full_disks):
    swarm = kind(2, lease_time_s=300, renewal_slack_s=0)
    swarm.come(6, at=0 if kind is AilingMesh else None, then_s=10)
    swarm.full_disks = full_disks
    swarm.run_for(900)
    swarm.restart(0)
    swarm.run_for(1500)
    assert all(device.lease for device in swarm.devices.values())
    assert swarm.losses() == 0


@pytest.mark.parametrize(
    ("delays_s", "is_busy", "expected"),
    [([3] * 5, False, [True, False]), ([3] * 5, True, []), ([3600], False, []), ([0.3] * 99, False, [])],
    ids=["starved", "flooded", "suspended once", "a busy machine"],
)
def test_only_repeated_pauses_are_starvation(delays_s, is_busy, expected):
    now, reports = 0.0, []
    starvation = Starvation(lambda: now if is_busy else 0.0, reports.append, now)
    for delay_s in delays_s + [0] * 50:
        now = starvation.deadline() + delay_s
        starvation.run(now)
    assert reports == expected
