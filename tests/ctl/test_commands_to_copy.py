"""A command in a message stays on one line, wherever the line ends."""

from argparse import Namespace
from collections.abc import Callable

import pytest

from ddhcp.ctl.formatting import table, text
from ddhcp.ctl.lease_commands import show
from ddhcp.migrate.report import wrap
from ddhcp.setup.dialogue import Dialogue

PRINTERS: dict[str, Callable[[str], None]] = {
    "init": Dialogue(is_interactive=False).warn,
    "import": lambda message: print(*wrap(message), sep="\n"),
    "ddhcpctl": lambda message: show(Namespace(json=False), lambda: text(message)),
}
LONG = f"ddhcpctl config set accepted-servers={','.join(['192.168.100.200'] * 6)}"
COMMANDS = ("ddhcp init --http", "`make venv`", "ddhcpctl retire 'attic, to the left'", "ip link set eth0.5 up", LONG)


@pytest.fixture(autouse=True)
def terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")


@pytest.mark.parametrize("printer", PRINTERS)
def test_only_the_words_around_a_command_are_wrapped(printer: str, capsys: pytest.CaptureFixture[str]) -> None:
    for command in COMMANDS:
        for words in range(10, 17):
            message = f"{'word ' * words}run: {command}. {'Then wait ' * 10}here."
            PRINTERS[printer](message)
            printed = "".join(capsys.readouterr())
            assert command in printed
            assert message in " ".join(printed.split())
            assert {line for line in printed.splitlines() if len(line) > 80} <= {f"{LONG}."}


def test_a_table_folds_only_a_command_that_is_wider_than_its_column(capsys: pytest.CaptureFixture[str]) -> None:
    rows = table("name", "text")
    for words in range(10, 17):
        rows.add_row(text("partner"), text(f"{'word ' * words}run: ddhcpctl peer-down attic"))
    rows.add_row(text("server"), text(LONG))
    show(Namespace(json=False), lambda: rows)
    printed = capsys.readouterr().out
    assert printed.count("ddhcpctl peer-down attic") == 7
    assert LONG.replace(" ", "") in "".join(printed.split())
