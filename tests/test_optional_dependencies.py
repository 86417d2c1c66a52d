"""With only the standard library, each command either runs or names the missing or outdated package."""

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from ddhcp.console import optional_dependencies
from ddhcp.console.optional_dependencies import OLDEST, install_hint, lack

ROOT = Path(__file__).resolve().parent.parent
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
SCRIPTS = PROJECT["scripts"] | {"ddhcp-sim": "ddhcp.sim.main:main"}
COMMANDS = sorted(SCRIPTS)


def run(name: str, *words: str, packages: Path = ROOT / "src") -> subprocess.CompletedProcess[str]:
    """Run a command with only the standard library and ``packages``."""
    module = SCRIPTS[name].partition(":")[0]
    program = f"import sys; sys.path.append({str(packages)!r}); from {module} import main; sys.exit(main())"
    command = [sys.executable, "-S", "-I", "-c", program, *words]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def install(directory: Path, module: str, *metadata: str) -> None:
    (directory / module).mkdir()
    (directory / module / "__init__.py").touch()
    for name in metadata:
        (directory / name).mkdir()


@pytest.mark.slow
@pytest.mark.parametrize("name", COMMANDS)
def test_help_needs_no_packages(name: str) -> None:
    result = run(name, "--help")
    assert (result.returncode, result.stderr) == (0, "")
    assert result.stdout.startswith("usage: ")


@pytest.mark.slow
def test_the_planner_and_the_simulator_need_no_packages() -> None:
    assert run("ddhcp-plan", "--nodes", "3", "--clients", "20").returncode == 0
    result = run("ddhcp-sim", "--nodes", "2", "--clients", "2", "--hours", "0.02", "--faults", "none")
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.slow
def test_the_daemon_names_the_packages_needed_for_http() -> None:
    assert run("ddhcp", "--print-config", "-N", "10.0.0.0/24").returncode == 0
    result = run("ddhcp", "--http", "8067", "--print-config", "-N", "10.0.0.0/24")
    assert result.returncode == 2
    (line,) = result.stderr.splitlines()
    assert line.endswith(f"to use HTTP: the Python package starlette is missing; run `tools/venv` in {ROOT}")


@pytest.mark.slow
@pytest.mark.parametrize("action", ["--print-config", "--foreground"])
def test_the_daemon_needs_a_library_for_etcd(action: str, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("a key for all of these nodes")
    (tmp_path / "key").chmod(0o600)
    registry = ("--registry", "http://127.0.0.1:1", "--key-file", str(tmp_path / "key"))
    result = run("ddhcp", action, *registry, "-c", "lo", "-N", "10.0.0.0/24")
    assert result.returncode == 2
    assert result.stderr.splitlines() == [
        "ddhcp: to use etcd: the Python package etcd3gw is missing; "
        "run `pip install etcd3gw --upgrade` or, on Debian 12 and later, `apt install python3-etcd3gw`"
    ]


@pytest.mark.parametrize(
    ("words", "package"), [(("network-test", "status"), "pyroute2"), (("ddhcpctl", "-C", "/none", "top"), "rich")]
)
def test_a_missing_package_is_named_in_one_line(words: tuple[str, ...], package: str) -> None:
    result = run(*words)
    assert result.returncode == 2
    assert result.stderr.splitlines() == [
        f"{words[0]}: the Python package {package} is missing; run `tools/venv` in {ROOT}"
    ]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("command", "package", "version"),
    [
        ("network-test status", "pyroute2", "0.7.2"),
        ("ddhcp --print-config -N 10.0.0.0/24 --http 8067", "starlette", "0.26.1"),
    ],
)
def test_debians_outdated_package_is_named_in_one_line(
    command: str, package: str, version: str, tmp_path: Path
) -> None:
    (tmp_path / "ddhcp").symlink_to(ROOT / "src/ddhcp")
    install(tmp_path, package, f"{package}-{version}.dist-info")
    result = run(*command.split(), packages=tmp_path)
    assert result.returncode == 2
    (line,) = result.stderr.splitlines()
    assert f"{package} {version} in {tmp_path} is older than the required {OLDEST[package]}; run `tools/venv`" in line


@pytest.mark.parametrize(
    ("package", "module", "metadata", "remedy"),
    [
        ("dnspython", "dns", ["dnspython-2.0.0.egg-info"], "`apt install python3-dnspython`"),
        ("pyroute2", "pyroute2", ["pyroute2-0.7.2-py3.11.egg-info"], "; run `pip install pyroute2 --upgrade`"),
        ("prometheus-client", "prometheus_client", ["prometheus_client-0.9.0.dist-info"], "client --upgrade`"),
        ("pyroute2", "pyroute2", ["pyroute2-0.10.0rc1.dist-info"], None),
        ("pyroute2", "pyroute2", ["pyroute2-0.7.2.dist-info", "pyroute2-0.9.dist-info"], None),
        ("pyroute2", "pyroute2", [], None),
    ],
)
def test_an_installed_ddhcp_advises_apt_only_where_that_helps(
    package: str, module: str, metadata: list[str], remedy: str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    install(tmp_path, module, *metadata)
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, module, raising=False)
    monkeypatch.setattr(optional_dependencies, "__file__", "/usr/lib/ddhcp/ddhcp/console/optional_dependencies.py")
    if remedy is None:
        assert lack(package) is None
    else:
        assert lack(package).endswith(remedy)


@pytest.mark.parametrize(("record", "installer"), [("uv-receipt.toml", "uv tool"), ("pipx_metadata.json", "pipx")])
def test_an_installation_without_pip_is_repeated_with_its_former_extras_and_the_missing_one(
    record: str, installer: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / record).touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setattr(optional_dependencies, "__file__", "/opt/lib/ddhcp/console/optional_dependencies.py")
    monkeypatch.setattr(optional_dependencies, "why_unusable", lambda name: None if name == "apprise" else "missing")
    assert (
        lack("starlette") == f"missing; repeat your `{installer} install` with `--force` and the extras [http,notify]"
    )


def test_each_extra_is_known_by_a_package_of_its_own() -> None:
    for package, extra in optional_dependencies.EXTRA_OF.items():
        lower_limits = [line.partition(",")[0] for line in PROJECT["optional-dependencies"][extra]]
        assert f"{package}>={OLDEST[package]}" in lower_limits


def test_the_oldest_versions_are_those_that_pip_requires() -> None:
    extras = [PROJECT["optional-dependencies"][name] for name in ("dns", "etcd", "http", "notify")]
    required = dict(
        line.partition(",")[0].split(">=") for lines in (PROJECT["dependencies"], *extras) for line in lines
    )
    del required["cryptography"]  # no command fails without it
    assert required == OLDEST


def test_a_missing_ddhcp_module_gets_no_install_hint() -> None:
    with pytest.raises(ModuleNotFoundError):
        install_hint(ModuleNotFoundError("no", name="ddhcp.core.nonsense"))
