"""Errors that prevent startup."""

from collections.abc import Sequence


class StartError(Exception):
    """The daemon cannot start (exit status 2). The message is one line with cause and remedy."""


class SettingsError(StartError):
    """The configuration is invalid. ``lines`` has one message per error."""

    def __init__(self, lines: Sequence[str]) -> None:
        super().__init__("\n".join(lines))
        self.lines = tuple(lines)


START_FAILURES = (StartError, OSError)  # reported in words, without a traceback
