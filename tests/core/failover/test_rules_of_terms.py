"""Terms, and the length of the hold that follows from them. ``test_holds.py`` shows what clients get."""

from math import inf

import pytest

from ddhcp.core.ipv6.prefix import Prefix
from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Subnet, Subnet6
from ddhcp.core.records import StoredLease, StoredMember
from ddhcp.core.state.failover_times import margin_s
from ddhcp.core.state.lease import SELF
from ddhcp.core.state.ledger import NOTHING_MISSING, Loss
from ddhcp.core.state.replica_sets import ACTIVE, JOINING
from ddhcp.core.state.terms import DEFAULT, LEAD, LONGEST, STORED, Terms, key_of, lowest
from support.ledgers import (
    ADDRESS,
    BLOCK,
    DEFAULT_S,
    HOME,
    LEAD_S,
    LONGEST_S,
    NOW,
    OWN_LEAD_S,
    OWN_LEASE_S,
    TERMS,
    A,
    B,
    binding,
    end,
    filled,
    lost_store,
    partner,
    partner_row,
    replica_set,
    tables,
)

GUESTS = 0x0A000100
AT_HOME = key_of(LONGEST, HOME + 128)
AT_GUESTS = key_of(LONGEST, GUESTS + 128)


def test_a_lowered_term_counts_for_an_unlisted_subnet_until_its_leases_end():
    terms = Terms({LONGEST: 1000, AT_HOME: 1000})
    terms.change({LONGEST: 60, AT_HOME: 60}, 0.0)
    assert [terms.longest_s(AT_GUESTS, at) for at in (900.0, 1100.0)] == [1000, 60]


def test_the_stored_keys_keep_their_numbers():
    assert [key_of(LONGEST, 0), key_of(DEFAULT, 0), key_of(DEFAULT, HOME)] == [4, 5, 0x28000005]


def test_an_unlisted_subnet_has_the_highest_term_of_its_kind():
    terms = Terms({LONGEST: 900, AT_HOME: 300})
    assert [terms.ends_at(key, NOW) for key in (AT_HOME, AT_GUESTS, LEAD)] == [end(NOW, 300), end(NOW, 900), -inf]
    assert terms.longest_s(LEAD, NOW) == 0
    assert lowest(terms.seconds, {LONGEST: 600, AT_GUESTS: 60}) == {LONGEST: 600, AT_HOME: 300, AT_GUESTS: 60}


def test_a_lowered_term_counts_until_its_last_lease_ends():
    terms = Terms({LONGEST: 900, AT_HOME: 30})
    assert terms.change({LONGEST: 600, AT_HOME: 30}, NOW)
    assert terms.change({LONGEST: 60, AT_HOME: 30}, NOW + 10)
    assert not terms.change({LONGEST: 60, AT_HOME: 30}, NOW + 20)
    assert terms.former == {LONGEST: (900, end(NOW, 900))}
    for key in (LONGEST, AT_GUESTS):
        ends = [terms.ends_at(key, NOW + seconds) for seconds in (-50, 50, 900)]
        assert ends == [end(NOW - 50, 900), end(NOW, 900), end(NOW + 900, 60)]
    assert terms.ends_at(AT_HOME, NOW) == end(NOW, 30)
    assert [terms.longest_s(LONGEST, NOW + seconds) for seconds in (919, 920)] == [900, 60]
    terms.change({LONGEST: 60}, NOW + 920)
    assert terms.former == {AT_HOME: (30, end(NOW + 920, 30))}


def test_only_higher_terms_are_included():
    terms = Terms({LONGEST: 900, LEAD: 60})
    assert not terms.include(Terms({LONGEST: 900, LEAD: 30}), NOW)
    assert terms.include(Terms({LONGEST: 600, LEAD: 90, DEFAULT: 1}), NOW)
    assert terms.seconds == {LONGEST: 900, LEAD: 90, DEFAULT: 1}


@pytest.mark.parametrize(
    ("told", "kept"),
    [
        ((900, NOW + 109), None),
        ((600, NOW + 111), (900, NOW + 111)),
        ((950, NOW + 1), (950, NOW + 100)),
        ((950, NOW), None),
    ],
)
def test_a_former_term_is_news_if_it_runs_and_is_higher_or_later_than_a_transmission_explains(told, kept):
    known = (900, NOW + 100)
    terms = filled(Terms({}), former={LONGEST: known})
    assert terms.include(filled(Terms({}), former={LONGEST: told}), NOW) == (kept is not None)
    assert terms.former == {LONGEST: kept or known}


