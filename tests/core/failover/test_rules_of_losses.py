"""The ledger's rules, one at a time: verdicts, lost stores, and what a peer may tell."""

from math import inf

import pytest

from ddhcp.core.records import StoredMember, StoredNode
from ddhcp.core.state.lease import SELF
from ddhcp.core.state.ledger import GUESSED, IN_DOUBT, MAX_ROWS, NOTHING_MISSING, WITNESSED, Ledger, Loss
from ddhcp.core.state.ledger_encoding import write_ledger
from ddhcp.core.state.replica_sets import ACTIVE, DOWN
from ddhcp.core.state.terms import LONGEST, Terms
from support.ledgers import (
    ADDRESS,
    LEAD_S,
    LONGEST_S,
    NOW,
    OWN_LEASE_S,
    TERMS,
    A,
    B,
    C,
    end,
    filled,
    lost_store,
    new_row,
    partner,
    partner_row,
    replica_set,
    tables,
    unmet_row,
    verdict,
)

EARLIER = NOW - 300
COVERED = Loss(EARLIER, certainty=WITNESSED)
WORST = Loss(NOW, NOW, GUESSED)


def returned_from(absence):
    """Return a node that has yet to synchronise after a "crash" or a "stop"; a current one for None."""
    node = tables()
    if absence:
        node.standing.restore(StoredNode(C, bytes(8), 1, has_resigned=absence == "stop"))
        node.standing.serve_alone(NOW)
    return node


def tell(node, *rows, own=None) -> bool:
    """Merge a ledger from B, and return whether the node has news for its partners."""
    theirs = filled(Ledger(b""), own=own or new_row(B), rows={row.identifier: row for row in rows})
    version = node.ledger.version
    node.losses.merge(theirs, node.peers.pin(B), NOW)
    return node.ledger.version > version


def review(node) -> bool:
    """Return whether a review finds news for the partners."""
    version = node.ledger.version
    node.losses.review(NOW)
    assert not node.ledger.needs_review
    return node.ledger.version > version


# --- verdicts -------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("absence", "fields", "loss"),
    [
        (None, {}, Loss(NOW, certainty=WITNESSED)),
        ("crash", {}, Loss(NOW, EARLIER, IN_DOUBT)),
        ("stop", {}, Loss(NOW, EARLIER, IN_DOUBT)),
        (None, {"loss": Loss(EARLIER, EARLIER)}, Loss(NOW, EARLIER, WITNESSED)),
        ("crash", {"loss": Loss(NOW, heard_until=NOW)}, Loss(NOW, NOW, IN_DOUBT)),
        (None, {"is_partner": False}, WORST),
        (None, {"is_partner": False, "loss": COVERED}, COVERED),
        (None, {"is_partner": False, "has_stopped": True}, Loss(NOW)),
        ("crash", {"is_partner": False, "has_stopped": True}, WORST),
    ],
)
def test_the_verdict_on_a_server_that_is_declared_down(absence, fields, loss):
    node = returned_from(absence)
    row = partner_row(node, A, **fields)
    node.losses.on_down(partner(node, A, is_unreachable=True), EARLIER, NOW)
    assert verdict(row.loss) == verdict(loss)
    assert row.has_our_share == (absence == "stop")
    assert node.ledger.have_waits_changed == (loss is not COVERED)


def add_third_server(node, lost, server, fate):
    peer = partner(node, server, is_unreachable=fate in ("silent", "unlisted", "down-before", "down-after"))
    row = partner_row(node, server)
    if fate not in ("joined", "unlisted", "new-disk"):
        lost.witnesses.add(row.identifier)
    if fate in ("new-disk", "refilled"):
        lost.witnesses.add(lost_store(node, server, COVERED).identifier)
    if fate.startswith("down"):
        peer.gone_at = NOW
        row.loss = Loss(EARLIER - 1 if fate == "down-before" else EARLIER)


@pytest.mark.parametrize(
    ("replicas", "others", "is_covered"),
    [
        (1, "running", True),
        (1, "joined", True),
        (1, "refilled", True),
        (1, "silent running", False),
        (1, "unlisted", False),
        (1, "new-disk", False),
        (2, "silent", False),
        (2, "silent running", True),
        (2, "silent joined", False),
        (2, "down-before", True),
        (2, "down-after", False),
        (3, "down-before silent", False),
    ],
)
def test_a_loss_is_covered_only_if_a_running_server_has_each_replicated_lease(replicas, others, is_covered):
    node = tables(replicas=replicas)
    row = partner_row(node, A)
    for server, fate in zip((B, C), others.split(), strict=False):
        add_third_server(node, row, server, fate)
    node.losses.on_down(partner(node, A, heard_at=EARLIER), EARLIER, NOW)
    assert (row.loss.certainty, row.loss.lacks_copy) == ((WITNESSED, False) if is_covered else (IN_DOUBT, True))
    assert node.losses.ends_at(A) == end(NOW, LEAD_S if is_covered else LONGEST_S)


