"""Servers that lease from one range without being partners say so, with the cause, for as long as it lasts."""

import random
from dataclasses import replace

import pytest

from ddhcp.core import Node, Pool, dotted
from ddhcp.core import events as e
from ddhcp.core.membership.rivals import MAX_RIVALS, MAX_UNANSWERED, REJECTION_LASTS_S, SELECTION_LASTS_S
from ddhcp.daemon.health.rivals import rival_findings
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.swarm import Key, KeyRing, SwarmCodec
from ddhcp.swarm.notice import NOTICE, Notice, write_notice
from support.virtual_lan import FIRST_SERVER, VirtualLan

ONE, TWO = (KeyRing(key, (key,)) for key in (Key.derive(b"1" * 16), Key.derive(b"2" * 16)))
FOREIGN = 0x0A000009
IN_RANGE, OUTSIDE = 0x0A000090, 0x0A000050


class Lan(VirtualLan):
    """New servers, each with its own settings. Each starts 20 s after the one before."""

    def __init__(self, *settings, cut=lambda sender, receiver: False, prefix_len=24):
        self.notices, self.prefix_len = [], prefix_len
        super().__init__(len(settings))
        self.cut, self.stopped = cut, set(range(len(settings)))
        for number, own in enumerate(settings):
            self.replace(number, Disk(), **own)
            self.run_for(20)

    def replace(self, number, disk=None, **settings):
        self.nodes[number] = Node(replace(self.nodes[number].config, **settings), random.Random(0))
        self.restart(number, disk)

    def client_link(self, number):
        return replace(super().client_link(number), prefix_len=self.prefix_len)

    def _on_beacon(self, effect):
        if effect.payload.startswith(NOTICE):
            self.notices.append(effect)
        if 0 <= effect.address - FIRST_SERVER < len(self.nodes):
            super()._on_beacon(effect)

    def causes(self):
        return [[each.cause for each in node.service.rivals(self.now)] for node in self.nodes]

    def select(self, client, server, address):
        self.exchange(c.DISCOVER, client)
        self.exchange(c.REQUEST, client, options=[(50, address), (54, server)])


def deaf(*nodes):
    return lambda sender, receiver: receiver in nodes


SPLITS = {
    "key on one": (({"keys": ONE}, {}), deaf(), ["no-key-there", "no-key-here"]),
    "two keys": (({"keys": ONE}, {"keys": TWO}), deaf(), ["other-key", "other-key"]),
    "firewall on the first": (({}, {}), deaf(0), ["firewall-here", "firewall-there"]),
    "firewall on the second": (({}, {}), deaf(1), ["firewall-there", "firewall-here"]),
    "firewall on both": (({}, {}), deaf(0, 1), ["firewall", "firewall"]),
    "firewall, with a key": (({"keys": ONE}, {"keys": ONE}), deaf(0), ["firewall", "firewall"]),
    "block sizes": (({}, {"pool": Pool(0x0A000080, 25, 4)}), deaf(), ["block-size", "block-size"]),
}


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("split", SPLITS)
def test_both_servers_name_the_other_and_the_cause_until_it_is_repaired(split):
    settings, cut, causes = SPLITS[split]
    lan = Lan(*settings, cut=cut)
    assert lan.arrive(3)
    for wait_s in (60, 3600):
        lan.run_for(wait_s)
        assert lan.causes() == [[cause] for cause in causes]
    for number, node in enumerate(lan.nodes):
        *own_fault, problem = rival_findings(node, lan.now)
        has_yielded = split == "block sizes"  # both, as neither had a lease when they met
        assert [each.name for each in own_fault] == ["block-size-differs"] * has_yielded
        assert f"Server {dotted(FIRST_SERVER + 1 - number)} " in problem.text
        assert node.inspect.redundancy(lan.now).lease_cap_s is None
    lan.partition(False)
    if settings[0] != settings[1]:
        lan.replace(1, Disk(), keys=lan.nodes[0].config.keys, pool=lan.nodes[0].config.pool)
    lan.run_for(90)
    assert lan.causes() == [[], []]


@pytest.mark.parametrize("split", ["key on one", "two keys", "firewall on the second"])
def test_a_split_is_reported_before_any_client_comes(split):
    settings, cut, causes = SPLITS[split]
    lan = Lan(*settings, cut=cut)
    lan.run_for(180)  # announcements are jittered
    assert lan.causes() == [[cause] for cause in causes]
    assert [node.inspect.redundancy(lan.now).lease_cap_s for node in lan.nodes] == [None, None]
    lan.stopped.add(1)
    lan.run_for(REJECTION_LASTS_S)
    assert lan.causes()[0] == []


def test_a_server_behind_a_firewall_is_reported_although_every_client_selects_it():
    lan = Lan({}, {}, cut=deaf(0))
    lan.arrive(1, at=0)
    lan.run_for(60)
    assert lan.causes() == [["firewall-here"], ["firewall-there"]]
    assert lan.nodes[1].inspect.redundancy(lan.now).lease_cap_s is None


