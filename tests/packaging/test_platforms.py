"""The daemon leases an address on other processors and Pythons, and in a container's confinement."""

import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
import yaml

from ddhcp.core.effects import SaveLease
from ddhcp.core.records import StoredLease
from ddhcp.testbed.waiting import wait_until
from support.machine import run
from support.platforms import FROM_SOURCE, MAC, ROOT, TIMEOUT_S, flags, lease, links, running
from support.stores import add_old_periods, committed, count_periods

__all__ = ["links"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.usefixtures("links")]

DDHCP = [sys.executable, "-c", FROM_SOURCE]


def lease_an_address(daemon: list[str], directory: Path) -> None:
    """Lease with a store and a hook, which need the rarer system calls."""
    hook = directory / "hook"
    hook.write_text('#!/bin/sh\ntouch "$0.$1"\n')
    hook.chmod(0o700)
    with running([*daemon, *flags(directory), "-H", str(hook), "--hook-event", "claim"], directory / "log"):
        lease()
        assert MAC in run(sys.executable, "-m", "ddhcp.ctl.main", "-C", str(directory / "ctl"), "leases")
        wait_until((directory / "hook.claim").exists, TIMEOUT_S, "the hook")
    assert (directory / "leases.sqlite").stat().st_size > 0


def built(name: str) -> Path:
    path = ROOT / "build" / name
    assert path.exists(), f"{path} is missing; make test-all builds it"
    return path


@pytest.mark.slow
@pytest.mark.parametrize(("processor", "emulator"), [("armhf", "qemu-arm-static"), ("s390x", "qemu-s390x-static")])
@pytest.mark.repetition
def test_other_architectures(processor: str, emulator: str, tmp_path: Path) -> None:
    system = built(f"roots/{processor}")
    python = [emulator, "-L", str(system), str(system / "usr/bin/python3.15")]
    lease_an_address([*python, "-s", "-c", FROM_SOURCE], tmp_path)


@pytest.mark.slow
def test_a_python_without_memfd_and_pidfd(tmp_path: Path) -> None:
    remove = "import os; [vars(os).pop(name, 0) for name in ('memfd_create', 'pidfd_open', 'MFD_CLOEXEC')]; "
    lease_an_address([sys.executable, "-c", remove + FROM_SOURCE], tmp_path)


def dnsmasq(directory: Path, *options: str) -> list[str]:
    return [
        "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-ping", "--no-dhcp-interface=client0",
        "--dhcp-range=192.168.1.100,192.168.1.200", f"--dhcp-leasefile={directory}/dnsmasq.leases", *options,
    ]  # fmt: skip


@pytest.mark.slow
@pytest.mark.parametrize("is_dnsmasq_first", [True, False])
def test_beside_a_dnsmasq_for_another_interface(is_dnsmasq_first: bool, tmp_path: Path) -> None:
    ours = running([*DDHCP, *flags(tmp_path)], tmp_path / "log")
    theirs = running(dnsmasq(tmp_path, "--bind-dynamic"), tmp_path / "dnsmasq.log", "DHCP, IP range")
    first, second = (theirs, ours) if is_dnsmasq_first else (ours, theirs)
    with first, second:
        assert (lease("clt0") >> 24, lease("clt1") >> 24) == (10, 192)
    assert ("dhcp-port-shared" in (tmp_path / "log").read_text()) == is_dnsmasq_first


