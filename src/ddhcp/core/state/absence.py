"""The one event that says "this node may have been absent", and what such events add up to."""

from __future__ import annotations

import enum
import math


class Cause(enum.Enum):
    """Why the other nodes may have carried on without this one."""

    START = "the process has started"
    LINK_UP = "the server link has come up"
    PAUSE = "the process did not run for a while"
    CLOCK_STOP = "the machine was suspended, or its wall clock was stepped"
    UNREGISTERED = "its entries in etcd may have expired"


class Absence:
    """What this node knows about its own absences."""

    def __init__(self) -> None:
        self.clock_stopped_s = 0.0  # the sum of all clock stops; it only grows
        self.clock_resumed_at = -math.inf  # the end of the last one
        self.bypassed_until = -math.inf  # until when peers may claim blocks without asking this node
