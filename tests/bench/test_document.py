"""Writing benchmark results into the performance page."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from bench.document import DOCUMENT, END, MARK, SECTIONS, fill

CLOSED = {"per_s": 1000.0, "p99_ms": 5.0, "server_cpu_us": 50.0}


def results() -> dict[str, Any]:
    """Return sample results of the server comparison, without the ddhcp-only benchmarks."""
    ours = {
        "acquire": CLOSED, "renew": {**CLOSED, "per_s": 3000.0},
        "unloaded": {"offer_p50_ms": 0.2, "ack_p50_ms": 1.2},
        "avalanche": {
            "clients": 5000, "bound": 5000, "seconds": 2.9, "retries": 3, "most_retries": 1, "duplicates": 0,
        },
    }  # fmt: skip
    kea = {"acquire": {**CLOSED, "per_s": 2000.0, "server_cpu_us": 100.0}, "renew": {**CLOSED, "per_s": 2000.0}}
    machine = {
        "cores": 2, "processor": "some", "kernel": "6", "python": "3.11", "memory_mb": 24000, "sync_p50_ms": 0.2,
        "version": "0.3.0", "load_before": 0.1, "load_after": 2.0, "taken_s": 480,
    }  # fmt: skip
    settings = {"clients": 2000, "window": 64, "rounds": 10, "runs": 3, "avalanche": 5000, "within": 1.0}
    servers = {"ddhcp": ours, "kea-2": kea, "dnsmasq": {"missing": "it is not installed"}}
    return {"machine": machine, "settings": settings, "servers": servers, "node": None}


def detail(found: dict[str, Any], name: str) -> str:
    return next(line for line in SECTIONS["details"](found).splitlines() if line.startswith(f"| {name}"))


def test_a_case_has_its_figures() -> None:
    assert detail(results(), "Median latency").endswith("| OFFER 0.20 ms, ACK 1.20 ms |")


def test_a_skipped_case_is_marked_not_measured() -> None:
    assert detail(results(), "Start with 100,000 leases").endswith("| not measured |")


def test_a_headline_run_leaves_the_other_sections_alone() -> None:
    row = {
        "burst": {"slowest_ms": 400.0, "retries": 1}, "acquire": {**CLOSED, "retries": 2},
        "renew": {"per_s": 3000.0, "retries": 4}, "memory": {"idle_mb": 25.0, "lease_bytes": 500},
        "repeat": {"per_s": 9000.0, "retries": 0},
    }  # fmt: skip
    headline = {
        "kea": "2.6.3", "is_compiled": True, "rows": {"ddhcp": row}, "perfdhcp": {"offered_per_s": 800, "per_s": 790.0},
        "recovery": {"leases": 50_000, "seconds": 4.0, "slowest_ms": 30.0},
    }  # fmt: skip
    kept = f"{MARK.format('servers')}\nold\n{END}"
    filled = fill(f"{MARK.format('headline')}{END}{kept}", {**results(), "servers": {}, "headline": headline})
    assert "| ddhcp | 400 | 1,000 | 50 | 3,000 | 9,000 | 7 |" in filled
    assert filled.endswith(kept)


def flat_case(block_size: int, network: str, new_us: float, mean_us: float) -> dict[str, Any]:
    return {
        "block_size": block_size, "network": network, "peers": 10, "new_us": new_us, "new_mean_us": mean_us,
        "claim_us": 400.0, "new_p99_us": 200.0, "renew_us": 8.0, "renew_p99_us": 30.0,
    }  # fmt: skip


def test_pools_are_compared_within_one_block_size() -> None:
    flat = [
        flat_case(4, "10.0.0.0/24", 30.0, 50.0), flat_case(4, "10.0.0.0/8", 30.0, 50.0),
        flat_case(32, "10.0.0.0/24", 22.0, 40.0), flat_case(32, "10.0.0.0/8", 22.0, 44.0),
    ]  # fmt: skip
    found = {**results(), "node": {"flat": flat}}
    assert detail(found, "CPU time").endswith("| varies by 1.10 × |")


def test_a_server_that_is_missing_has_no_line() -> None:
    lines = SECTIONS["servers"](results()).splitlines()
    assert [line.split(" | ")[0] for line in lines[2:]] == ["| ddhcp, compiled", "| Kea, 2 threads, no sync"]


def test_only_marked_sections_are_replaced() -> None:
    text = f"before\n{MARK.format('machine')}\nold\n{END}\nafter\n"
    filled = fill(text, results())
    assert filled.startswith("before\n")
    assert filled.endswith("after\n")
    assert "old" not in filled
    assert "8.0 minutes" in filled
    assert fill(filled, results()) == filled


def test_a_mark_without_an_end_is_an_error() -> None:
    with pytest.raises(ValueError, match="has no"):
        fill(MARK.format("machine"), results())


def test_the_page_has_a_place_for_every_section() -> None:
    text = DOCUMENT.read_text()
    assert all(MARK.format(name) in text for name in SECTIONS)
    assert text.count(END) == len(SECTIONS)


def test_results_are_plain_json(tmp_path: Path) -> None:
    assert json.loads(json.dumps(results())) == results()
