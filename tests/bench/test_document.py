"""Writing benchmark results into the performance page and the README."""

from __future__ import annotations

from typing import Any

import pytest
from bench.document import END, MARK, PAGES, SECTIONS, fill, report

MACHINE = {
    "cores": 2, "processor": "some", "kernel": "6", "python": "3.11", "memory_mb": 24000, "sync_p50_ms": 0.2,
    "version": "0.4.0", "load_before": 0.1, "is_compiled": True, "kea": "2.6.3",
}  # fmt: skip


def results(*rates: float | None, duplicates: int = 0) -> dict[str, Any]:
    """Return the results of one server at these rates, beside Kea at 1,000 a second. None is a failed run."""

    def run(rate: float | None) -> object:
        return rate and {"acquire": {"per_s": rate, "server_cpu_us": 1e5 / rate, "duplicates": duplicates}}

    return {"machine": MACHINE, "runs": {"single ddhcp": [*map(run, rates)], "single kea": [run(1000.0)] * len(rates)}}


@pytest.mark.parametrize(
    ("rates", "row", "claim"),
    [
        ((1200, 2000, 1500), "1,500 | 1,000 | 1.50 (1.20 to 2.0) | 3 | faster | 67 / 100", "1.20 to 2.0 times as many"),
        ((900, 2000, 1500), "1.50 (0.90 to 2.0) | 3 | a tie", "about as many"),
        ((900, None, 500, 700), "0.70 (0.50 to 0.90) | 3 | slower", "0.50 to 0.90 times as many"),
        ((1200, None, 1500), "| 2 | too few runs", "an unmeasured number of"),
    ],
)
def test_only_what_exceeds_the_spread_is_claimed(rates: tuple[float | None, ...], row: str, claim: str) -> None:
    assert row in SECTIONS["new clients"](results(*rates)).splitlines()[2]
    assert f"one server handles {claim} new clients" in " ".join(SECTIONS["headlines"](results(*rates)).split())


def test_a_row_without_results_is_marked_not_measured() -> None:
    assert "| a pair | not measured | not measured | not measured | 0 |" in report(results(1000))


def test_errors_are_named() -> None:
    assert "single ddhcp: 4 duplicate addresses" in " ".join(report(results(1000, 1000, duplicates=2)).split())
    assert "Errors" not in report(results(1000))


def test_only_marked_sections_are_replaced() -> None:
    filled = fill(f"before\n{MARK.format('machine')}\nold\n{END}\nafter\n", results())
    assert filled.startswith("before\n")
    assert filled.endswith("after\n")
    assert "old" not in filled
    assert "Kea 2.6.3" in filled
    assert fill(filled, results()) == filled


def test_a_mark_without_an_end_is_an_error() -> None:
    with pytest.raises(ValueError, match="has no"):
        fill(MARK.format("machine"), results())


def test_the_pages_have_one_place_for_every_section() -> None:
    text = "".join(page.read_text() for page in PAGES)
    assert all(text.count(MARK.format(name)) == 1 for name in SECTIONS)
    assert text.count(END) == len(SECTIONS)
