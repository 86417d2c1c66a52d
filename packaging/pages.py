"""Generate the man pages and shell completions from the argument parsers and the settings schema.

Usage: python packaging/pages.py DIRECTORY
"""

import argparse
import re
import sys
from collections.abc import Callable
from pathlib import Path

import shtab
from argparse_manpage.compat import get_reproducible_date
from argparse_manpage.manpage import Manpage

from ddhcp import __version__
from ddhcp.ctl.main import build_parser as ctl_parser
from ddhcp.daemon import cli
from ddhcp.install import build_parser as install_parser
from ddhcp.migrate.main import build_parser as import_parser
from ddhcp.plan.main import build_parser as plan_parser
from ddhcp.settings.render import default_of, needs_restart, settings_in
from ddhcp.settings.schema import ENTRIES, TABLES
from ddhcp.settings.setting import Setting
from ddhcp.setup.arguments import add_commands
from ddhcp.testbed.main import build_parser as testbed_parser


def daemon_parser() -> argparse.ArgumentParser:
    """Return the daemon's parser with the set-up commands, which the daemon itself loads only when they are used."""
    parser = cli.build_parser()
    parser.usage = None  # the synopsis of a man page lists all flags
    add_commands(parser)
    return parser


# Name, argument parser, man section (8: administration, 1: user commands) and summary.
PROGRAMS: tuple[tuple[str, Callable[[], argparse.ArgumentParser], int, str], ...] = (
    ("ddhcp", daemon_parser, 8, "distributed DHCP server"),
    ("ddhcpctl", ctl_parser, 8, "inspect and manage a running ddhcp swarm"),
    ("ddhcp-import", import_parser, 8, "import another DHCP server's configuration and leases"),
    ("ddhcp-install", install_parser, 8, "install the systemd unit after uv, pip or pipx"),
    ("ddhcp-plan", plan_parser, 1, "recommend pool size and block size for a mesh"),
    ("network-test", testbed_parser, 1, "try ddhcp in network namespaces"),
)
COMPLETIONS = {"bash": "bash/{}", "zsh": "zsh/_{}", "fish": "fish/{}.fish"}
PATHS = ("PATH", "FILE")
CHOICE = re.compile(r"[a-z-]+(\|[a-z-]+)+")
SEE_ALSO = "ddhcp(8), ddhcpctl(8), ddhcp-import(8), ddhcp.toml(5), ddhcp-plan(1), network-test(1)"


SETTINGS_INTRODUCTION = (
    "The TOML configuration file read by ddhcp -F PATH. Command-line flags override it. Times are whole "
    'seconds, or text such as "90s", "5m", "12h" or "1d". ddhcp --check-config PATH validates a file.'
)
SETTINGS_EXAMPLE = '''server-interface = "br-client"
client-interfaces = ["anygw"]
network = "10.0.0.0/16"'''


def man_page(parser: argparse.ArgumentParser, section: int, description: str) -> str:
    """Render one program's man page as roff."""
    examples, parser.epilog = parser.epilog, None
    page = Manpage(parser)
    if examples:
        literal = examples.strip("\n").replace("\\", "\\\\").replace("-", "\\-")
        page.add_section("examples", ">", f".nf\n{literal}\n.fi")
    page.description, page.section = description, section
    page.source, page.manual = f"ddhcp {__version__}", "ddhcp manual"
    text = str(page).replace(_roff(page.date), page.date, 1)  # mandoc cannot parse an escaped date
    another_usage = f"... {parser.prog} ["
    text = text.replace(another_usage, another_usage.replace(f" {parser.prog} ", f"\n.br\n.B {parser.prog}\n"), 1)
    return f'{text}.SH "SEE ALSO"\n{SEE_ALSO}\n'


def settings_page() -> str:
    """Render the man page ddhcp.toml(5) from the settings schema."""
    lines = [
        f'.TH DDHCP.TOML "5" "{get_reproducible_date()}" "ddhcp {__version__}" "ddhcp manual"',
        ".SH NAME", r"ddhcp.toml \- configuration of ddhcp", ".SH DESCRIPTION", _roff(SETTINGS_INTRODUCTION),
        ".SH EXAMPLE", ".nf", _roff(SETTINGS_EXAMPLE), ".fi",
    ]  # fmt: skip
    for table, about in TABLES.items():
        own = settings_in(table)
        if own:
            lines += [f".SH {_roff(f'[{table}]' if table else 'TOP-LEVEL SETTINGS')}", _roff(about or "")]
            lines += [line for setting in own for line in _setting_lines(setting)]
    for entries in ENTRIES:
        lines += [f".SH {_roff(f'[[{entries.name}]]')}", _roff(f"{entries.help}.".replace("..", "."))]
        lines += [line for setting in entries.settings for line in _setting_lines(setting)]
    return "\n".join([*filter(None, lines), '.SH "SEE ALSO"', SEE_ALSO, ""])


def _setting_lines(setting: Setting[object]) -> list[str]:
    flags = f" Flags: {', '.join(setting.flags)}." if setting.flags else ""
    restart = " Needs a restart." if needs_restart(setting) else ""
    text = f"{setting.help}. Value: {setting.kind.description}. Default: {default_of(setting)}.{flags}{restart}"
    return [".TP", f".B {_roff(setting.name)}", _roff(text)]


def _roff(text: str) -> str:
    """Escape text for roff."""
    escaped = text.replace("\\", r"\e").replace("-", r"\-")
    return "\n".join(rf"\&{line}" if line[:1] in (".", "'") else line for line in escaped.splitlines())


def with_completions(parser: argparse.ArgumentParser) -> argparse.ArgumentParser:
    """Annotate the parser's options with file and keyword completions."""
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for each in action.choices.values():
                with_completions(each)
        elif isinstance(action.metavar, str) and action.metavar.startswith(PATHS):
            action.complete = shtab.FILE  # type: ignore[attr-defined]  # shtab looks for it
        elif isinstance(action.metavar, str) and CHOICE.fullmatch(action.metavar):
            action.choices = action.metavar.split("|")
    return parser


def write_all(directory: Path) -> list[Path]:
    """Write all man pages and completions below ``directory``, and return their paths."""
    written = []
    settings = directory / "man" / "ddhcp.toml.5"
    settings.parent.mkdir(parents=True, exist_ok=True)
    settings.write_text(settings_page())
    written.append(settings)
    for name, make_parser, section, description in PROGRAMS:
        pages = {f"man/{name}.{section}": man_page(make_parser(), section, description)}
        for shell, relative_path in COMPLETIONS.items():
            pages[f"completions/{relative_path.format(name)}"] = shtab.complete(with_completions(make_parser()), shell)
        for relative_path, text in pages.items():
            path = directory / relative_path
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
            written.append(path)
    return written


if __name__ == "__main__":
    for file in write_all(Path(sys.argv[1])):
        print(file)
