"""The command ``ddhcp-import``: from another server's files to a configuration and a store that ddhcp goes on with."""

from __future__ import annotations

import argparse
import io
import json
import sqlite3
import sys
import time
from collections.abc import Sequence
from dataclasses import asdict
from ipaddress import IPv4Interface, IPv4Network
from pathlib import Path

from .. import __version__, output
from ..core import NodeConfig
from ..daemon.assemble import node_config
from ..daemon.cli import default_store_path
from ..errors import StartError
from ..settings import Settings, load, parse, schema
from .handover import Result, hand_over
from .model import Findings, ImportFailed
from .reading import read_all
from .surroundings import of_this_machine
from .target import Wishes, write

SERVICE_DIRECTORY, SERVICE_STORES = Path("/etc/ddhcp"), Path("/var/lib/ddhcp")  # of the unit ddhcp@NAME
SHOWN_NOTES = 20  # on the terminal; the file has them all
_EXAMPLES = """\
examples:
  ddhcp-import /etc/dnsmasq.conf /var/lib/misc/dnsmasq.leases
  ddhcp-import /etc/kea/kea-dhcp4.conf /var/lib/kea/kea-leases4.csv
  ddhcp-import /etc/dhcp/dhcpd.conf /var/lib/dhcp/dhcpd.leases
  ddhcp-import -n /etc/config/dhcp /etc/config/network      only show it
  ddhcp-import -o /etc/ddhcp/lan.toml /var/lib/misc/dnsmasq.leases
                             only the leases, for the configuration there

First look at the file that it writes. Then stop the old server, hand over
its leases, and start ddhcp.

Exit status: 0 imported, 2 not possible."""


