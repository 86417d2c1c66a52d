"""A disposable overlay of the host's root file system that systemd can boot.

Usage: python machine.py DIRECTORY PROGRAMS SCRIPT boots one, with copies of what is in the directory PROGRAMS, and runs
the shell script there. The exit status is the script's, or 125 if systemd cannot run as init here.
"""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import sys
import time
from pathlib import Path

from ddhcp.testbed.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
BOOT_PATIENCE_S = 60
BOOT_POLL_S = 0.1
CGROUP_PATIENCE_S = 5
NO_INIT = 125
PATH = f"/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:{ROOT}/build/programs/bin"
PYTHON = Path(sys.executable).resolve()  # the machines' users cannot follow a link through a home
NSPAWN = (
    "systemd-nspawn", "--boot", "--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off",
    "--timezone=off", "--console=pipe", "--capability=CAP_NET_ADMIN,CAP_SYS_ADMIN", "--system-call-filter=@mount",
)  # fmt: skip


class NoInit(Exception):
    """systemd cannot run as init here."""


class Machine:
    """An overlay over ``system`` in a new ``directory``. Until it is booted, commands run in it as in a chroot.

    ``services``: those that may start at boot, beside ddhcp.
    """

    def __init__(self, directory: Path, services: tuple[str, ...] = (), system: Path = Path("/")) -> None:
        self._own_services = ("ddhcp@", *services)
        run("mount", "-t", "tmpfs", "tmpfs", str(directory))
        self.root = directory / "root"
        self.changes = directory / "upper"
        for name in ("upper", "work", "root"):
            (directory / name).mkdir()
        layers = f"lowerdir={system},upperdir={directory}/upper,workdir={directory}/work"
        run("mount", "-t", "overlay", "overlay", "-o", layers, str(self.root))
        for name in ("var/lib/ddhcp", "etc/ddhcp"):
            run("rm", "-rf", str(self.root / name))
        self.path("/etc/apt/apt.conf.d/offline").write_text('APT::Install-Recommends "false";\n')
        self.path("/var/lib/man-db/auto-update").unlink(missing_ok=True)  # indexing every man page takes long
        self._mounts: list[Path] = []
        self._make_chroot()
        self._log = directory / "console"
        self._nspawn: subprocess.Popen[bytes] | None = None
        self._cgroups: list[Path] = []

    def _make_chroot(self) -> None:
        for name in ("dev", "proc", "sys"):
            self._mount("--rbind", f"/{name}", name)
        for name in ("run", "tmp"):
            self._mount("-t", "tmpfs", "tmpfs", name)

    def _mount(self, *arguments: str) -> None:
        *how, name = arguments
        place = self.root / name
        place.mkdir(parents=True, exist_ok=True)
        run("mount", *how, str(place))
        self._mounts.append(place)

    def show(self, directory: Path) -> None:
        """Expose a host directory at the same path in the overlay, until it is booted."""
        self._mount("--rbind", str(directory), str(directory).lstrip("/"))

    def provide_python(self) -> None:
        """Let the tests' interpreter stand in for Debian's package python3.15, if the machine lacks that."""
        if not self.path("/usr/bin/python3.15").exists():
            self.path("/usr/bin/python3.15").symlink_to(PYTHON)
            with self.path("/var/lib/dpkg/status").open("a") as status:
                status.write("Package: python3.15\nStatus: install ok installed\nArchitecture: all\nVersion: 3.15\n")
                status.write("Maintainer: none\nDescription: stand-in\n\n")

    def command(self, *command: str) -> list[str]:
        """Wrap a command so that it runs in the overlay."""
        if self._nspawn is None:
            return ["chroot", str(self.root), *command]
        return ["nsenter", f"--target={self._init()}", "--mount", "--pid", "--ipc", "--uts", "--net", *command]

    def run(self, *command: str) -> str:
        """Run a command in the overlay and return its output."""
        return run(*self.command(*command))

    def path(self, name: str) -> Path:
        """Return the host path of a file in the overlay."""
        return self.root / name.lstrip("/")

    def boot(self, *options: str, network: Path | None = None) -> None:
        """Boot a minimal systemd in this process's network namespace. Raises :class:`NoInit`.

        ``options``: further ones for systemd-nspawn. ``network``: another namespace, whose sysctls the machine may set.
        """
        environment = {**os.environ, "SYSTEMD_NSPAWN_LOCK": "0"}
        if network is not None:
            options += (f"--network-namespace-path={network}",)
            environment["SYSTEMD_NSPAWN_API_VFS_WRITABLE"] = "network"
        if self._nspawn is None:
            while self._mounts:
                run("umount", "--recursive", "--lazy", str(self._mounts.pop()))
            self.path("/etc/machine-id").write_text("")
        if not self._cgroups:
            self._cgroups = _own_cgroups(f"ddhcp-test-{os.getpid()}-{time.monotonic_ns()}")
        with self._log.open("ab") as log:
            self._nspawn = subprocess.Popen(
                [sys.executable, __file__, "--in-cgroups", *map(str, self._cgroups), "--",
                 *NSPAWN, *options, f"--directory={self.root}", f"--bind-ro={ROOT}",
                 "systemd.unit=multi-user.target", *(f"systemd.mask={name}" for name in self._services())],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment,
            )  # fmt: skip
        with contextlib.suppress(TimeoutError):
            wait_until(lambda: self._is_up() or self._has_ended(), BOOT_PATIENCE_S, "the boot", BOOT_POLL_S)
            if not self._has_ended():
                return
        self.shut_down()
        self._nspawn = None
        self._make_chroot()
        raise NoInit(self._log.read_text(errors="replace"))

    def _has_ended(self) -> bool:
        return self._nspawn is None or self._nspawn.poll() is not None

    def _is_up(self) -> bool:
        try:
            self.run("systemctl", "is-active", "--quiet", "multi-user.target")
        except AssertionError, ProcessLookupError:
            return False
        return True

    @property
    def is_booted(self) -> bool:
        """Whether systemd is running in the overlay."""
        return self._nspawn is not None

    def reboot(self) -> None:
        """Shut down through systemd and boot again."""
        assert self._nspawn is not None
        # The shutdown may kill systemctl before it exits.
        subprocess.run(self.command("systemctl", "reboot"), stdin=subprocess.DEVNULL, check=False)
        self._nspawn.wait(BOOT_PATIENCE_S)
        self.boot()

    def shut_down(self) -> None:
        """Stop the machine abruptly, as in a power cut."""
        if self._nspawn is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._init(), signal.SIGKILL)
            self._nspawn.kill()
            self._nspawn.wait()
        while self._cgroups:
            _remove_cgroup(self._cgroups.pop())

    def close(self) -> None:
        """Stop the machine and remove the overlay."""
        self.shut_down()
        run("umount", "--recursive", "--lazy", str(self.root))

    def _init(self) -> int:
        """Return the PID of the overlay's init. Raises :class:`ProcessLookupError` if there is none."""
        assert self._nspawn is not None
        children = Path(f"/proc/{self._nspawn.pid}/task/{self._nspawn.pid}/children")
        try:
            return int(children.read_text().split()[0])
        except OSError, IndexError:
            raise ProcessLookupError from None

    def _services(self) -> list[str]:
        """List the services enabled on the host, which must not start in the overlay."""
        wanted = {path.name for path in self.path("/etc/systemd/system").glob("*.wants/*")}
        scripts = {f"{path.name}.service" for path in self.path("/etc/init.d").glob("*")}
        return sorted(name for name in wanted | scripts if not name.startswith(self._own_services))


