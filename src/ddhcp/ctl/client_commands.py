"""The subcommands ``ddhcpctl reserve``, ``label``, ``deny``, ``release`` and ``history``, which act on all nodes."""

from __future__ import annotations

import argparse
import contextlib
import sys
from collections.abc import Iterable
from typing import TYPE_CHECKING, TypeVar

from ..console.durations import duration
from ..control_protocol import commands
from ..control_protocol.client_ids import device_of, read_client_id, read_identifier
from ..control_protocol.commands import Command, Reply
from .change_report import confirmations, difference, losses, print_lines, warnings
from .client_lookup import ClientLookup, reserved_device
from .config_commands import change, read_input
from .connection import CtlError
from .daemon_client import Daemon, Object, Printed
from .lease_commands import show, warn_missing

if TYPE_CHECKING:
    from ..control_protocol import replies


_DRY_RUN = "Dry run: nothing was changed."

Past = TypeVar("Past", "replies.Past", "replies.Past6")


def _say(options: argparse.Namespace, reply: Printed, *lines: str) -> Printed:
    if not options.json:
        print_lines(*((f"Without --dry-run: {lines[0]}", _DRY_RUN) if options.dry_run else lines))
    return reply


def _report(options: argparse.Namespace, reply: replies.Change, *lines: str) -> Printed:
    if options.json:
        return reply
    if options.dry_run and reply.get("changes"):
        print_lines(*difference(reply, None), *losses(reply), _DRY_RUN)
    else:
        _say(options, reply, *lines, *losses(reply), *confirmations(reply))
    print_lines(*warnings(reply))
    return reply


def _ask(daemon: Daemon, options: argparse.Namespace, command: Command[Reply], /, **arguments: object) -> Reply:
    return daemon.ask(command, dry_run=options.dry_run or None, **arguments)


def _settings(options: argparse.Namespace) -> Object:
    """Return the arguments of ``reserve-host`` that the flags give besides an address."""
    given = {name: getattr(options, name) for name in ("name", "label", "boot_file", "next_server", "server_name")}
    if options.classes is not None:
        given["classes"] = [name.strip() for each in options.classes for name in each.split(",") if name.strip()]
    if not all("=" in each for each in options.option):
        raise CtlError("write --option NAME=VALUE, for example --option dns-servers=10.0.0.53")
    changed = dict.fromkeys(options.unset_option) | dict(each.split("=", 1) for each in options.option)
    return {name: value for name, value in (given | {"set_options": changed or None}).items() if value is not None}


def reserve(daemon: Daemon, options: argparse.Namespace) -> Printed:
    """List, import, add or remove reservations, or exclude an address from allocation."""
    has_details = options.address is not None or options.subnet is not None or bool(_settings(options))
    if options.no_address and (options.address is not None or not options.name):
        raise CtlError("--no-address takes a name and no address: ddhcpctl reserve CLIENT --name NAME --no-address")
    if options.dry_run and options.file is None and options.subject is None:
        raise CtlError("--dry-run needs a client, or --import FILE")
    if options.subject is None:
        if has_details or options.remove:
            raise CtlError("which address or device? for example: ddhcpctl reserve 02:00:00:00:00:01 10.0.0.9")
        return _list(daemon, options) if options.file is None else _import(daemon, options)
    if options.file is not None or options.csv:
        raise CtlError("--import and --csv handle the whole list; leave out the client")
    client = ClientLookup(daemon, options.subject)
    if options.remove:
        return _unreserve(daemon, options, client)
    if (address := client.address or client.address6) and not has_details:
        reply = _ask(daemon, options, commands.RESERVE, address=address)
        hint = f"To reserve it for its current client instead: ddhcpctl reserve {address} {address}"
        return _say(options, reply, f"{address} is held back on this server until it restarts", hint)
    return _reserve_host(daemon, options, client)


