"""What the daemons' management messages cost a mesh when nodes start, reboot and die."""

import random
from dataclasses import replace
from types import SimpleNamespace

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.cluster.group_check import GroupCheck
from ddhcp.sim.disk import Disk
from support.api_host import CONFIG, Host
from support.virtual_swarm import VirtualSwarm


class Mesh(VirtualSwarm):
    """Daemons without a key. ``memos`` has the sender and receiver of each management message.

    ``multicasts``: those of the group checks, which in the worst case hear no others.
    """

    def __init__(self, count: int) -> None:
        super().__init__(count, replace(CONFIG, learning_phase=True))
        self.multicasts = 0
        self.memos: list[tuple[int, int]] = []
        self.links = [SimpleNamespace(heard_at={}, send_empty=self._send_empty) for _ in range(count)]
        self.parts = {number: self._daemon_parts(number) for number in range(count)}
        self.on_memo = self._receive

    def _daemon_parts(self, number: int):
        host = Host(self, number)
        self.links[number].heard_at.clear()
        groups = GroupCheck(
            host.node, lambda event, now: host.feed_event(event), self.links[number], random.Random(number), self.now
        )
        host.api.cluster.sightings.start(self.now)
        return groups, host.api.cluster

    def _receive(self, number: int, memo) -> None:
        groups, cluster = self.parts[number]
        if not groups.receive(memo, self.now):
            cluster.receive(memo, self.now)

    def _send_empty(self, group: bytes) -> bool:
        self.multicasts += 1
        for each in self.links:
            each.heard_at[group] = self.now
        return True

    def feed(self, number, event):
        if isinstance(event, e.SendMemo):
            self.memos.append((number, self.addresses.index(event.destination)))
        return super().feed(number, event)

    def memos_within(self, seconds: float) -> list[tuple[int, int]]:
        self.memos = []
        self.multicasts = 0
        until = self.now + seconds
        while self.now < until:
            running = [each for number in self.parts.keys() - self.stopped for each in self.parts[number]]
            self.run_until(min(until, max(self.now + 0.1, min(each.deadline() for each in running))))
            for each in running:
                each.run(self.now)
        return self.memos

    def reboot(self, number: int) -> None:
        self.feed(number, e.Stop())
        self.memos_within(60)
        self.restart(number, Disk())
        self.parts[number] = self._daemon_parts(number)


@pytest.fixture
def mesh() -> Mesh:
    mesh = Mesh(12)
    mesh.memos_within(70)
    return mesh


@pytest.mark.slow
def test_a_reboot_concerns_few_nodes(mesh):
    mesh.reboot(0)
    memos = mesh.memos_within(100)
    assert 0 < len(memos) <= 16
    assert mesh.multicasts <= 2


@pytest.mark.slow
def test_a_death_causes_no_message(mesh):
    mesh.stopped.add(0)
    assert mesh.memos_within(200) == []
