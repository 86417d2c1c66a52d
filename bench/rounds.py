"""Which runs the benchmark needs, and which of them count."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bench.scenarios import DDHCP, SCENARIOS

MIN_ROUNDS = 3  # of a comparison; fewer say nothing about the spread
MAX_OTHER_LOAD = 0.1  # the share of all cores that other programs and the hypervisor may take during a run
# The benchmarks of ddhcp alone, with the arguments for --tiny.
ALONE = {
    "management": ("--leases", "200", "--reservations", "100", "--subnets", "5"),
    "pauses": ("--subnets", "5", "--reservations", "20"),
    "waiting": ("--clients", "100"),
    "startup": ("--leases", "100"),
    "recovery": ("--leases", "200"),
    "roam": ("--clients", "20", "--rounds", "2"),
    "mesh": ("--nodes", "2", "--clients", "20", "--within", "1"),
}
RUSH = "rush"  # its one job compares all programs, side by side
NAMES = (RUSH, *SCENARIOS, *ALONE)
_TINY_RUSH = ("--devices", "100")
_TINY = ("--clients", "300", "--seconds", "0.3")

# "machine"; "is_tiny"; "runs": by a job's key, its result in each round, with its "other_load", or None if it failed.
Results = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Job:
    """One run of a benchmark module that prints JSON. ``key`` names its results."""

    key: str
    module: str
    arguments: tuple[str, ...]
    later_arguments: tuple[str, ...] = ()  # added once a round has counted

    def repeated(self) -> Job:
        """Return the job for the rounds after the first that counts."""
        return Job(self.key, self.module, (*self.arguments, *self.later_arguments))


@dataclass(frozen=True, slots=True)
class Row:
    """The jobs that run back to back in each round. A row that compares nothing needs one round."""

    name: str
    jobs: tuple[Job, ...]

    @property
    def needed(self) -> int:
        """The number of rounds without which no page is written."""
        return MIN_ROUNDS if len(self.jobs) > 1 or self.name == RUSH else 1

    def tried(self, results: Results) -> int:
        """Return how many rounds were begun."""
        return max(len(results["runs"].get(job.key, ())) for job in self.jobs)

    def counted(self, results: Results) -> int:
        """Return in how many rounds all jobs succeeded on an idle machine."""
        return sum(map(all, zip(*(undisturbed(results, job.key) for job in self.jobs), strict=False)))

    def failures(self, results: Results) -> int:
        """Return how many jobs have failed."""
        return sum(results["runs"].get(job.key, []).count(None) for job in self.jobs)


def rows(names: Sequence[str] = NAMES, *, is_tiny: bool = False) -> list[Row]:
    """Return the rows with these names, the most important first."""

    def row(name: str, *programs: str) -> Row:
        sizes = _TINY if is_tiny else ()
        return Row(
            name, tuple(Job(f"{name} {x}", "bench.throughput", (name, x, *sizes), ("--repeat",)) for x in programs)
        )

    scenarios = [SCENARIOS[name] for name in names if name in SCENARIOS]
    return [
        *(Row(x, (Job(x, "bench.rushes", _TINY_RUSH if is_tiny else ()),)) for x in names if x == RUSH),
        *(row(each.name, DDHCP, each.rival, *each.variants) for each in scenarios),
        *(Row(x, (Job(x, f"bench.{x}", ALONE[x] if is_tiny else ()),)) for x in names if x in ALONE),
        *(row(each.name, program) for each in scenarios for program in each.others),
    ]


def undisturbed(results: Results, key: str) -> list[Any]:
    """Return a job's result in each round, None where it failed or the machine was busy. Load spoils no tiny run."""
    runs = results["runs"].get(key, [])
    return [run if run and (results["is_tiny"] or run["other_load"] <= MAX_OTHER_LOAD) else None for run in runs]


def comparable(results: Results, key: str) -> list[Any]:
    """Like :func:`undisturbed`, but leave out a round for all jobs of a row if it does not count for one of them.

    The machine's speed varies between rounds, so medians of different rounds would give a wrong ratio.
    """
    keys_by_row = [[job.key for job in row.jobs] for row in rows()]
    keys = next((keys for keys in keys_by_row if key in keys), [key])
    row_runs = [undisturbed(results, each) for each in keys if each in results["runs"]]
    is_whole = [all(runs) for runs in zip(*row_runs, strict=False)]
    return [run if counts else None for run, counts in zip(undisturbed(results, key), is_whole, strict=False)]


def shortcomings(results: Results, wanted: Sequence[Row]) -> list[str]:
    """Return a line for each row that has too few rounds, with the cause."""
    lines = []
    for row in wanted:
        if row.counted(results) < row.needed:
            failed = row.failures(results)
            busy = sum(undisturbed(results, job.key).count(None) for job in row.jobs) - failed
            lines.append(
                f"{row.jobs[0].key}: {row.counted(results)} of {row.needed} rounds; "
                f"{failed} runs failed, and {busy} were on a busy machine"
            )
    return lines
