"""Paging, filtering and caching of long client lists."""

import asyncio
from collections import Counter
from collections.abc import Callable
from ipaddress import IPv4Address
from typing import Any

from ddhcp.core import dotted
from ddhcp.daemon.api.request_queue import RequestQueue
from ddhcp.daemon.http.queries import Queries
from ddhcp.daemon.logs.recent import RecentEvents

FIRST = 0x0A000000
CLIENTS = 3000
PRESENT = [dotted(at) for at in range(FIRST, FIRST + CLIENTS) if at % 3]  # ended leases fill the last pages
MAC = "02:00:00:00:00:01"


class Loop(RequestQueue):
    """A fake event loop with many leases. Requests are delayed while ``waiting`` is a list."""

    def __init__(self) -> None:
        self.rows_returned = 0
        self.requests = 0
        self.waiting: list[Callable[[], None]] | None = None

    def submit(self, arguments: dict[str, object], done: Callable[[Any], None]) -> None:
        if self.waiting is None:
            done(self._answer(**arguments))
        else:
            self.waiting.append(lambda: done(self._answer(**arguments)))

    def process_backlog(self) -> None:
        """Answer the delayed requests, and stop delaying."""
        waiting, self.waiting = self.waiting, None
        for answer in waiting or ():
            answer()

    def _answer(self, *, limit: int, after: str = "10.0.0.0", count: bool = False, **_: object) -> dict[str, Any]:
        self.requests += 1
        first = max(FIRST, int(IPv4Address(after)))
        found = range(first, min(FIRST + CLIENTS, first + limit))
        states = {at: "leased" if at % 3 else "expired" for at in found}
        rows = [] if count else [{"address": dotted(at), "mac": MAC, "state": states[at]} for at in found]
        self.rows_returned += len(rows)
        following = dotted(found.stop) if found.stop < FIRST + CLIENTS else None
        return {"leases": rows, "states": Counter(states.values()), "next": following, "nodes": {"waiting": 0}}


def clients(of: Queries, **changes: Any) -> Any:
    return of.clients(
        **{"skip": 0, "limit": 10, "sort": "address", "descending": False, "search": "", "state": None, "subnet": None}
        | changes
    )


def test_the_first_page_does_not_fetch_all_clients() -> None:
    loop = Loop()
    found = asyncio.run(clients(Queries(loop, RecentEvents()), skip=5))
    assert [row["address"] for row in found["clients"]] == PRESENT[5:15]
    assert found["total"] == CLIENTS
    assert loop.rows_returned < CLIENTS / 5


def test_ended_leases_are_listed_and_counted_apart() -> None:
    for ended, state, total in ((True, "expired", 1000), (False, "leased", 2000)):
        loop = Loop()
        found = asyncio.run(clients(Queries(loop, RecentEvents()), ended=ended))
        assert ({row["state"] for row in found["clients"]}, found["total"]) == ({state}, total)
        assert loop.rows_returned < CLIENTS / 5


def test_a_quick_page_takes_one_request() -> None:
    loop = Loop()
    found = asyncio.run(clients(Queries(loop, RecentEvents()), ended=False, quick=True, limit=100))
    assert (len(found["clients"]), loop.requests) == (100, 1)


def test_a_descending_page_is_sorted_over_all_clients() -> None:
    found = asyncio.run(clients(Queries(Loop(), RecentEvents()), descending=True))
    assert found["clients"][0]["address"] == PRESENT[-1]
    assert found["total"] == CLIENTS


def test_concurrent_identical_requests_share_one_query(monkeypatch: Any) -> None:
    monkeypatch.setattr("ddhcp.daemon.http.queries.CLIENTS_TTL_S", 0.0)

    async def ask_twice() -> list[Any]:
        loop = Loop()
        loop.waiting = []
        queries = Queries(loop, RecentEvents())
        asking = [asyncio.ensure_future(clients(queries, sort="mac")) for _ in range(2)]
        while not loop.waiting and not any(task.done() for task in asking):
            await asyncio.sleep(0)
        loop.process_backlog()
        found = await asyncio.gather(*asking)
        assert loop.rows_returned == CLIENTS + 1
        return found

    first, second = asyncio.run(ask_twice())
    assert first is second


def test_the_subnet_filter_scans_only_that_subnet() -> None:
    loop = Loop()
    found = asyncio.run(clients(Queries(loop, RecentEvents()), subnet="10.0.5.0/24", limit=1000))
    assert [row["address"] for row in found["clients"]] == [f"10.0.5.{n}" for n in range(256)]
    assert found["total"] == 256
    assert loop.rows_returned < CLIENTS / 5
