"""Which peers ignore a part of the shared configuration, because their release does not know it."""

from __future__ import annotations


def ignores_shared_failover(software: str) -> bool:
    """Return whether a peer, by the program named in its HELLO, takes its failover settings from its own file only."""
    return _is_before(software, 7)


def rejects_unused_ranges(software: str) -> bool:
    """Return whether a peer leaves out a subnet that has both ``ranges`` and ``reservations-only``."""
    return _is_before(software, 8)


def rejects_empty_class(software: str) -> bool:
    """Return whether a peer leaves out a class without criteria and members, and every entry that names the class."""
    return _is_before(software, 10)


def _is_before(software: str, minor: int) -> bool:
    """Return whether a peer runs a ddhcp before version 0.``minor``."""
    return any(software.startswith(f"ddhcp 0.{earlier}.") for earlier in range(minor))