def _reserve_host(daemon: Daemon, options: argparse.Namespace, client: ClientLookup) -> Printed:
    macs = client.device()
    mac = macs[0]
    address = options.address or client.address or client.address6
    settings = _settings(options)
    # With such settings and no address, keep the reserved address, and do not reserve the device's dynamic one.
    has_settings = bool(settings.keys() - {"name", "label"}) or options.subnet is not None
    if options.no_address:
        address = None
    elif address is None and not has_settings:
        address, mac = _present_ipv4(client, macs)
    if address is None and not (options.name or has_settings):
        address = _present_ipv6(client)
    if address is None and not (options.name or has_settings or client.reservations):
        raise CtlError(f"{mac} has no address now; give one: ddhcpctl reserve {mac} {_free_for(daemon, mac)}")
    reply = _ask(
        daemon,
        options,
        commands.RESERVE_HOST,
        mac=mac,
        address=address,
        subnet=options.subnet,
        device_name=client.name,
        affected=True,
        limit=_listed(options),
        **settings,
    )
    what = " and ".join(filter(None, (address, options.name and f"the name {options.name}")))
    lines = [f"Reserved {what} for {mac}."] if what else []
    lines += difference(reply) if has_settings or not what else ()
    if lease := reply.get("blocked_by"):
        holder = f"{lease['hostname']} ({lease['mac']})" if lease["hostname"] else lease["mac"]
        lines.append(f"{address} is still leased to {holder} for up to {duration(lease['expires_in_s'])}.")
        if "warning" not in reply:  # a warning already names the commands that help
            lines.append(f"If that client is gone, free it now: ddhcpctl release {address}")
    return _report(options, reply, *lines)


def _free_for(daemon: Daemon, device: str) -> str:
    """Return a free address of the subnet in which a device was refused, or else an example."""
    with contextlib.suppress(CtlError):  # versions before 0.7 lack the command
        for row in daemon.ask(commands.REFUSED, about=device).get("refused", ()):
            if "free_address" in row:
                return row["free_address"]
    return "10.0.0.9"


def _present_ipv4(client: ClientLookup, macs: tuple[str, ...]) -> tuple[str | None, str]:
    """Return the address that is reserved for a device, else the one that it leases, with the MAC address to use."""
    mac = macs[0]
    reserved = [(row["address"], mac) for row in client.reservations if row["address"]]
    means_ipv6 = client.duid and client.leases6
    active = [] if reserved or means_ipv6 else client.active_leases(macs)
    leases = [(row["address"], row["mac"] if row["mac"] in macs else mac) for row in active]
    return next(iter(reserved or leases), (None, mac))


def _present_ipv6(client: ClientLookup) -> str | None:
    """Return a device's leased IPv6 address, else its delegated prefix."""
    leased = [row["address"] for row in client.leases6 if row["state"] == "leased"]
    return min(leased, key=lambda each: "/" in each, default=None)


def _listed(options: argparse.Namespace) -> int | None:
    """Return how many reservations the reply to a change should list: only ``--json`` prints them."""
    return None if options.json else 0


def _unreserve(daemon: Daemon, options: argparse.Namespace, client: ClientLookup) -> Printed:
    address = client.address or client.address6
    if address and (not client.reservations or address in _held(daemon)):
        held = _ask(daemon, options, commands.UNRESERVE, address=address)
        return _say(options, held, f"{address} may be leased again")
    if key := _entry_without_device(daemon, client):
        reply = _ask(daemon, options, commands.SET_ENTRY, form="reservation", key=key, remove=True)
        return _report(options, reply, f"Removed the reservation of {options.subject}.")
    mac = client.device(prefer_reservation=True)[0]
    reply = _ask(
        daemon,
        options,
        commands.UNRESERVE_HOST,
        mac=mac,
        address=address,
        subnet=options.subnet,
        affected=True,
        limit=_listed(options),
    )
    return _report(options, reply, f"Removed the reservation of {client.address6 or mac}.")


def _held(daemon: Daemon) -> list[str]:
    found = daemon.ask(commands.RESERVATIONS)
    return [*found["held"], *found.get("held6", ())]


