"""A server that has seen a lease run out knows that the device had the address until then."""

from contextlib import closing

import pytest

from support.history_lan import HistoryLan
from support.virtual_lan import mac

LEASE_S = 600


def test_an_expired_lease_is_known_to_have_lasted_until_its_end(tmp_path, monkeypatch):
    with closing(HistoryLan(tmp_path, monkeypatch, 1, lease_time_s=LEASE_S)) as lan:
        assert lan.boot(1) == LEASE_S
        lan.run_for(2 * LEASE_S)
        (period,) = lan.history(0, mac(1).hex(":"))
    assert period["heard_at"] == period["ended_at"] == pytest.approx(period["began_at"] + LEASE_S, abs=1)
