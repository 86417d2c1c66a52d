"""The configuration: its schema, the loading of TOML files, validation and generated documentation.

``schema.py`` lists every ``Setting``, ``loader.py`` reads a file into ``Settings``, and ``policy.py`` turns those into
the core's subnets, reservations and classes. The terms of this package:

* An *entry* is one ``[[reservation]]``, ``[[class]]`` or ``[[subnet]]``.
* A *place* is the path of a key, such as ``("subnet", 0, "ranges")``. A *problem* is an error or warning at a place.
* A *value type* converts and validates a setting's value: ``read`` takes a TOML value, and ``parse`` a flag's text.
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