@pytest.mark.slow
@pytest.mark.parametrize("other", ["dnsmasq", "ddhcp"])
def test_a_port_that_cannot_be_shared_is_refused_with_advice(other: str, tmp_path: Path) -> None:
    second = [*DDHCP, "-i", "lan0", "-c", "client0", "--store", "memory", "-C", str(tmp_path / "second")]
    with running(dnsmasq(tmp_path) if other == "dnsmasq" else [*DDHCP, *flags(tmp_path)], tmp_path / "log", "started"):
        result = subprocess.run(second, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert result.returncode == 2
    assert re.search("port 67 is taken.*bind-dynamic", result.stderr)


def writable_mounts(name: str) -> list[str]:
    """Return where a container's file lets it write."""
    *_, document = yaml.safe_load_all((ROOT / "packaging/container" / name).read_text())
    if "services" in document:
        service = document["services"]["ddhcp"]
        return service["tmpfs"] + [each.split(":")[1] for each in service["volumes"] if not each.endswith(":ro")]
    (container,) = document["spec"]["template"]["spec"]["containers"]
    return [mount["mountPath"] for mount in container["volumeMounts"] if not mount.get("readOnly")]


@pytest.mark.slow
def test_the_store_needs_only_the_mounts_that_the_containers_declare(tmp_path: Path) -> None:
    """Podman would add a /tmp. Here, only the stand-in for the two mounts can be written."""
    assert {*writable_mounts("compose.yaml")} == {*writable_mounts("daemonset.yaml")} == {"/run", "/var/lib/ddhcp"}
    store = tmp_path / "leases.sqlite"
    add_old_periods(store, 2000)
    committed(store, *(SaveLease(StoredLease(n, bytes(200), bytes(16), "released", 0)) for n in range(1200)))
    with closing(sqlite3.connect(store)) as db, db:  # as if the clock was set, so that one statement changes all leases
        db.execute("update clock set wall_minus_boot = wall_minus_boot - 100")
    (settings := tmp_path / "ddhcp.toml").write_text('store.history = "1d"')
    script = """
        mount --bind "$0" "$0"
        for each in /var/tmp /tmp; do mount --rbind $each $each; mount -o remount,bind,ro $each; done
        mount -o remount,bind,ro /; cd /; unset TMPDIR SQLITE_TMPDIR; exec "$@"
    """
    confined = ["unshare", "--mount", "sh", "-ec", script, str(tmp_path)]
    with running([*confined, *DDHCP, *flags(tmp_path), "-F", str(settings)], tmp_path / "log"):
        lease()
        wait_until(lambda: count_periods(store) <= 1, TIMEOUT_S, "the deletion of the old periods")


@pytest.mark.slow
def test_the_containers_command_capabilities_and_health_check(tmp_path: Path) -> None:
    files = ROOT / "packaging" / "container"
    service = yaml.safe_load((files / "compose.yaml").read_text())["services"]["ddhcp"]
    (arguments,) = re.findall(r"^CMD (.*)$", (files / "Containerfile").read_text(), re.MULTILINE)
    for volume in service["volumes"]:
        arguments = arguments.replace(volume.split(":")[1], str(tmp_path))
    (tmp_path / "ddhcp.toml").write_text('server-interface = "server0"\nclient-interfaces = ["client0"]\n')
    capabilities = ",".join(f"+{name.lower()}" for name in service["cap_add"])
    confined = ["setpriv", "--no-new-privs", "--inh-caps=-all", f"--bounding-set=-all,{capabilities}"]

    def is_healthy() -> bool:
        environment = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
        return subprocess.call(service["healthcheck"]["test"], shell=True, env=environment) == 0

    assert not is_healthy()
    with running([*confined, *DDHCP, *json.loads(arguments)], tmp_path / "log"):
        lease()
        assert is_healthy()
        run("ip", "link", "set", "client0", "down")
        wait_until(lambda: not is_healthy(), TIMEOUT_S, "a failing health check")
    shutil.rmtree("/run/ddhcp")  # later tests in this process share /run


@pytest.mark.slow
def test_the_configuration_is_printed_as_utf_8_in_an_ascii_locale(tmp_path: Path) -> None:
    file = tmp_path / "lan.toml"
    file.write_bytes('network = "10.0.0.0/24"\n[[class]]\nname = "Büro"\nvendor-class = ["phone"]\n'.encode())
    ascii_only = ("env", "LC_ALL=C", "PYTHONUTF8=0", "PYTHONCOERCECLOCALE=0")
    assert "Büro" in run(*ascii_only, *DDHCP, "-F", str(file), "--print-config")
