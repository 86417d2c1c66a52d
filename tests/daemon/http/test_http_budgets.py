"""Bodies and responses count towards the daemon's budgets for as long as it holds them."""

import asyncio

import pytest
from starlette.requests import Request
from starlette.responses import Response

from ddhcp.daemon.http.access import CALLER, Access
from ddhcp.daemon.http.budgeting import within_budgets
from ddhcp.daemon.http.watched_files import Watched
from ddhcp.daemon.runtime.budgets import OverBudget

MIB = 1 << 20
ACCESS = Access(Watched(lambda: {"writer": "admin"}))


async def ask(method, *, sent=0, answered=0, token="", stalls=False):
    """Return the status and the bytes of the response. The request has no Content-Length."""
    messages = []

    async def app(scope, receive, send):
        await Request(scope, receive).body()
        await Response(bytes(answered))(scope, receive, send)

    async def receive():
        return {"type": "http.request", "body": b" " * sent}

    async def send(message):
        messages.append(message)
        if stalls:
            await asyncio.Event().wait()

    CALLER.set(ACCESS.caller(f"Bearer {token}"))
    await within_budgets(app)({"type": "http", "method": method, "path": "/any", "headers": []}, receive, send)
    return messages[0]["status"], sum(len(each["body"]) for each in messages[1:])


def beside(stalled, request):
    async def both():
        holder = asyncio.create_task(stalled)
        try:
            return await asyncio.create_task(request)
        finally:
            holder.cancel()

    return asyncio.run(both())


def test_readers_keep_out_only_large_requests_of_other_readers():
    with pytest.raises(OverBudget, match="4 MiB"):
        beside(ask("POST", sent=4 * MIB, stalls=True), ask("POST", sent=MIB))
    assert beside(ask("POST", sent=4 * MIB, stalls=True), ask("POST", sent=100))[0] == 200
    assert beside(ask("POST", sent=4 * MIB, stalls=True), ask("POST", sent=MIB, token="writer"))[0] == 200
    assert asyncio.run(ask("POST", sent=MIB))[0] == 200


@pytest.mark.parametrize(("method", "size", "status"), [("GET", MIB, 503), ("GET", 100, 200), ("PUT", MIB, 200)])
def test_an_unread_response_keeps_out_only_large_lists(method, size, status):
    assert beside(ask("GET", answered=32 * MIB, stalls=True), ask(method, answered=size))[0] == status
    assert asyncio.run(ask("GET", answered=40 * MIB + 1)) == (200, 40 * MIB + 1)
