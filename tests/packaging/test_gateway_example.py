"""The example that ties batman-adv's gateway mode to a real daemon; tests/emulated runs it with batman-adv."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until

pytestmark = [pytest.mark.netns, pytest.mark.slow]

SCRIPT = Path(__file__).resolve().parents[2] / "packaging" / "examples" / "batman-gateway" / "ddhcp-gateway"
PATIENCE_S = 90


def test_the_gateway_mode_follows_the_daemon(make_mesh, tmp_path):
    mesh, mode = make_mesh(1), tmp_path / "mode"
    for name, body in (("batctl", f'echo "$@" >{mode}'), ("sleep", "exec /bin/sleep 0.5")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)

    def wait_for(expected):
        mode.write_text("")
        wait_until(lambda: mode.read_text() == f"meshif bat7 gw_mode {expected}\n", PATIENCE_S, expected)

    def set_client_link(state):
        with kernel.entered(mesh.network.require_realm(0)):
            subprocess.run(["ip", "link", "set", "client0", state], check=True)

    node = mesh.start(0, "-L", "-t", "2", "--store", "memory")
    environment = os.environ | {"PATH": f"{tmp_path}:{Path(sys.executable).parent}:{os.environ['PATH']}"}
    script = subprocess.Popen([SCRIPT, node.socket, "bat7", "9/1"], env=environment, preexec_fn=kernel.die_with_parent)
    try:
        wait_for("server 9/1")
        for fail, recover in (
            (lambda: set_client_link("down"), lambda: set_client_link("up")),
            (lambda: node.process.send_signal(signal.SIGSTOP), lambda: node.process.send_signal(signal.SIGCONT)),
        ):
            fail()
            wait_for("off")
            recover()
            wait_for("server 9/1")
    finally:
        script.terminate()
        script.wait()
    assert mode.read_text().endswith("off\n")
