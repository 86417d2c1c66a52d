"""Run the hook command on events. docs/reference/hooks.md specifies the interface."""

from .command import parse_command
from .runner import Hooks

__all__ = ["Hooks", "parse_command"]