def test_the_margin_follows_the_last_grant_or_else_the_term():
    assert margin_s(binding(granted_s=100, term_s=1000)) == pytest.approx(3.5)
    assert margin_s(binding(term_s=1000)) == pytest.approx(21.5)


@pytest.mark.parametrize(
    ("loss", "lease", "ends_at"),
    [
        (Loss(NOW), None, end(NOW, LEAD_S)),
        (Loss(NOW, NOW - 50), None, end(NOW - 50, LONGEST_S)),
        (Loss(NOW, NOW - LONGEST_S), None, end(NOW, LEAD_S)),
        (Loss(NOW, lacks_copy=True), None, end(NOW, LONGEST_S)),
        (Loss(NOW, heard_until=NOW - 5), None, end(NOW - 5, LONGEST_S)),
        (Loss(NOW), binding(term_s=60), end(NOW, DEFAULT_S)),
        (Loss(NOW), binding(term_s=3000), end(NOW, 3000)),
        (Loss(NOW, NOW), binding(term_s=3000), end(NOW, LONGEST_S)),
        (NOTHING_MISSING, binding(term_s=3000), -inf),
    ],
)
def test_the_length_of_a_hold(loss, lease, ends_at):
    node = tables()
    assert node.times.wait_ends_at(partner_row(node, A), loss, BLOCK, lease) == ends_at


@pytest.mark.parametrize(
    ("own", "other", "fields", "is_known"),
    [
        (ACTIVE, JOINING, {}, True),
        (ACTIVE, JOINING, {"epoch": 0}, False),
        (ACTIVE, JOINING, {"unknown_leases_until": NOW + 1}, False),
        (JOINING, ACTIVE, {}, True),
        (JOINING, ACTIVE, {"uncompared": [B]}, False),
        (JOINING, JOINING, {}, False),
    ],
)
def test_a_settled_term_counts_only_in_a_block_without_a_full_copy(own, other, fields, is_known):
    node = tables()
    row = partner_row(node, A)
    row.terms.former = {STORED: (9000, NOW + 8000)}
    filled(replica_set(node, StoredMember(SELF, 0, own), StoredMember(B, 1, other)), **fields)
    loss = Loss(NOW, lacks_copy=True)
    assert node.times.wait_ends_at(row, loss, BLOCK) == (end(NOW, LONGEST_S) if is_known else NOW + 8000)
    assert node.times.wait_ends_at(row, loss, BLOCK + 1) == NOW + 8000


@pytest.mark.parametrize(
    ("serves", "index", "held_s"), [(True, BLOCK, 60), (True, None, LEAD_S), (False, BLOCK, LEAD_S)]
)
def test_short_leases_shorten_the_hold_only_in_a_subnet_that_is_known(serves, index, held_s):
    node = tables(serves=serves)
    row = partner_row(node, A, seconds=TERMS | {AT_HOME: 60})
    assert node.times.wait_ends_at(row, Loss(NOW), index) == end(NOW, held_s)


@pytest.mark.parametrize(
    ("fields", "lease_s"),
    [
        ({}, 60),
        ({"terms": Terms({})}, OWN_LEASE_S),
        ({"is_partner": False}, OWN_LEASE_S),
        ({"is_partner": False, "is_replaced": True}, 60),
        ({"is_partner": False, "witnesses": set()}, 60),
    ],
)
def test_a_server_that_can_raise_its_terms_untold_is_assumed_to_have_this_nodes(fields, lease_s):
    node = tables()
    row = filled(partner_row(node, A, seconds={LONGEST: 60}), **fields)
    assert node.times.leases_end_at(row, BLOCK, NOW) == end(NOW, lease_s)


def test_the_terms_of_a_lost_store_count_until_its_leases_end():
    node = tables()
    lost = lost_store(node, A, Loss(NOW))
    present = partner_row(node, A, seconds={LONGEST: 60})
    instants = (NOW + LONGEST_S, NOW + 1.1 * LONGEST_S)
    assert [node.times.longest_of_s(A, BLOCK, at) for at in instants] == [LONGEST_S, 60]
    assert [node.times.rows_with_leases(BLOCK, at) for at in instants] == [[lost, present], [present]]


