"""The LANs of the stories about the lease history."""

from contextlib import ExitStack, closing

import pytest

from ddhcp.core.policy import Policy, Reservation
from support.history_lan import POOL
from support.history_site import HOUR_S, LEASE_S, Site


@pytest.fixture
def site(tmp_path, monkeypatch):
    with ExitStack() as stack:
        yield lambda servers, lease_s=LEASE_S, **settings: stack.enter_context(
            closing(Site(tmp_path, monkeypatch, servers, lease_time_s=lease_s, **settings))
        )


@pytest.fixture
def phone(site):
    """A pair with an address for the name "phone", which devices 1 and 2 send."""
    lan = site(2, HOUR_S, policy=Policy(reservations=(Reservation(address=POOL.prefix + 20, hostnames=(b"phone",)),)))
    lan.sent_names = {1: b"phone", 2: b"phone"}
    lan.expects_duplicates = True
    return lan
