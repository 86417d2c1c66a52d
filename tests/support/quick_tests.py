"""``make test``: check the prerequisites, run the quick tests that this machine can, and list what was skipped.

Usage: python -m support.quick_tests JOBS NETNS_JOBS [PYTEST_ARGUMENT...]
"""

import getpass
import os
import subprocess
import sys
import tempfile
from collections import Counter

import pytest

import ddhcp
import support
from ddhcp.testbed import kernel
from support import levels, prerequisites


def main(jobs: str, netns_jobs: str, *arguments: str) -> int:
    """Return the exit status."""
    lacks = [reason for name in prerequisites.ALL if (reason := prerequisites.lack(name))]
    for reason in lacks:
        print(reason, file=sys.stderr)
    if lacks and prerequisites.are_all_required():
        return 1
    # In a fresh clone, each worker would compile the sources.
    subprocess.run([sys.executable, "-m", "compileall", "-qq", "-j0", *ddhcp.__path__, *support.__path__], check=False)
    with tempfile.NamedTemporaryFile("r") as skips:
        status = _run_all(jobs, netns_jobs, f"--skips-to={skips.name}", *arguments)
        reasons = Counter(skips.read().splitlines())
    print("\nThe tests failed." if status else "\nThe tests passed.", f"Skipped: {reasons.total() or 'none'}.")
    for reason, count in reasons.most_common():
        print(f"{count:5}  {reason}")
    return status


def _run_all(jobs: str, netns_jobs: str, *arguments: str) -> int:
    """The tests in namespaces mostly wait, so they run beside the others. Their output comes last."""
    if prerequisites.lack(prerequisites.NAMESPACES):
        return subprocess.call(_pytest(jobs, "not slow", *arguments))
    with subprocess.Popen(_pytest(jobs, "not slow and not netns", *arguments)) as first:
        # A process with threads, as pytest's workers are, cannot enter a user namespace by itself.
        if not kernel.has_capabilities():
            os.environ["LOGNAME"] = getpass.getuser()  # pytest names its temporary folder after the user
            kernel.become_root_in_user_namespace()
        command = _pytest(netns_jobs, "not slow and netns", *arguments)
        second = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    print(second.stdout.decode(errors="replace"), end="")
    statuses = {first.returncode, second.returncode} - {pytest.ExitCode.NO_TESTS_COLLECTED}
    return max(statuses, key=abs, default=first.returncode)  # a signal gives a negative status


def _pytest(jobs: str, marks: str, *arguments: str) -> list[str]:
    command = [sys.executable, "-m", "pytest", "-rfE", "--dist", "worksteal", "-n", jobs, "-m", marks]
    command += ["-p", "no:schemathesis"]  # only slow tests need it, and its import takes each worker seconds
    if not prerequisites.are_all_required():
        command += ["--costly=refuse-changed", "--hypothesis-profile=quick"]
    elif not levels.has_repetitions():
        command += ["--costly=refuse", "--hypothesis-profile=quick"]
    else:  # the full run also has the costly tests on the sources; its steps follow the seed, and are not counted
        command += ["--costly=quick"]
    return [*command, *arguments]


if __name__ == "__main__":
    os.environ.pop("PYTHONPATH", None)  # it has found this module, and must not reach the programs under test
    sys.exit(main(*sys.argv[1:]))
