"""Offline installation with the manual's commands, the changelog's steps from 0.15, and ``ddhcp-install``."""

import os
import re
import shlex
import sys
import warnings
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from support import releases
from support.machine import PATH, PYTHON, Machine, NoInit, run
from support.receivers import MailServer, WebServer

pytestmark = [pytest.mark.netns, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs" / "how-to" / "install.md"
PROGRAMS = {
    "ddhcp",
    "ddhcpctl",
    "ddhcpdctl",
    "ddhcp-import",
    "ddhcp-install",
    "ddhcp-plan",
    "network-test",
}
DASHBOARD = "from ddhcp.daemon.http import service; import importlib.resources as r; "
DASHBOARD += "print(r.files('ddhcp').joinpath('daemon/http/static/index.html').read_text()[:15])"
UNIT = "/etc/systemd/system/ddhcp@.service"
INSTALL = re.findall(r"^.*\buv tool install .*$", PAGE.read_text(), re.MULTILINE)[0]
# Without the source. Bytecode takes most of an installation's time, and the test of the manual's procedures writes it.
SHORT_INSTALL = INSTALL.removesuffix(".").replace(" --compile-bytecode", "")
SOURCES = ("src", "packaging", "setup.py", "pyproject.toml", "README.md", "LICENSE")
FORMER_INSTALL = "PIPX_HOME=/opt/pipx PIPX_BIN_DIR=/usr/local/bin pipx install '.[http,notify]'"  # as 0.15 said


@pytest.fixture
def machine(isolated: None, tmp_path: Path) -> Iterator[Machine]:
    (tmp_path / "machine").mkdir()
    made = Machine(tmp_path / "machine")
    made.show(ROOT)
    yield made
    made.close()


def install(machine: Machine, directory: Path, command: str, **variables: str) -> None:
    """Run an installation command without a network."""
    wheels = ROOT / "build" / "wheels"
    assert wheels.is_dir(), "no wheels of what ddhcp needs; make test-all fetches them"
    environment = {  # pipx, too, lets uv install where it finds it
        "HOME": "/root", "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "UV_PYTHON_SEARCH_PATH": str(PYTHON.parent), "PIPX_DEFAULT_PYTHON": str(PYTHON),
        "UV_OFFLINE": "1", "UV_FIND_LINKS": str(wheels), "UV_NO_CONFIG": "1", "UV_NO_CACHE": "1",
    }  # fmt: skip
    settings = [f"{name}={value}" for name, value in (environment | variables).items()]
    machine.run("env", "-C", str(directory), *settings, "sh", "-c", command)


def commands_under(page: str, heading: str) -> list[str]:
    """Return the blocks of commands in one section of a how-to."""
    section = PAGE.with_name(page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def step_from(former: str) -> str:
    """Return the changelog's commands for a former installation."""
    return (ROOT / "CHANGELOG.md").read_text().split(f"**From {former},**")[1].split("```")[1].removeprefix("sh")


def make_clone(machine: Machine, checkout: Path) -> None:
    """Clone a repository with two commits: the last release, and the working tree."""
    origin = machine.path("/root/origin")
    git = ("git", "-C", str(origin), "-c", "user.name=test", "-c", "user.email=test@example.org")
    run("git", "init", str(origin))
    run(*git, "config", "core.compression", "0")
    releases.extract(releases.LATEST, origin, SOURCES)
    run(*git, "add", ".")
    run(*git, "commit", "-m", "The last release")
    run(*git, "tag", releases.COMMITS[releases.LATEST])  # the manual names the release by its commit
    run(*git, f"--work-tree={ROOT}", "add", "--all", *SOURCES)
    run(*git, "commit", "-m", "The working tree")
    machine.run("git", "clone", "/root/origin", str(checkout))


def test_the_procedures_of_the_manual_work_after_the_installation_of_the_readme(machine: Machine) -> None:
    (command,) = re.findall(r"^.*\buv tool install .*$", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert command == INSTALL
    checkout = Path("/root/ddhcp")
    make_clone(machine, checkout)
    install(machine, checkout, command)
    program = "/usr/local/bin/ddhcp"
    assert machine.run(program, "--version").endswith("(pure Python)\n")
    machine.run(program, "--http", "8067", "--check-config", str(ROOT / "packaging" / "examples" / "mesh.toml"))
    machine.run("/usr/local/bin/ddhcp-install")
    assert machine.path(UNIT).exists()
    machine.run("/usr/local/bin/ddhcp-install", "--remove")  # the README leaves the unit to `ddhcp init`

    try:
        machine.boot()
    except NoInit as problem:
        warnings.warn(f"systemd cannot run as init here: {problem}", stacklevel=1)
        return
    programs = str(Path(sys.executable).parent)
    variables = {
        "ROOT": str(ROOT),
        "PATH": f"{PATH}:{programs}",
        "PARTNER_PROGRAMS": programs,
        "INSTALL": FORMER_INSTALL,
    }
    variables["LAST_RELEASE"] = releases.LATEST
    variables["BACKUP"], _, variables["UPGRADE"], variables["RESTART"] = commands_under("upgrade.md", "Upgrade")
    (variables["DOWNGRADE"],) = commands_under("upgrade.md", "Downgrade")
    variables["FROM_PIPX"] = step_from("pipx or a wheel")
    variables["UNINSTALL"], variables["RETIRE"], variables["PURGE"] = commands_under("install.md", "Uninstall")
    (variables["REPLACE"],) = commands_under("two-servers.md", "Replace a server")
    with closing(WebServer()) as web, closing(MailServer()) as mail:
        variables["NOTIFY"] = f"--notify http://{web.address} --notify {mail.url}&to=admin@example.org"
        install(machine, ROOT, "bash -eux tests/packaging/life_cycle.sh", **variables)
    assert len(web.received) == len(mail.received) == 1


def test_a_pair_changes_from_the_former_debian_package_and_survives_a_later_purge(
    machine: Machine, tmp_path: Path
) -> None:
    """Where Debian has no Python 3.15. The package is 0.15's own, built from its sources."""
    source = releases.extract("0.15.0", tmp_path, (".",)).parent
    build = """
        PYTHONPATH=src python packaging/pages.py build/pages
        uv build --quiet --wheel --no-build-isolation --offline
        mkdir pythons; ln -s /usr/bin/python3 pythons/python3.x
        packaging/deb dist/*.whl build/pages pythons dist
    """
    programs = str(Path(sys.executable).parent)
    offline = ("PIP_NO_INDEX=1", f"PIP_FIND_LINKS={ROOT}/build/wheels", "UV_NO_CACHE=1")
    run("env", "-C", str(source), f"PATH={programs}:{os.environ['PATH']}", *offline, "sh", "-ec", build)
    machine.path("/root/former.deb").write_bytes((source / "dist/ddhcp_0.15.0_all.deb").read_bytes())
    make_clone(machine, Path("/root/ddhcp"))
    try:
        machine.boot()
    except NoInit as problem:
        warnings.warn(f"systemd cannot run as init here: {problem}", stacklevel=1)
        return
    variables = {"ROOT": str(ROOT), "PATH": f"{PATH}:{programs}", "FROM_PACKAGE": step_from("Debian's package")}
    install(machine, ROOT, "bash -eux tests/packaging/former_package.sh", **variables)


def test_the_package_installs_the_compiled_build_with_http(machine: Machine) -> None:
    program = "/usr/bin/ddhcp"
    (command,) = re.findall(r"^apt install .*$", PAGE.read_text(), re.MULTILINE)
    machine.provide_python()
    install(machine, ROOT / "dist", command)
    assert machine.run(program, "--version").endswith("(compiled)\n")
    machine.run(program, "--http", "8067", "--check-config", str(ROOT / "packaging" / "examples" / "mesh.toml"))


def wheel_command() -> str:
    (wheel,) = (ROOT / "dist").glob("*manylinux*.whl")
    return f"{SHORT_INSTALL}{shlex.quote(str(wheel))}"


def test_ddhcp_install_sets_up_the_service(machine: Machine) -> None:
    install(machine, Path("/"), wheel_command())

    programs = machine.path("/usr/local/bin")
    assert {path.name for path in programs.iterdir()} >= PROGRAMS
    assert machine.run("/usr/local/bin/ddhcp", "--version").startswith("ddhcp ")
    machine.run("/usr/local/bin/ddhcp", "--check-config", str(ROOT / "packaging" / "examples" / "mesh.toml"))
    python = machine.run("head", "-1", "/usr/local/bin/ddhcp").removeprefix("#!").split()[0]
    assert machine.run(python, "-c", DASHBOARD) == "<!doctype html>\n"

    machine.run("/usr/local/bin/ddhcp-install")
    machine.run("systemd-sysusers")  # ddhcp-install does this only under a running systemd
    machine.run("systemd-tmpfiles", "--create", "ddhcp.conf")
    assert machine.run("getent", "passwd", "ddhcp").startswith("ddhcp:x:")
    assert machine.path("/etc/ddhcp").is_dir()
    assert machine.run("man", "--path", "ddhcp.toml").startswith("/usr/local/")
    assert machine.path("/usr/local/share/bash-completion/completions/ddhcpctl").exists()
    (start,) = re.findall(r"^ExecStart=(.*)$", machine.path(UNIT).read_text(), re.MULTILINE)
    machine.run("setpriv", "--reuid=ddhcp", "--regid=ddhcp", "--clear-groups", shlex.split(start)[0], "--version")
    machine.run("cp", UNIT, "/tmp/ddhcp@lan.service")
    assert machine.run("systemd-analyze", "verify", "--man=no", "/tmp/ddhcp@lan.service") == ""

    machine.run("/usr/local/bin/ddhcp-install", "--remove")
    assert not machine.path(UNIT).exists()


@pytest.mark.repetition
def test_ddhcp_install_rejects_programs_that_the_service_cannot_read(machine: Machine) -> None:
    """The service user cannot read other users' home directories."""
    install(machine, Path("/"), wheel_command(), UV_TOOL_DIR="/root/tools")
    said = machine.run("sh", "-c", "! /usr/local/bin/ddhcp-install 2>&1")
    assert "user ddhcp, who cannot access /root; install ddhcp elsewhere" in said
    assert not machine.path(UNIT).exists()


def test_a_python_behind_a_link_in_a_home_is_refused_with_a_cure_that_works(machine: Machine) -> None:
    """The first installation is from a repository's URL."""
    make_clone(machine, Path("/root/ddhcp"))
    machine.path("/root/python").symlink_to(PYTHON.parents[1])
    command = f"{SHORT_INSTALL}git+file:///root/origin"
    install(machine, Path("/"), command, UV_PYTHON_SEARCH_PATH="/root/python/bin")
    said = machine.run("sh", "-c", "! /usr/local/bin/ddhcp-install 2>&1")
    assert said.endswith(f"cannot access /root; repeat the installation with --force -p {PYTHON}\n")
    install(machine, Path("/"), command.replace("-p 3.15", f"--force -p {PYTHON}"))
    machine.run("/usr/local/bin/ddhcp-install")
    machine.run("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "/usr/local/bin/ddhcp", "--version")