def test_each_subnet_has_its_own_terms():
    guests = Subnet(Network(GUESTS, 24), profile=Profile(lease_time_s=60))
    phones = ClientClass("phones", mac_prefixes=(b"\2",), profile=Profile(lease_time_s=300))
    node = tables(policy=Policy(subnets=(guests,), classes=(phones,)))
    for address, terms in [(ADDRESS, (OWN_LEASE_S, OWN_LEASE_S)), (GUESTS + 40, (60, 300))]:
        index = node.context.pool.index_of(address)
        assert (node.times.lease_s(index), node.times.longest_s(index)) == terms
        assert (node.times.agreed_s(DEFAULT, address), node.times.agreed_s(LONGEST, address)) == terms
    node.ledger.agreed = {LONGEST: 30, LEAD: 20}
    assert (node.times.agreed_s(LONGEST, ADDRESS), node.times.lead_s) == (30, 20)


def test_an_ipv6_subnet_is_named_by_its_prefix():
    subnet = Subnet6(Prefix(0x20010DB8 << 96, 64), profile=Profile(lease_time_s=60))
    node = tables(policy=Policy(subnets6=(subnet,)))
    assert node.ledger.own.terms.seconds[key_of(LONGEST, subnet.network.first + (1 << 63))] == 60


def test_a_subnet_that_fills_the_home_prefix_replaces_its_terms():
    node = tables(policy=Policy(subnets=(Subnet(Network(HOME, 24), profile=Profile(lease_time_s=60)),)))
    assert node.ledger.own.terms.seconds[LONGEST] == 60


def test_a_server_has_terms_only_once_it_serves():
    node = tables(serves=False)
    assert node.ledger.own.terms.seconds == {}
    assert node.times.leases_end_at(None, BLOCK, NOW) == end(NOW, OWN_LEASE_S)
    for _ in range(2):
        node.ledger.needs_review = False
        node.times.note_serving(NOW)
        assert (node.ledger.version, node.ledger.needs_review) == (1, True)
    assert node.ledger.own.terms.seconds[LEAD] == OWN_LEAD_S


@pytest.mark.parametrize(
    ("state", "address", "counts"),
    [("leased", ADDRESS, True), ("kept", ADDRESS, True), ("expired", ADDRESS, False), ("leased", HOME, False)],
)
def test_a_server_without_terms_is_assumed_to_use_those_of_the_stored_dynamic_leases(state, address, counts):
    node = tables(serves=False)
    node.times.assume_from([StoredLease(address, b"\0a", bytes(16), state, NOW, term_s=x) for x in (7000, 60)], NOW)
    assert node.times.leases_end_at(None, BLOCK, NOW) == end(NOW, 7000 if counts else OWN_LEASE_S)
    assert node.ledger.needs_review == counts


@pytest.mark.parametrize(
    ("peer", "address", "renewed_s", "term_s"),
    [
        ({}, ADDRESS, 1, LONGEST_S),
        ({}, ADDRESS, 5000, 5000),
        ({}, ADDRESS, 9000, 7000),
        ({}, ADDRESS, 0, 7000),
        ({}, HOME, 60, 7000),
        (None, ADDRESS, 60, OWN_LEASE_S),
        ({"is_unreachable": True}, ADDRESS, 60, 7000),
        ({"is_unreachable": True, "gone_at": NOW}, ADDRESS, 60, LONGEST_S),
    ],
)
def test_the_term_of_a_binding_falls_only_to_what_a_partner_may_still_grant(peer, address, renewed_s, term_s):
    node = tables()
    replica_set(node)
    if peer is not None:
        partner(node, A, **peer)
        partner(node, B)
        partner_row(node, A)
    lease = binding(address=address, term_s=7000, held_until=NOW)
    node.times.lower_term(lease, renewed_s, NOW)
    assert (lease.term_s, lease.is_unsaved()) == (term_s, term_s != 7000)
    lease.held_until = NOW
    node.times.lower_term(lease, renewed_s, NOW)
    assert not lease.is_unsaved(), "the next renewal needs no write"
