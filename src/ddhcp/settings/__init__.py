"""Configuration: schema, TOML loading, validation and generated documentation.

``schema`` lists every ``Setting``, and ``Settings`` holds their values. An *entry* is one ``[[reservation]]``,
``[[class]]`` or ``[[subnet]]``. A *place* is the path of a key, such as ``("subnet", 0, "ranges")``, and a *problem* is
an error or warning at a place. Each value type has ``read`` for TOML values, and ``parse`` for flags.
"""

from .loader import DEFAULT_PATH, combine, combine_own, load, locate_problems, parse, raise_problems, with_error_source
from .setting import Entries, Entry, Setting, Settings

__all__ = [
    "DEFAULT_PATH",
    "Entries",
    "Entry",
    "Setting",
    "Settings",
    "combine",
    "combine_own",
    "load",
    "locate_problems",
    "parse",
    "raise_problems",
    "with_error_source",
]
