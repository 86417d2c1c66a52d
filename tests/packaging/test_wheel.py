"""Offline installation with the manual's commands, the upgrade from the latest release, and ``ddhcp-install``."""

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
TOOL = "/usr/local/share/uv/tools/ddhcp"
ACCESS = "src/ddhcp/system/service_access.py"
UNIT = "/etc/systemd/system/ddhcp@.service"
UV_INSTALL = re.findall(r"^.*\buv tool install .*$", PAGE.read_text(), re.MULTILINE)[0]
# Without the source. Bytecode takes most of an installation's time, and the test of the manual's procedures writes it.
SHORT_INSTALL = UV_INSTALL.removesuffix(".").replace(" --compile-bytecode", "")
SOURCES = ("src", "requirements", "packaging", "setup.py", "pyproject.toml", "README.md", "LICENSE")
# As the real one, it keeps the umask and sets its own PATH. The tests need uv's variables to stay offline.
SUDO = f"""#!/bin/sh
PATH=/usr/sbin:/usr/bin:/sbin:/bin:{PYTHON.parent} SUDO_USER=anna exec "$@"
"""


@pytest.fixture
def machine(isolated: None, tmp_path: Path) -> Iterator[Machine]:
    (tmp_path / "machine").mkdir()
    made = Machine(tmp_path / "machine")
    made.show(ROOT)
    made.path("/usr/local/sbin/sudo").write_text(SUDO)
    made.path("/usr/local/sbin/sudo").chmod(0o755)
    yield made
    made.close()


def install(machine: Machine, directory: Path, command: str, **variables: str) -> str:
    """Run an installation command without a network."""
    wheels = ROOT / "build" / "wheels"
    assert wheels.is_dir(), "no wheels of what ddhcp needs; make test-all fetches them"
    environment = {
        "HOME": "/root", "PATH": f"{Path(sys.executable).parent}:{PATH}",
        "UV_PYTHON_SEARCH_PATH": str(PYTHON.parent),
        "UV_OFFLINE": "1", "UV_FIND_LINKS": str(wheels), "UV_NO_CONFIG": "1", "UV_NO_CACHE": "1",
    }  # fmt: skip
    settings = [f"{name}={value}" for name, value in (environment | variables).items()]
    return machine.run("env", "-C", str(directory), *settings, "sh", "-c", command)


def commands_under(page: str, heading: str) -> list[str]:
    """Return the blocks of commands in one section of a how-to."""
    section = PAGE.with_name(page).read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def add_user(machine: Machine, uv: str = 'exec "$UV" "$@"') -> None:
    """Add the user who calls sudo. Only her home has uv, which is the given script."""
    machine.run("useradd", "anna")
    program = machine.path("/home/anna/.local/bin/uv")
    program.parent.mkdir(parents=True)
    program.write_text(f"#!/bin/bash\nUV={shlex.quote(str(Path(sys.executable).with_name('uv')))}\n{uv}\n")
    program.chmod(0o755)
    for other in ("/usr/local/bin/uv", "/usr/bin/uv", "/root/.local/bin/uv"):
        machine.path(other).unlink(missing_ok=True)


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
    run(*git, f"--work-tree={ROOT}", "add", "--all", "install", *SOURCES)
    run(*git, "commit", "-m", "The working tree")
    machine.run("git", "clone", "/root/origin", str(checkout))


def test_the_procedures_of_the_manual_work_after_the_installation_of_the_readme(machine: Machine) -> None:
    (command,) = re.findall(r"^.*\./install$", (ROOT / "README.md").read_text(), re.MULTILINE)
    assert f"{command}\n" == commands_under("install.md", "Install")[0]
    checkout = Path("/root/ddhcp")
    make_clone(machine, checkout)
    add_user(machine)
    assert "Set up the first server with `ddhcp init`" in install(machine, checkout, command)
    program = "/usr/local/bin/ddhcp"
    assert machine.run(program, "--version").endswith("(pure Python)\n")
    machine.run(program, "--http", "8067", "--check-config", str(ROOT / "packaging" / "examples" / "mesh.toml"))
    assert machine.path(UNIT).exists()

    try:
        machine.boot()
    except NoInit as problem:
        warnings.warn(f"systemd cannot run as init here: {problem}", stacklevel=1)
        return
    programs = str(Path(sys.executable).parent)
    variables = {"ROOT": str(ROOT), "PATH": f"{PATH}:{programs}", "PARTNER_PROGRAMS": programs}
    variables["LAST_RELEASE"] = releases.LATEST
    variables["BACKUP"], _, variables["UPGRADE"], variables["RESTART"] = commands_under("upgrade.md", "Upgrade")
    (variables["DOWNGRADE"],) = commands_under("upgrade.md", "Downgrade")
    variables["UNINSTALL"], variables["RETIRE"], variables["PURGE"] = commands_under("install.md", "Uninstall")
    (variables["REPLACE"],) = commands_under("two-servers.md", "Replace a server")
    with closing(WebServer()) as web, closing(MailServer()) as mail:
        variables["NOTIFY"] = f"--notify http://{web.address} --notify {mail.url}&to=admin@example.org"
        install(machine, ROOT, "bash -eux tests/packaging/life_cycle.sh", **variables)
    assert len(web.received) == len(mail.received) == 1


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

    # The script keeps the compiled build, and touches nothing unless it can build that.
    add_user(machine)
    said = install(machine, ROOT, "! sudo ./install 2>&1", CC="no-compiler")
    assert "ddhcp cannot be compiled: there is no C compiler" in said
    assert machine.run("/usr/local/bin/ddhcp", "--version").endswith("(compiled)\n")
    assert {path.name for path in machine.path("/usr/local/share/uv").iterdir()} <= {"tools", "python"}

    machine.run("/usr/local/bin/ddhcp-install", "--remove")
    assert not machine.path(UNIT).exists()


