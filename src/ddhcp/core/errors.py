"""Exceptions with messages for the operator."""

from __future__ import annotations


class ConfigError(ValueError):
    """A setting is invalid. The message is one line with the cause and the cure."""
