"""What the rules remember of each client's selection of a server."""

import pytest

from ddhcp.core.clients.admission.last_offers import LastOffers
from ddhcp.core.state.decision_log import MAX_CLIENTS, Decisions
from ddhcp.core.state.selections import DISCOVERED_WITHIN_S

CLIENT = bytes(16)


def test_a_request_ends_the_discovery_but_not_the_selection() -> None:
    decisions = Decisions()
    decisions.note(CLIENT, 0.0, "DISCOVER", "offered", "", 5)
    selection = decisions.selections.of(CLIENT)
    assert selection.is_discovering(DISCOVERED_WITHIN_S)
    assert not selection.is_discovering(DISCOVERED_WITHIN_S + 1)
    decisions.note(CLIENT, 10.0, "REQUEST", "granted", "", 5)
    assert not selection.is_discovering(10.0)
    assert selection.has_selected_lately(DISCOVERED_WITHIN_S)
    assert not selection.has_selected_lately(DISCOVERED_WITHIN_S + 1)


@pytest.mark.parametrize(("address", "now", "has_asked"), [(5, 1, True), (6, 1, False), (5, 61, False)])
def test_the_choice_of_another_server_outlasts_a_new_discover(address: int, now: float, has_asked: bool) -> None:
    decisions = Decisions()
    decisions.note(CLIENT, 0.0, "REQUEST", "ignored", "in any wording", 5)
    decisions.selections.note_other_server(CLIENT)
    assert decisions.selections.of(CLIENT).has_selected_lately(0.0)
    decisions.note(CLIENT, 1.0, "DISCOVER", "offered", "", 6)
    assert decisions.selections.of(CLIENT).has_asked_other(address, now) is has_asked


@pytest.mark.parametrize(("message", "is_still_told"), [("REQUEST", True), ("DISCOVER", False), ("RELEASE", False)])
def test_a_client_is_told_to_move_until_it_stops_requesting(message: str, is_still_told: bool) -> None:
    decisions = Decisions()
    decisions.note(CLIENT, 0.0, "REQUEST", "refused", "", 5)
    selection = decisions.selections.of(CLIENT)
    selection.is_told_to_move = selection.is_left_to_partner = True
    decisions.note(CLIENT, 1.0, message, "asking", "", 6)
    assert selection.is_told_to_move is is_still_told
    assert not selection.is_left_to_partner


def test_the_table_of_selections_is_limited() -> None:
    decisions = Decisions()
    for number in range(MAX_CLIENTS + 1):
        decisions.note(number.to_bytes(16, "big"), 0.0, "DISCOVER", "offered")
    assert not decisions.selections.of(CLIENT).is_heard(0.0)
    assert decisions.selections.of((1).to_bytes(16, "big")).is_heard(0.0)


def test_a_server_stops_offering_last_when_an_unknown_client_selects_it() -> None:
    last_offers = LastOffers()
    last_offers.on_loss()
    last_offers.on_self_selected(Decisions().selections.of(CLIENT), 0.0)
    assert not last_offers.take()
