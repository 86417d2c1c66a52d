"""Which losses withhold which addresses, until when, and under which name."""

from math import inf

import pytest

from ddhcp.core.authority.partners import AFTER_DECLARATION
from ddhcp.core.records import StoredMember, StoredNode
from ddhcp.core.state.ending import NOT_ENDING
from ddhcp.core.state.lease import SELF
from ddhcp.core.state.ledger import Loss
from ddhcp.core.state.replica_sets import ACTIVE, DOWN
from support.ledgers import (
    ADDRESS,
    BLOCK,
    DEFAULT_S,
    LEAD_S,
    LONGEST_S,
    NOW,
    OWN_LEAD_S,
    A,
    B,
    C,
    binding,
    end,
    filled,
    lost_store,
    partner,
    partner_row,
    replica_set,
    tables,
    unmet_row,
)

SHORT = ("unreplicated", end(NOW, LEAD_S))
LONG = ("served-alone", end(NOW, LONGEST_S))
ENDLESS = ("unreplicated", inf)
RENEWALS = ("renewals", end(NOW, DEFAULT_S))


def shown(wait):
    return None if wait.ends_at == -inf else (wait.reason.name, wait.ends_at)


def down(server, **fields):
    return StoredMember(server, 1, DOWN, NOW, **fields)


def test_a_returning_server_waits_for_its_partners_to_boot():
    node = tables()
    assert (shown(node.waits.for_partners(NOW)), node.waits.awaits_partner()) == (None, False)
    node.standing.wait(NOW)
    assert shown(node.waits.for_partners(NOW)) == ("partner-boot", NOW + 110)
    assert node.waits.is_brief(NOW)
    assert node.waits.awaits_partner()
    node.standing.note_forgotten(NOW)
    assert shown(node.waits.for_partners(NOW)) == ("forgotten", NOW + 110)


def test_a_synchronisation_is_brief_only_just_after_an_absence():
    node = tables()
    replicas = replica_set(node, StoredMember(A, 1, ACTIVE))
    node.context.absence.ended_at = NOW
    assert not node.waits.is_brief(NOW)
    node.replica_sets.resynchronise(replicas, NOW)
    assert [node.waits.is_brief(NOW + seconds) for seconds in (14, 15)] == [True, False]


@pytest.mark.parametrize("has_handed_over", [False, True])
def test_after_a_handover_no_block_is_claimed_until_each_partner_has_answered_or_is_down(has_handed_over):
    node = tables()
    node.standing.restore(StoredNode(C, bytes(8), 1, has_resigned=has_handed_over))
    node.standing.serve_alone(NOW)
    partner(node, A, gone_at=NOW)
    partner(node, B)
    assert node.waits.may_claim(BLOCK, NOW) != has_handed_over
    node.standing.note_synchronised([B])
    assert node.waits.may_claim(BLOCK, NOW)


@pytest.mark.parametrize(
    ("loss", "reason", "held_s"), [(Loss(NOW), "lost-store", LEAD_S), (Loss(NOW, NOW), "no-full-copy", LONGEST_S)]
)
def test_a_lost_store_holds_this_nodes_share(loss, reason, held_s):
    node = tables()
    lost_store(node, SELF, loss, has_our_share=True)
    node.losses.review(NOW)
    wait = node.waits.for_own_share(BLOCK, NOW)
    assert shown(wait) == (reason, end(NOW, held_s))
    assert [node.waits.may_claim(BLOCK, wait.ends_at + seconds) for seconds in (-1, 0)] == [False, True]


def test_in_a_mesh_a_lost_store_holds_blocks_only_until_a_partner_would_be_known():
    node = tables()
    node.context.has_had_partner = False
    node.context.absence.loss_noticed_at = NOW
    lost_store(node, SELF, Loss(NOW), has_our_share=True)
    assert [node.waits.may_claim(BLOCK, NOW + seconds) for seconds in (2, 3)] == [False, True]
    unmet_row(node, A)
    assert node.waits.for_own_share(BLOCK, NOW + 3).ends_at == end(NOW, LEAD_S)


