"""Holds through an upgrade from version 0.6, which keeps no ledger, and beside a survivor of that version."""

import random

import pytest

from ddhcp.core import Node
from ddhcp.core.pool import Pool
from ddhcp.sim.older_releases import older_release
from support import releases
from support.newcomers import perform
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return older_release(str(releases.extract("0.6.0", tmp_path_factory.mktemp("release"))))


class MixedLan(VirtualLan):
    """``older``: the servers that start with version 0.6."""

    def __init__(self, release, older):
        self.release_to_run, self.older, self.config = release, set(older), None
        super().__init__(pool=Pool(0x0A000080, 25, 8))

    def shared_config(self):
        return self.config

    def _boot(self, number):
        self.config = self.config or self.nodes[number].config
        make = self.release_to_run.node if number in self.older else Node
        self.nodes[number] = make(self.config, random.Random(self.rng.random()))
        super()._boot(number)

    def restart(self, number, disk=None):
        self.disks[number] = disk or self.disks[number]
        self.stopped.discard(number)
        self._boot(number)


@pytest.mark.parametrize("has_served_alone", [False, True])
@pytest.mark.parametrize(
    ("older", "steps"),
    [((0, 1), "retire upgrade"), ((0, 1), "retire join kill survivor-down"), ((1,), "reinstall")],
)
def test_the_hold_is_neither_shorter_nor_longer(release, older, steps, has_served_alone):
    lan = MixedLan(release, older)
    lan.arrive(4)
    lan.stop(0) if has_served_alone else lan.partition()
    assert len(lan.arrive(25, at=1)) == 25
    lan.kill(1)
    lan.partition(False)
    if has_served_alone:
        lan.start(0)
        lan.run_for(120)
    lan.older.clear()
    actions = {"upgrade": lambda: lan.start(0), "reinstall": lambda: lan.restart_with_new_disk(1)}
    for step in steps.split():
        actions[step]() if step in actions else perform(lan, 0, step)
    lan.run_for(800 if has_served_alone else 30)
    early = lan.arrive(RANGE_SIZE)
    for _ in range(int((LEASE_S if has_served_alone else 750) / 250)):
        lan.renew([1, 2, 3, 4, *early])
        lan.run_for(250)
    assert len(early + lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4
    assert lan.duplicates == []
