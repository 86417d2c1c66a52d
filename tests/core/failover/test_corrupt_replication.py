"""Replication segments with arbitrary content neither raise, nor stall a node, nor start an endless exchange."""

import random

import pytest

from ddhcp.swarm import DecodeError, Extension, decode, read_extension
from ddhcp.swarm.constants import SYNC
from support.virtual_lan import VirtualLan

MAX_EVENTS = 30_000
NUMBERS = (0, 1, 2, 3, 600, 0xFFFFFFFE, 0xFFFFFFFF)


class CorruptingLan(VirtualLan):
    """Changes one field in the given share of all sections."""

    share = 0.0
    events = corrupted = 0

    def feed(self, number, event):
        self.events += 1
        assert self.events < MAX_EVENTS
        return super().feed(number, event)

    def _carry(self, sender, receiver, data, *, is_multicast):
        _, message = decode(data)
        if isinstance(message, Extension) and message.command == SYNC and self.rng.random() < self.share:
            segment = read_extension(message)
            for section in segment.sections:
                self._corrupt(segment, section)
            data = self.nodes[sender]._context.codec.write(segment)
        super()._carry(sender, receiver, data, is_multicast=is_multicast)

    def _corrupt(self, segment, section):
        rng, nodes = self.rng, [*self.addresses, bytes(16), b"\xff" * 16]
        addresses = [0, 0xFFFFFFFF, section.first ^ 32, section.first ^ 1, section.first ^ 31]
        member = rng.choice(nodes), rng.choice(NUMBERS), rng.randrange(3), rng.choice(NUMBERS)
        choices = [
            (segment, rng.choice(["acknowledged", "seen", "sequence", "base"]), [*NUMBERS[:5], 0xFFFFFFFF]),
            (section, "first", addresses),
            (section, "epoch", NUMBERS),
            (section, "founder", nodes),
            (section, rng.choice(["flags", "claim_s", "asks", "answers"]), range(16)),
            (section, "members", [[], section.members[1:], [*section.members, member], [member, *section.members]]),
        ]
        for record in section.records[:2]:
            choices += [
                (record, "address", addresses),
                (record, "allocator", nodes),
                (record, "state", range(4)),
                (record, "flags", range(32)),
                (record, rng.choice(["generation", "remaining_s", "term_s", "age_s"]), NUMBERS),
            ]
        target, name, values = rng.choice(choices)
        setattr(target, name, rng.choice(values))
        self.corrupted += 1


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", range(12))
def test_nodes_survive_corrupt_segments_and_restart_from_what_they_stored(seed):
    lan = CorruptingLan(2 + seed % 2, seed=seed, lease_time_s=120)
    lan.share = 0.3
    for number in (0, 1):
        lan.renew(lan.arrive(6))
        lan.restart(number)
        lan.run_for(150)
    lan.share = 0.0
    lan.run_for(100)
    before = lan.events
    lan.run_for(100)
    assert lan.corrupted
    assert lan.events - before < 2000


def test_a_damaged_segment_is_decoded_or_refused():
    lan, rng, segments = VirtualLan(), random.Random(1), []
    lan._carry = lambda sender, receiver, data, is_multicast: segments.append(data)
    lan.arrive(1)
    intact, outcomes = max(segments, key=len), set()
    assert read_extension(decode(intact)[1]).sections[0].records
    for _ in range(3000):
        data = bytearray(intact)
        data[rng.randrange(15, len(data))] = rng.randrange(256)
        try:
            outcomes.add(type(read_extension(decode(bytes(data))[1])).__name__)
        except DecodeError:
            outcomes.add("refused")
    assert {"Sync", "refused"} <= outcomes
