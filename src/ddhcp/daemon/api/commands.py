"""What a running daemon can be asked, and told, by its operator: one place for the control socket and HTTP.

A request is an object with a "command" and its arguments, an answer an object whose "api" is :data:`API_VERSION`. Keys
are only ever added within a version. Every answer takes bounded time: lists come in pages (see
:mod:`ddhcp.core.inspection`), and a page with a "next" is not the last, even when it is short or empty.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import cached_property
from ipaddress import AddressValueError, IPv4Address
from typing import Protocol

from ... import __version__, build
from ...clock import boot_time
from ...control_protocol.answers import STATE_NAMES
from ...control_protocol.protocol import MAX_OPTION_CODE, MAX_OPTION_LEN, MIN_OPTION_CODE
from ...core import Node, Pool, dotted
from ...core import events as e
from ...core.policy import OWN_OPTIONS
from ...core.state.blocks import BlockState
from ...core.state.lease import LeaseState
from ...core.views import PeerView
from ...dhcp.constants import CHADDR_SIZE, OPT_LEASE_TIME, OPT_SERVER_ID
from ..cluster.dispatcher import ClusterDispatcher
from ..host_names import HostNames
from ..logs.recent import RecentEvents
from ..runtime.deferred import Deferred
from ..shared_config.manager import ConfigManager
from .arguments import MAX_NUMBER, MAX_SEARCH, Answer, Arguments, RequestError, address_in, number, switch, text
from .client_commands import ClientCommands
from .client_list import ClientList
from .config_commands import ConfigCommands
from .explain import explain_address, explain_client
from .health import FAILING, Facts, level_of, problems
from .lease_list import LeaseList
from .redundancy import declare_peer_down, redundancy_problems, redundancy_status, unanswered_problems
from .reservation_list import MAX_SHOWN, ReservationList
from .rows import (
    address_text,
    block_row,
    parse_mac,
    peer_row,
    reservation_row,
)
from .subnets import subnet_problems, subnet_rows

API_VERSION = 1
DEFAULT_PAGE = 200
MAX_PAGE = 1000  # rows in one answer: some 200 kB of JSON, encoded in about 5 ms
MAX_CELLS = 4096  # of one map

LEASE_STATES = tuple(state.value for state in LeaseState)


_OWN_NUMBERS = {OPT_LEASE_TIME: "lease time", OPT_SERVER_ID: "server identifier"}  # options the server reads itself


def check_option(code: int, value: bytes) -> None:
    """Raise :class:`RequestError` for a value that cannot be what the server has to make of it, and for an option that
    it makes itself."""
    if code in OWN_OPTIONS and code not in _OWN_NUMBERS:
        raise RequestError(f"option {code} is set by the server itself; leave it out")
    if code in _OWN_NUMBERS and (len(value) != 4 or not any(value)):
        raise RequestError(f"option {code} ({_OWN_NUMBERS[code]}) must be a nonzero value of 4 bytes")


class Host(Protocol):
    """What the API needs of the daemon around the node."""

    shared_config: ConfigManager

    def feed_event(self, event: e.Event) -> None:
        """Have the node handle an event and perform the effects."""

    def history(self, arguments: Arguments) -> Deferred[Answer]:
        """Who had an address, or which ones a device had."""

    def statistics(self) -> dict[str, int]:
        """All counters and gauges."""

    def facts(self) -> Facts:
        """Links and store."""

    def drain(self) -> None:
        """Hand all blocks over, then stop."""

    def reload(self) -> Answer | Deferred[Answer]:
        """Read the configuration anew. Raises ValueError with one line, or ends in it, if that cannot be done."""


class Api:
    """Answers requests about one node. All methods belong to the loop's thread. ``clock``: the node's."""

    def __init__(self, node: Node, host: Host, recent: RecentEvents, clock: Callable[[], float] = boot_time) -> None:
        self._node = node
        self._host = host
        self._recent = recent
        self._clock = clock
        self._option_source: Callable[[int], str] = lambda code: ""  # the flag, or file and line, that sets an option
        self._set_here: set[int] = set()  # options that were set by a request
        self._started_at = time.time()
        self._commands: dict[str, Callable[[Arguments], Answer | Deferred[Answer]]] = {
            "status": self._status,
            "statistics": self._statistics,
            "blocks": self._blocks,
            "map": self._map,
            "leases": self._leases,
            "peers": self._peers,
            "subnets": lambda arguments: {"subnets": subnet_rows(self._node, self._clock())},
            "events": self._events,
            "explain": self._explain,
            "history": lambda arguments: self._host.history(arguments),
            "options": self._options,
            "set-option": self._set_option,
            "remove-option": self._remove_option,
            "reservations": self._reservations,
            "reserve": self._reserve,
            "unreserve": self._unreserve,
            "reserve-host": lambda arguments: self._client_commands.reserve(arguments),
            "unreserve-host": lambda arguments: self._client_commands.unreserve(arguments),
            "import-hosts": lambda arguments: self._client_commands.import_hosts(arguments),
            "deny": lambda arguments: self._client_commands.deny(arguments),
            "allow": lambda arguments: self._client_commands.allow(arguments),
            "release": lambda arguments: self._client_commands.release(arguments),
            "config-status": lambda arguments: self._config.details(arguments),
            "config-show": lambda arguments: self._config.show(arguments),
            "config-apply": lambda arguments: self._config.apply(arguments),
            "config-set": lambda arguments: self._config.set_values(arguments),
            "config-rollback": lambda arguments: self._config.rollback(arguments),
            "config-resolve": lambda arguments: self._config.resolve(arguments),
            "subnet-settings": lambda arguments: self._config.subnet_settings(arguments),
            "set-subnet": lambda arguments: self._config.set_subnet(arguments),
            "peer-down": lambda arguments: declare_peer_down(node, host.feed_event, arguments, clock()),
            "drain": self._drain,
            "reload": self._reload,
        }

    @property
    def _pool(self) -> Pool:
        return self._node.subnets.pool

    @cached_property
    def _leases_of_node(self) -> LeaseList:
        return LeaseList(self._node, self._pool, self._clock)

    @cached_property
    def exchange(self) -> ClusterDispatcher:
        """What other nodes' daemons are told and asked."""
        return ClusterDispatcher(self._node, self._host.feed_event, self.host_names, self._host.shared_config)

    @cached_property
    def clients(self) -> ClientList:
        """The clients of all nodes."""
        return ClientList(self._node, self._pool, self._leases_of_node, self.exchange)

    @cached_property
    def _hosts(self) -> ReservationList:
        return ReservationList(self._node, self._host.shared_config, self._recent)

    @cached_property
    def _config(self) -> ConfigCommands:
        return ConfigCommands(self._node, self._host.shared_config, self.exchange.confirmations, self._clock)

    @cached_property
    def _client_commands(self) -> ClientCommands:
        return ClientCommands(self._node, self._config, self.exchange, self._hosts, self._clock)

    def host_names(self) -> HostNames:
        """What hosts are called, by the configuration in force."""
        return self._leases_of_node.names()

    @property
    def commands(self) -> tuple[str, ...]:
        """The names of all commands."""
        return tuple(self._commands)

    def answer(self, arguments: Arguments) -> Answer | Deferred[Answer]:
        """Answer one request. Raises :class:`RequestError`, or ValueError for one that the daemon refuses."""
        handler = self._commands.get(str(arguments.get("command")))
        if handler is None:
            raise RequestError(f"unknown command in the request; this daemon knows: {', '.join(self._commands)}")
        answer = handler(arguments)
        return answer.made(_with_version).unwrapped() if isinstance(answer, Deferred) else _with_version(answer)

    # --- questions ------------------------------------------------------------------------------

    def _status(self, arguments: Arguments) -> Answer:
        node, inspect, facts, pool, now = self._node, self._node.inspect, self._host.facts(), self._pool, self._clock()
        view, totals, peers = node.view(), inspect.totals(), inspect.peers(now)
        registry, others = inspect.registry(now), inspect.other_swarms(now)
        wrong = problems(view, inspect.address, totals, peers, facts, self._recent, others, registry)
        usage = node.subnets.usage(now)
        wrong += self._config.problems() + subnet_problems(node, usage, now)
        wrong.sort(key=lambda problem: problem.level != FAILING)
        redundancy = inspect.redundancy(now)
        wrong += [*unanswered_problems(node, now), *redundancy_problems(redundancy)]
        wait = inspect.wait(now)
        margin_s = inspect.promise_margin_s(now)
        return {
            "version": __version__,
            "build": build(),
            "instance": self._recent.instance,
            "started_at": round(self._started_at, 3),
            "uptime_s": int(facts.uptime_s),
            "node_id": view.node_id.hex(),
            "address": address_text(inspect.address),
            "name": inspect.name_of(inspect.address) or None,
            "health": level_of(wrong),
            "problems": [problem.as_json() for problem in wrong],
            "learning": totals.is_learning,
            "waits": None if wait is None else {"reason": wait.reason, "seconds": round(wait.seconds, 1)},
            "stopping": totals.is_stopping,
            "server_interface": facts.server_interface,
            "server_link": "up" if facts.server_link_up else "down",
            "client_interfaces": list(facts.client_interfaces),
            "clients_missing": list(facts.clients_missing),
            "store": facts.store,
            "store_error": facts.store_error,
            "pool": {
                "network": str(pool),
                "addresses": pool.address_count,
                "block_size": pool.block_size,
                "blocks": pool.block_count,
            },
            "blocks": dict(zip(STATE_NAMES, totals.blocks, strict=True)),
            "leases": {
                "leased": totals.leases_leased,
                "offered": totals.leases_offered,
                "free": node.subnets.free_here(),
                "remembered": totals.bindings,
                "waiting": totals.clients_waiting,
            },
            "addresses": {
                "subnets": len(usage),
                "size": sum(each.size for each in usage),
                "used": sum(each.used for each in usage),
                "free": sum(each.free for each in usage),
            },
            "peers": _peer_counts(peers),
            "redundancy": redundancy_status(redundancy),
            "registry": registry
            and {
                "is_away": bool(registry.problem),
                "away_s": int(registry.away_s),
                "left_s": int(registry.left_s),
                "nodes": registry.nodes,
            },
            "promise_margin_s": None if margin_s is None else round(margin_s, 1),
            "times": {
                "tentative_timeout_s": view.tentative_timeout_s,
                "block_timeout_s": view.block_timeout_s,
                "lease_time_s": node.lease_time_s,
            },
            "spare_leases": view.spare_leases,
            "replicas": node.config.replicas,
            "claiming": {
                "prefers": "availability" if inspect.prefers_availability else "safety",
                "only_own_share": inspect.is_cautious(now),
                "orphans": totals.orphans,
                "held": totals.held,
            },
            **self._config.status(),
            "latest_event": self._recent.latest,
            "statistics": self._host.statistics(),
        }

    def _statistics(self, arguments: Arguments) -> Answer:
        return {"statistics": self._host.statistics()}

    def _blocks(self, arguments: Arguments) -> Answer:
        first = number(arguments, "after", 0, self._pool.index_limit)
        limit = number(arguments, "limit", DEFAULT_PAGE, MAX_PAGE, least=1)
        views, following = self._node.inspect.blocks(first, limit, self._clock())
        return {"blocks": [block_row(view, self._pool) for view in views], "next": following}

    def _map(self, arguments: Arguments) -> Answer:
        """Who owns how much of a window of the pool, cell by cell; ``first`` and ``count`` are blocks."""
        pool = self._pool
        first = number(arguments, "first", 0, pool.blocks_in(pool.spans)[-1][-1])
        # A window ends with the run of adjacent blocks that it begins in.
        count = next(extent.stop for extent in pool.blocks_in(pool.spans) if first < extent.stop)
        end = min(count, first + number(arguments, "count", count, max(count, pool.block_count), least=1))
        cells = number(arguments, "cells", MAX_CELLS, MAX_CELLS, least=1)
        cell_size = max(1, -(-(end - first) // cells))
        cell_size = 1 << (cell_size - 1).bit_length()
        first -= first % cell_size
        start = number(arguments, "after", first, count)
        inspect = self._node.inspect
        census = inspect.census(max(first, start), end, cell_size)
        me = inspect.address
        owners = sorted(census.node_ids)
        slots = {owner: slot for slot, owner in enumerate(owners)}
        return {
            "first": first,
            "end": end,
            "cell_size": cell_size,
            "owners": [
                {
                    "address": address_text(owner),
                    "name": inspect.name_of(owner) or None,
                    "node_id": census.node_ids[owner].hex(),
                    "self": owner == me,
                }
                for owner in owners
            ],
            # cell number within the window, then (owner's place in "owners", state, blocks) for each owner in it
            "cells": [
                [cell - first // cell_size, [[slots[owner], state, n] for (owner, state), n in counts.items()]]
                for cell, counts in sorted(census.cells.items())
            ],
            "next": census.next_index,
        }

    def _leases(self, arguments: Arguments) -> Answer | Deferred[Answer]:
        """Leases of this node, or of all: then to ask for the first page has the others asked."""
        first = address_in(arguments, "after") if arguments.get("after") is not None else 0
        limit = number(arguments, "limit", DEFAULT_PAGE, MAX_PAGE, least=1)
        if switch(arguments, "everywhere"):
            if any(arguments.get(name) for name in ("search", "state", "copies")):
                raise RequestError('"everywhere" returns all leases and takes no filter')
            clients, now, is_count = self.clients, self._clock(), switch(arguments, "count")
            if first:
                return clients.page(first, limit, now, is_count=is_count)
            return clients.first_page(limit, now, is_count=is_count)
        search = text(arguments, "search", MAX_SEARCH)
        state = text(arguments, "state", MAX_SEARCH)
        if state and state not in LEASE_STATES:
            raise RequestError(f'"state" must be one of {", ".join(LEASE_STATES)}')
        copies = switch(arguments, "copies")
        rows, following = self._leases_of_node.page(first, limit, search=search, state=state, copies=copies)
        return {"leases": rows, "next": dotted(following) if following is not None else None}

    def _peers(self, arguments: Arguments) -> Answer:
        limit = number(arguments, "limit", MAX_PAGE, MAX_PAGE, least=1)
        now, is_silent = self._clock(), self.exchange.survey.is_silent
        peers = self._node.inspect.peers(now)
        rows = [peer_row(peer) for peer in reversed(peers[-limit:])]
        for row, peer in zip(rows, reversed(peers[-limit:]), strict=True):
            if peer.state == "up" and is_silent(peer.address, now - peer.heard_ago_s):
                row["state"] = "silent"
        return {"peers": rows, "left_out": len(peers) - len(rows)}

    def _events(self, arguments: Arguments) -> Answer:
        limit = number(arguments, "limit", DEFAULT_PAGE, MAX_PAGE, least=1)
        if arguments.get("after") is None:
            found, missed = self._recent.last(limit), 0
        else:
            found, missed = self._recent.after(number(arguments, "after", 0, MAX_NUMBER), limit)
        return {
            "instance": self._recent.instance,
            "events": [event.as_json() for event in found],
            "missed": missed,
            "latest": self._recent.latest,
        }

    def _explain(self, arguments: Arguments) -> Answer:
        subject = text(arguments, "subject", MAX_SEARCH)
        now = self._clock()
        chaddr = parse_mac(subject) or self._reserved_device(subject)
        if chaddr is not None:
            explained = explain_client(self._node, self._pool, chaddr, now, self._leases_of_node.row)
            return explained | {"because": explained["because"] + self._hosts.explain(chaddr, now)}
        try:
            address = int(IPv4Address(subject))
        except AddressValueError:
            raise RequestError(
                f"{subject!r} is neither an IPv4 address (10.0.0.5) nor a hardware address (02:00:00:00:00:01)"
            ) from None
        return explain_address(self._node, self._pool, address, now, self._leases_of_node.row)

    def _reserved_device(self, name: str) -> bytes | None:
        """The device that has a reservation under a name; of several the one that has a lease here."""
        wanted = name.strip().lower()
        hosts = (host for host in self._node.reservations() if host.name.lower() == wanted)
        devices = [mac.ljust(CHADDR_SIZE, b"\0") for host in hosts for mac in host.hardware_addresses]
        return next((each for each in devices if self._node.inspect.lease_of(each)), devices[0] if devices else None)

    def _options(self, arguments: Arguments) -> Answer:
        options = self._node.options()
        return {
            "lease_time_s": self._node.lease_time_s,
            "options": [{"code": code, "value": value.hex()} for code, value in sorted(options.items())],
            "networks": [
                {
                    "interface": each.interface,
                    "network": each.network,
                    "options": [
                        {"code": code, "value": option.value.hex(), "from": option.because or self._source(code)}
                        for code, option in sorted(each.options.items())
                    ],
                }
                for each in self._node.client_networks()
            ],
        }

    def _source(self, code: int) -> str:
        return "set while running" if code in self._set_here else self._option_source(code) or "configured"

    def options_read(self, option_source: Callable[[int], str]) -> None:
        """The configuration was read: from now on it says where options come from."""
        self._option_source = option_source
        self._set_here.clear()

    def _reservations(self, arguments: Arguments) -> Answer:
        """A page of each list."""
        hosts, skip = self._node.reservations(), number(arguments, "skip", 0, MAX_NUMBER)
        end = skip + MAX_PAGE
        shared, denied = self._hosts.rows(skip), self._hosts.denied(skip)
        return {
            "hosts": [reservation_row(host) for host in hosts[skip:end]],
            "left_out": max(0, len(hosts) - end),
            "held": [dotted(address) for address in self._node.held()],
            "shared": shared,
            "denied": denied,
            "next": end if len(hosts) > end or MAX_SHOWN in (len(shared), len(denied)) else None,
        }

    # --- actions --------------------------------------------------------------------------------

    def _set_option(self, arguments: Arguments) -> Answer:
        code = number(arguments, "code", None, MAX_OPTION_CODE, least=MIN_OPTION_CODE)
        try:
            value = bytes.fromhex(text(arguments, "value", 2 * MAX_OPTION_LEN))
        except ValueError:
            raise RequestError('"value" must be an even number of hexadecimal digits, 510 at most') from None
        check_option(code, value)
        self._host.feed_event(e.SetOption(code, value))
        self._set_here.add(code)
        return self._options(arguments)

    def _remove_option(self, arguments: Arguments) -> Answer:
        code = number(arguments, "code", None, MAX_OPTION_CODE, least=MIN_OPTION_CODE)
        self._host.feed_event(e.RemoveOption(code))
        self._set_here.add(code)
        return self._options(arguments)

    def _reserve(self, arguments: Arguments) -> Answer:
        address = address_in(arguments, "address")
        if address not in self._pool:
            raise RequestError(f"{dotted(address)} is not in the pool {self._pool}")
        self._host.feed_event(e.HoldAddress(address))
        if address not in self._node.held():
            raise RequestError(
                f"{dotted(address)} cannot be held: it is never handed out anyway, or too many are held", "conflict"
            )
        return {"held": [dotted(held) for held in self._node.held()]}

    def _unreserve(self, arguments: Arguments) -> Answer:
        address = address_in(arguments, "address")
        if address not in self._node.held():
            raise RequestError(f"{dotted(address)} is not held", "not-found")
        self._host.feed_event(e.HoldAddress(address, held=False))
        return {"held": [dotted(held) for held in self._node.held()]}

    def _drain(self, arguments: Arguments) -> Answer:
        ours = self._node.inspect.totals().blocks[BlockState.OURS]
        takers = sum(peer.is_ours is True for peer in self._node.inspect.peers(self._clock()))
        self._host.drain()
        return {"draining": True, "blocks": ours, "takers": takers}

    def _reload(self, arguments: Arguments) -> Answer | Deferred[Answer]:
        return self._host.reload()


def _with_version(answer: Answer) -> Answer:
    return {"api": API_VERSION} | answer


def _peer_counts(peers: list[PeerView]) -> dict[str, int]:
    return {
        "known": len(peers),
        "ddhcp": sum(peer.is_ours is True for peer in peers),
        "classic": sum(peer.is_ours is False for peer in peers),
    }
