"""The OpenWrt package's dependencies and init script, run in BusyBox sh."""

import re
import shutil
import subprocess
import sys
from importlib.util import resolve_name
from pathlib import Path

import pytest

from support.openwrt import FILES, RECIPE, ROOT, configure_gluon, firewall_rules, started
from support.platforms import absent_modules, recipe_words

EXPECTED = {
    "client-interfaces": '["br-client"]', "server-interface": '"bat0"', "network": '"10.0.0.0/16"', "block-bits": "3",
    "block-timeout": "240", "tentative-timeout": "10", "spare-leases": "4", "lease-time": "600",
    "routers": '"10.0.0.1"', "dns-servers": '"10.0.0.1, 10.0.0.2"',
}  # fmt: skip

# These need libraries from PyPI anyway.
OPTIONAL = (
    "daemon/http",
    "daemon/registry",
    "daemon/names/ddns",
    "daemon/alerts/sender.py",
    "daemon/alerts/safeguards.py",
)


def test_depends_covers_every_import() -> None:
    source, skipped = ROOT / "src" / "ddhcp", (*recipe_words("LEFT_OUT"), *OPTIONAL)
    absent = re.compile(rf"^ *(?:import|from) ({'|'.join(absent_modules())}|ssl)\b", re.MULTILINE)
    packaged = [path for path in source.rglob("*.py") if not str(path.relative_to(source)).startswith(skipped)]
    assert packaged
    assert [(path, name) for path in packaged for name in absent.findall(path.read_text())] == []


def settings(words: list[str]) -> dict[str, str]:
    """Return the effective settings of a ddhcp command line, by key."""
    command = [sys.executable, "-m", "ddhcp.daemon.main", *words[1:], "--print-config"]
    printed = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    pairs = (line.partition("#")[0].partition("=") for line in printed.splitlines() if "=" in line)
    return {key.strip(): value.strip() for key, _, value in pairs}


@pytest.mark.slow
def test_the_classic_configuration_file_is_understood(tmp_path: Path) -> None:
    words = started(
        """
        config ddhcpd 'settings'
            option enabled '1'
            option dhcp_interface 'br-client'
            option server_interface 'bat0'
            option block_network '10.0.0.0/16'
            option block_size_pow '3'
            option block_timeout '240'
            option tentative_timeout '10'
            option spare_leases '4'
            option dhcp_lease_time '600'
        config dhcp_option 'router'
            option code '3'
            option len '4'
            option payload '10.0.0.1'
        config dhcp_option
            option code '6'
            option len '8'
            option payload '10.0.0.1.10.0.0.2'
        """,
        tmp_path,
    )
    assert words[:2] == ["/usr/bin/ddhcp", "-D"]
    found = settings(words)
    assert {key: found[key] for key in EXPECTED} == EXPECTED


def test_a_service_that_is_not_enabled_does_not_start(tmp_path: Path) -> None:
    assert started((FILES / "ddhcpd.config").read_text(), tmp_path) == []


def test_reload_watches_the_configuration_file(tmp_path: Path) -> None:
    configuration = "config ddhcpd 'settings'\noption config_file '/etc/ddhcp.toml'\n"
    assert started(configuration, tmp_path, "file") == ["/etc/ddhcp.toml"]


@pytest.mark.slow
def test_server_interface_defaults_to_the_client_bridge(tmp_path: Path) -> None:
    found = settings(started("config ddhcpd 'settings'\n", tmp_path))
    assert found["server-interface"] == '"br-client"'


@pytest.mark.parametrize("script", ["ddhcpd.init", "ddhcpd.hook", "gluon/service"])
def test_scripts_parse_in_busybox_sh(script: str) -> None:
    subprocess.run(["busybox", "sh", "-n", str(FILES / script)], check=True)


