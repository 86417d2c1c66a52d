"""Partners keep their promises in every short sequence of events, and the judge notices if they do not."""

import subprocess
import sys

import pytest

from ddhcp.core.authority.authority import Authority
from ddhcp.core.authority.partners import Partners
from ddhcp.core.authority.standing import Standing
from ddhcp.sim.sequences.events import play
from ddhcp.sim.sequences.layouts import LAYOUTS
from ddhcp.sim.sequences.search import play_one, play_sample
from ddhcp.sim.sequences.stage import Stage
from support.repetitions import repeated_after

HARD = [
    ("routed", "stop1 cut-sync cut-lan start1 time"),
    ("cable", "stop-all cut-sync start0 start1"),
    ("cable-timer", "crash1 peer-down@0 time cut-sync start1"),
    ("one-link", "stop1 crash0 start1 peer-down@1 time"),
    ("one-link", "stop1 reserve reserve start1"),
    ("one-link", "crash1 clone1 start-blocked1"),
    ("one-link-timer", "crash1 time"),
    ("one-link", "stop0 cut-lan clone0 start0"),
    ("cable", "stop0 retire@1 cut-sync start-blocked0"),
    ("one-link-timer", "stop-all time start0 crash0"),
    ("one-link-timer", "stop-all time start-behind0"),
    ("routed", "stop0 retire@1 reserve stop1"),
    ("one-link", "cut-lan reserve crash0 peer-down@1"),
    ("cable-timer", "stop-all start-blocked1 crash1 start-behind0 clone1 start1 time"),
    ("one-link", "cut-lan peer-down@0 retire@0 retire@1"),
    ("routed", "stop1 cut-sync start1 reserve"),
    ("lived-in", "cut-lan reserve move-range"),
    ("lived-in", "revert0"),
    ("routed", "crash1 revert1"),
    ("cable", "stop1 start-replaced1 stop0 start-replaced0"),
    ("one-link", "crash0 start-corrupt0"),
    ("cable", "deafen1 repair-one-way"),
    ("one-link-timer", "deafen0 time"),
    ("one-link", "deafen0 peer-down@0"),
    ("routed", "deafen0 retire@0"),
    ("one-link-timer", "deafen0 retire@0 time"),
    ("one-link", "deafen0 peer-down@0 crash0"),
    ("cable-timer", "deafen0 cut-lan time"),
    ("one-link", "move-range revert0 stop-all"),
    ("lived-in-timer", "stop1 revert1 time"),
    ("lived-in", "deafen1 stop1 start-corrupt1"),
    ("one-link", "cut-lan stop1 start-replaced1"),
    ("one-link", "deafen0 peer-down@0 revert0 time"),
    ("one-link", "deafen1 crash0 start-corrupt0 retire@1"),
    ("lived-in", "stop-all start-corrupt0 deafen0 start1"),
    ("lived-in-timer", "time deafen1 crash1 start-corrupt1"),
    ("lived-in", "deafen0 peer-down@0 crash0 start-replaced0"),
    ("one-link", "deafen0 retire@0 stop-all start-blocked1"),
    ("lived-in", "stop1 retire@0 deafen0 start-blocked1"),
    ("cable", "deafen0 retire@0 cut-sync time"),
    ("one-link-timer", "crash0 retire@1 deafen1 time start0"),
    ("one-link", "stop-all start-corrupt0"),
    ("routed", "stop-all start-replaced0"),
    ("routed", "stop0 cut-sync start-replaced0"),
    ("lived-in-timer", "crash0 crash1 start0 peer-down@0 time"),
    ("one-link", "cut-lan time crash0 start0 time"),
    ("one-link", "crash1 time crash0 start0 time"),
    ("lived-in", "cut-lan time stop1 start1 time"),
]
RARE = ("revert", "deafen", "start-corrupt", "start-replaced")  # with these, there are twice as many pairs of events
PLAIN = [name for name, layout in LAYOUTS.items() if not layout.is_lived_in]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("layout", "events"), HARD)
def test_hard_sequences(layout: str, events: str) -> None:
    assert play_one(LAYOUTS[layout], events.split()).violations == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("layout", ["cable", "routed", "lived-in"])
def test_a_disk_that_is_replaced_after_a_handover_causes_no_wait(layout: str) -> None:
    stage = Stage(LAYOUTS[layout])
    stage.schedule()
    for event in ("stop1", "lose-disk1", "start1"):
        play(stage, event)
    assert [stage.status(host).waits for host in stage.servers] == [(), ()]


def serves_nothing_after_a_stop(authority, address, now, node_for=Authority.node_for):
    return None if authority._standing.is_back_from_stop else node_for(authority, address, now)


def always(*_):
    return True


def nothing(*_):
    return None


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("promise", "layout", "events", "broken"),
    [
        ("P1", "routed", "stop1 cut-sync cut-lan start1", (Authority, "node_for", serves_nothing_after_a_stop)),
        ("P2", "cable", "crash1 peer-down@0 time cut-sync start1", (Partners, "outranks", nothing)),
        ("P2", "one-link", "stop-all start-corrupt0", (Standing, "wait", nothing)),
        ("P2", "one-link", "cut-lan time", (Partners, "may_have_granted_unseen", always)),
        ("P3", "one-link", "crash1 time", (Partners, "cannot_have", nothing)),
        ("P3", "one-link", "stop1 start1", (Standing, "become_current", nothing)),
    ],
)
@pytest.mark.interpreted
def test_the_judge_notices_a_missing_rule(promise, layout, events, broken, monkeypatch) -> None:
    monkeypatch.setattr(*broken)
    assert any(f" {promise} " in each for each in play_one(LAYOUTS[layout], events.split()).violations)


@pytest.mark.repetition
@pytest.mark.parametrize("layout", PLAIN)
def test_every_sequence_of_two_events(layout: str) -> None:
    command = [sys.executable, "-m", "ddhcp.sim.sequences", "--length", "2", "--layout", layout]
    command += [f"--without={kind}" for kind in RARE]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    assert int(result.stdout.split()[1]) > 50


@pytest.mark.slow
@pytest.mark.parametrize("layout", LAYOUTS)
@pytest.mark.parametrize("seed", repeated_after(1, range(4)))
def test_a_sample_with_three_servers(layout: str, seed: int) -> None:
    outcome = play_sample(LAYOUTS[layout]._replace(servers=3), 4, seed)
    assert outcome.violations == [], outcome.events