def test_a_takeover_by_a_deaf_partner_holds_this_nodes_addresses_for_that_partners_lease_time():
    node = tables(heartbeat_s=2.0)
    node.partners.was_taken_over = True
    assert shown(node.waits.for_missed_leases(BLOCK)) is None
    partner(node, A, takeover_rank=AFTER_DECLARATION, alone_at=NOW, takeover_told_at=NOW)
    partner_row(node, A)
    node.losses.review(NOW)
    assert shown(node.waits.for_own_addresses(replica_set(node))) == ("taken-over", end(NOW + 2, LONGEST_S))
    assert not node.waits.may_claim(BLOCK, NOW + LONGEST_S)


@pytest.mark.parametrize(
    ("gone_at", "losses", "wait"),
    [
        (None, [Loss(NOW)], SHORT),
        (None, [Loss(NOW), Loss(NOW, NOW)], LONG),
        (None, [None], ENDLESS),
        (inf, [Loss(NOW)], ENDLESS),
        (NOW + 9000, [Loss(NOW)], SHORT),
        (NOW + 5, [Loss(NOW)], ("unreplicated", NOW + 5)),
        (NOW + 5, [], ("unreplicated", NOW + 5)),
    ],
)
def test_the_share_of_another_server_is_free_only_after_its_loss_and_hold(gone_at, losses, wait):
    node = tables()
    if gone_at is not None:
        partner(node, A, gone_at=gone_at)
    for store, loss in enumerate(losses):
        partner_row(node, A, store, loss=loss)
    assert shown(node.waits.for_share(A, BLOCK)) == wait


def test_the_share_of_an_unmet_member_follows_the_ledger_alone():
    node = tables()
    replica_set(node, StoredMember(A, 1, ACTIVE))
    assert shown(node.waits.for_share(A, BLOCK)) == ENDLESS
    unmet_row(node, A, loss=Loss(NOW))
    assert shown(node.waits.for_share(A, BLOCK)) == SHORT


@pytest.mark.parametrize(
    ("members", "stopped", "wait"),
    [
        ([down(A)], [], SHORT),
        ([down(A, is_cleared=True)], [], None),
        ([down(A), down(B)], [], LONG),
        ([down(A), down(B)], [A], LONG),
        ([down(A), down(B)], [A, B], SHORT),
        ([down(A), down(B, is_covered=True)], [], SHORT),
    ],
)
def test_a_takeover_waits_for_a_lease_time_if_two_copies_are_lost(members, stopped, wait):
    node = tables()
    for server in (A, B):
        partner_row(node, server, has_stopped=server in stopped)
    assert shown(node.waits.for_takeover(replica_set(node, *members))) == wait


@pytest.mark.parametrize(
    ("loss", "members", "wait"),
    [
        (Loss(NOW), [], None),
        (Loss(NOW, NOW), [], LONG),
        (Loss(NOW, heard_until=NOW), [], LONG),
        (Loss(NOW, NOW), [StoredMember(A, 1, ACTIVE)], None),
    ],
)
def test_a_takeover_waits_for_a_partner_that_served_without_the_replica_set(loss, members, wait):
    node = tables()
    partner_row(node, A, loss=loss)
    assert shown(node.waits.for_takeover(replica_set(node, *members))) == wait


def test_a_member_that_has_lost_records_waits_by_the_terms_of_its_lost_store_too():
    node = tables()
    replicas = replica_set(node, StoredMember(A, 1, ACTIVE, NOW))
    assert shown(node.waits.for_recovery(replicas, A)) == ("unreplicated", end(NOW, OWN_LEAD_S))
    lost_store(node, A, Loss(NOW))
    assert shown(node.waits.for_recovery(replicas, A)) == SHORT
    assert shown(node.waits.for_full_copy(replicas)) == ("no-full-copy", end(NOW, LONGEST_S))
    node.replica_sets.clear(replicas, A)
    assert shown(node.waits.for_recovery(replicas, A)) is None