@pytest.fixture(scope="module")
def router(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with the package's files, and a python3 that has only the modules that the package depends on."""
    root = tmp_path_factory.mktemp("router")
    shutil.copytree(ROOT / "src" / "ddhcp", root / "ddhcp", ignore=shutil.ignore_patterns("__pycache__"))
    for name in recipe_words("LEFT_OUT"):
        path = root / "ddhcp" / name
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    python = root / "python3"  # -S hides the installed libraries, and -I would ignore PYTHONPATH
    lean = f"import sys; sys.path.insert(0, '{root}'); sys.modules.update(dict.fromkeys({absent_modules()}))"
    python.write_text(
        f'#!/bin/sh\nflag=$1 code=$3; shift 3; exec "{sys.executable}" $flag -S -c "{lean}; $code" "$@"\n'
    )
    python.chmod(0o755)
    (root / "bin").mkdir()
    for program in ("ddhcp", "ddhcpctl"):
        (root / "bin" / program).symlink_to(FILES / "launcher")
    (root / "key").write_text("a key for all of these nodes")
    (root / "key").chmod(0o600)
    return root


def run_on(router: Path, *words: str) -> subprocess.CompletedProcess[str]:
    command = ["env", f"PATH={router}", "/bin/sh", *words]
    return subprocess.run(command, cwd=router, capture_output=True, text=True, check=False)


@pytest.mark.slow
@pytest.mark.parametrize("program", ["ddhcp", "ddhcpctl"])
def test_packaged_files_run_with_only_the_standard_library(program: str, router: Path) -> None:
    shown = run_on(router, f"bin/{program}", "--help")
    assert shown.returncode == 0, shown.stderr
    assert shown.stdout.startswith(f"usage: {program} ")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "cure"),
    [
        ("ddhcp init --help", "/etc/config/ddhcpd"),
        ("ddhcp join --help", "/etc/config/ddhcpd"),
        ("ddhcp --print-config -N 10.0.0.0/24 --http 8067", "install"),
        ("ddhcp --print-config -N 10.0.0.0/24 --registry http://127.0.0.1:1 --key-file key", "package python3"),
        ("ddhcpctl -C ./none top", "pip install rich"),
    ],
)
def test_what_the_package_cannot_do_is_said_in_one_line(command: str, cure: str, router: Path) -> None:
    result = run_on(router, *f"bin/{command}".split())
    assert (result.returncode, len(result.stderr.splitlines())) == (2, 1), result.stderr
    assert cure in result.stderr


@pytest.mark.slow
def test_no_packaged_module_needs_one_that_is_left_out(router: Path) -> None:
    left_out = tuple(f"ddhcp.{name.removesuffix('.py').replace('/', '.')}." for name in recipe_words("LEFT_OUT"))
    found = set()
    for path in (router / "ddhcp").rglob("*.py"):
        package = ".".join(path.relative_to(router).parent.parts)
        for module, name in re.findall(r"^ *from (\.\S*) import (\w*)", path.read_text(), re.MULTILINE):
            if f"{resolve_name(module, package)}.{name}.".startswith(left_out):
                found.add((path.name, module))
    assert found == {("main.py", "..setup")}  # init and join, which say that they are left out


def test_the_recipe_installs_every_file() -> None:
    installed = set(re.findall(r"\./files/(\S+)", (RECIPE / "Makefile").read_text()))
    assert installed == {str(path.relative_to(FILES)) for path in FILES.rglob("*") if path.is_file()}


@pytest.mark.slow
def test_gluon_takes_the_settings_from_its_site(tmp_path: Path) -> None:
    site = "prefix4 = '10.8.0.0/18', next_node = {ip4 = '10.8.0.1'}, ddhcpd = {range = '10.8.32.0/22', block_size = 3}"
    files = configure_gluon(site)
    found = settings(started(files["ddhcpd"], tmp_path))
    expected = {
        "network": '"10.8.32.0/22"', "block-bits": "3", "block-timeout": "300", "client-interfaces": '["br-client"]',
        "server-identifier": '"10.8.0.1"', "subnet-mask": '"255.255.192.0"',
    }  # fmt: skip
    assert {key: found.get(key) for key in expected} == expected
    rules = firewall_rules(files["firewall"])
    opened = {(rule["src"], rule["dest_port"]) for rule in rules if rule["target"] == "ACCEPT"}
    assert opened == {("mesh", "1234-1235"), ("mesh", "67"), ("loc_client", "67")}


