"""Charge a load phase with the work that the servers do for it later."""

import time
from collections.abc import Callable
from dataclasses import replace

from bench.closed_loop import Outcome

STEP_S = 0.02
STEPS_PER_QUERY = 25  # a query costs the servers CPU time
BUSY_SHARE = 0.25  # of a core during one step; more than a heartbeat or a query takes
PATIENCE_S = 60.0


def with_deferred_work(outcome: Outcome, cpu_s: Callable[[], float], backlog: Callable[[], int]) -> Outcome:
    """Wait until the servers have no backlog, and add the time in which they were busy. Raises TimeoutError.

    The idle time does not count, since under a steady load the servers would spend it on further clients.
    """
    busy_s = busy_cpu_s = 0.0
    at, used_s = time.monotonic(), cpu_s()
    give_up_at = at + PATIENCE_S
    is_done = False
    while not is_done:
        if at > give_up_at:
            raise TimeoutError(f"waited {PATIENCE_S:g} s for the partner's copies")
        is_done = not backlog()  # the steps that follow count the work until this reply, and the last writes
        for _ in range(STEPS_PER_QUERY):
            time.sleep(STEP_S)
            step_s = time.monotonic() - at
            step_cpu_s = cpu_s() - used_s
            at += step_s
            used_s += step_cpu_s
            if step_cpu_s > BUSY_SHARE * STEP_S:
                busy_s += step_s
                busy_cpu_s += step_cpu_s
    return replace(outcome, seconds=outcome.seconds + busy_s, server_cpu_s=(outcome.server_cpu_s or 0.0) + busy_cpu_s)
