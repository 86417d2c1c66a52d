"""Management requests wait in a bounded queue, and leave the event loop to the packets."""

import select
import time

import pytest

from ddhcp.daemon.api.request_queue import MAX_WAITING, Busy, RequestQueue
from ddhcp.system.clock import boot_time
from support.api_host import CONFIG, Host
from support.virtual_swarm import VirtualSwarm


def empty_queue() -> RequestQueue:
    return RequestQueue(Host(VirtualSwarm(1, CONFIG), 0).api)


def test_the_request_queue_rejects_requests_when_full_or_closed() -> None:
    request_queue = empty_queue()
    answers: list[object] = []
    for _ in range(MAX_WAITING):
        request_queue.submit({"command": "events"}, answers.append)
    with pytest.raises(Busy):
        request_queue.submit({"command": "events"}, answers.append)
    request_queue.run(0.0)
    assert 0 < len(answers) < MAX_WAITING
    assert select.select([request_queue.fileno()], [], [], 0)[0]  # the rest runs in later iterations
    request_queue.close()
    assert len(answers) == MAX_WAITING
    assert isinstance(answers[-1], Busy)
    with pytest.raises(Busy):
        request_queue.submit({"command": "events"}, answers.append)


def a_millisecond_of_work() -> None:
    until = time.monotonic() + 0.001
    while time.monotonic() < until:
        pass


def test_requests_are_throttled_while_the_loop_is_busy() -> None:
    request_queue = empty_queue()
    answers: list[object] = []
    for _ in range(3):
        request_queue.call(a_millisecond_of_work, answers.append)
    request_queue.is_loop_idle = False
    request_queue.run(boot_time())
    rested = request_queue.deadline()
    assert rested is not None
    request_queue.run(rested - 0.0001)
    assert len(answers) == 1, "packets have the loop meanwhile"
    request_queue.run(rested)
    assert len(answers) == 2
    request_queue.is_loop_idle = True
    request_queue.run(boot_time())
    assert len(answers) == 3, "nobody else wants it"
    request_queue.close()