def run(*command: str) -> str:
    """Run a command that must succeed, and return its output."""
    result = subprocess.run(command, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False)
    assert result.returncode == 0, f"{shlex.join(command)}: {result.stdout}\n{result.stderr}"
    return result.stdout


def _own_cgroups(name: str) -> list[Path]:
    """Create child cgroups for one machine, so that two systemd instances do not share any."""
    made = []
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    for line in Path("/proc/self/mountinfo").read_text().splitlines():
        mount, _, kind = line.partition(" - ")
        place = Path(mount.split()[4])
        if kind.startswith("cgroup2 "):
            path = paths.get("")
        elif kind.startswith("cgroup ") and re.search(r"\bname=systemd\b", kind):
            path = paths.get("name=systemd")
        else:
            continue
        if path is not None:
            directory = place / path.lstrip("/") / name
            with contextlib.suppress(OSError):
                directory.mkdir()
                made.append(directory)
    return made


def _remove_cgroup(directory: Path) -> None:
    """Remove a cgroup tree once it is empty."""

    def is_removed() -> bool:
        for each in [*sorted(directory.rglob("*/"), reverse=True), directory]:
            with contextlib.suppress(OSError):
                each.rmdir()
        return not directory.exists()

    with contextlib.suppress(TimeoutError):
        wait_until(is_removed, CGROUP_PATIENCE_S, "the end of its processes")


def _in_cgroups(arguments: list[str]) -> None:
    """Join the cgroups listed before ``--`` and exec the command after it."""
    split = arguments.index("--")
    for directory in arguments[:split]:
        Path(directory, "cgroup.procs").write_text(str(os.getpid()))
    os.execvp(arguments[split + 1], arguments[split + 1 :])


def main(directory: str, programs: str, script: str) -> int:
    machine = Machine(Path(directory))
    machine.provide_python()
    run("cp", "--archive", f"{programs}/.", str(machine.path("/usr/local/sbin")))
    try:
        machine.boot()
    except NoInit as problem:
        print(problem, file=sys.stderr)
        return NO_INIT
    try:
        command = machine.command("bash", "-c", script)
        environment = {"PATH": PATH, "HOME": "/root", "ROOT": str(ROOT), "COLUMNS": "80"}
        environment["DDHCP_SEED"] = os.environ.get("DDHCP_SEED", "")
        return subprocess.run(command, stdin=subprocess.DEVNULL, env=environment, check=False).returncode
    finally:
        machine.close()


if __name__ == "__main__":
    if sys.argv[1] == "--in-cgroups":
        _in_cgroups(sys.argv[2:])
    sys.exit(main(*sys.argv[1:]))
