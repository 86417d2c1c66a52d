"""``ddhcpctl config``: shows, applies and rolls back the shared configuration."""

from __future__ import annotations

import argparse
import sys

from ..console.output import showing_wait
from ..control_protocol.protocol import MAX_REQUEST
from .change_report import MAX_CHANGES, confirmations, difference, log_entry, overrides, print_lines, summary
from .connection import CtlError
from .daemon_client import Daemon, Object

MAX_FILE_BYTES = MAX_REQUEST // 2  # leaves room for JSON escapes


def read_input(name: str) -> bytes:
    """Read a file, or standard input for "-"."""
    try:
        with sys.stdin.buffer if name == "-" else open(name, "rb") as file:
            data = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise CtlError(f"cannot read {name}: {error.strerror}") from None
    if len(data) > MAX_FILE_BYTES:
        raise CtlError(f"{name} is larger than {MAX_FILE_BYTES >> 20} MiB; is it the right file?")
    return data


def change(daemon: Daemon, options: argparse.Namespace, command: str, **arguments: object) -> Object:
    """Send a configuration change and print its diff and the nodes that confirmed it."""
    with showing_wait("Checking the change" if options.dry_run else "Applying the change on all nodes"):
        reply = daemon.ask(command, dry_run=options.dry_run, **arguments)
    if options.json:
        return reply
    print_lines(*difference(reply, None if options.dry_run else MAX_CHANGES))
    if reply.get("ignored"):
        print_lines(f"Local settings, not shared: {', '.join(reply['ignored'])}")
    if reply.get("kept"):
        print_lines(f"Kept {reply['kept']} reserved or denied device(s): the file lists none. --prune removes them.")
    print_lines(*overrides(reply))
    print_lines(*(["Dry run: nothing was changed."] if options.dry_run else confirmations(reply)))
    if reply.get("warning"):
        print_lines(f"warning: {reply['warning']}")
    return reply


def apply(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Apply a file's DHCP policy to all nodes."""
    from ..settings.toml_syntax import decode

    try:
        toml = decode(read_input(options.file))
    except UnicodeDecodeError:
        raise CtlError(f"{options.file} is not UTF-8 text; save it as UTF-8") from None
    source = "input" if options.file == "-" else options.file.encode(errors="replace").decode()
    try:
        return change(daemon, options, "config-apply", toml=toml, source=source, prune=options.prune)
    except CtlError as error:  # the control protocol has one line for all problems
        raise CtlError(str(error).replace(f"; {source}:", f"\nddhcpctl: {source}:")) from None


def set_values(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Change or remove single settings on all nodes."""
    if options.action == "unset":
        return change(daemon, options, "config-set", values=dict.fromkeys(options.items))
    if not all("=" in item for item in options.items):
        raise CtlError("write KEY=VALUE, for example: ddhcpctl config set dns-servers=10.0.0.53")
    return change(daemon, options, "config-set", values=dict(item.split("=", 1) for item in options.items))


def rollback(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Undo the most recent configuration change."""
    return change(daemon, options, "config-rollback")


def log(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Print the recorded changes of the shared configuration, or one of them in full."""
    reply = daemon.ask("config-log", version=options.log_version)
    if not options.json:
        lines = [line for entry in reply["log"] for line in log_entry(entry)]
        print_lines(*(lines[:-1] or ["No change is recorded."]))
    return reply


def restore(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Return the shared configuration to a recorded version."""
    return change(daemon, options, "config-restore", version=options.log_version)


def show(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Print the shared configuration as TOML."""
    reply = daemon.ask("config-show", effective=options.effective)
    if not options.json:
        print(
            f"# Shared ddhcp configuration. Restore it with: ddhcpctl config apply --prune FILE\n\n{reply['toml']}",
            end="",
        )
        if reply["local_only"]:
            print(
                f"ddhcpctl: {reply['local_only']} policy setting(s) of this node's own file or flags are not shared; "
                "--effective includes them", file=sys.stderr,
            )  # fmt: skip
    return reply


def status(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Print which nodes have the current shared configuration, and any local overrides and edit conflicts."""
    reply = daemon.ask("config-status")
    if options.json:
        return reply
    print_lines(
        f"Configuration: {summary(reply['config'])}", *(confirmations(reply) if reply["config"]["enabled"] else ())
    )
    if reply["inactive"]:
        print_lines("", "Not in force on this node:", *(f"  {row['key']}: {row['why']}" for row in reply["inactive"]))
    for row in reply["conflicts"]:
        print_lines("", f"Concurrent edits of {row['key']}:")
        for label, edit in (("in force", row["winner"]), ("lost", row["loser"])):
            print_lines(f"  {label}, from {edit['node']}: {edit['value'] or 'removed'}")
    if reply["conflicts"]:
        print_lines("", "Repeat an edit that lost, or accept the result with: ddhcpctl config resolve")
    return reply


def resolve(daemon: Daemon, options: argparse.Namespace) -> Object:
    """Clear the conflict warnings of the shared configuration, keeping the later of any two concurrent edits."""
    reply = daemon.ask("config-resolve")
    if not options.json:
        print_lines("No conflicts remain.", *confirmations(reply))
    return reply
