"""The daemon as a service: in the background, as a user with two capabilities, with a hook."""

import os
import pwd
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ddhcp.control_protocol.protocol import RUNTIME_DIR_VARIABLE
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.nodes import DDHCP
from ddhcp.testbed.programs import DHCLIENT
from ddhcp.testbed.waiting import wait_until
from support.readable_modules import readable_modules
from support.testbed.mesh import Mesh

pytestmark = pytest.mark.netns

SOURCE = Path(__file__).resolve().parents[2] / "src"
NODE = ("-L", "-t", "2", "-b", "3")
PATIENCE_S = 60
NOBODY = 65534


@pytest.fixture
def background(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> Iterator[Callable[..., subprocess.CompletedProcess[str]]]:
    """Yield a function that runs ``ddhcp -d`` in realm 0; kill the daemon on teardown."""
    mesh = make_mesh(1)
    pid_file = tmp_path / "ddhcp.pid"

    def run(*arguments: str) -> subprocess.CompletedProcess[str]:
        files = ("-C", str(tmp_path / "ctl" / "ddhcp.sock"), "--pid-file", str(pid_file), "--store", "memory")
        log = ("--log-file", str(tmp_path / "log"))
        with kernel.entered(mesh.network.require_realm(0)):
            return subprocess.run(
                [sys.executable, *DDHCP, "-d", *NODE, *files, *log, *arguments],
                capture_output=True,
                text=True,
                env={**mesh.network.node_environment(0), "PYTHONPATH": str(SOURCE)},
                timeout=PATIENCE_S,
            )

    yield run
    if pid_file.exists() and (pid := pid_file.read_text().strip()):
        os.kill(int(pid), signal.SIGKILL)


def events(log: Path) -> list[str]:
    return [line.split()[2] for line in log.read_text().splitlines()] if log.exists() else []


def test_the_daemon_detaches_reopens_its_log_and_cleans_up(
    background: Callable[..., subprocess.CompletedProcess[str]], tmp_path: Path
) -> None:
    started = background()
    assert (started.returncode, started.stderr) == (0, "")
    assert "ddhcpctl -C " in started.stdout
    pid, log = int((tmp_path / "ddhcp.pid").read_text()), tmp_path / "log"
    assert (tmp_path / "ctl" / "ddhcp.sock").is_socket(), "ready when the command returns"
    assert os.getsid(pid) != os.getsid(0)
    assert {os.readlink(f"/proc/{pid}/fd/{number}") for number in range(3)} == {"/dev/null"}
    assert os.readlink(f"/proc/{pid}/cwd") == "/"
    assert "started" in events(log)

    log.rename(tmp_path / "log.1")
    os.kill(pid, signal.SIGHUP)
    wait_until(log.exists, PATIENCE_S, "the log to be reopened")
    wait_until(lambda: "blocks-claimed" in events(log) + events(tmp_path / "log.1"), PATIENCE_S, "a block")

    os.kill(pid, signal.SIGTERM)
    wait_until(lambda: not Path(f"/proc/{pid}").exists(), PATIENCE_S, "the daemon to exit")
    assert not (tmp_path / "ddhcp.pid").exists()
    assert not (tmp_path / "ctl" / "ddhcp.sock").exists()
    assert "stopped" in events(log)


@pytest.mark.slow
def test_startup_errors_are_reported_before_detaching(
    background: Callable[..., subprocess.CompletedProcess[str]], tmp_path: Path
) -> None:
    refused = background("-c", "nosuch0")
    assert refused.returncode == 2
    assert len(refused.stderr.splitlines()) == 1
    assert "nosuch0" in refused.stderr
    assert background().returncode == 0
    second = background("-C", str(tmp_path / "other.sock"))
    assert second.returncode == 2
    assert "pid" in second.stderr


@pytest.mark.slow
def test_an_unprivileged_daemon_uses_the_default_paths(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    mesh, state, pid_file = make_mesh(1), Path("/var/lib"), Path("/run/ddhcp/ddhcp.pid")
    environment = {**mesh.network.node_environment(0), **readable_modules()}
    del environment[RUNTIME_DIR_VARIABLE]
    hosts = pid_file.parent / "names/hosts"
    kernel.mount("tmpfs", str(state), "tmpfs", 0)
    try:
        with kernel.entered(mesh.network.require_realm(0)):
            command = [
                sys.executable,
                *DDHCP,
                "-d",
                *NODE,
                "--user",
                pwd.getpwuid(NOBODY).pw_name,
                "--log-file",
                str(tmp_path / "log"),
                "--hosts-file",
                str(hosts),
            ]
            started = subprocess.run(command, capture_output=True, text=True, env=environment, timeout=PATIENCE_S)
        assert (started.returncode, started.stderr) == (0, "")
        pid = int(pid_file.read_text())
        assert (pid_file.parent / "ddhcp.sock").stat().st_uid == NOBODY
        assert [path.stat().st_uid for path in state.glob("ddhcp/*.sqlite")] == [NOBODY]
        wait_until(hosts.exists, PATIENCE_S, "the hosts file")
        assert [path.stat().st_mode & 0o777 for path in hosts.parents[:2]] == [0o755] * 2, "a resolver can read it"
        os.kill(pid, signal.SIGTERM)
        wait_until(lambda: not Path(f"/proc/{pid}").exists(), PATIENCE_S, "the daemon to exit")
        assert not pid_file.exists()
    finally:
        kernel.unmount(str(state))
        shutil.rmtree(pid_file.parent, ignore_errors=True)  # later tests in this process share /run


@pytest.mark.slow
def test_the_daemon_needs_only_two_capabilities(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    mesh = make_mesh(1)
    home = tmp_path / "home"
    home.mkdir()
    os.chown(home, NOBODY, NOBODY)
    for directory in (tmp_path, *tmp_path.parents):
        if directory.stat().st_uid == os.getuid() and directory != Path("/"):
            directory.chmod(directory.stat().st_mode | 0o711)
    capabilities = "+net_raw,+net_bind_service"
    command = (
        "setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", f"--bounding-set=-all,{capabilities}",
        f"--inh-caps=-all,{capabilities}", f"--ambient-caps=-all,{capabilities}", sys.executable, *DDHCP, *NODE,
        "-C", str(home / "ddhcp.sock"), "--store", str(home / "leases.db"),
    )  # fmt: skip
    environment = os.environ | readable_modules()
    with kernel.entered(mesh.network.require_realm(0)):
        node = subprocess.Popen(command, env=environment, stderr=subprocess.PIPE)
    try:
        client = mesh.join(0, DHCLIENT)
        assert mesh.wait_for_lease(client, PATIENCE_S)
    finally:
        node.terminate()
        assert node.wait(PATIENCE_S) == 0, node.stderr and node.stderr.read().decode()


def test_the_hook_receives_endlearning_lease_and_release(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    calls = tmp_path / "told"
    hook = tmp_path / "hook"
    hook.write_text(f'#!/bin/sh\necho "$DDHCP_SEQUENCE" "$@" >>{calls}\n')
    hook.chmod(0o755)
    mesh = make_mesh(1)
    mesh.start(0, "-t", "2", "-B", "4", "-b", "3", "-H", str(hook))
    client = mesh.join(0, DHCLIENT)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    mac = layout.client_mac(client).upper()
    mesh.clients.release(client)

    def lines() -> list[str]:
        """Hooks run side by side, so only their numbers tell the order."""
        numbered = dict(line.split(" ", 1) for line in calls.read_text().splitlines()) if calls.exists() else {}
        return [numbered[number] for number in sorted(numbered, key=int)]

    expected = ["endlearning", f"lease {address} {mac}", f"release {address} {mac}"]
    wait_until(lambda: set(expected) <= set(lines()), PATIENCE_S, "the hook's three calls")
    first, *leases, last = lines()
    assert [first, *set(leases), last] == expected
    assert len(leases) <= mesh.nodes[0].statistics()["dhcp.recv_request"], "only a retransmission repeats the call"