def test_a_server_with_another_key_means_duplicates_only_once_it_has_leases():
    lan = Lan({"keys": ONE}, {"keys": TWO})
    lan.run_for(180)
    assert [each.name for each in rival_findings(lan.nodes[0], lan.now)] == ["key-mismatch"]
    assert lan.arrive(1, at=1)
    assert [each.name for each in rival_findings(lan.nodes[0], lan.now)] == ["other-server"]


def test_a_restart_does_not_silence_the_warning():
    lan = Lan({}, {}, cut=deaf(0, 1))
    lan.arrive(1)
    for number in (0, 1):
        lan.run_for(60)
        lan.restart(number)
    lan.run_for(120)
    assert lan.causes() == [["firewall"], ["firewall"]]


def test_servers_in_other_networks_are_told_to_name_each_other():
    lan = Lan({}, {}, cut=deaf(0, 1), prefix_len=32)
    lan.arrive(1)
    lan.run_for(10)
    (problem,) = rival_findings(lan.nodes[0], lan.now)
    assert 'swarm.peers = ["10.0.0.3"], and allow UDP port 1236' in problem.text


def test_separate_ranges_end_the_warning():
    lan = Lan({}, {}, cut=deaf(0, 1))
    lan.arrive(1)
    lan.run_for(10)
    lan.replace(1, Disk(), pool=Pool(0x0A000040, 26, 32))
    lan.run_for(70)
    assert lan.causes() == [[], []]


def test_a_foreign_server_in_the_range_is_reported_and_left_in_peace():
    lan = Lan({})
    for client in range(10):
        lan.select(client, FOREIGN, IN_RANGE + client)
        lan.run_for(30)
    assert lan.causes() == [["unknown"]]
    assert len(lan.notices) == MAX_UNANSWERED
    lan.run_for(SELECTION_LASTS_S)
    assert lan.causes() == [[]]


def stays_quiet(lan, *, but_for_foreign_servers=False):
    for _ in range(60):
        lan.run_for(5)
        assert not any(lan.causes())
        assert but_for_foreign_servers or not any(node.service.foreign_servers(lan.now) for node in lan.nodes)
    return not lan.notices


def test_a_foreign_server_with_another_range_is_no_rival():
    lan = Lan({})
    for client in range(5):
        lan.select(client, FOREIGN, OUTSIDE + client)
    assert stays_quiet(lan, but_for_foreign_servers=True)


def test_one_client_that_names_the_server_of_its_last_network_is_no_sign():
    lan = Lan({})
    for _ in range(3):
        lan.exchange(c.REQUEST, 1, options=[(50, IN_RANGE), (54, FOREIGN)])
    assert stays_quiet(lan)


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    "settings",
    [
        ({}, {}, {}),
        ({"replicas": 0}, {"replicas": 0}),
        ({"options": {54: bytes((10, 0, 0, 20))}}, {"options": {54: bytes((10, 0, 0, 21))}}),
        ({"keys": replace(ONE, is_mixed=True)}, {}),
        ({"keys": replace(ONE, is_mixed=True)}, {"keys": ONE}),
        ({"keys": ONE}, {"keys": TWO, "pool": Pool(0x0A000040, 26, 32)}),
    ],
    ids=["three", "unreplicated", "own identifiers", "mixed and none", "mixed and strict", "two swarms"],
)
def test_ordinary_servers_are_no_rivals(settings):
    lan = Lan(*settings)
    assert len(lan.arrive(12)) == 12
    assert stays_quiet(lan, but_for_foreign_servers="pool" in settings[1])


def test_partners_in_a_partition_are_no_rivals():
    lan = Lan({}, {})
    lan.arrive(2)
    lan.partition(splits_lan=False)
    assert len(lan.arrive(8)) == 8
    assert stays_quiet(lan)


def test_a_classic_node_with_its_own_address_is_no_rival():
    lan = Lan({})
    pool = lan.nodes[0].config.pool
    index = min(set(range(pool.block_count)) - lan.nodes[0].own_blocks(lan.now))
    claim = SwarmCodec(b"\x09" * 8, pool.prefix, pool.prefix_len, pool.block_size).update_claim([(index, 600)])
    lan.feed(0, e.SwarmReceived(claim, b"\xfe\x80" + bytes(13) + b"\x63", True))
    for client in range(1, 4):
        lan.select(client, FOREIGN, pool.first_address(index) + client)
    assert stays_quiet(lan)


def test_forged_notices_take_bounded_room_and_earn_few_answers():
    lan = Lan({})
    notice = write_notice(Notice(b"\1" * 16, IN_RANGE, 32, b"", False, False, False))
    for data in [*(notice[:size] for size in range(len(notice))), *[notice] * 100]:
        lan.feed(0, e.DhcpReceived("client0", data, FOREIGN, FIRST_SERVER))
    assert len(lan.notices) == 1
    for source in (0, 0x7F000001, 0xE0000001, 0xFFFFFFFF, FIRST_SERVER):
        lan.feed(0, e.DhcpReceived("client0", notice, source, FIRST_SERVER))
    assert len(lan.notices) == 1
    for source in range(FOREIGN, FOREIGN + 1000):
        lan.feed(0, e.DhcpReceived("client0", notice, source, FIRST_SERVER))
    lan.run_for(2)
    assert len(lan.causes()[0]) == MAX_RIVALS