def _entry_without_device(daemon: Daemon, client: ClientLookup) -> str | None:
    """Return the key of the client's shared reservation, if that matches by host name or switch port."""
    hosts = client.reservations or [
        host
        for lease in client.active_leases(client.known_device())
        if lease.get("reserved")
        for host in daemon.reservations(lease["address"])["hosts"]
    ]
    if len(hosts) != 1 or reserved_device(hosts[0]):
        return None
    entries = daemon.ask(commands.CONFIG_ENTRIES, form="reservation", about=hosts[0]["address"] or hosts[0]["name"])[
        "entries"
    ]
    return entries[0]["key"] if len(entries) == 1 else None


def _list(daemon: Daemon, options: argparse.Namespace) -> Printed:
    from . import spreadsheet, views

    reply = daemon.reservations()
    if options.csv and not options.json:
        families = [4] * (options.ipv4 or not options.ipv6) + [6] * options.ipv6
        for omitted in spreadsheet.write_reservations(sys.stdout, reply["hosts"], families):
            hint = "; -4 -6 exports both families" if "IPv6" in omitted else ""
            print(f"ddhcpctl: left out {omitted}{hint}", file=sys.stderr)
    else:
        show(options, lambda: views.reservations(reply))
    return reply


def _import(daemon: Daemon, options: argparse.Namespace) -> Printed:
    from .spreadsheet import read_reservations

    sheet = read_reservations(read_input(options.file), options.file)
    reply = change(daemon, options, commands.IMPORT_HOSTS, hosts=sheet.hosts, affected=True)
    if sheet.ignored_columns and not options.json:
        print_lines(f"Columns left out: {', '.join(sheet.ignored_columns)}. See: ddhcpctl reserve --help")
    if sheet.ignored_rows and not options.json:
        print_lines(f"Rows left out, as comments or without a current device: {', '.join(sheet.ignored_rows)}.")
    return {**reply, "ignored_columns": sheet.ignored_columns, "ignored_rows": sheet.ignored_rows}


def label(daemon: Daemon, options: argparse.Namespace) -> Printed:
    """Set or remove the label of a device."""
    client = ClientLookup(daemon, options.subject)
    device = client.device()[0]
    if read_identifier(device) and not daemon.reservations(device)["hosts"]:
        device = next(map(device_of, client.leases_of(device)), device)  # the table of labels is by MAC address
    subnets = [row["subnets"][0] for row in client.reservations if row.get("subnets")]
    answers = [
        _ask(
            daemon, options, commands.RESERVE_HOST, mac=device, label=options.text, subnet=each, limit=_listed(options)
        )
        for each in (subnets if subnets[1:] else (None,))
    ]
    outcome = f"is labelled {options.text}" if options.text else "has no label"
    return _report(options, answers[-1], f"{device} {outcome}.")


def deny(daemon: Daemon, options: argparse.Namespace) -> Printed:
    """Show the deny list of MAC addresses, or add or remove a client."""
    if options.subject is None:
        if options.remove:
            raise CtlError("which device? for example: ddhcpctl deny --remove 02:00:00:00:00:01")
        found = daemon.reservations()
        rows = found["denied"]
        lines = [
            "  ".join(filter(None, (row["mac"], row.get("name"), "" if row["shared"] else "(this server's file)")))
            for row in rows
        ]
        lines += [device for host in found["hosts"] if host["deny"] for device in reserved_device(host)]
        return _say(options, {"denied": rows}, *(lines or ["No device is denied."]))
    client = ClientLookup(daemon, options.subject)
    macs = client.hardware()
    if options.remove and read_identifier(named := client.device()[0]):
        # The device may have shared its MAC address when it was denied.
        macs = (named,) if any(host["deny"] for host in daemon.reservations(named)["hosts"]) else macs
    command = commands.ALLOW if options.remove else commands.DENY
    answers = [_ask(daemon, options, command, mac=mac, device_name=client.name, affected=True) for mac in macs]
    outcome = "is served again" if options.remove else "is denied: it gets no new lease and cannot renew"
    return _report(options, answers[-1], *(f"{mac} {outcome}." for mac in macs))


