"""Look up host names in files with the format of /etc/hosts."""

from __future__ import annotations

from ipaddress import IPv4Address
from pathlib import Path

HOSTS = Path("/etc/hosts")


class HostNames:
    """A hosts file lookup table. Names are case-insensitive, and the first entry wins."""

    def __init__(self) -> None:
        self._addresses: dict[str, IPv4Address] = {}

    def read(self, text: str) -> None:
        """Add the entries of a hosts file to the name lookup table."""
        for line in text.split("\n"):
            address, *names = line.partition("#")[0].split() or [""]
            self.learn(address, names)

    def learn(self, address: str, names: list[str]) -> None:
        """Add the names of an address to the host name lookup table, unless it is not IPv4."""
        try:
            known = IPv4Address(address)
        except ValueError:
            return
        for name in names:
            self._addresses.setdefault(_plain(name), known)

    def address_of(self, name: str, domain: str = "") -> IPv4Address | None:
        """Look up the address of a host name, with or without its domain."""
        return self._addresses.get(_plain(name)) or self._addresses.get(_plain(f"{name}.{domain}"))


def _plain(name: str) -> str:
    return name.lower().rstrip(".")
