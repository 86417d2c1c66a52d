"""Every program's --help fits an 80-column terminal."""

import argparse
import subprocess
import sys
from collections.abc import Callable, Iterator

import pytest

from ddhcp.ctl.main import build_parser as ctl
from ddhcp.daemon.cli import build_parser as daemon
from ddhcp.daemon.main import main
from ddhcp.install import build_parser as install
from ddhcp.migrate.main import build_parser as migrate
from ddhcp.plan.main import build_parser as plan
from ddhcp.setup.arguments import build_parser as setup
from ddhcp.sim.main import build_parser as sim
from ddhcp.testbed.main import build_parser as network_test

COLUMNS = 80


def with_subcommands(parser: argparse.ArgumentParser) -> Iterator[argparse.ArgumentParser]:
    yield parser
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for each in action.choices.values():
                yield from with_subcommands(each)


@pytest.mark.parametrize(
    "build", [ctl, daemon, setup, install, migrate, plan, sim, network_test], ids=lambda build: build.__module__
)
def test_help_fits_a_terminal(build: Callable[[], argparse.ArgumentParser], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", str(COLUMNS))
    for parser in with_subcommands(build()):
        text = parser.format_help()
        assert [line for line in text.splitlines() if len(line) > COLUMNS] == []
        assert "``" not in text


def test_the_daemons_help_opens_with_the_classic_flags_and_the_set_up_commands() -> None:
    opening = " ".join(" ".join(daemon().format_help().splitlines()[:4]).split())
    assert opening.startswith("usage: ddhcp [-h] [-d|-D] [-L] [-c CLT-IFACE] [-i SRV-IFACE] [-t TENTATIVE-TIMEOUT]")
    assert opening.index("ddhcp init") < opening.index("ddhcp join")


def test_the_short_help_fits_a_screen_and_the_long_one_has_all_flags(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["-h"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert len(lines) < 24
    assert max(map(len, lines)) <= COLUMNS
    assert {line.split()[0] for line in lines if line} >= {"-h", "-c", "-i", "-t", "-L", "-d", "-D"}
    assert main(["--help"]) == 0
    assert set(capsys.readouterr().out.replace(",", " ").split()) >= set(daemon()._option_string_actions)


def test_help_and_version_do_not_load_the_core() -> None:
    calls = "[main([flag]) for flag in ('-h', '--help', '--version')]"
    program = f"import sys; from ddhcp.daemon.main import main; {calls}; sys.exit('ddhcp.core' in sys.modules)"
    subprocess.run([sys.executable, "-c", program], capture_output=True, check=True)


@pytest.mark.parametrize(
    ("word", "meant"),
    [("status", "ddhcpctl status"), ("restore", "ddhcp init --from"), ("inti", "ddhcp init"), ("xyz", "ddhcp -h")],
)
def test_a_wrong_command_names_the_right_one(word: str, meant: str, capsys: pytest.CaptureFixture[str]) -> None:
    assert main([word]) == 2
    assert meant in capsys.readouterr().err
