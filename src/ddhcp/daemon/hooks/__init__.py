"""The hook command, which is run when something happens. docs/hooks.md says what it may rely on."""

from .command import parse_command
from .runner import Hooks

__all__ = ["Hooks", "parse_command"]