@pytest.mark.parametrize(
    ("section", "before", "starts"),
    [
        ("", "enabled = '0'", True),  # as the package is installed
        ("enabled = false", "enabled = '0'", False),
        ("", "enabled = '0', block_network = '10.8.0.0/18'", False),
        ("enabled = false", "enabled = '1', block_network = '10.8.0.0/18'", True),
    ],
)
def test_gluon_keeps_the_owners_choice(section: str, before: str, starts: bool, tmp_path: Path) -> None:
    files = configure_gluon(
        f"prefix4 = '10.8.0.0/18', next_node = {{ip4 = '10.8.0.1'}}, ddhcpd = {{{section}}}", before
    )
    assert bool(started(files["ddhcpd"], tmp_path)) == starts


def test_a_gluon_site_without_ipv4_gets_no_server() -> None:
    assert "ddhcpd" not in configure_gluon("")


SITE = "prefix4 = '10.8.0.0/18', next_node = {ip4 = '10.8.0.1'}"
TUNED = (
    f"{SITE}, ddhcpd = {{range = '10.8.32.0/22', block_size = 4, block_timeout = 90, tentative_timeout = 9, "
    "spare_leases = 7, dhcp_lease_time = 70}"
)


@pytest.mark.parametrize("earlier", [(TUNED,), (TUNED, "")], ids=["directly", "through a site without IPv4"])
def test_settings_that_leave_the_site_return_to_their_defaults(earlier: tuple[str, ...], tmp_path: Path) -> None:
    assert {"4", "90", "9", "7", "lease-time=70"} <= set(started(configure_gluon(TUNED)["ddhcpd"], tmp_path))
    upgraded = started(configure_gluon(SITE, earlier=earlier)["ddhcpd"], tmp_path)
    assert sorted(upgraded) == sorted(started(configure_gluon(SITE)["ddhcpd"], tmp_path))


SERVING = "enabled = '1', block_network = '10.8.0.0/18'"


@pytest.mark.parametrize(
    ("section", "node", "needs_key"),
    [
        pytest.param("", {}, True, id="new"),
        pytest.param("", {"earlier": (SITE,)}, True, id="new, then upgraded"),
        pytest.param("", {"before": SERVING}, True, id="from ddhcpd"),
        pytest.param("share_needs_key = false", {}, False, id="new, by choice"),
        pytest.param("", {"earlier": (f"{SITE}, ddhcpd = {{share_needs_key = false}}",)}, True, id="choice removed"),
    ],
)
def test_which_gluon_nodes_list_clients_only_with_a_key(section, node, needs_key, tmp_path: Path) -> None:
    files = configure_gluon(f"{SITE}, ddhcpd = {{{section}}}", **node)
    assert ("--share-needs-key" in started(files["ddhcpd"], tmp_path)) == needs_key


@pytest.mark.parametrize(
    ("option", "needs_key"),
    [
        ("", True),
        ("config_file '/etc/ddhcp.toml'", True),
        ("server_interface 'bat0'", False),
        ("share_needs_key '0'", False),
    ],
)
def test_a_router_lists_no_clients_to_guests_on_its_server_link(option: str, needs_key: bool, tmp_path: Path) -> None:
    configuration = "config ddhcpd 'settings'\n" + (option and f"option {option}\n")
    assert ("--share-needs-key" in started(configuration, tmp_path)) == needs_key


def test_a_router_keeps_the_shared_configuration_on_flash_and_through_upgrades(tmp_path: Path) -> None:
    words = started("config ddhcpd 'settings'\n", tmp_path)
    conffiles = (RECIPE / "Makefile").read_text().partition("/conffiles")[2].partition("endef")[0]
    assert words[words.index("--config-store") + 1] in conffiles.split()


def test_a_node_stops_serving_when_ipv4_leaves_the_site(tmp_path: Path) -> None:
    assert started(configure_gluon("", earlier=(SITE,))["ddhcpd"], tmp_path) == []