def test_a_newcomer_allows_for_an_unmet_server_until_its_hold_and_then_its_leases_end():
    node = tables()
    row = unmet_row(node, A, loss=Loss(NOW))
    instants = [NOW + LEAD_S, NOW + LONGEST_S, NOW + 1.1 * LONGEST_S]
    assert [node.waits.unmet_with_leases(BLOCK, at) for at in instants] == [[row], [], []]
    assert [node.waits.may_others_wait(BLOCK, at) for at in instants] == [True, True, False]


@pytest.mark.parametrize(
    ("serves", "fields", "lacks"),
    [
        (True, {}, True),
        (True, {"loss": Loss(NOW)}, False),
        (False, {"loss": Loss(NOW)}, True),
        (True, {"loss": Loss(NOW, NOW)}, True),
        (True, {"loss": Loss(NOW, NOW), "is_replaced": True}, False),
    ],
)
def test_a_newcomer_is_unconfirmed_while_an_unmet_server_may_bring_full_leases(serves, fields, lacks):
    node = tables(serves=serves)
    assert not node.waits.lacks_confirmation(BLOCK, NOW)
    replica_set(node, down(A))
    unmet_row(node, A, **fields)
    assert node.waits.lacks_confirmation(BLOCK, NOW) == lacks


@pytest.mark.parametrize(
    ("fields", "wait"),
    [
        ({}, SHORT),
        ({"hosts_known_at": NOW}, None),
        ({"is_replaced": False}, None),
        ({"is_partner": False}, None),
        ({"is_partner": False, "witnesses": set()}, SHORT),
    ],
)
def test_a_reservation_waits_for_the_lost_stores_that_never_had_it(fields, wait):
    node = tables()
    row = lost_store(node, A, Loss(NOW))
    assert shown(node.waits.for_reservation(ADDRESS)) is None
    node.ledger.reserved_at[ADDRESS] = NOW
    filled(row, **fields)
    assert shown(node.waits.for_reservation(ADDRESS)) == wait


@pytest.mark.parametrize("is_store_lost", [False, True])
@pytest.mark.parametrize(
    ("lease", "peer", "wait"),
    [
        ({}, {}, RENEWALS),
        ({"since": NOW + 20}, {}, RENEWALS),
        ({"since": NOW + 21}, {}, None),
        ({"since": NOW + 21}, {"beacon_rank": AFTER_DECLARATION}, RENEWALS),
        ({"ending": NOT_ENDING.released(NOW)}, {}, RENEWALS),
        ({"ending": NOT_ENDING.released(NOW + 1)}, {}, None),
        ({"ending": NOT_ENDING.released(NOW + 1).doubted()}, {}, RENEWALS),
    ],
)
def test_an_ended_binding_is_held_unless_it_began_or_was_released_after_the_loss(lease, peer, wait, is_store_lost):
    node = tables()
    partner(node, A, **peer)
    partner_row(node, A, loss=Loss(NOW), is_replaced=is_store_lost)
    replicas = replica_set(node) if is_store_lost else replica_set(node, down(A))
    assert shown(node.waits.for_binding(binding(**lease), replicas)) == wait


@pytest.mark.parametrize(
    ("lease", "started_at", "wait"),
    [
        ({"since": NOW - 200}, 0.0, RENEWALS),
        ({"since": NOW - 50}, 0.0, None),
        ({"ending": NOT_ENDING.released(NOW - 50)}, 0.0, None),
        ({"ending": NOT_ENDING.released(NOW - 50)}, NOW, RENEWALS),
    ],
)
def test_with_a_timer_a_partner_has_renewed_nothing_that_began_or_ended_in_its_silence(lease, started_at, wait):
    node = tables(peer_down_after_s=100)
    node.context.started_at = started_at
    partner(node, A, is_unreachable=True, failed_at=NOW - 100, gone_at=NOW + LEAD_S)
    partner_row(node, A, loss=Loss(NOW))
    assert shown(node.waits.for_binding(binding(**lease), replica_set(node, down(A)))) == wait
