"""Which peers ignore a part of the shared configuration, because their release does not know it."""

from __future__ import annotations


def ignores_shared_failover(software: str) -> bool:
    """Return whether a peer, by the program named in its HELLO, takes its failover settings from its own file only."""
    return any(software.startswith(f"ddhcp 0.{minor}.") for minor in range(7))


def rejects_unused_ranges(software: str) -> bool:
    """Return whether a peer leaves out a subnet that has both ``ranges`` and ``reservations-only``."""
    return any(software.startswith(f"ddhcp 0.{minor}.") for minor in range(8))


def rejects_empty_class(software: str) -> bool:
    """Return whether a peer leaves out a class without criteria and members, and every entry that names the class."""
    return any(software.startswith(f"ddhcp 0.{minor}.") for minor in range(10))
