"""Writing benchmark results into the performance page and the README."""

import json
import re
from typing import Any

import pytest
from bench.document import PAGES, SECTIONS, fill, main, report
from bench.rounds import rows
from bench.scenarios import PURE, RUSHES
from bench.sections import END, MARK

README = PAGES[-1].read_text()
PAGE = f"{MARK.format('machine')} old {END}\n{README}"
MACHINE = {
    "cores": 2, "processor": "some", "kernel": "6", "python": "3.11", "memory_mb": 24000, "sync_p50_ms": 0.2,
    "version": "0.5.0", "is_compiled": True, "kea": "3.0.4",
}  # fmt: skip


def results(*rates: float | None, duplicates: int = 0) -> dict[str, Any]:
    """Return the results of one server at these rates, beside Kea at 1,000 a second. None is a failed run."""

    def run(rate: float | None) -> object:
        return rate and {
            "other_load": 0.0,
            "acquire": {"per_s": rate, "server_cpu_us": 1e5 / rate, "duplicates": duplicates},
        }

    runs = {"single ddhcp": [*map(run, rates)], "single kea": [run(1000.0)] * len(rates)}
    return {"machine": MACHINE, "is_tiny": False, "runs": runs}


def complete():
    """Return three idle rounds of every row, in which ddhcp is twice as fast as the others, and waits 250 ms."""

    def run(key):
        if key == "rush":
            rush = {"bound": 5000, "all_bound_s": 33.2, "cpu_ms": 0.8, "renewals_lost": 0, "duplicates": 0}
            return {"other_load": 0.02} | {name: dict(rush) for name in RUSHES}
        is_ours = "ddhcp" in key
        wait, rate = {"waited_ms": 250 if is_ours else 4}, {"per_s": 2000 if is_ours else 1000}
        return {"other_load": 0.02, "acquire": rate, "renew": rate, "first": wait}

    runs = {job.key: [run(job.key) for _ in range(row.needed)] for row in rows() for job in row.jobs}
    return {"machine": MACHINE, "is_tiny": False, "runs": runs}


@pytest.fixture
def write(tmp_path):
    """Return a function that runs `make performance` on some results, and returns its status and the page."""

    def write(found):
        page, path = tmp_path / "page.md", tmp_path / "bench.json"
        page.write_text(PAGE)
        path.write_text(json.dumps(found))
        return main(path, [page]), " ".join(page.read_text().split())

    return write


@pytest.mark.parametrize(
    ("rates", "row"),
    [
        ((1200, 2000, 1500), "1,500 | 1,000 | 1.50 (1.20 to 2.0) | faster | 67 / 100"),
        ((900, 2000, 1500), "1.50 (0.90 to 2.0) | faster; rounds disagree"),
        ((900, None, 500, 700), "0.70 (0.50 to 0.90) | slower |"),
    ],
)
def test_only_what_exceeds_the_spread_is_claimed(rates: tuple[float | None, ...], row: str) -> None:
    assert row in SECTIONS["new clients"](results(*rates)).splitlines()[2]


def test_a_ratio_is_that_of_the_rates_beside_it() -> None:
    found = results(1200, 1500, 2400)
    found["runs"]["single kea"] = [{"other_load": 0.0, "acquire": {"per_s": rate}} for rate in (1000, 2000, 2000)]
    assert "| 1,500 | 2,000 | 0.75 (0.75 to 1.20) | slower; rounds disagree |" in SECTIONS["new clients"](found)


def test_the_published_ratios_agree_with_their_rates() -> None:
    published = re.findall(r"\| (\d+) \| (\d+) \| ([\d.]+) \(.*?\) \| [a-z]", PAGES[0].read_text().replace(",", ""))
    assert published
    for ours, theirs, ratio in published:
        assert float(ratio) == pytest.approx(int(ours) / int(theirs), rel=0.05)


def test_the_headlines_name_the_build_pure_python_and_where_kea_is_ahead(write) -> None:
    found = complete()
    found["machine"]["version"] = "0.5.0 (commit 0123abcd)"
    for run in found["runs"][f"single {PURE}"]:
        run["acquire"] = {"per_s": 308}
    for run in found["runs"]["single ddhcp"]:
        run["acquire"] = {"per_s": 1700}
    status, page = write(found)
    assert status == 0
    assert "compiled build of ddhcp 0.5.0 (commit 0123abcd) and Kea 3.0.4." in page
    assert "ddhcp 0.5.0 served 1,700 new clients a second (310 in pure Python), and Kea 3.0.4 served 1,000." in page
    assert "2,000 new clients a second (2,000 in pure Python), and Kea in hot standby served 1,000." in page


