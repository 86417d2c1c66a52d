"""Kea 3.0 with its command hooks, and the shell of Debian 13's Kea, which `make test-network` unpacks."""

import contextlib
import json
import os
import subprocess
from pathlib import Path

from ddhcp.testbed.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2] / "build/roots/kea3"
SHELL = ROOT.with_name("kea-shell") / "usr/sbin/kea-shell"
SHELL_LIBRARY = ROOT.with_name("kea-shell") / "usr/lib/python3/dist-packages/kea"
_DIRECTORIES = [f"KEA_{kind}_DIR" for kind in ("PIDFILE", "LOCKFILE", "DHCP_DATA", "LOG_FILE", "CONTROL_SOCKET")]
_HOOKS = ("lease_cmds", "host_cmds", "subnet_cmds", "stat_cmds")


@contextlib.contextmanager
def running_kea(home, port, subnets):
    """Run a DHCPv4 server that serves no interface, with its control API at a port of the loopback address."""
    assert ROOT.exists(), "run `make build/kea3.stamp` first"
    libraries = next(ROOT.glob("usr/lib/*-linux-gnu*"))
    config = {
        "control-sockets": [{"socket-type": "http", "socket-address": "127.0.0.1", "socket-port": port}],
        "lease-database": {"type": "memfile", "persist": False},
        "hooks-libraries": [{"library": f"libdhcp_{name}.so"} for name in _HOOKS],
        "subnet4": subnets,
    }
    (home / "kea.json").write_text(json.dumps({"Dhcp4": config}))
    variables = dict.fromkeys(_DIRECTORIES, str(home)) | {"KEA_HOOKS_PATH": str(libraries / "kea/hooks")}
    command = [next(libraries.glob("ld-linux*.so.*")), "--library-path", libraries, ROOT / "usr/sbin/kea-dhcp4"]
    log = home / "kea.log"
    with log.open("w") as file:
        process = subprocess.Popen(
            [*command, "-c", home / "kea.json"], env=os.environ | variables, stdout=file, stderr=file
        )
    try:
        wait_until(lambda: "DHCP4_STARTED" in log.read_text() or process.poll() is not None, 60, "Kea")
        assert process.poll() is None, log.read_text()
        yield
    finally:
        process.kill()
        process.wait()