@pytest.mark.repetition
def test_ddhcp_install_rejects_programs_that_the_service_cannot_read(machine: Machine) -> None:
    """The service user cannot read other users' home directories."""
    install(machine, Path("/"), wheel_command(), UV_TOOL_DIR="/root/tools")
    said = machine.run("sh", "-c", "! /usr/local/bin/ddhcp-install 2>&1")
    assert "user ddhcp, who cannot access /root; install ddhcp with" in said
    assert not machine.path(UNIT).exists()


@pytest.mark.repetition
def test_the_script_mends_an_installation_that_the_service_cannot_run(machine: Machine) -> None:
    """That one is from a repository's URL, under a strict umask, with a Python behind a link in a home."""
    checkout = Path("/home/anna/ddhcp")
    add_user(machine, 'for each; do shift; [ "$each" = --compile-bytecode ] || set -- "$@" "$each"; done; "$UV" "$@"')
    make_clone(machine, checkout)
    machine.run("sh", "-ec", f"chown -R anna: {checkout}; chmod -R go= {checkout}")
    machine.path("/root/python").symlink_to(PYTHON.parents[1])
    command = f"umask 077; {SHORT_INSTALL}git+file:///root/origin"
    install(machine, Path("/"), command, UV_PYTHON_SEARCH_PATH="/root/python/bin")
    said = machine.run("sh", "-c", "! /usr/local/bin/ddhcp-install 2>&1")
    assert said.endswith("; install ddhcp with `sudo ./install` in a clone\n")
    install(machine, checkout, "umask 077; sudo ./install --etcd")
    as_nobody = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
    machine.run(*as_nobody, "/usr/local/bin/ddhcp", "--version")
    listing = "import etcd3gw, importlib.metadata as m; print(*(f'{x.name}=={x.version}' for x in m.distributions()))"
    installed = set(machine.run(*as_nobody, f"{TOOL}/bin/python", "-Ic", listing).lower().replace("_", "-").split())
    locked = set((ROOT / "requirements/runtime.lock").read_text().split())
    assert [each.partition("=")[0] for each in installed - locked] == ["ddhcp"]
    assert machine.run("find", str(checkout), "-user", "root") == ""


# It records its calls. `python find` fails until `python install` has run.
FAKE_UV = f"""
echo "$* compile=${{DDHCP_COMPILE-}} python=${{UV_PYTHON-}}" >>/root/calls
case "$1 $2" in
"python install") mkdir -p "$UV_PYTHON_INSTALL_DIR" ;;
"python find") ls -d "$UV_PYTHON_INSTALL_DIR" ;;
"tool install") mkdir -p {TOOL}/bin; ln -sf /bin/true {TOOL}/bin/ddhcp-install; ln -sf /bin/true {TOOL}/bin/ddhcp ;;
esac
"""


def test_the_script_chooses_by_its_options_and_by_what_it_finds(machine: Machine) -> None:
    def called(command: str) -> str:
        """Return the script's output, and then its calls of uv."""
        return install(
            machine, Path("/root/ddhcp"), f"rm -f ../calls; {command} 2>&1; echo status=$?; cat ../calls || :"
        )

    machine.run("sh", "-ec", f"mkdir /root/ddhcp; cd '{ROOT}'; cp --parents install {ACCESS} /root/ddhcp")
    machine.run("rm", "-rf", "/usr/local/share/uv")
    add_user(machine, FAKE_UV)
    assert f".whl compile=0 python={PYTHON}\n" in called("sudo ./install")
    assert ".whl[etcd] compile=1" in called("sudo ./install --compile --etcd")
    libraries = f"{TOOL}/lib/python3.15/site-packages"
    machine.run("mkdir", "-p", f"{libraries}/etcd3gw", f"{libraries}/ddhcp__mypyc.so")
    assert ".whl[etcd] compile=1" in called("sudo ./install")
    assert ".whl compile=0" in called("sudo ./install --no-compile --no-etcd")

    machine.run("chmod", "o=", str(PYTHON.parent))
    said = called("sudo ./install")
    assert "no Python 3.15 that the service can use. uv fetches one into /usr/local/share/uv/python" in said
    assert "python=/usr/local/share/uv/python\n" in said
    assert "fetches" not in called("sudo ./install")
    machine.run("chmod", "o=rx", str(PYTHON.parent))

    for command, refusal in (
        ("sudo ./install --compiled", "unknown option '--compiled'"),
        ("cp install /tmp; setpriv --reuid=anna /tmp/install --etcd", "run this as root: sudo ./install --etcd"),
        ("touch /usr/bin/ddhcp; sudo ./install", "Debian's package is installed"),
        ("rm /home/anna/.local/bin/uv; sudo ./install", "this needs uv; get it with"),
    ):
        assert re.match(f"install: {re.escape(refusal)}.*\nstatus=2\n$", called(command))