@pytest.mark.parametrize("is_alone", [False, True])
def test_beacons_prolong_a_hold_until_the_leases_are_back(is_alone):
    node = tables()
    peer = partner(node, A)
    assert not node.losses.allows_for_service(peer, NOW)
    assert node.losses.served_until(peer) == inf
    row = partner_row(node, A, loss=Loss(EARLIER, EARLIER), has_our_share=True)
    node.losses.allow_for_service(peer, NOW, is_alone=is_alone)
    assert verdict(row.loss) == verdict(Loss(NOW, NOW if is_alone else EARLIER, IN_DOUBT, heard_until=NOW))
    assert [node.losses.allows_for_service(peer, at) for at in (NOW, NOW + 1)] == [True, False]
    node.losses.on_synchronised(peer, is_confirmed=False)
    assert not node.losses.allows_for_service(peer, NOW)
    assert (node.losses.ends_at(A), row.has_our_share) == (-inf, False)


@pytest.mark.parametrize(
    ("fields", "is_confirmed", "is_covered"),
    [
        ({"loss": WORST}, True, False),
        ({"loss": WORST, "node": B, "is_replaced": True}, True, False),
        ({"loss": Loss(EARLIER, lacks_copy=True)}, False, True),
        ({"loss": Loss(EARLIER, lacks_copy=True), "is_partner": False}, True, False),
        ({"loss": Loss(EARLIER, lacks_copy=True), "node": C}, True, False),
        ({"loss": Loss(EARLIER, EARLIER), "is_stand_in": True}, True, True),
        ({"loss": Loss(EARLIER, EARLIER), "is_stand_in": True}, False, False),
        ({"loss": Loss(EARLIER, EARLIER, IN_DOUBT), "is_stand_in": True}, True, False),
    ],
)
def test_a_synchronisation_covers_another_store_only_as_its_missing_copy_or_for_version_06(
    fields, is_confirmed, is_covered
):
    node = tables()
    partner(node, A)
    partner_row(node, B)
    row = filled(partner_row(node, A), **fields)
    node.losses.on_synchronised(partner(node, B), is_confirmed=is_confirmed)
    assert verdict(row.loss) == verdict(COVERED if is_covered else fields["loss"])


def test_the_operator_and_a_handover_end_holds():
    node = tables()
    lost = partner_row(node, A, loss=WORST)
    running = partner_row(node, B)
    node.losses.end_waits()
    assert (lost.loss, running.loss) == (NOTHING_MISSING, None)
    node.losses.on_replaced_after_handover(partner(node, B))
    assert running.loss is NOTHING_MISSING


# --- lost stores ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("absence", "fields", "loss"),
    [
        (None, {}, Loss(NOW, certainty=WITNESSED)),
        ("crash", {}, Loss(NOW, NOW, IN_DOUBT)),
        ("crash", {"has_stopped": True}, Loss(NOW, certainty=IN_DOUBT)),
        ("stop", {"has_stopped": True}, Loss(NOW, NOW, IN_DOUBT)),
        (None, {"loss": COVERED}, COVERED),
        (None, {"loss": WORST}, WORST),
        ("crash", {"loss": COVERED}, Loss(EARLIER, certainty=IN_DOUBT)),
        ("crash", {"loss": COVERED, "is_partner": False}, COVERED),
        (None, {"loss": Loss(NOW, heard_until=NOW)}, Loss(NOW, certainty=WITNESSED)),
        ("crash", {"loss": Loss(NOW, heard_until=NOW)}, Loss(NOW, NOW, IN_DOUBT)),
        ("crash", {"loss": Loss(NOW, EARLIER, heard_until=NOW)}, Loss(NOW, EARLIER, IN_DOUBT)),
    ],
)
def test_the_verdict_on_a_store_whose_server_names_another(absence, fields, loss):
    node = returned_from(absence)
    former = partner_row(node, B, 1, **fields)
    assert tell(node)
    assert not tell(node)
    assert verdict(former.loss) == verdict(loss)
    assert former.has_our_share == (absence == "stop")
    assert (node.ledger.lost_stores(B), node.ledger.present(B).loss) == ([former], None)