def release(daemon: Daemon, options: argparse.Namespace) -> Printed:
    """End a lease on whichever node holds it."""
    client = ClientLookup(daemon, options.subject)
    leases = _leases_to_release(client)
    if not leases:
        raise CtlError(f"{options.subject!r} has no active lease on any reachable server")
    if len(leases) > 1:
        raise CtlError(f"{options.subject!r} has several leases; give one of {', '.join(sorted(leases))}")
    ((address, holder),) = leases.items()
    reply = _ask(daemon, options, commands.RELEASE, address=address, **holder)
    has_mac = (reply["mac"] or "").strip("0:")
    who = reply["mac"] if has_mac else reply.get("duid") or "its client"
    _say(options, reply, f"{reply['released']} of {who} is released, and free once the servers agree")
    if "warning" in reply and not options.json:
        print_lines(f"warning: {reply['warning']}")
    return reply


def _leases_to_release(client: ClientLookup) -> dict[str, Object]:
    """Return the client's active leases, each with the arguments that name its holder.

    For a MAC address or name, the IPv4 leases are preferred, as scripts written before DHCPv6 expect.
    """
    if address := client.address or client.address6:
        return {address: {}}
    active6 = {row["address"]: {"duid": row["duid"]} for row in client.leases6 if row["state"] == "leased"}
    if client.duid and active6:
        return active6
    active = client.active_leases(client.known_device() if active6 else client.device())
    return {row["address"]: {"mac": row["mac"], "client_id": row.get("client_id")} for row in active} or active6


def history(daemon: Daemon, options: argparse.Namespace) -> Printed:
    """Show the past leases of an IP address or client."""
    from . import views

    client = ClientLookup(daemon, options.subject)
    at, until = options.at or (None, None)

    def ask(subject: str) -> replies.History:
        return daemon.ask(commands.HISTORY, subject=subject, at=at, until=until)

    def of_device(name: str) -> list[replies.History]:
        if read_identifier(name) is None:
            return [ask(name)]
        # The history has no client identifiers, so the device's last leases stand for it.
        found = [_of_holder(ask(lease["address"]), lease) for lease in client.leases_of(name)]
        return found if read_client_id(name) else [ask(name), *found]

    exact = client.address or client.address6
    device = () if exact else client.known_device()
    if device and not client.duid:
        device = client.hardware()
    answers = [ask(exact)] if exact else [reply for name in device for reply in of_device(name)]
    if client.identifier and not answers:
        raise CtlError(f"no lease has the identifier {options.subject!r}; give the device's name or address")
    if not (exact or client.mac or client.identifier):
        with contextlib.suppress(*(CtlError,) if answers else ()):  # version 0.3 takes no name
            answers.append(ask(options.subject))
    rows = _periods(row for each in answers for row in each["history"])
    rows6 = _periods(row for each in answers for row in each.get("history6", ()))
    show(options, lambda: views.history(rows, rows6))
    if answers[0].get("kept_s") == 0:
        print(
            "ddhcpctl: this server keeps no history; turn it on with: ddhcpctl config set history=30d", file=sys.stderr
        )
    silent = answers[0].get("silent", ())
    warn_missing({"missing": [{"name": name, "address": None, "why": "silent"} for name in silent]})
    return {**answers[0], "history": rows, "history6": rows6}


def _of_holder(reply: replies.History, lease: replies.Lease) -> replies.History:
    rows = [x for x in reply["history"] if x["mac"] == lease["mac"] and x.get("hostname") in (None, lease["hostname"])]
    return {**reply, "history": rows}


def _periods(rows: Iterable[Past]) -> list[Past]:
    unique = {(x["address"], x["mac"], x["began_at"], x["ended_at"]): x for x in rows}
    return sorted(unique.values(), key=lambda row: -row["began_at"])
