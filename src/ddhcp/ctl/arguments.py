"""What the subcommands of ``ddhcpctl`` take, and how ``--help`` explains them."""

from __future__ import annotations

import argparse
import re
from datetime import datetime, timedelta
from datetime import time as time_of_day
from typing import NoReturn

from ..control_protocol.client_search import COLUMNS
from . import client_commands, commands
from .cluster_arguments import CLIENT_HELP, add_client_commands, add_config_commands
from .commands import DEFAULT_ROWS, EXIT_FAILURE, Handler

MAX_MISTYPED = 100  # characters that are compared with what there is


class Parser(argparse.ArgumentParser):
    """Errors are one line, without the usage text that would bury them."""

    def error(self, message: str) -> NoReturn:
        if choice := re.search(r"invalid choice: '(.*)' \(choose from (.*)\)$", message):
            from difflib import get_close_matches  # only now: most people make no mistake

            near = get_close_matches(choice[1][:MAX_MISTYPED], re.findall(r"[a-z-]+", choice[2]), n=2, cutoff=0.7)
            message = f"{message[: choice.end(1) + 1]}; did you mean {' or '.join(near)}?" if near else message
        self.exit(EXIT_FAILURE, f"{self.prog}: {message} (try -h)\n")


def add_subcommands(parser: argparse.ArgumentParser, common: Parser) -> None:
    """Give ``parser`` the subcommands; ``common`` has the options that every one of them takes."""
    made = parser.add_subparsers(
        title="commands for people",
        metavar="COMMAND",
        dest="subcommand",
        prog="ddhcpctl",
        parser_class=Parser,
    )

    def add(name: str, handler: Handler | None, summary: str, examples: str = "") -> argparse.ArgumentParser:
        epilog = f"examples:\n{examples}" if examples else None
        sub: argparse.ArgumentParser = made.add_parser(
            name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.", epilog=epilog, parents=[common],
            formatter_class=argparse.RawDescriptionHelpFormatter, allow_abbrev=False,
        )  # fmt: skip
        sub.set_defaults(handler=handler)
        return sub

    add(
        "status",
        commands.status,
        "how the node is and what is wrong",
        "  ddhcpctl status\n  ddhcpctl status --json | jq .health",
    )
    blocks = add(
        "blocks", commands.blocks, "who owns which block: a map of the pool, and a table",
        "  ddhcpctl blocks               the map, then the blocks in use\n"
        "  ddhcpctl blocks --map         the map alone\n"
        "  ddhcpctl blocks --ours        the blocks of this node",
    )  # fmt: skip
    blocks.add_argument("--map", action="store_true", help="show the map only")
    blocks.add_argument("--ours", action="store_true", help="list the blocks of this node only")
    _add_limit(blocks)
    leases = add(
        "leases", commands.leases, "the clients of all nodes, and where each of them is",
        "  ddhcpctl leases                    all of them\n"
        "  ddhcpctl leases printer            those whose name has \"printer\" in it\n"
        "  ddhcpctl leases 02:00:00           those whose hardware address has that in it\n"
        "  ddhcpctl leases roof-west          those that are at that node\n"
        "  ddhcpctl leases --sort heard       the one that was heard last comes first\n"
        "  ddhcpctl leases --state leased     those whose lease runs now",
    )  # fmt: skip
    leases.add_argument(
        "search", nargs="?", metavar="TEXT", help="part of an address, hardware address, name, maker or node"
    )
    leases.add_argument(
        "--sort", choices=COLUMNS, default="address", metavar="COLUMN",
        help=f"in the order of {', '.join(COLUMNS)} (default address)",
    )  # fmt: skip
    leases.add_argument("--reverse", action="store_true", help="the other way round")
    leases.add_argument("--here", action="store_true", help="leases of this node's blocks only")
    leases.add_argument(
        "--state",
        choices=("offered", "leased", "kept", "released", "expired", "declined"),
        help="those in this state only",
    )
    leases.add_argument(
        "--copies", action="store_true", help="leases of other nodes, of which this one keeps copies in case they fail"
    )
    _add_limit(leases)
    add("peers", commands.peers, "the other nodes, as this one hears them")
    add("stats", commands.stats, "counters of packets, decisions and drops")
    events = add(
        "events", commands.events, "what happened lately",
        "  ddhcpctl events              the latest\n"
        "  ddhcpctl events --follow     those, and new ones as they happen, until Ctrl-C",
    )  # fmt: skip
    events.add_argument("-f", "--follow", action="store_true", help="go on with new ones as they happen")
    events.add_argument(
        "-n", "--lines", type=_whole, default=50, metavar="COUNT", help="begin with so many (default 50)"
    )
    explain = add(
        "explain", commands.explain, "why an address or a client is served, or is not",
        "  ddhcpctl explain 10.0.0.5\n  ddhcpctl explain 02:00:00:00:00:01\n  ddhcpctl explain printer",
    )  # fmt: skip
    explain.add_argument(
        "subject", metavar="ADDRESS|MAC|NAME", help="an IPv4 address, a hardware address, or a client's whole name"
    )
    top = add("top", commands.top, "a live view of the node, full screen", "  ddhcpctl top        q or Ctrl-C ends it")
    top.add_argument("--interval", type=_seconds, default=1.0, metavar="SECONDS", help="between two looks (default 1)")
    top.add_argument("--once", action="store_true", help="print one picture and end")
    add_client_commands(add)
    history = add(
        "history", client_commands.history, "who had an address, and which addresses a device had",
        "  ddhcpctl history 10.0.3.7 --at 14:12\n"
        "  ddhcpctl history 02:00:00:00:00:01\n"
        "This node remembers it only if store.history says for how long.",
    )  # fmt: skip
    history.add_argument("subject", metavar="CLIENT", help=CLIENT_HELP)
    history.add_argument("--at", type=_instant, metavar="TIME", help='at that moment: 14:12, or "2026-05-01 14:12"')
    add_config_commands(add, common)
    options = add(
        "options", commands.dhcp_options, "the DHCP options that clients get, and changes to them until the next start",
        "  ddhcpctl options\n"
        "  ddhcpctl options set dns-servers=10.0.0.53\n"
        "  ddhcpctl options set 6:4:10.0.0.53    the same in the classic way: 4 bytes\n"
        "  ddhcpctl options remove dns-servers\n"
        "  ddhcpctl options list                 all names that options have\n"
        "  ddhcpctl options list boot            those with boot in them",
    )  # fmt: skip
    options.add_argument("change", nargs="?", choices=("set", "remove", "list"), help="what to do; nothing: show them")
    options.add_argument("option", nargs="?", metavar="NAME[=VALUE]", help="the option, by name or code")
    add("drain", commands.drain, "hand all blocks over to other nodes, then stop the daemon")
    add("reload", commands.reload, "have the daemon read its configuration file anew")


def _add_limit(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--limit", type=_whole, default=DEFAULT_ROWS, metavar="COUNT",
        help=f"rows at most, 0 for all (default {DEFAULT_ROWS})",
    )  # fmt: skip


def _whole(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 9):
        raise argparse.ArgumentTypeError(f"{text[:20]!r} is not a whole number")
    return int(text)


def _instant(text: str) -> int:
    """The Unix time of a moment as people write it; a time of day is the last one that was."""
    now = datetime.now().astimezone()
    try:
        if re.fullmatch(r"\d{1,2}:\d\d(:\d\d)?", text, re.ASCII):
            at = datetime.combine(now.date(), time_of_day.fromisoformat(text.zfill(5)), now.tzinfo)
            at -= timedelta(days=at > now)
        else:
            at = datetime.fromisoformat(text).astimezone()
        return int(at.timestamp())
    except (ValueError, OverflowError):
        raise argparse.ArgumentTypeError(f"{text[:30]!r} is not a time such as 14:12 or 2026-05-01 14:12") from None


def _seconds(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        seconds = 0.0
    if not 0.1 <= seconds <= 3600:
        raise argparse.ArgumentTypeError(f"{text[:20]!r} is not a number of seconds from 0.1 to 3600")
    return seconds
