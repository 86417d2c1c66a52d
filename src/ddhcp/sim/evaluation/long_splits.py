"""A small mesh that stays split for a night or a weekend, while devices come, go and change sides."""

from dataclasses import replace

from .lived_in import FULL, LivedIn, service_figures
from .mesh import Mesh, Run

NODES = 5
ISLAND = 2
CROWDING = 4  # its nodes have so many times the devices of the other scenarios
PREFIX_LEN = 24
HOURS = {"night": 12, "weekend": 60}
_HOUR_S = 3600.0


def long_split(run: Run, hours: int) -> dict[str, float]:
    """Return what the devices notice of the split, and of an hour before and after it."""
    mesh = Mesh.settled(run)
    LivedIn(mesh, replace(FULL, move_s=_HOUR_S)).let_visitors_move()
    mesh.run_for(_HOUR_S)
    mesh.split(range(ISLAND), hours * _HOUR_S)
    mesh.run_for((hours + 1) * _HOUR_S)
    return service_figures(mesh)