def build_parser() -> argparse.ArgumentParser:
    """The parser of the command line."""
    parser = argparse.ArgumentParser(
        prog="ddhcp-import",
        description="Go on where another DHCP server stopped: write its settings as a ddhcp.toml,\n"
        "which says what could not be carried over, and hand its leases to the store.\n"
        "Reads files of dnsmasq, Pi-hole, OpenWrt, Kea and ISC dhcpd.",
        epilog=_EXAMPLES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("files", metavar="FILE", nargs="+", help="configurations and leases, in any order")
    parser.add_argument(
        "-o", "--output", metavar="PATH", type=Path, default=Path("ddhcp.toml"),
        help="the configuration to write, or to go by if FILEs have\nleases alone (default: ddhcp.toml)",
    )  # fmt: skip
    parser.add_argument("-f", "--force", action="store_true", help="write it even if it exists")
    parser.add_argument("-n", "--dry-run", action="store_true", help="write nothing, print the configuration")
    parser.add_argument("-c", "--client-interface", metavar="IFACE", default="", help="where the clients are")
    parser.add_argument("-i", "--server-interface", metavar="IFACE", default="", help="where other servers are")
    parser.add_argument(
        "--address", metavar="ADDRESS/LENGTH", type=_address, action="append", default=[],
        help="an address of the old server, if that is another machine",
    )  # fmt: skip
    parser.add_argument(
        "--network", metavar="NETWORK", type=_network, help="of several networks, only those in this one"
    )
    parser.add_argument("--store", metavar="PATH", default="", help="the database to hand the leases to")
    parser.add_argument("--json", action="store_true", help="tell what was done as JSON")
    parser.add_argument("-V", "--version", action="version", version=f"ddhcp-import {__version__}")
    return parser


def _address(text: str) -> IPv4Interface:
    try:
        return IPv4Interface(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an address; write it as 192.168.1.1/24") from None


def _network(text: str) -> IPv4Network:
    try:
        return IPv4Network(text)
    except ValueError:
        raise argparse.ArgumentTypeError(f"{text!r} is not a network; write it as 192.168.1.0/24") from None


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command; its exit status."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")  # people's comments, on a terminal without their letters
    given = build_parser().parse_args(arguments)
    progress = output.Progress(is_quiet=given.json)
    try:
        _run(given, progress)
        sys.stdout.flush()
        return 0
    except BrokenPipeError:  # whoever reads the output has seen enough
        output.discard()
        return output.EXIT_UNREAD
    except (ImportFailed, StartError, OSError, sqlite3.Error) as error:
        progress.clear()
        for line in str(error).splitlines():
            print(f"ddhcp-import: {line}", file=sys.stderr)
        return 2


def _run(given: argparse.Namespace, progress: output.Progress) -> None:
    surroundings = of_this_machine()
    for address in given.address:
        surroundings.add("", address)
    findings = Findings(tell=progress.tell)
    text = ""
    has_settings = read_all(list(map(Path, given.files)), findings, surroundings, time.time())
    wishes = Wishes(given.client_interface, given.server_interface, given.network, _full(given.store))
    progress.tell("checking the configuration")
    if has_settings:
        text = write(findings, surroundings, wishes)
        settings = parse(text.encode(), str(given.output))
    elif given.output.exists():
        settings = load(given.output)
    else:
        what = "leases alone" if findings.leases else "neither settings nor leases, only comments"
        raise ImportFailed(f"the files have {what}, and {given.output} does not exist; name the configuration too")
    config, result = _config(settings), None
    if has_settings:
        progress.clear()
        _save(given, text)
    if findings.leases and not given.dry_run:
        path = _store_path(settings, config, given.output, wishes.store)
        progress.tell(f"writing {len(findings.leases)} leases")
        result = hand_over(findings.leases.values(), config, path)
        progress.clear()
        _tell(given, findings, config, result, str(path), has_settings=has_settings)
    elif not given.dry_run:
        progress.clear()
        _tell(given, findings, config, result, "", has_settings=has_settings)


def _full(path: str) -> str:
    return str(Path(path).absolute()) if path else ""


def _save(given: argparse.Namespace, text: str) -> None:
    """Write the configuration, or show it."""
    if given.dry_run:
        print(text, end="")
        return
    try:
        with given.output.open("w" if given.force else "x", encoding="utf-8") as file:
            file.write(text)
    except FileExistsError:
        raise ImportFailed(
            f"{given.output} exists; replace it with --force, or name the leases alone to hand over just these"
        ) from None


def _config(settings: Settings) -> NodeConfig:
    network = settings[schema.NETWORK_SETTING]
    if network is None:
        raise ImportFailed("the configuration names no network, which the leases are to be in; write network = ...")
    return node_config(settings, network)


def _store_path(settings: Settings, config: NodeConfig, output: Path, wanted: str) -> Path:
    """Where the daemon with this configuration will look: the unit ddhcp@NAME has a place of its own."""
    path = wanted or settings[schema.STORE_PATH]
    if path == "memory":
        raise ImportFailed(
            'the configuration has no store, which the leases need; take store.path = "memory" out of it'
        )
    if path:
        return Path(path)
    if output.absolute().parent == SERVICE_DIRECTORY:
        return _service_store(output)
    return default_store_path(settings[schema.SERVER_INTERFACE], config.pool)


def _service_store(output: Path) -> Path:
    return SERVICE_STORES / output.stem / "leases.sqlite"


def _tell(
    given: argparse.Namespace, findings: Findings, config: NodeConfig, result: Result | None, store: str, *,
    has_settings: bool,
) -> None:  # fmt: skip
    policy, notes = config.policy, [{"place": str(note.place), "text": note.text} for note in findings.notes]
    if given.json:
        document = {
            "servers": list(dict.fromkeys(findings.servers)),
            "configuration": str(given.output) if has_settings else None,
            "network": str(config.pool), "reservations": len(policy.reservations), "classes": len(policy.classes),
            "store": store or None, "leases": asdict(result) if result is not None else None,
            "notes": notes, "more_notes": findings.more_notes,
        }  # fmt: skip
        print(json.dumps(document))
        return
    if has_settings:
        hosts, options = _count(len(policy.reservations), "reservation"), _count(len(config.options), "option")
        print(f"{given.output}: {config.pool}, {hosts}, {options}")
    if result is not None:
        past = f", {_count(result.remembered, 'client')} remembered" if result.remembered else ""
        print(f"{store}: {_count(result.running, 'running lease')}{past}")
        if Path(store) == _service_store(given.output):
            print(f"  That is where the service ddhcp@{given.output.stem} looks; else start ddhcp with --store {store}")
        if result.kept:
            print(f"  {_count(result.kept, 'lease')} left out: the store has another client there, for longer")
        if result.elsewhere:
            print(f"  {_count(result.elsewhere, 'lease')} left out: not in {config.pool}")
    if notes:
        print("Not carried over, or not as it stood:")
        for note in notes[:SHOWN_NOTES]:
            print(f"  {note['place']}: {note['text']}" if note["place"] else f"  {note['text']}")
        if len(notes) > SHOWN_NOTES:
            where = f", all in {given.output}" if has_settings else ""
            print(f"  and {len(notes) - SHOWN_NOTES + findings.more_notes} more{where}")
    if result is None and findings.lease_file:
        print(f"Its leases are in {findings.lease_file}. Stop the old server, then hand them over:")
        print(f"  ddhcp-import -o {given.output} {findings.lease_file}")


def _count(number: int, what: str) -> str:
    return f"{number} {what}{'s' if number != 1 else ''}"


if __name__ == "__main__":
    sys.exit(main())
