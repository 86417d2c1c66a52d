"""Every program's --help fits an 80-column terminal."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Iterator

import pytest

from ddhcp.ctl.main import build_parser as ctl
from ddhcp.daemon.cli import build_parser as daemon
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