def test_a_node_whose_store_is_told_to_be_lost_begins_a_new_row():
    node = tables()
    former = node.ledger.own
    rows = [partner_row(node, A), unmet_row(node, C)]
    tell(node, new_row(SELF, identifier=former.identifier))
    assert (node.ledger.present(SELF), node.ledger.of(SELF)) == (former, [])
    tell(node, new_row(SELF, identifier=former.identifier, is_replaced=True, loss=COVERED))
    assert node.ledger.lost_stores(SELF) == [former]
    assert (former.loss, former.has_our_share) == (COVERED, True)
    assert node.ledger.own.terms.seconds[LONGEST] == OWN_LEASE_S
    assert [node.ledger.is_witness(row) for row in rows] == [True, False]


def test_a_new_store_holds_its_share_before_and_after_it_is_told_of_its_predecessor():
    node = tables()
    node.losses.on_own_store_lost(EARLIER, NOW, is_rolled_back=False)
    assert node.ledger.have_waits_changed
    review(node)
    (row,) = node.ledger.lost_stores(SELF)
    assert (verdict(row.loss), row.has_our_share) == (verdict(Loss(EARLIER)), True)
    tell(node, new_row(SELF))
    (row,) = node.ledger.lost_stores(SELF)
    assert (verdict(row.loss), row.has_our_share, row.terms.seconds) == (verdict(WORST), True, TERMS)


def test_a_clone_has_met_nobody():
    node = tables()
    rows = [partner_row(node, A), lost_store(node, SELF, COVERED, has_our_share=True)]
    node.losses.on_cloned(B, NOW)
    assert [row.node for row in node.losses.unmet()] == [A, B]
    assert not any(row.is_partner or row.has_our_share for row in rows)


def test_a_full_ledger_gives_up_its_oldest_loss_only_for_a_clearly_newer_one():
    node = tables()
    partner_row(node, B)
    rows = [new_row(A, x, loss=Loss(NOW - 100 * x), is_replaced=True) for x in range(MAX_ROWS - 1)]
    tell(node, *rows)
    before = set(node.ledger.rows)
    oldest = rows[-1]
    assert len(before) == MAX_ROWS
    assert node.ledger.has_room_for(oldest)
    assert not tell(node, new_row(C, loss=Loss(oldest.loss.at + 10)))
    replica_set(node, StoredMember(C, 1, ACTIVE))
    assert not review(node)
    assert tell(node, new_row(C, loss=Loss(oldest.loss.at + 11)))
    assert before - set(node.ledger.rows) == {oldest.identifier}


# --- a peer's ledger ------------------------------------------------------------------------------


def test_the_ledger_of_a_clone_or_of_a_former_identity_is_ignored():
    node = tables()
    assert not tell(node, own=new_row(A))
    assert not tell(node, own=new_row(B, identifier=node.ledger.own.identifier))


@pytest.mark.parametrize("known", [{"has_stopped": True}, {"witnesses": set()}, {"seconds": {LONGEST: 9000}}])
def test_a_server_has_the_last_word_on_its_own_row(known):
    node = tables()
    row = partner_row(node, B, **known)
    assert tell(node)
    assert not tell(node, own=new_row(B, seconds={}))
    assert (row.has_stopped, node.ledger.is_witness(row), row.terms.seconds) == (False, True, TERMS)


@pytest.mark.parametrize(
    ("add", "is_replaced", "learns"), [(partner_row, False, False), (partner_row, True, True), (unmet_row, False, True)]
)
def test_terms_are_taken_from_a_third_server_only_for_a_store_that_cannot_tell_them(add, is_replaced, learns):
    node = tables()
    partner_row(node, B)
    row = add(node, A, seconds={LONGEST: 60})
    assert tell(node, new_row(A, is_replaced=is_replaced)) == learns
    assert row.terms.seconds[LONGEST] == (LONGEST_S if learns else 60)


@pytest.mark.parametrize(
    ("known", "told", "loss", "learns"),
    [
        (1, 2, COVERED, True),
        (1, 2, None, False),
        (2, 2, COVERED, False),
        (2, 1, COVERED, False),
        (0, 2, COVERED, False),
    ],
)
def test_a_missed_lowering_is_learnt_from_a_later_copy_once_its_server_is_down(known, told, loss, learns):
    node = tables()
    partner_row(node, B)
    row = partner_row(node, A, seconds={LONGEST: 90000}, revision=known)
    tell(node, new_row(A, loss=loss, revision=told))
    assert row.terms.longest_s(LONGEST, NOW) == (LONGEST_S if learns else 90000)


