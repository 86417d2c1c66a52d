"""Configuration: schema, TOML loading, validation and generated documentation."""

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
