"""Keep frozen dataclasses copyable and picklable in the compiled build.

mypyc restores an instance by assigning its attributes, which a frozen dataclass rejects.
"""

import copyreg
from dataclasses import fields
from typing import Any


def register_frozen(*namespaces: dict[str, Any]) -> None:
    """Make ``copy`` and ``pickle`` rebuild the frozen dataclasses in ``namespaces`` through their constructors."""
    for namespace in namespaces:
        for cls in namespace.values():
            parameters = getattr(cls, "__dataclass_params__", None)
            if isinstance(cls, type) and parameters is not None and parameters.frozen:
                copyreg.pickle(cls, _reduce)


def _reduce(value: Any) -> tuple[Any, tuple[Any, ...]]:
    return type(value), tuple(getattr(value, field.name) for field in fields(value) if field.init)
