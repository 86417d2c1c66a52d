"""Log handlers for files and syslog."""

from __future__ import annotations

import contextlib
import logging
import os
from functools import partial
from io import TextIOWrapper
from logging.handlers import SysLogHandler, WatchedFileHandler


class FileHandler(WatchedFileHandler):
    """A file handler that detects rotation and ignores write errors."""

    def _open(self) -> TextIOWrapper:
        # The log names devices, so a new file is closed to other users. An existing one keeps its mode.
        return open(self.baseFilename, "a", encoding="utf-8", opener=partial(os.open, mode=0o640))

    def emit(self, record: logging.LogRecord) -> None:
        """Write a log line. While the file cannot be written, lines are lost."""
        with contextlib.suppress(OSError, ValueError):
            super().emit(record)

    def handleError(self, record: logging.LogRecord) -> None:
        """Ignore write errors, which cannot be logged."""

    def reopen(self) -> None:
        """Reopen the log file if it was rotated."""
        with contextlib.suppress(OSError, ValueError):
            self.reopenIfNeeded()


class SyslogHandler(SysLogHandler):
    """A syslog handler that tolerates an absent syslog daemon."""

    append_nul = False

    def __init__(self, path: str) -> None:
        super().__init__(path, facility=SysLogHandler.LOG_DAEMON)
        self.ident = "ddhcp: "

    def handleError(self, record: logging.LogRecord) -> None:
        """Drop the line if syslog is unavailable; the next line retries."""
