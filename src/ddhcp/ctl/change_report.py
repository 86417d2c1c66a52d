"""Print the diff of a change to the shared configuration, and the nodes that confirmed it."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, cast

from .daemon_client import Object

if TYPE_CHECKING:
    from ..control_protocol import replies

MAX_CHANGES = 40  # printed after a change; --dry-run prints all that the daemon lists
_MAX_NAMES = 12
_REASONS = {
    "unreachable": "unreachable; updated on return",
    "pending": "still updating; see ddhcpctl config status",
    "opted-out": "opted out of the shared configuration",
    "older": "older version; 0.2 takes reservations only",
    "no-key": "lacks the swarm key",
    "failed": "could not save it",
}


def print_lines(*lines: str) -> None:
    """Print lines with control characters escaped."""
    from .formatting import safe

    for line in lines:
        print(safe(line))


def difference(reply: replies.Difference, limit: int | None = MAX_CHANGES) -> Iterator[str]:
    """Format the changed configuration entries like a diff, followed by totals."""
    shown = reply["changes"][:limit]
    for change in shown:
        for number, line in enumerate(_entry_lines(change["key"], change["before"], change["after"])):
            yield f"{line} ({change['device']})" if "device" in change and not number else line
    if more := len(reply["changes"]) - len(shown) + reply["changes_left_out"]:
        yield f"... and {more} more"
    yield (", ".join(f"{count} {what}" for what, count in reply["counts"].items() if count) or "No changes") + "."


def consequences(reply: replies.Change, limit: int | None) -> Iterator[str]:
    """Format the difference, what a file did not change, and the clients that lose their address."""
    yield from difference(reply, limit)
    applied = cast("replies.ConfigApplied", reply)  # which only adds optional keys
    if applied.get("ignored"):
        yield f"Local settings, not shared: {', '.join(applied['ignored'])}"
    if applied.get("kept"):
        yield f"Kept {applied['kept']} subnet(s) or device(s): the file lists none. --prune removes them."
    yield from overrides(reply)
    yield from warnings(reply)
    yield from losses(reply)


def losses(reply: replies.Change) -> Iterator[str]:
    """Format the clients that lose their address, and those that may."""
    if count := reply.get("clients_affected", 0):
        yield "1 client loses its address." if count == 1 else f"{count} clients lose their addresses."
        yield from _leases(reply.get("affected", ()), count)
    if count := reply.get("clients_at_risk", 0):
        yield "1 client may lose its address." if count == 1 else f"{count} clients may lose their addresses."
        yield from _leases(reply["at_risk"], count)


def _leases(named: Sequence[replies.AffectedLease], count: int) -> Iterator[str]:
    for lease in named:
        yield f"  {lease['address']:15}  {lease['client']}"
    if named and count > len(named):
        yield f"  ... and {count - len(named)} more"


def warnings(reply: replies.Change) -> Iterator[str]:
    """Format what a change makes worse for clients, and what of it must wait."""
    return (f"warning: {each}" for each in (*reply.get("warnings", ()), reply.get("warning")) if each)


def log_entry(entry: replies.LoggedChange) -> Iterator[str]:
    """Format one change of the change log: a heading, the difference and an empty line."""
    from .formatting import date_and_time

    command = f" ({entry['command']})" if entry["command"] else ""
    who = f"{entry['by'] or 'unknown user'} on {entry['node']}"
    yield f"Version {entry['version']}, {date_and_time(entry['at'])}, {who}{command}"
    yield from (f"  {line}" for line in difference(entry, None))
    yield ""


def overrides(reply: replies.Change) -> Iterator[str]:
    """Format the subnets, classes and reservations whose clients do not get a global value that was just set."""
    rows = reply.get("overrides", ())
    for row in rows[:_MAX_NAMES]:
        yield f"Clients of {row['where']} still get its own {row['key'].partition('.')[2]}: {row['value']}"
    if len(rows) > _MAX_NAMES:
        yield f"... and {len(rows) - _MAX_NAMES} more"
    if rows:
        yield "A more specific value takes precedence; see: ddhcpctl config show --effective"


def _entry_lines(key: str, before: str | None, after: str | None) -> Iterator[str]:
    from ..settings.value_types import toml

    if key.startswith("deny "):
        yield f"{'+' if after else '-'} {key}"
    elif " " in key and (after or before or "").startswith("{"):
        old, new = (_with_dotted_options(tomllib.loads(f"v = {value or '{}'}")["v"]) for value in (before, after))
        yield f"{' ' if old and new else '+' if new else '-'} {key}"
        for name in old | new:
            for sign, fields in (("-", old), ("+", new)):
                if name in fields and old.get(name) != new.get(name) and fields[name] != key.partition(" ")[2]:
                    yield f"{sign}     {name} = {toml(fields[name])}"
    else:
        yield from (f"{sign} {key} = {value}" for sign, value in (("-", before), ("+", after)) if value is not None)


def _with_dotted_options(table: Object) -> Object:
    found: dict[str, object] = {}
    for name, value in table.items():
        is_table = value and isinstance(value, dict)
        found |= {f"{name}.{option}": each for option, each in value.items()} if is_table else {name: value}
    return found


def confirmations(reply: replies.Change) -> Iterator[str]:
    """Format which nodes have the configuration change. Daemons before version 0.3 do not report this."""
    if "nodes" in reply:
        yield from confirming_nodes(reply["nodes"])
    for key in reply.get("superseded", ())[:MAX_CHANGES]:
        yield f"Lost to a concurrent edit: {key}; see ddhcpctl config status"


def confirming_nodes(found: replies.Confirmations) -> Iterator[str]:
    """Format which nodes have the current shared configuration."""
    confirmed = found["confirmed"]
    unconfirmed = found["unconfirmed"]
    yield f"Confirmed by {len(confirmed)} of {len(confirmed) + len(unconfirmed)} servers: {_names(confirmed)}"
    for why in dict.fromkeys(node["why"] for node in unconfirmed):
        yield f"Not confirmed: {_names([n for n in unconfirmed if n['why'] == why])} ({_REASONS.get(why, why)})"
    nodes = [*confirmed, *unconfirmed]
    for note in list(dict.fromkeys(node["note"] for node in nodes if node["note"]))[:_MAX_NAMES]:
        yield f"On {_names([node for node in nodes if node['note'] == note])}: {note}"


def _names(nodes: Sequence[replies.ConfirmedNode]) -> str:
    names = ", ".join(node["name"] or node["address"] or "this server" for node in nodes[:_MAX_NAMES])
    return names + (f" and {len(nodes) - _MAX_NAMES} more" if len(nodes) > _MAX_NAMES else "")


def summary(config: replies.ConfigState) -> str:
    """Describe the state of the shared configuration (status field ``config``) in one line."""
    from .formatting import date_and_time

    if not config["enabled"]:
        return "local only (opted out)"
    if not config["version"]:
        return "nothing shared"
    when = f" {date_and_time(config['changed_at'])}" if config["changed_at"] else ""
    overridden = f"; {config['overridden']} not in force here" if config["overridden"] else ""
    entries = f"{config['entries']} shared {'entry' if config['entries'] == 1 else 'entries'}"
    return f"{entries}, changed{when} on {config['changed_by']}{overridden}"