def test_names_and_listed_witnesses_are_learnt():
    node = tables()
    witness = partner_row(node, B)
    row = partner_row(node, A)
    told = new_row(A, name="attic", witnesses={witness.identifier, b"unlisted"})
    assert [tell(node, told), tell(node, told)] == [True, False]
    assert (row.name, row.witnesses) == ("attic", {witness.identifier, node.ledger.own.identifier})


@pytest.mark.parametrize(
    ("known", "told", "is_from_partner", "follows"),
    [
        (None, None, True, False),
        (None, WORST, False, True),
        (WORST, None, True, True),
        (WORST, None, False, False),
        (WORST, COVERED, False, True),
        (WORST, Loss(EARLIER), False, False),
        (COVERED, WORST, False, False),
        (COVERED, WORST, True, True),
        (NOTHING_MISSING, WORST, True, False),
        (Loss(NOW), Loss(NOW + 9), True, False),
        (Loss(NOW), Loss(NOW + 10), True, True),
        (Loss(NOW), WORST, True, True),
        (Loss(EARLIER), COVERED, True, True),
    ],
)
def test_a_newcomer_follows_a_servers_partner_or_a_more_certain_verdict(known, told, is_from_partner, follows):
    node = tables()
    partner_row(node, B)
    row = unmet_row(node, A, loss=known)
    assert tell(node, new_row(A, loss=told, is_partner=is_from_partner)) == follows
    assert row.loss is (told if follows else known)


@pytest.mark.parametrize(
    ("is_partner", "is_from_partner", "loss"), [(True, True, None), (False, False, None), (False, True, COVERED)]
)
def test_a_witness_follows_only_a_partner_and_a_partner_nobody(is_partner, is_from_partner, loss):
    node = tables()
    row = partner_row(node, A, is_partner=is_partner)
    tell(node, new_row(A, loss=COVERED, is_partner=is_from_partner))
    assert row.loss is loss


def test_no_peer_revives_a_server_that_is_retired_or_down_here():
    node = tables()
    node.peers.retired[A] = NOW
    partner(node, C, gone_at=NOW)
    rows = [unmet_row(node, server, loss=WORST) for server in (A, C)]
    tell(node, new_row(A, is_partner=True), new_row(C, is_partner=True))
    assert [row.loss for row in rows] == [WORST, WORST]


@pytest.mark.parametrize(
    ("known", "told", "has_stopped"),
    [
        ({}, {"has_stopped": True}, True),
        ({"loss": WORST}, {"has_stopped": True}, False),
        ({"has_stopped": True}, {}, True),
        ({"has_stopped": True}, {"is_partner": True}, False),
    ],
)
def test_any_server_tells_of_a_handover_and_only_a_partner_of_its_end(known, told, has_stopped):
    node = tables()
    row = unmet_row(node, A, **known)
    tell(node, new_row(A, **told))
    assert row.has_stopped == has_stopped


@pytest.mark.parametrize(
    ("was_replaced", "certainty", "follows"),
    [(False, GUESSED, False), (False, IN_DOUBT, True), (True, IN_DOUBT, False), (True, WITNESSED, True)],
)
def test_the_first_verdict_on_a_lost_store_yields_only_to_a_more_certain_one(was_replaced, certainty, follows):
    node = tables()
    row = partner_row(node, A, loss=Loss(NOW, NOW, IN_DOUBT), is_replaced=was_replaced)
    tell(node, new_row(A, loss=Loss(EARLIER, certainty=certainty), is_replaced=True, is_partner=True))
    assert (row.is_replaced, row.loss.at) == (True, EARLIER if follows else NOW)


# --- the review -----------------------------------------------------------------------------------


def test_new_terms_are_used_once_all_partners_but_the_retired_have_stored_them():
    node = tables()
    terms = node.ledger.own.terms.seconds
    partner(node, A, gone_at=NOW)
    partner(node, B, known_terms=terms)
    review(node)
    assert node.ledger.agreed == terms, "a server's first terms wait for nobody"
    filled(node.ledger, agreed={LONGEST: 60}, is_unsaved=False)
    review(node)
    assert (node.ledger.agreed, node.ledger.is_unsaved) == ({LONGEST: 60}, False)
    node.peers.retired[A] = NOW
    review(node)
    assert (node.ledger.agreed, node.ledger.is_unsaved) == (terms, True)


