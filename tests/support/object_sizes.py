"""Measure the memory of one node among many in a process."""

import gc
import sys
from collections.abc import Iterable
from types import ModuleType


def reachable_bytes(root: object, *, without: Iterable[object] = ()) -> int:
    """Return the size of all objects that ``root`` reaches, except through modules, classes and ``without``."""
    seen = {id(vars(each)) for each in list(sys.modules.values()) if each is not None} | set(map(id, without))
    unvisited = [root]
    size = 0
    while unvisited:
        each = unvisited.pop()
        if id(each) not in seen and not isinstance(each, (type, ModuleType)):
            seen.add(id(each))
            size += sys.getsizeof(each)
            unvisited += gc.get_referents(each)
            if isinstance(each, dict):
                unvisited += each  # the collector skips keys that are all strings
    return size
