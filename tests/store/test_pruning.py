"""Old periods of the lease history go a few at a time, and without temporary files."""

import subprocess
import sys
from contextlib import closing

import pytest

from ddhcp.core.effects import ForgetLease, KeepPast
from ddhcp.store.committer import Committer
from ddhcp.store.database import SqliteStore
from ddhcp.store.history_writer import PRUNED_PER_COMMIT
from ddhcp.store.writer import WriterThread
from support.stores import add_old_periods, count_periods, past

PERIODS = 3 * PRUNED_PER_COMMIT


def test_a_commit_deletes_few_periods_and_the_next_ones_go_on(tmp_path):
    add_old_periods(tmp_path / "store", PERIODS)
    with closing(SqliteStore(tmp_path / "store")) as store:
        store.commit([KeepPast(5000)])
        assert count_periods(store.path) == PERIODS - PRUNED_PER_COMMIT
        store.commit([ForgetLease(1)])
        assert count_periods(store.path) == PERIODS - 2 * PRUNED_PER_COMMIT


@pytest.mark.parametrize("is_one_batch", [False, True])
def test_turning_the_history_off_empties_it_in_one_step_although_it_is_turned_on_again(tmp_path, is_one_batch):
    add_old_periods(tmp_path / "store", PERIODS)
    off, on = KeepPast(0, is_on=False), KeepPast(0)
    with closing(SqliteStore(tmp_path / "store")) as store:
        for batch in [[off, on]] if is_one_batch else [[off], [on]]:
            store.commit(batch)
        assert count_periods(store.path) == 0
        store.commit([past(1, bytes(6), 1, 2, 2), on])
        assert count_periods(store.path) == 1


def test_an_idle_writer_prunes_past_the_periods_that_stay_and_then_rests(tmp_path):
    path = tmp_path / "store"
    add_old_periods(path, PERIODS)
    lasting = [past(address, bytes(6), 0, 0, 9000) for address in range(PRUNED_PER_COMMIT + 1)]
    with closing(Committer(SqliteStore(path), WriterThread())) as committer:
        committer.put([*lasting, KeepPast(5000)], [])
        while count_periods(path) != len(lasting):
            assert committer._take_results(10)
    with closing(SqliteStore(path)) as store:
        store.commit([KeepPast(5000)])
        store.commit([])
        assert not store.is_pruning


def test_a_large_commit_opens_no_temporary_file(tmp_path):
    add_old_periods(tmp_path / "store", PERIODS)
    program = """
import pathlib, resource
from ddhcp.core.effects import KeepPast, SaveLease
from ddhcp.core.records import StoredLease
from ddhcp.store.database import SqliteStore
store = SqliteStore(pathlib.Path("store"))
leases = [SaveLease(StoredLease(n, bytes(200), bytes(16), "leased", 0)) for n in range(1200)]
store.commit(leases)
resource.setrlimit(resource.RLIMIT_NOFILE, (0, 0))
store.commit([*leases[::12], KeepPast(5000)])
"""
    subprocess.run([sys.executable, "-c", program], cwd=tmp_path, check=True)
    assert count_periods(tmp_path / "store") < PERIODS