@pytest.mark.parametrize(
    ("known", "peer", "has_stopped"),
    [
        ({"is_partner": False}, {}, False),
        ({}, {"has_handed_over": True}, True),
        ({"has_stopped": True}, {"name": "attic"}, True),
        ({"has_stopped": True}, {"gone_at": NOW}, False),
    ],
)
def test_a_row_follows_its_partner(known, peer, has_stopped):
    node = tables()
    row = partner_row(node, A, **known)
    name = partner(node, A, **peer).name
    assert [review(node), review(node)] == [True, False]
    assert (row.is_partner, row.is_stand_in, row.has_stopped, row.name) == (True, False, has_stopped, name)
    assert (node.ledger.leases_end_at, node.context.longest_term_s) == (-inf, LONGEST_S)


def test_a_partner_is_unmet_until_it_has_sent_its_ledger():
    node = tables()
    partner(node, B)
    assert not review(node)
    row = unmet_row(node, B)
    assert not review(node)
    assert (node.losses.unmet(), node.ledger.leases_end_at) == ([row], inf)
    tell(node)
    assert node.losses.unmet() == []


def test_a_server_that_is_heard_but_is_no_partner_counts_only_once_it_is_lost():
    node = tables()
    node.peers.set_partner(partner(node, A), 0)
    row = unmet_row(node, A)
    assert node.losses.unmet() == []
    row.loss = COVERED
    assert node.losses.unmet() == [row]


@pytest.mark.parametrize("serves", [False, True])
@pytest.mark.parametrize("seconds", [TERMS, {}])
def test_a_lost_server_whose_terms_nobody_knew_gets_them_once_this_node_serves(seconds, serves):
    node = tables(serves=serves)
    partner(node, A)
    row = partner_row(node, A, loss=COVERED, is_stand_in=True, seconds=seconds)
    node.times.assumed.include(Terms({LONGEST: 9000}), NOW)
    review(node)
    assert (row.terms.longest_s(LONGEST, NOW) == 9000) == serves


@pytest.mark.parametrize(
    ("witness", "loss", "is_member", "is_abandoned"),
    [
        ({}, None, False, False),
        ({}, COVERED, False, True),
        ({"is_unreachable": True}, None, False, True),
        (None, None, False, True),
        (None, None, True, False),
    ],
)
def test_the_worst_is_assumed_of_an_unmet_server_when_nobody_can_tell_of_it(witness, loss, is_member, is_abandoned):
    node = tables()
    row = unmet_row(node, A, witnesses={partner_row(node, B, loss=loss).identifier})
    partner(node, C)
    partner_row(node, C)
    if witness is not None:
        partner(node, B, **witness)
    if is_member:
        replica_set(node, StoredMember(A, 1, ACTIVE))
    assert review(node) == is_abandoned
    node.peers.retired[A] = NOW
    assert review(node) != is_abandoned
    assert verdict(row.loss) == verdict(WORST)


def test_a_member_without_a_row_has_a_stand_in_until_it_is_met():
    node = tables()
    replicas = replica_set(node, StoredMember(A, 1, ACTIVE), StoredMember(B, 2, ACTIVE))
    node.peers.retired[B] = NOW
    assert [review(node), review(node)] == [True, False]
    (row,) = node.ledger.rows.values()
    assert (row.node, row.loss) == (A, None)
    node.replica_sets.set_state(replicas, A, DOWN, EARLIER)
    assert [review(node), review(node)] == [True, False]
    assert node.losses.ends_at(A) == end(EARLIER, OWN_LEASE_S)
    partner(node, A)
    review(node)
    assert node.ledger.rows == {}


def test_a_stand_in_leaves_with_the_last_shared_block():
    node = tables()
    unmet_row(node, A, is_stand_in=True)
    review(node)
    assert node.ledger.rows == {}


# --- the store ------------------------------------------------------------------------------------


@pytest.mark.parametrize(("now", "lost_at"), [(NOW + 50, EARLIER), (NOW - 50, EARLIER - 50)])
def test_a_restart_keeps_the_ledger_and_puts_no_loss_into_the_future(now, lost_at):
    node = tables()
    partner_row(node, A, loss=COVERED)
    filled(node.ledger, agreed={LONGEST: 60}, reserved_at={ADDRESS: EARLIER}, hosts_edited_at=EARLIER)
    stored = StoredNode(C, bytes(8), 1, ledger=write_ledger(node.ledger, C, NOW, -inf), ledger_at=NOW)
    node = tables()
    node.losses.restore(stored, now)
    assert node.losses.ends_at(A) == end(lost_at, LEAD_S)
    assert (node.ledger.agreed, node.ledger.reserved_at) == ({LONGEST: 60}, {ADDRESS: lost_at})
