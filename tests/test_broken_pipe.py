"""Programs exit silently when their output pipe closes, as with ``head``."""

import os
import signal
import subprocess
import sys

import pytest


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    [
        "ddhcp.sim.main --nodes 2 --hours 0.1 --quiet --trace -",
        "ddhcp.sim.main --nodes 2 --hours 0.1 --quiet --json -",
        "ddhcp.sim.main --scenario S9",
        "ddhcp.plan.main --nodes 4 --clients 10",
        "ddhcp.plan.main --nodes 4 --clients 10 --json",
    ],
)
def test_a_closed_pipe_causes_a_silent_sigpipe_exit(arguments: str) -> None:
    command = [sys.executable, "-m", *arguments.split()]
    environment = {**os.environ, "PYTHONUNBUFFERED": ""}
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=environment) as process:
        assert process.stdout is not None
        assert process.stderr is not None
        process.stdout.close()
        assert process.stderr.read() == b""
    assert process.returncode == 128 + signal.SIGPIPE
