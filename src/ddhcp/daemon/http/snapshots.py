"""Asking the loop, and asking it once for what many want to know."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from typing import Any

from ...control_protocol.client_search import (
    Ranking,
    about,
    address_of,
    is_called,
    is_in_order,
    matcher,
    only_address,
    with_maker,
    with_whereabouts,
)
from ..api.arguments import RequestError
from ..api.bridge import Bridge, Busy
from ..api.commands import API_VERSION, MAX_CELLS, MAX_PAGE

Object = dict[str, Any]

ANSWER_WITHIN_S = 5.0
WITHIN_S = {"reload": 120.0}  # a configuration of 100,000 reservations takes 15 s
STATUS_FOR_S = 0.5  # how old a status may be; however many ask, the loop computes two a second
MAP_FOR_S = 2.0
CLIENTS_FOR_S = 0.3
MAX_SKIPPED = 65536  # clients before those that are shown
ASKINGS = 3  # of all nodes, until what is known by then has to do: each waits for 1.5 s at most
MAX_MAPS = 16  # windows of the pool kept
MAX_STEPS = 4096  # questions that one map or list may take: all of a /8 needs 256, to search a million leases 1000
ROWS_AT_ONCE = 250  # asked of the loop, which takes some 2 ms for them
MAX_WALKS = 2  # lists that are walked through at a time: of many searches each takes longer, not the daemon
MAX_WAITING = 32  # for their turn; those who asked may be gone by then
SAMPLE_EVERY_S = 10.0
SAMPLES = 360  # an hour


class Unavailable(Exception):
    """The loop did not answer in time."""


class Snapshots:
    """Questions to the loop, from the HTTP thread's event loop."""

    def __init__(self, bridge: Bridge) -> None:
        self._bridge = bridge
        self._kept: dict[tuple[object, ...], tuple[float, asyncio.Future[Object]]] = {}
        self.history: deque[Object] = deque(maxlen=SAMPLES)
        self._walks = asyncio.Semaphore(MAX_WALKS)
        self._walking = 0  # and waiting for it

    async def ask(self, command: str, **arguments: object) -> Object:
        """One answer of the API. Raises ValueError for a refused request, ``Busy``, or
        :class:`Unavailable`."""
        loop = asyncio.get_running_loop()
        future: asyncio.Future[Object] = loop.create_future()

        def settle(answer: object) -> None:
            if future.done():
                return
            if isinstance(answer, Exception):
                future.set_exception(answer)
            else:
                future.set_result(answer)  # type: ignore[arg-type]

        def done(answer: object) -> None:
            if not loop.is_closed():
                loop.call_soon_threadsafe(settle, answer)

        given = {name: value for name, value in arguments.items() if value is not None}
        self._bridge.ask({"command": command, **given}, done)
        try:
            return await asyncio.wait_for(future, WITHIN_S.get(command, ANSWER_WITHIN_S))
        except TimeoutError:
            raise Unavailable("the daemon did not answer in time") from None

    async def _shared(self, key: tuple[object, ...], for_s: float, make: Callable[[], Awaitable[Object]]) -> Object:
        """What ``make`` gives, at most ``for_s`` old; those who ask before it is there wait for the same."""
        now = time.monotonic()
        kept = self._kept.get(key)
        if kept is not None and (not kept[1].done() or (now - kept[0] < for_s and not _failed(kept[1]))):
            return await asyncio.shield(kept[1])
        while len(self._kept) >= MAX_MAPS:
            self._kept.pop(next(iter(self._kept)))
        future = asyncio.ensure_future(make())
        self._kept.pop(key, None)
        self._kept[key] = (now, future)
        return await asyncio.shield(future)

    async def status(self) -> Object:
        """The node's status."""
        return await self._shared(("status",), STATUS_FOR_S, lambda: self.ask("status"))

    async def map(self, first: int | None, count: int | None, cells: int | None) -> Object:
        """Who owns how much of a window of the pool, whole."""
        key = ("map", first, count, cells)
        return await self._shared(key, MAP_FOR_S, lambda: self._map(first, count, cells or MAX_CELLS))

    async def _map(self, first: int | None, count: int | None, cells: int) -> Object:
        whole: Object | None = None
        after: int | None = None
        owners: dict[tuple[str | None, str], Object] = {}
        places: dict[tuple[str | None, str], int] = {}
        found: dict[int, dict[tuple[int, int], int]] = {}
        for _ in range(MAX_STEPS):
            answer = await self.ask("map", first=first, count=count, cells=cells, after=after)
            whole = whole or answer
            slots = []
            for owner in answer["owners"]:
                key = (owner["address"], owner["node_id"])
                owners[key] = owner
                slots.append(places.setdefault(key, len(places)))
            for cell, counts in answer["cells"]:
                into = found.setdefault(cell, {})
                for slot, state, blocks in counts:
                    at = (slots[slot], state)
                    into[at] = into.get(at, 0) + blocks
            after = answer["next"]
            if after is None:
                break
        assert whole is not None
        return whole | {
            "owners": list(owners.values()),
            "cells": [[cell, [[s, state, n] for (s, state), n in at.items()]] for cell, at in sorted(found.items())],
            "next": after,
        }

    async def page(self, command: str, key: str, limit: int, after: object, **arguments: object) -> Object:
        """A full page of a list, unless it ends before, or takes too many questions. Raises ``Busy`` as well."""
        return await self._walk(self._page(command, key, limit, after, **arguments))

    async def _walk(self, walk: Coroutine[object, object, Object]) -> Object:
        """Go through a list when it is its turn."""
        if self._walking >= MAX_WAITING:
            walk.close()
            raise Busy("too many lists are asked for at once; ask again in a moment")
        self._walking += 1
        try:
            async with self._walks:
                return await walk
        finally:
            self._walking -= 1

    async def _page(self, command: str, key: str, limit: int, after: object, **arguments: object) -> Object:
        rows: list[Object] = []
        answer: Object = {}
        for _ in range(MAX_STEPS):
            answer = await self.ask(command, limit=min(ROWS_AT_ONCE, limit - len(rows)), after=after, **arguments)
            rows += answer[key]
            after = answer["next"]
            if after is None or len(rows) >= limit:
                break
        return answer | {key: rows, "next": after}

    async def clients(
        self, skip: int, limit: int, *, sort: str, is_descending: bool, search: str, state: str
    ) -> Object:
        """The clients of all nodes in the order of a column, ``limit`` from number ``skip`` on. Others who ask at the
        same time get the same."""
        key = ("clients", skip, limit, sort, is_descending, search, state)
        return await self._shared(key, CLIENTS_FOR_S, lambda: self._walk(self._clients(*key[1:])))

    async def _clients(self, skip: int, limit: int, sort: str, is_descending: bool, search: str, state: str) -> Object:
        last, is_all = skip + limit, not search and not state
        ranking, matches = Ranking(sort, last, is_descending=is_descending), matcher(search)
        nodes: Object = {}
        uncounted = 0
        async for answer in self._everywhere():
            nodes = answer["nodes"]
            ranking.add(row for row in answer["leases"] if matches(row) and state in ("", row["state"]))
            if is_all and is_in_order(sort, is_descending=is_descending) and ranking.total >= last:
                uncounted = await self._count(answer["next"])
                break
        return {
            "api": API_VERSION, "clients": ranking.rows()[skip:], "total": ranking.total + uncounted, "nodes": nodes,
        }  # fmt: skip

    async def _count(self, after: object) -> int:
        """How many clients there are from an address on."""
        total = 0
        for _ in range(MAX_STEPS):
            if after is None:
                break
            answer = await self.ask("leases", everywhere=True, count=True, limit=MAX_PAGE, after=after)
            total += answer["count"]
            after = answer["next"]
        return total

    async def _everywhere(self) -> AsyncIterator[Object]:
        """Every lease of the swarm, page by page, as the daemon answers."""
        for _ in range(ASKINGS):
            answer = await self.ask("leases", everywhere=True, limit=1)
            if not answer["nodes"]["waiting"]:
                break
        after = None
        for _ in range(MAX_STEPS):
            answer = await self.ask("leases", everywhere=True, limit=ROWS_AT_ONCE, after=after)
            yield answer | {"leases": [with_maker(row) for row in answer["leases"]]}
            after = answer["next"]
            if after is None:
                return

    async def explain(self, subject: str) -> Object:
        """Why an address or a client is served, or is not, and where it is."""
        return await self._walk(self._explain(subject))

    async def _explain(self, subject: str) -> Object:
        try:
            found = await self.ask("explain", subject=subject)
        except ValueError:
            address = await self._address_of(subject)
            if address is None:
                raise
            found = await self.ask("explain", subject=address)
        if (address := only_address(found)) is not None:
            answer = await self.ask("leases", everywhere=True, after=address, limit=1)
            clients = list(filter(about(found), map(with_maker, answer["leases"])))
        else:
            clients = await self._clients_who(about(found))
        return with_whereabouts(found, clients)

    async def _address_of(self, name: str) -> str | None:
        called = await self._clients_who(is_called(name))
        try:
            return address_of(name, called)
        except ValueError as error:
            raise RequestError(str(error)) from None

    async def _clients_who(self, wanted: Callable[[Object], bool]) -> list[Object]:
        return [row async for answer in self._everywhere() for row in answer["leases"] if wanted(row)]

    async def sample(self) -> None:
        """Keep the history of the last hour, for ever."""
        while True:
            # A failure is a gap in the picture; whoever asks directly is told what is wrong.
            with contextlib.suppress(ValueError, KeyError, Busy, Unavailable):
                self.history.append(_sample(await self.status()))
            await asyncio.sleep(SAMPLE_EVERY_S)


def _failed(future: asyncio.Future[Object]) -> bool:
    return future.done() and (future.cancelled() or future.exception() is not None)


def _sample(status: Object) -> Object:
    counters = status["statistics"]
    return {
        "time": round(time.time(), 1),
        "leased": status["leases"]["leased"],
        "free": status["leases"]["free"],
        "ours": status["blocks"]["ours"],
        "taken": status["pool"]["blocks"] - status["blocks"]["free"],
        "peers": status["peers"]["known"],
        "requests": counters.get("dhcp.recv_pkg", 0),
        "answers": counters.get("dhcp.send_pkg", 0),
        "naks": counters.get("dhcp.send_nak", 0),
        "swarm": counters.get("mcast.recv_pkg", 0) + counters.get("direct.recv_pkg", 0),
    }
