"""The evaluation's scenarios by name. Each takes a run, and returns named figures.

The suffix "-b5" stands for the flag ``-b 5``: blocks of 32 addresses, instead of the 4 that the mesh guide recommends.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...core.config import DEFAULT_BLOCK_BITS
from . import single_events
from .central import CentralServer
from .lived_in import SHORT, lived_in, routers
from .mesh import MeshWithDisks, Run
from .move import move
from .slow_router import slow_reboot

RECIPE_PREFIX_LEN = 17  # the pool of the mesh guide's recipe

SCENARIOS: dict[str, Callable[[Run], dict[str, float]]] = {
    "lived-in": lived_in,
    "recipe": partial(lived_in, pool_prefix_len=RECIPE_PREFIX_LEN),
    "disks": partial(lived_in, model=MeshWithDisks, pool_prefix_len=RECIPE_PREFIX_LEN),
    "disks-tight": partial(lived_in, model=MeshWithDisks),
    "move": partial(move, pool_prefix_len=RECIPE_PREFIX_LEN),
    "central": partial(lived_in, model=CentralServer, pool_prefix_len=RECIPE_PREFIX_LEN),
    "routers": routers,
    "short": partial(routers, plan=SHORT),
    "classic-returns": single_events.classic_returns,
    "life-cycle": single_events.life_cycle,
    "renewals": single_events.renewals,
    "renewals-b5": partial(single_events.renewals, block_bits=DEFAULT_BLOCK_BITS, pool_prefix_len=16),
    "lease": single_events.lease,
    "lease-b5": partial(single_events.lease, block_bits=DEFAULT_BLOCK_BITS, pool_prefix_len=16),
    "later-lease-b5": partial(single_events.later_lease, block_bits=DEFAULT_BLOCK_BITS, pool_prefix_len=16),
    "reboot": single_events.reboot,
    "slow-reboot": slow_reboot,
    "death": single_events.death,
    "wave": single_events.reboot_wave,
    "island": single_events.island,
    "common-boot": single_events.common_boot,
}
