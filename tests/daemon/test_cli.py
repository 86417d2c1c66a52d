"""The command line: classic flags and their long spellings, defaults, and what is refused before anything runs."""

import os
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core import NodeConfig, Pool
from ddhcp.daemon.cli import build_parser, default_store_path, parse
from ddhcp.daemon.core_config import node_config, swarm_keys
from ddhcp.daemon.main import main
from ddhcp.settings import DEFAULT_PATH, Settings, dhcp, schema

SHORT = (
    "-c a -c b -i bat0 -t 3 -L -d -N 10.0.128.0/17 -o 51:4:0.0.1.44 -o 6:4:10.0.0.53 -b 2 -B 20 -n 100 -s 5"
    " -C /run/x.sock -H true -v"
)
LONG = (
    "--client-interface a --client-interface b --server-interface bat0 --tentative-timeout 3 --no-learning --daemonize"
    " --network 10.0.128.0/17 --option 51:4:0.0.1.44 --option 6:4:10.0.0.53 --block-bits 2 --block-timeout 20"
    " --needless-timeout 100 --spare-leases 5 --control /run/x.sock --hook true --verbose"
)


def parsed(line: str) -> Settings:
    return parse(line.split()).settings()


def test_short_and_long_spellings_mean_the_same() -> None:
    given = parsed(SHORT)
    assert given.given == parsed(LONG).given
    assert given[schema.CLIENT_INTERFACES] == ("a", "b")
    network = given[schema.NETWORK_SETTING]
    assert network is not None
    config = node_config(given, network)
    assert config.pool == Pool(0x0A008000, 17, 4)
    assert (config.tentative_timeout_s, config.block_timeout_s, config.needless_timeout_s) == (3, 20, 100)
    assert (config.lease_time_s, config.options) == (300, {6: bytes([10, 0, 0, 53])})


def test_the_parser_accepts_the_flags_of_every_setting() -> None:
    known = {flag for action in build_parser()._actions for flag in action.option_strings}
    assert {flag for setting in schema.SETTINGS for flag in setting.flags} <= known


def test_defaults_are_the_classic_ones() -> None:
    given = parsed("")
    assert (given[schema.SERVER_INTERFACE], given[schema.CLIENT_INTERFACES]) == ("server0", ("client0",))
    config = node_config(given, IPv4Network("10.0.0.0/24"))
    assert config == NodeConfig(Pool(0x0A000000, 24, 32), expects_mesh=True)
    assert (config.tentative_timeout_s, config.block_timeout_s) == (12, 60)
    assert (config.needless_timeout_s, config.spare_leases, config.lease_time_s) == (300, 2, 300)
    assert config.learning_phase
    assert not given[schema.DAEMONIZE]
    assert parsed("-S")[schema.CLIENT_INTERFACES] == ()


def test_options_may_be_given_by_name() -> None:
    given = parsed("-o routers=10.0.0.1,10.0.0.2 -o 6=10.0.0.53 -o lease-time=600 -o domain-name=a=b:c")
    assert given[dhcp.GLOBAL_OPTIONS] == {3: bytes([10, 0, 0, 1, 10, 0, 0, 2]), 6: bytes([10, 0, 0, 53]), 15: b"a=b:c"}
    assert given[dhcp.GLOBAL_LEASE_TIME] == 600


def test_the_server_identifier_may_be_named_as_with_the_classic_daemon() -> None:
    for line in ("-o 54:4:10.0.0.1", "-o server-identifier=10.0.0.1"):
        assert node_config(parsed(line), IPv4Network("10.0.0.0/24")).options == {54: bytes([10, 0, 0, 1])}


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("-t", "-t"),
        ("-t x", "whole number"),
        ("-t -3", "-t"),
        ("-b 8", "0 to 7"),
        ("-N 10.0.0.1/24", "host bits"),
        ("-N fe80::/64", "10.0.0.0/16"),
        ("-o 51:1:5", "4 bytes"),
        ("-o 54:3:10.0.0", "option 54 (server identifier) must be a nonzero value of 4 bytes"),
        ("-o 54:4:0.0.0.0", "option 54 (server identifier) must be a nonzero value of 4 bytes"),
        ("-o 53:1:1", "-o/--option: option 53 is set by the server itself; leave it out"),
        ("-o 58=5", "option 58 is set by the server itself; leave it out"),
        ("-N 10.0.0.0/31", "-N: prefix length /31"),
        ("--http-token-file a", "--http-token-file: has no effect without HTTP"),
        ("-o x", "CODE:LEN"),
        ("-d -D", "-D"),
        ("-S -c a", "-S"),
        ("--log-format xml", "xml"),
        ("stray", "stray"),
        ("-o dns-server=x", "dns-servers"),
        ("-o nonsense=1", "nonsense"),
        ("-F", "-F"),
        ("--check-config a -F b", "-F"),
        ("--check-config --print-config", "--print-config"),
    ],
)
def test_invalid_arguments_are_rejected_in_one_line(line: str, expected: str) -> None:
    with pytest.raises(StartError) as refused:
        parsed(line)
    assert expected in str(refused.value)
    assert "\n" not in str(refused.value)


