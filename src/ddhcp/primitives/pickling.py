"""Keep hashable dataclasses copyable and picklable in the compiled build.

mypyc restores an instance by assigning its attributes, which a frozen dataclass rejects. The hashable ones that are
not frozen, for speed, fail too: it calls their own ``__init__`` without arguments.
"""

import copyreg
from dataclasses import fields
from typing import Any


def register_frozen(*namespaces: dict[str, Any]) -> None:
    """Make ``copy`` and ``pickle`` rebuild the hashable dataclasses in ``namespaces`` by their constructors."""
    for namespace in namespaces:
        for cls in namespace.values():
            parameters = getattr(cls, "__dataclass_params__", None)
            if isinstance(cls, type) and parameters is not None and (parameters.frozen or parameters.unsafe_hash):
                copyreg.pickle(cls, _reduce)


def _reduce(value: Any) -> tuple[Any, tuple[Any, ...]]:
    return type(value), tuple(getattr(value, field.name) for field in fields(value) if field.init)
