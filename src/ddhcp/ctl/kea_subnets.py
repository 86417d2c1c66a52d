"""Read the subnet IDs from Kea's configuration. Kea finds a lease only under the ID of its subnet."""

import json
import re
from collections.abc import Iterator
from ipaddress import IPv4Network, IPv6Network, ip_network
from pathlib import Path
from typing import Final

from .config_commands import read_input
from .connection import CtlError
from .daemon_client import Object

MAX_INCLUDE_DEPTH: Final = 10  # as in Kea
# White space or a comment, <?include "FILE"?>, a string, a number or word, or any other character.
TOKEN: Final = re.compile(
    r"""(?P<blank> \s+ | //[^\n]* | \#[^\n]* | /\*.*?\*/ ) | <\?\s*include\s*"(?P<file>[^"]+)"\s*\?>
        | "(?:\\.|[^"\\])*" | [\w.+-]+ | .""",
    re.VERBOSE | re.DOTALL,
)

Network = IPv4Network | IPv6Network


class KeaSubnets:
    """The subnets of kea-dhcp4 or kea-dhcp6, as ``family`` says. Raises :class:`CtlError`."""

    def __init__(self, path: Path) -> None:
        try:
            document = json.loads(_as_json(path), strict=False)
            self.family = 4 if "Dhcp4" in document else 6
            self._ids = dict(_ids(document[f"Dhcp{self.family}"], f"subnet{self.family}"))
        except ValueError, LookupError, TypeError, AttributeError, RecursionError:
            raise CtlError(f"{path} is not a configuration of Kea that has an id for each subnet") from None
        self._lengths = sorted({network.prefixlen for network in self._ids}, reverse=True)

    def id_of(self, leased: Network) -> int | None:
        """Return the ID of the subnet that has an address or a delegated prefix."""
        around = (leased.supernet(new_prefix=length) for length in self._lengths if length <= leased.prefixlen)
        return next((self._ids[each] for each in around if each in self._ids), None)


def _ids(server: Object, key: str) -> Iterator[tuple[Network, int]]:
    """Yield the networks of each subnet with its ID: its own prefix, and those that it delegates."""
    for scope in (server, *server.get("shared-networks", ())):
        for subnet in scope.get(key, ()):
            pools = [f"{each['prefix']}/{each['prefix-len']}" for each in subnet.get("pd-pools", ())]
            reserved = [each for host in subnet.get("reservations", ()) for each in host.get("prefixes", ())]
            for text in (subnet["subnet"], *pools, *reserved):
                yield ip_network(text.replace(" ", ""), strict=False), int(subnet["id"])


def _as_json(path: Path) -> str:
    """Return a file's text with its includes, and without the comments and extra commas that Kea allows."""
    kept: list[str] = []
    for token in _tokens(path, 0):
        if kept and kept[-1] == "," and token in (",", "]", "}"):
            kept.pop()
        kept.append(f"0{token}" if token.startswith(".") else token)
    return " ".join(kept)


def _tokens(path: Path, depth: int) -> Iterator[str]:
    if depth > MAX_INCLUDE_DEPTH:
        raise CtlError(f"{path}: includes are nested too deeply; check for a loop")
    for found in TOKEN.finditer(read_input(str(path)).decode("utf-8-sig", "replace")):
        if found["file"]:
            yield from _tokens(path.parent / found["file"], depth + 1)
        elif not found["blank"]:
            yield found[0]
