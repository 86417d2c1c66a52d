"""A machine that is reverted to a snapshot with memory is heard again at once, and recordings of it are not."""

import copy

import pytest

from ddhcp.core.state.peer_authentication import Authenticator
from ddhcp.swarm import Memo, SwarmCodec
from support.keyed_swarm import POOL, RING

ADDRESSES = [b"\xfe\x80" + bytes(13) + bytes((number,)) for number in (1, 2)]
CODEC = SwarmCodec(bytes(8), POOL.prefix, POOL.prefix_len, POOL.block_size)


class Pair:
    """Two authenticators with clocks of their own. ``recorded``: all datagrams, with their receivers."""

    def __init__(self) -> None:
        self.clocks = [1000.0, 5000.0]
        self.recorded: list[tuple[int, bytes]] = []
        self.accepted: list[bytes] = []
        self._delivered = self._said = 0
        self.nodes = [self._node(number) for number in (0, 1)]
        self.talk(5)

    def _node(self, number: int) -> Authenticator:
        return Authenticator(
            RING,
            bytes((number + 1,)) * 8,
            own_address=lambda: ADDRESSES[number],
            write=lambda message: CODEC.write(message),
            send=lambda data, locator: self.recorded.append((1 - number, data)),
            count=lambda name: None,
        )

    def deliver(self) -> None:
        while self._delivered < len(self.recorded):
            to, data = self.recorded[self._delivered]
            self._delivered += 1
            self.accepted += [x for x, _ in self.nodes[to].incoming(data, ADDRESSES[1 - to], False, self.clocks[to])]

    def talk(self, seconds: int, *, is_lost: bool = False) -> bool:
        """Send a new message each way every second. Returns whether all were accepted."""
        sent = []
        for _ in range(seconds):
            for number, node in enumerate(self.nodes):
                self.clocks[number] += 1
                node.catch_up(self.clocks[number])
            for number, node in enumerate(self.nodes):
                self._said += 1
                sent.append(CODEC.write(Memo(b"%d" % self._said)))
                self.recorded.append((1 - number, node.wrap_unicast(sent[-1], ADDRESSES[1 - number])))
                self._delivered += is_lost
                self.deliver()
        return set(sent) <= set(self.accepted)

    def accepts_any(self, recordings: list[tuple[int, bytes]]) -> bool:
        before = len(self.accepted)
        for each in recordings:
            self.recorded.append(each)
            self.deliver()
        return len(self.accepted) > before


@pytest.mark.parametrize("clock_goes_back", [True, False])
@pytest.mark.parametrize("age_s", [20, 1100])
@pytest.mark.interpreted
def test_each_revert_heals_and_no_recording_counts(clock_goes_back: bool, age_s: int) -> None:
    pair = Pair()
    snapshot, clock = copy.deepcopy(pair.nodes[0]), pair.clocks[0]
    for _ in range(3):
        first = len(pair.recorded)
        pair.talk(age_s)
        pair.talk(3, is_lost=True)
        recordings = pair.recorded[first:]
        pair.nodes[0] = copy.deepcopy(snapshot)
        pair.clocks[0] = clock if clock_goes_back else pair.clocks[0]
        pair.clocks[1] += 3
        pair.talk(1)
        assert pair.talk(1)
        assert not pair.accepts_any(recordings)
        assert pair.talk(1)


@pytest.mark.interpreted
def test_a_revert_heals_beside_a_release_that_reports_nothing() -> None:
    pair = Pair()
    snapshot, clock = copy.deepcopy(pair.nodes[0]), pair.clocks[0]
    pair.talk(60)
    pair.nodes[1]._sessions[ADDRESSES[0]].reported_at = float("inf")
    pair.nodes[0], pair.clocks[0] = snapshot, clock
    pair.talk(1)
    assert pair.talk(1)


def test_replays_of_a_running_peer_cost_one_datagram_and_disturb_nothing() -> None:
    pair = Pair()
    pair.talk(100)
    recordings, before = [each for each in pair.recorded if each[0] == 1], len(pair.recorded)
    assert not pair.accepts_any(recordings)
    assert len(pair.recorded) == before + len(recordings) + 1
    assert pair.talk(1)