def test_relative_paths_are_made_absolute(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    given = parsed("-C s --store db --pid-file p --log-file l")
    here = str(tmp_path)
    paths = (schema.CONTROL_SOCKET, schema.STORE_PATH, schema.PID_FILE, schema.LOG_FILE)
    assert [given[path] for path in paths] == [f"{here}/{name}" for name in ("s", "db", "p", "l")]
    assert parsed("--store memory")[schema.STORE_PATH] == "memory"
    assert parse(["-F", "c"]).config == tmp_path / "c"


def test_the_help_names_every_option() -> None:
    text = build_parser().format_help()
    for flag in "hcitLdDNobBnsSCHvVF":
        assert f" -{flag}" in text
    assert "ddhcp.sock" in text


def test_the_default_store_path_depends_on_interface_and_user(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    pool = Pool(0x0A000000, 20, 8)
    monkeypatch.setenv("DDHCP_RUNTIME_DIR", str(tmp_path))
    assert default_store_path("server0", pool) == tmp_path / "server0.sqlite"
    monkeypatch.delenv("DDHCP_RUNTIME_DIR")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    assert default_store_path("server0", pool).parent == Path("/var/lib/ddhcp")
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setenv("XDG_STATE_HOME", "/home/me/state")
    assert default_store_path("server0", pool).parent == Path("/home/me/state/ddhcp")


def test_the_configuration_can_be_checked_without_running(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "ddhcp.toml"
    path.write_text('network = "10.0.0.0/16"\n')
    assert main(["--check-config", str(path)]) == 0
    assert main(["--check-config", "-F", str(path)]) == 0
    assert capsys.readouterr().out.count("valid") == 2
    path.write_text('network = "10.0.0.0/16"\nspare = 1\nblock-bits = 9\n[[subnet]]\n')
    assert main(["--check-config", str(path)]) == 2
    reported = capsys.readouterr().err.splitlines()
    assert [line.rpartition("/")[2].split(": ")[0] for line in reported] == [
        "ddhcp.toml:2",
        "ddhcp.toml:3",
        "ddhcp.toml:4",
    ]
    assert all(line.startswith("ddhcp: ") for line in reported)
    assert parse(["--check-config"]).config == DEFAULT_PATH


def test_check_config_warns_about_a_reservation_outside_the_pool(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "ddhcp.toml"
    path.write_text('network = "10.0.0.0/16"\n[[reservation]]\nmac = "02:00:00:00:00:01"\naddress = "10.1.0.1"\n')
    assert main(["--check-config", str(path)]) == 0, "the network of the absent interface may contain it"
    assert f"warning: {path}:2: reservation[1]: host 02:00:00:00:00:01: 10.1.0.1" in capsys.readouterr().err


def test_check_config_reports_missing_files_at_their_keys(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "ddhcp.toml"
    path.write_text(
        'network = "10.0.0.0/16"\n[swarm]\nkey-file = "/no/key"\n[hook]\ncommand = "/no/hook"\n'
        '[[subnet]]\nnetwork = "127.1.0.0/24"\n'
    )
    assert main(["--check-config", str(path)]) == 2
    assert [line.replace(str(path), "f.toml")[:60] for line in capsys.readouterr().err.splitlines()] == [
        "ddhcp: f.toml:5: hook.command: hook command '/no/hook' is not an executable"[:60],
        "ddhcp: f.toml:3: swarm.key-file: key file /no/key does not exist; make one"[:60],
        "ddhcp: f.toml:6: subnet[1]: subnet 127.1.0.0/24: 127.1.0.0/24 has no"[:60],
    ]
    assert main(["--check-config", str(path), "-H", "/no/other"]) == 2
    assert "ddhcp: -H: hook command '/no/other' is not an executable file" in capsys.readouterr().err


def test_settings_in_force_are_printed_with_their_sources(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "ddhcp.toml"
    path.write_text('network = "10.0.0.0/16"\n')
    assert main(["--print-config", "-F", str(path), "-t", "5"]) == 0
    printed = capsys.readouterr().out
    assert f'network = "10.0.0.0/16"  # {path}:1' in printed
    assert "tentative-timeout = 5  # -t" in printed
    assert "block-timeout = 60  # default" in printed


def test_a_key_mode_without_a_key_is_refused() -> None:
    with pytest.raises(StartError, match=r"^--key-mode: .*--key-file"):
        parsed("--key-mode mixed")
    assert swarm_keys(parsed("")) is None
