"""A name lasts while a missing partner may have renewed its lease, and no longer."""

import pytest

from ddhcp.core import Pool
from ddhcp.daemon.names.leases import LocalLeases
from support.virtual_lan import VirtualLan

LEASE_S = 600
NAS = 1


@pytest.fixture
def lan():
    lan = VirtualLan(pool=Pool(0x0A000080, 29, 8), lease_time_s=LEASE_S, heartbeat_s=5)
    lan.sent_names = {NAS: b"nas"}
    assert lan.arrive(4)
    lan.run_for(LEASE_S + 60)
    assert all(lan.boot(device) for device in (2, 3, 4, NAS))  # so they are regulars
    lan.run_for(LEASE_S / 2)
    return lan


def has_name(lan):
    names = LocalLeases(lan.nodes[0], lambda lease: b"", lambda: lan.now)
    return any(page.leases for page in names.pages(0))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("mishap", [lambda lan: None, lambda lan: lan.start(0), lambda lan: lan.declare_down(1, at=0)])
def test_a_renewal_that_was_not_replicated_keeps_the_name(lan, mishap):
    lan.renew_by_unicast([NAS], at=1)
    ends_at = lan.now + LEASE_S
    lan.kill(1)
    mishap(lan)
    lan.run_until(ends_at - 1)
    assert has_name(lan)
    lan.run_for(60)
    assert not has_name(lan)


def expires_in_contact(lan):
    lan.run_for(LEASE_S / 2 + 90)
    lan.kill(1)


def is_released(lan):
    lan.kill(1)
    lan.give_back(NAS, at=0)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("story", [lambda lan: None, lambda lan: lan.stop(1), expires_in_contact, is_released])
def test_otherwise_the_name_ends_with_the_lease(lan, story):
    assert has_name(lan)
    ends_at = lan.now + LEASE_S / 2
    story(lan)
    lan.run_until(max(lan.now, ends_at + 20))
    assert lan.nodes[0].inspect.is_kept(lan.held[NAS])
    assert not has_name(lan)
