"""Record when each client first used a host name, so that the first user keeps a name that several request."""

from __future__ import annotations

import re
from collections import OrderedDict

MAX_HOLDERS = 200_000  # entries; the least recently seen is evicted first
MAX_PER_MAC = 8  # a client that keeps changing its name evicts only its own entries
# Version 0.2 stored only the first holder of each name, without a time.
_LINE = re.compile(r"(\S+) ([0-9a-f]+)(?: ([0-9a-f]*)(?: ([0-9]{1,19}))?)?")

ClientKey = tuple[str, str]  # MAC address and DUID or client identifier ("" if none), in hexadecimal


class FirstUseTimes:
    """When each client first used each host name.

    ``text`` is the output of :meth:`dump`; malformed lines are skipped.
    """

    def __init__(self, text: str = "") -> None:
        self._entries: OrderedDict[tuple[str, str], tuple[str, int]] = OrderedDict()  # (label, MAC): (client, time)
        self._by_client: dict[tuple[str, str], int] = {}
        self._labels_of: dict[str, dict[str, None]] = {}
        for line in text.splitlines():
            if match := _LINE.fullmatch(line):
                self.record(match[1], (match[2], match[3] or ""), int(match[4] or 0))
        self.has_changed = False

    def __len__(self) -> int:
        return len(self._entries)

    def record(self, label: str, holder: ClientKey, seen_ms: int) -> int:
        """Record that the client ``holder`` used a host name at a Unix time, and return the earliest such time.

        A client is recognised by either its MAC address or its identifier.
        """
        mac, client = holder
        before = self._entries.get((label, mac))
        first_ms = min(seen_ms, self._by_client.get((label, client), seen_ms))
        if before is not None:
            client, first_ms = client or before[0], min(first_ms, before[1])
            self._forget(label, mac)
        self._entries[label, mac] = (client, first_ms)
        if before != (client, first_ms):
            self.has_changed = True
        if client:
            self._by_client[label, client] = first_ms
        labels = self._labels_of.setdefault(mac, {})
        labels[label] = None
        if len(labels) > MAX_PER_MAC:
            self._forget(next(iter(labels)), mac)
        if len(self._entries) > MAX_HOLDERS:
            self._forget(*next(iter(self._entries)))
        return first_ms

    def dump(self) -> str:
        """Serialise the first-use times of all host names, one per line."""
        return "".join(f"{label} {mac} {client} {ms}\n" for (label, mac), (client, ms) in self._entries.items())

    def _forget(self, label: str, mac: str) -> None:
        client, _ = self._entries.pop((label, mac))
        self._by_client.pop((label, client), None)
        del self._labels_of[mac][label]
        if not self._labels_of[mac]:
            del self._labels_of[mac]
