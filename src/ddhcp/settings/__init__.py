"""Configuration: schema, TOML loading, validation and generated documentation."""

from .loader import DEFAULT_PATH, blaming, combine, load, parse, refuse, tell
from .setting import Entries, Entry, Setting, Settings

__all__ = [
    "DEFAULT_PATH",
    "Entries",
    "Entry",
    "Setting",
    "Settings",
    "blaming",
    "combine",
    "load",
    "parse",
    "refuse",
    "tell",
]
