"""``make test``: check the prerequisites, run the quick tests that this machine can, and list what was skipped.

Usage: python -m support.quick_tests JOBS NETNS_JOBS [PYTEST_ARGUMENT...]
"""

import getpass
import os
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import ExitStack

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
        status = _run_all(int(jobs), netns_jobs, f"--skips-to={skips.name}", *arguments)
        reasons = Counter(skips.read().splitlines())
    print("\nThe tests failed." if status else "\nThe tests passed.", f"Skipped: {reasons.total() or 'none'}.")
    for reason, count in reasons.most_common():
        print(f"{count:5}  {reason}")
    return status


def _run_all(jobs: int, netns_jobs: str, *arguments: str) -> int:
    """Each job takes a part of the modules, since under xdist each would import them all, which takes a third longer.

    The tests in namespaces mostly wait, so they run beside the others. Only the first part's output comes at once.
    """
    has_namespaces = not prerequisites.lack(prerequisites.NAMESPACES)
    marks = "not slow and not netns" if has_namespaces else "not slow"
    first, *others = [_pytest(marks, f"--part={number + 1}/{jobs}", *arguments) for number in range(jobs)]
    with ExitStack() as stack:
        outputs = [stack.enter_context(tempfile.TemporaryFile()) for _ in range(jobs)]
        runs = [subprocess.Popen(first)]
        runs += [subprocess.Popen(each, stdout=to, stderr=to) for each, to in zip(others, outputs, strict=False)]
        if has_namespaces:
            # A process with threads, as pytest's workers are, cannot enter a user namespace by itself.
            if not kernel.has_capabilities():
                os.environ["LOGNAME"] = getpass.getuser()  # pytest names its temporary folder after the user
                kernel.become_root_in_user_namespace()
            command = _pytest("not slow and netns", "--dist", "worksteal", "-n", netns_jobs, *arguments)
            runs.append(subprocess.Popen(command, stdout=outputs[-1], stderr=outputs[-1]))
        statuses = {run.wait() for run in runs} - {pytest.ExitCode.NO_TESTS_COLLECTED}
        for output in outputs:
            output.seek(0)
            print(output.read().decode(errors="replace"), end="")
    return max(statuses, key=abs, default=pytest.ExitCode.NO_TESTS_COLLECTED)  # a signal gives a negative status


def _pytest(marks: str, *arguments: str) -> list[str]:
    command = [sys.executable, "-m", "pytest", "-rfE", "-m", marks, "-o", "verbosity_test_cases=-1"]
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
