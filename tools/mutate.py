"""Plant small bugs with mutmut in the code that durability and security rest on, and list those that no test finds.

Each part is copied to build/mutation/PART. A mutant runs only the part's tests that call its function, the quickest
first. An interrupted run continues where it stopped. tests/mutants.md explains the known survivors.
"""

import argparse
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[1]
MUTMUT = (sys.executable, "-c", "from mutmut.__main__ import cli; cli()")
SHOW = """
import sys
from mutmut.mutation.diff_apply import get_diff_for_mutant
for name in sys.argv[1:]:
    print(f"# {name}\\n{get_diff_for_mutant(name)}")
"""
NOTICED = ("killed", "timeout")


class Part(NamedTuple):
    """Patterns of files below src/ddhcp and below tests, separated by spaces."""

    sources: str
    tests: str


PARTS = {
    "outbox": Part("core/outbox.py", "core/test_outbox.py"),
    "authentication": Part(
        "swarm/_authentication.py core/state/peer_authentication.py",
        "swarm/test_swarm_authentication.py core/authentication/test_authenticator.py",
    ),
    "import": Part(
        "migrate/*/leases.py migrate/lease_import.py", "migrate/test_lease_rules.py migrate/test_import_command6.py"
    ),
    "store": Part(
        "store/changes.py store/committer.py store/database.py store/lease_rows.py daemon/shared_config/storage.py",
        "store/test_store*.py daemon/shared_config/test_config_file.py store/test_durability.py",
    ),
    "granting": Part(
        "core/bindings/granting.py core/bindings/lead_time.py",
        "core/failover/test_ack_gate.py core/failover/test_granting.py",
    ),
    "holds": Part(
        "core/authority/waits.py core/authority/losses.py core/state/terms.py core/state/ledger.py "
        "core/state/failover_times.py",
        "core/failover/test_rules_of_*.py",
    ),
}

# mypy finds most missing arguments and assignments of None, and a changed text is usually a message.
SETTINGS = """
[tool.mutmut]
source_paths = ["src"]
only_mutate = {sources}
pytest_add_cli_args_test_selection = {tests}
pytest_add_cli_args = [
    "-m", "not slow and not netns", "--costly=quick", "--tb=no", "--hypothesis-profile=mutation",
    "-k", "not another_process",  # which cannot import mutmut
    "--disable-plugin-autoload", "-p", "hypothesispytest", "-p", "no:cacheprovider",
]
disable_mutation_types = ["argument", "assignment", "string"]
use_git_change_detection = false
timeout_constant = 10.0
timeout_multiplier = 5.0
"""


def files(directory: str, patterns: str) -> list[str]:
    """Return the paths that match, relative to the checkout."""
    found = []
    for pattern in patterns.split():
        found += sorted((ROOT / directory).glob(pattern)) or sys.exit(f"no file matches {directory}/{pattern}")
    return [str(path.relative_to(ROOT)) for path in found]


def copy(name: str) -> Path:
    """Bring the copy for a part up to date, and return its directory."""
    place = ROOT / "build" / "mutation" / name
    for directory in ("src", "tests"):
        shutil.rmtree(place / directory, ignore_errors=True)
        shutil.copytree(ROOT / directory, place / directory, ignore=shutil.ignore_patterns("__pycache__"))
    for path in (place / "mutants").rglob("*.py"):  # mutmut refreshes only the sources that it mutates
        if not path.with_suffix(".py.meta").exists():
            path.unlink()
    part = PARTS[name]
    settings = SETTINGS.format(sources=files("src/ddhcp", part.sources), tests=files("tests", part.tests))
    (place / "pyproject.toml").write_text((ROOT / "pyproject.toml").read_text() + settings)
    return place


def outcomes(place: Path) -> dict[str, str]:
    """Return mutmut's verdict on each mutant."""
    text = subprocess.check_output([*MUTMUT, "results", "--all", "true"], cwd=place, text=True)
    return dict(line.strip().split(": ") for line in text.splitlines() if "__mutmut_" in line)


def main() -> None:
    """Run the parts that the command line names."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("parts", nargs="*", metavar="PART", help=f"{', '.join(PARTS)}; by default all")
    parser.add_argument("--jobs", type=int, default=1, help="mutants that run at the same time")
    parser.add_argument("--survivors", action="store_true", help="try the survivors again, after adding tests")
    arguments = parser.parse_args()
    if unknown := set(arguments.parts) - set(PARTS):
        parser.error(f"no part is named {min(unknown)}; choose from {', '.join(PARTS)}")
    for name in arguments.parts or PARTS:
        place = copy(name)
        earlier = outcomes(place) if arguments.survivors else {}
        again = [mutant for mutant, outcome in earlier.items() if outcome != "killed"]
        subprocess.run([*MUTMUT, "run", f"--max-children={arguments.jobs}", *again], cwd=place, check=True)
        found = outcomes(place)
        survivors = [mutant for mutant, outcome in found.items() if outcome not in NOTICED]
        with (place / "survivors.diff").open("w") as listing:
            subprocess.run([sys.executable, "-c", SHOW, *survivors], cwd=place, stdout=listing, check=True)
        counts = ", ".join(f"{count} {outcome}" for outcome, count in Counter(found.values()).most_common())
        print(f"{name}: {len(found)} mutants; {counts}; see {listing.name}", flush=True)


if __name__ == "__main__":
    main()
