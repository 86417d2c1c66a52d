"""The Debian package: built, installed into throw-away machines, and run as systemd would run it."""

import json
import os
import random
import re
import shlex
import socket
import subprocess
import time
import urllib.request
import warnings
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.hosts import Switch
from support.machine import Machine, NoInit, run
from support.seeds import new_mac
from support.testbed.lan import new_clients
from support.testbed.pair import has_lost_lease

pytestmark = [pytest.mark.netns, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[2]
UNIT = "/lib/systemd/system/ddhcp@.service"
DENIED = "02:00:00:00:00:66"
PORT = 8067
NAMES = "/run/ddhcp/names/hosts"
TIMEOUT_S = 30
CONFIGURATION = 'server-interface = "server0"\nclient-interfaces = ["client0"]\nnetwork = "10.0.0.0/20"\n'
QUICK_START = "[claiming]\nlearning-phase = false\ntentative-timeout = 2\n"
WAITING_HOOK = """#!/bin/sh
[ "$1" = release ] || exit 0
touch /var/lib/ddhcp/mesh/begun
until [ -e /var/lib/ddhcp/mesh/go ]; do sleep 0.1; done
touch /var/lib/ddhcp/mesh/finished
"""


@pytest.fixture
def machine(isolated: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    """A fresh installation for each test, because booting changes the machine and tests run in any order."""
    with installed(tmp_path_factory.mktemp("machine")) as made:
        yield made


@contextmanager
def installed(directory: Path, system: Path = Path("/")) -> Iterator[Machine]:
    architecture = run("dpkg", "--print-architecture").strip()
    package = next((ROOT / "dist").glob(f"ddhcp_*_{architecture}.deb"), None)
    assert package is not None, "no package in dist/; run make deb first (make test-all does)"
    made = Machine(directory, system=system)
    made.provide_python()
    made.path("/var/ddhcp.deb").write_bytes(package.read_bytes())
    made.run("dpkg", "--install", "/var/ddhcp.deb")
    with closing(made):
        yield made


def test_the_package_serves_on_a_debian_that_has_its_python(links: None, tmp_path: Path) -> None:
    """That Debian's systemd does not boot beside cgroups v1, so the other tests have this host's, and its Python."""
    (tmp_path / "machine").mkdir()
    with installed(tmp_path / "machine", ROOT / "build/roots/system") as machine:
        assert not machine.path("/usr/bin/python3.15").is_symlink()
        assert machine.run("/usr/bin/ddhcp", "--version").endswith("(compiled)\n")
        libraries = "import sys; sys.path[:0] = ['/usr/lib/ddhcp']; import apprise, cryptography.fernet, dns, etcd3gw"
        machine.run("/usr/bin/python3.15", "-Ic", libraries)
        machine.path("/etc/ddhcp/mesh.toml").write_text(f'{CONFIGURATION}{QUICK_START}[http]\nlisten = "{PORT}"\n')
        run_without_systemd(machine, tmp_path)


def test_programs_pages_and_completions_are_installed(machine: Machine) -> None:
    for program in ("ddhcp", "ddhcpctl", "ddhcpdctl", "ddhcp-plan", "network-test"):
        machine.run(f"/usr/bin/{program}", "--help")
    assert re.fullmatch(r"ddhcp [0-9.]+ \(compiled\)\n", machine.run("/usr/bin/ddhcp", "--version"))
    for page in ("man8/ddhcp.8", "man8/ddhcpctl.8", "man5/ddhcp.toml.5", "man1/ddhcp-plan.1"):
        assert machine.path(f"/usr/share/man/{page}.gz").exists()
    for place in ("bash-completion/completions/ddhcpctl", "zsh/vendor-completions/_ddhcpctl"):
        assert machine.path(f"/usr/share/{place}").exists()
    assert machine.path("/usr/share/fish/vendor_completions.d/ddhcpctl.fish").exists()
    place = "/usr/share/bash-completion/completions/ddhcpctl"
    completed = machine.run(
        "bash", "-c", f'. {place}; COMP_WORDS=(ddhcpctl expl) COMP_CWORD=1; _shtab_ddhcpctl; echo "${{COMPREPLY[@]}}"'
    )
    assert completed == "explain\n"


def test_programs_use_the_bundled_libraries(machine: Machine) -> None:
    launcher = machine.path("/usr/bin/ddhcp").read_text()
    (start,) = re.findall(r"^sys\.exit\(.*$", launcher, re.MULTILINE)
    probe = launcher.replace(start, "import ddhcp, rich; print(ddhcp.__file__, rich.__file__)")
    machine.path("/tmp/ddhcp").write_text(probe)
    machine.run("chmod", "755", "/tmp/ddhcp")
    assert machine.run("/tmp/ddhcp") == "/usr/lib/ddhcp/ddhcp/__init__.py /usr/lib/ddhcp/rich/__init__.py\n"


def test_the_examples_are_valid(machine: Machine) -> None:
    for name in ("mesh.toml", "ddhcp.toml"):
        machine.run("/usr/bin/ddhcp", "--check-config", f"/usr/share/doc/ddhcp/examples/{name}")


def test_links_in_the_installed_manual_resolve(machine: Machine) -> None:
    pages = list(machine.path("/usr/share/doc/ddhcp").rglob("*.md"))
    assert len(pages) > 20
    for page in pages:
        links = re.findall(r"\]\((?!https?:)([^)#\s]+)", page.read_text())
        assert [link for link in links if not (page.parent / link).exists()] == [], page


def test_systemd_accepts_the_unit(machine: Machine) -> None:
    machine.path("/etc/ddhcp/mesh.toml").write_text(CONFIGURATION)
    machine.run("cp", UNIT, "/tmp/ddhcp@mesh.service")
    assert machine.run("systemd-analyze", "verify", "--man=no", "/tmp/ddhcp@mesh.service") == ""
    text = machine.run("systemd-analyze", "security", "--offline=yes", "/tmp/ddhcp@mesh.service")
    found = re.search(r"Overall exposure level for ddhcp@mesh.service: ([0-9.]+)", text)
    assert found is not None
    assert float(found[1]) <= 2.0


def test_users_and_directories_are_made(machine: Machine) -> None:
    assert machine.run("getent", "passwd", "ddhcp").startswith("ddhcp:x:")
    for line in machine.path("/usr/lib/tmpfiles.d/ddhcp.conf").read_text().splitlines():
        if line.startswith("#"):
            continue
        kind, path, mode, owner, group, _ = line.split()
        assert (kind, len(mode)) == ("d", 4)
        assert owner in {"root", "ddhcp"}
        machine.run("getent", "group", group)
        assert "/ddhcp" in path


@pytest.fixture
def links(isolated: None) -> Iterator[None]:
    """The interfaces that the configuration names, and a namespace for clients with the other end of one."""
    run("ip", "netns", "add", "client")
    run("ip", "link", "add", "client0", "type", "veth", "peer", "name", "clt0", "netns", "client")
    run("ip", "link", "add", "server0", "address", new_mac(), "type", "veth", "peer", "name", "far0")
    run("ip", "address", "add", "10.0.0.1/20", "dev", "client0")
    for name in ("client0", "server0", "far0"):
        run("ip", "link", "set", name, "up")
    run("ip", "-n", "client", "link", "set", "clt0", "up")
    yield
    for name in ("client0", "server0"):
        run("ip", "link", "delete", name)
    run("ip", "netns", "delete", "client")


def lease(directory: Path) -> str:
    """The address that dhclient gets."""
    leases, pid_file = directory / "leases", directory / "pid"
    run(
        "ip", "netns", "exec", "client", "dhclient", "-1", "-v", "-sf", "/bin/true",
        "-lf", str(leases), "-pf", str(pid_file), "clt0",
    )  # fmt: skip
    # The background dhclient may write the PID file after its parent has exited.
    os.kill(int(wait_until(lambda: pid_file.exists() and pid_file.read_text(), TIMEOUT_S, "dhclient's pid file")), 15)
    found = re.search(r"fixed-address (10\.0\.[0-9.]+);", leases.read_text())
    assert found is not None
    return found[1]


def test_service_life_cycle(machine: Machine, links: None, tmp_path: Path) -> None:
    """Start, lease, reload, crash, drain and reboot. Only start and lease where systemd cannot run as init."""
    fast = machine.path("/etc/systemd/system/ddhcp@.service.d/fast.conf")
    fast.parent.mkdir(parents=True)
    fast.write_text("[Service]\nRestartSec=100ms\n")
    machine.path("/etc/ddhcp/mesh.toml").write_text(
        f'{CONFIGURATION}{QUICK_START}[dhcp]\ndeny = ["{DENIED}"]\n'
        f'[http]\nlisten = "{PORT}"\n[names]\nfile = "{NAMES}"\n'
    )
    try:
        machine.boot()
    except NoInit as problem:
        warnings.warn(f"systemd cannot run as init here: {problem}", stacklevel=1)
        run_without_systemd(machine, tmp_path)
        return
    run_there = machine.run

    def there(*command: str) -> bool:
        return subprocess.run(machine.command(*command), stdin=subprocess.DEVNULL, check=False).returncode == 0

    def wait_for_journal(event: str, text: str) -> None:
        wait_until(lambda: text in run_there("journalctl", f"DDHCP_EVENT={event}"), TIMEOUT_S, f"{text} in {event}")

    run_there("systemctl", "enable", "--now", "ddhcp@mesh")
    assert re.search(r"^CapEff:\t0000000000002400$", process(machine), re.MULTILINE)  # NET_BIND_SERVICE and NET_RAW
    assert not re.search(r"^Uid:.*\b0\b", process(machine), re.MULTILINE)
    address = lease(tmp_path)
    assert [row["address"] for row in json.loads(fetch("/api/v1/leases"))["leases"]] == [address]
    wait_until(lambda: 'ddhcp_leases{state="leased"} 1.0' in fetch("/metrics"), TIMEOUT_S, "the cached count", 0.2)
    assert fetch("/").startswith("<!doctype html>")
    wait_for_journal("lease-granted", address)
    read_names = (
        "setpriv",
        "--reuid=nobody",
        "--regid=nogroup",
        "--clear-groups",
        "cat",
        NAMES,
    )  # as a name server does
    wait_until(lambda: there("test", "-e", NAMES), TIMEOUT_S, "the file of names")
    assert "ddhcp" in run_there(*read_names)

    denied = DhcpClient(bytes.fromhex(DENIED.replace(":", "")), random.Random(1))
    with kernel.entered(Path("/run/netns/client")), closing(ClientGroup("clt0", [denied])) as crowd:
        denied.start(time.monotonic())
        crowd.run(lambda: DENIED.upper() in run_there("ddhcpctl", "events"), TIMEOUT_S)
    assert "dhcp.deny" in run_there("ddhcpctl", "explain", DENIED)

    run_there("rm", "--force", "/bin/kill", "/usr/bin/kill")  # reload must not depend on procps
    configuration = machine.path("/etc/ddhcp/mesh.toml")
    configuration.write_text(configuration.read_text().replace("[dhcp]", "[dhcp]\nlease-time = 240"))
    run_there("systemctl", "reload", "ddhcp@mesh")
    wait_for_journal("reloaded", "lease-time")
    configuration.write_text(f"{configuration.read_text()}[nonsense]\n")
    assert not there("systemctl", "reload", "ddhcp@mesh"), "an invalid file must fail the reload"
    configuration.write_text(configuration.read_text().replace("[nonsense]", ""))

    run_there("systemctl", "kill", "--signal=KILL", "ddhcp@mesh")
    wait_until(lambda: state(machine) == ("active", "1"), TIMEOUT_S, "systemd to start it again")
    assert address in run_there("ddhcpctl", "leases")

    run_there("ddhcpctl", "drain")
    wait_until(lambda: state(machine) == ("inactive", "1"), TIMEOUT_S, "it to be drained, and to stay so")

    machine.path("/usr/local/bin/hook").write_text(WAITING_HOOK)
    machine.path("/usr/local/bin/hook").chmod(0o755)
    configuration.write_text(f'{configuration.read_text()}[hook]\ncommand = "/usr/local/bin/hook"\n')
    machine.reboot()
    wait_until(lambda: state(machine) == ("active", "0"), TIMEOUT_S, "it to be started at boot")
    assert address in run_there("ddhcpctl", "leases")

    run_there("ddhcpctl", "release", address)
    wait_until(machine.path("/var/lib/ddhcp/mesh/begun").exists, TIMEOUT_S, "the hook to begin")
    run_there("systemctl", "stop", "--no-block", "ddhcp@mesh")
    wait_for_journal("stopping", "SIGTERM")
    machine.path("/var/lib/ddhcp/mesh/go").touch()
    run_there("systemctl", "stop", "ddhcp@mesh")
    assert machine.path("/var/lib/ddhcp/mesh/finished").exists(), "the stop must spare a running hook"
    assert machine.path("/var/lib/ddhcp/mesh/leases.sqlite").stat().st_size > 0


def test_from_the_package_to_a_pair_of_services(machine: Machine, tmp_path_factory: pytest.TempPathFactory) -> None:
    """The first server begins with flags. Both must come back after a reboot, and keep every client's address."""
    with installed(tmp_path_factory.mktemp("second")) as second, closing(Switch(tmp_path_factory.mktemp("lan"))) as lan:
        networks = {
            each: Path(f"/proc/{lan.host(name, address).pid}/ns/net")
            for each, name, address in ((machine, "attic", "192.168.1.2"), (second, "cellar", "192.168.1.3"))
        }

        def there(server: Machine, command: str) -> str:
            with kernel.entered(networks[server]):
                return server.run("env", "-i", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", command)

        try:
            for server, network in networks.items():
                with kernel.entered(network):
                    server.boot()
        except NoInit as problem:  # tests/netns/test_setup.py covers machines without systemd
            warnings.warn(f"systemd cannot run as init here: {problem}", stacklevel=1)
            return
        clients = new_clients(8)
        there(machine, "ddhcp -d -c eth0 -i eth0 --range 192.168.1.20-192.168.1.59")
        assert lan.lease(clients[:4])
        result = json.loads(there(machine, "ddhcp init --json"))
        assert result["unit"] == "ddhcp@lan"
        there(second, result["join_command"])
        with urllib.request.urlopen(result["dashboard"], timeout=TIMEOUT_S) as page:
            assert page.read().startswith(b"<!doctype html>")

        for server, network in networks.items():
            with kernel.entered(network):
                server.reboot()
            there(server, "systemctl is-active ddhcp@lan")
        assert all(client.mac.hex(":") in there(second, "ddhcpctl leases --json") for client in clients[:4])
        assert lan.lease(clients)
        assert not any(map(has_lost_lease, clients))
        assert len({client.address & 255 for client in clients} & set(range(20, 60))) == len(clients)


def state(machine: Machine) -> tuple[str, str]:
    """Return the systemd unit's state and restart count."""
    shown = machine.run("systemctl", "show", "--property=ActiveState,NRestarts", "ddhcp@mesh")
    found = dict(line.split("=", 1) for line in shown.splitlines())
    return found["ActiveState"], found["NRestarts"]


def process(machine: Machine) -> str:
    """Return /proc/PID/status of the service's main process."""
    pid = machine.run("systemctl", "show", "--property=MainPID", "--value", "ddhcp@mesh").strip()
    return machine.run("cat", f"/proc/{pid}/status")


def fetch(path: str) -> str:
    """Return the body of an HTTP GET from the daemon."""
    with urllib.request.urlopen(f"http://127.0.0.1:{PORT}{path}", timeout=TIMEOUT_S) as answer:
        text: str = answer.read().decode()
    return text


def run_without_systemd(machine: Machine, directory: Path) -> None:
    """Run the unit's ExecStart with its user, capabilities and directories, and lease an address."""
    lines = (line for line in machine.path(UNIT).read_text().splitlines() if "=" in line and not line.startswith("#"))
    settings = {key: value.replace("%i", "mesh") for key, _, value in (line.partition("=") for line in lines)}
    machine.run("install", "-d", "-o", "ddhcp", "-g", "ddhcp", "-m", "0750", "/run/ddhcp/mesh", "/var/lib/ddhcp/mesh")
    machine.run("chmod", "755", "/run/ddhcp", "/var/lib/ddhcp")
    capabilities = ",".join(f"+{name.removeprefix('CAP_').lower()}" for name in settings["AmbientCapabilities"].split())
    command = machine.command(
        "setpriv", "--reuid=ddhcp", "--regid=ddhcp", "--init-groups", "--no-new-privs",
        f"--bounding-set=-all,{capabilities}", f"--inh-caps=-all,{capabilities}", f"--ambient-caps=-all,{capabilities}",
        *shlex.split(settings["ExecStart"]),
    )  # fmt: skip
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "NOTIFY_SOCKET": "/run/notify"}
    with closing(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)) as notify, (directory / "log").open("wb") as log:
        notify.settimeout(TIMEOUT_S)
        notify.bind(str(machine.path("/run/notify")))
        machine.run("chmod", "666", "/run/notify")
        daemon = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            assert b"READY=1" in notify.recv(4096), (directory / "log").read_text()
            status = Path(f"/proc/{daemon.pid}/status").read_text()
            assert not re.search(r"^Uid:.*\b0\b", status, re.MULTILINE)
            assert re.search(r"^CapEff:\t0000000000002400$", status, re.MULTILINE)
            assert lease(directory) in machine.run("/usr/bin/ddhcpctl", "-C", "/run/ddhcp/mesh/ddhcp.sock", "leases")
            assert fetch("/").startswith("<!doctype html>")
        finally:
            daemon.terminate()
            assert daemon.wait(timeout=TIMEOUT_S) == 0, (directory / "log").read_text()


def test_the_package_can_be_removed(machine: Machine, links: None) -> None:
    """Removal stops the nodes, and purging keeps only the operator's configuration."""
    machine.path("/etc/ddhcp/mesh.toml").write_text(CONFIGURATION)
    with suppress(NoInit):  # the life cycle test warns about that
        machine.boot()
        machine.run("systemctl", "enable", "--now", "ddhcp@mesh")
    machine.run("dpkg", "--remove", "ddhcp")
    assert not machine.path("/usr/lib/ddhcp").exists()
    assert not machine.path("/usr/bin/ddhcp").exists()
    if machine.is_booted:
        assert state(machine)[0] == "inactive"
    machine.path("/var/lib/ddhcp/mesh").mkdir(exist_ok=True)
    assert "ranges, options and reservations" in machine.run("dpkg", "--purge", "ddhcp")
    assert not machine.path("/var/lib/ddhcp").exists()
    assert list(machine.path("/etc/systemd/system").glob("*.wants/ddhcp@*")) == []
    assert machine.path("/etc/ddhcp/mesh.toml").exists()
