"""The ARP and ICMP probes for address conflicts that await a reply, so that stray or late replies can be ignored."""

from __future__ import annotations

import math


class PendingProbes:
    """The latest probe of each address: when it times out, and the token that a reply must contain.

    Nearly all probes time out, and removing them one by one would be slow. So they are kept in two dictionaries. When
    all probes in the older one have timed out, it is dropped, and the recent one takes its place.
    """

    def __init__(self) -> None:
        self._recent: dict[int, tuple[float, bytes]] = {}
        self._older: dict[int, tuple[float, bytes]] = {}
        self._until = -math.inf  # when the last of all probes times out
        self._older_until = -math.inf  # when the last probe in ``_older`` does

    def add(self, address: int, timeout_s: float, now: float, token: bytes = b"") -> None:
        """Note that a probe is sent."""
        if now > self._older_until:
            self._older = self._recent
            self._recent = {}
            self._older_until = self._until
        self._recent[address] = now + timeout_s, token
        self._until = max(self._until, now + timeout_s)

    def accept(self, address: int, now: float, token: bytes = b"") -> bool:
        """Return whether a reply counts: it answers the latest probe of ``address``, in time and for the first time."""
        probe = self._recent.get(address) or self._older.get(address)
        if probe is None:
            return False
        times_out_at, expected_token = probe
        if times_out_at < now or expected_token != token:
            return False
        self._recent.pop(address, None)
        self._older.pop(address, None)
        return True

    def is_done(self, now: float) -> bool:
        """Return whether no more replies are awaited."""
        return now > self._until or not (self._recent or self._older)