def test_the_rush_is_the_median_of_its_rounds_in_which_some_did_not_end(write) -> None:
    found = complete()
    for run, ours, theirs in zip(found["runs"]["rush"], (None, 20, 31), (None, 90, None), strict=True):
        run["ddhcp"] |= {"all_bound_s": ours, "duplicates": 1}
        run["dnsmasq"] |= {"all_bound_s": theirs, "bound": 5000 if theirs else 3100}
    page = write(found)[1]
    assert "bound 5,000 devices that start at once in 31 s (33 s in pure Python), Kea in 33 s" in page
    assert "dnsmasq in over 120 s (3,100 bound)" in page
    assert "| ddhcp | 31 s | 0.80 | 0 | 3 |" in SECTIONS["rush"](found)


def test_the_rush_and_the_other_figures_are_written_apart_and_only_with_three_rounds(write) -> None:
    found = complete()
    rush = found["runs"]["rush"]
    found["runs"]["rush"] = rush[:2]
    status, page = write(found)
    assert (status, "0.5.0 served" in page, "0.5.0 bound" in page) == (1, True, False)
    found["runs"] = {"rush": rush}
    status, page = write(found)
    assert (status, "0.5.0 served" in page, "0.5.0 bound" in page) == (1, False, True)


def test_a_run_on_a_busy_machine_changes_no_figure(write) -> None:
    found = complete()
    found["runs"]["pair ddhcp"].append({"other_load": 0.5, "acquire": {"per_s": 1}})
    found["runs"]["pair kea"].append({"other_load": 0.0, "acquire": {"per_s": 1000}})
    assert "| a pair | 2,000 | 1,000 | 2.0 (2.0 to 2.0) | faster" in report(found)
    assert "Runs on a busier machine do not count" in write(found)[1]


def test_a_round_that_one_server_lacks_counts_for_none() -> None:
    found = results(1000, 2000, 9000, 9000)
    found["runs"]["single kea"] = [{"other_load": load, "acquire": {"per_s": 1000}} for load in (0.0, 0.0, 0.5, 0.5)]
    assert "| 1,500 | 1,000 | 1.50 (1.00 to 2.0) |" in SECTIONS["new clients"](found)


def test_a_row_without_results_is_marked_not_measured() -> None:
    assert "| a pair | not measured | not measured | not measured | not measured |" in report(results(1000))


def test_only_the_benchmarks_page_says_that_rounds_disagree(write) -> None:
    found = complete()
    found["runs"]["single ddhcp"][0]["acquire"] = {"per_s": 900}
    assert "| faster; rounds disagree |" in SECTIONS["new clients"](found)
    assert "rounds disagree" not in write(found)[1]


def test_the_headlines_admit_a_lower_median_although_rounds_disagree(write) -> None:
    found = complete()
    for run in found["runs"]["pair ddhcp"][:2]:
        run["acquire"] = {"per_s": 900}
    assert "a pair of ddhcp servers served 900 new clients" in write(found)[1]


def test_written_and_unwritten_renewals_stand_apart() -> None:
    found = complete()
    for written, unwritten in zip(found["runs"]["pair ddhcp"], found["runs"]["unwritten-pair ddhcp"], strict=True):
        written["renew"], unwritten["renew"] = {"per_s": 6000}, {"per_s": 9000}
    assert "| a pair | 6,000 |" in SECTIONS["written renewals"](found)
    assert "| a pair | 9,000 |" in SECTIONS["renewals"](found)


def test_errors_are_named() -> None:
    assert "single ddhcp: 4 duplicate addresses" in " ".join(report(results(1000, 1000, duplicates=2)).split())
    assert "Errors" not in report(results(1000))


def test_the_page_names_the_errors_of_ddhcp_alone() -> None:
    found = results(1000, duplicates=2)
    page = " ".join(SECTIONS["machine"](found).split())
    assert "single ddhcp: 2 duplicate" in page
    assert "single kea" not in page
    assert "single kea: 2 duplicate" in report(found)


def test_only_marked_sections_are_replaced() -> None:
    filled = fill(f"before\n{MARK.format('machine')}\nold\n{END}\nafter\n", results(), SECTIONS)
    assert filled.startswith("before\n")
    assert filled.endswith("after\n")
    assert "old" not in filled
    assert "Kea 3.0.4" in filled
    assert fill(filled, results(), SECTIONS) == filled


def test_a_mark_without_an_end_is_an_error() -> None:
    with pytest.raises(ValueError, match="has no"):
        fill(MARK.format("machine"), results(), SECTIONS)


def test_the_pages_have_one_place_for_every_section() -> None:
    text = "".join(page.read_text() for page in PAGES)
    assert all(text.count(MARK.format(name)) == 1 for name in SECTIONS)
    by_other_commands = ["mesh", "mesh sizes", "visitors", "mesh writes", "aged mesh writes"]
    assert text.count(END) == len([*SECTIONS, *by_other_commands])
