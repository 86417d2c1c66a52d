"""Which name goes to which address, kept up to date lease by lease. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from itertools import islice

from .holders import Holder, Holders
from .labels import REFUSED

MAX_NAMES = 100_000  # lines of the file
_COMPARED = 16  # of those who want a name that has become free


@dataclass(frozen=True, slots=True)
class Claim:
    """A lease whose client wants a name. ``is_configured``: the configuration gives it."""

    name: str
    holder: Holder
    is_configured: bool


class NameTable:
    """A configured name goes to the host that it is configured for, and to no other. Any other goes to its first holder
    if that is there, else to who asked first. ``names``: by address. ``changed``: the addresses whose name is another
    one since this was cleared."""

    def __init__(self, holders: Holders) -> None:
        self.holders = holders
        self.names: dict[int, str] = {}
        self.changed: set[int] = set()
        self._configured: frozenset[str] = frozenset()
        self._of_others: Mapping[str, frozenset[int]] = {}
        self._claims: dict[int, Claim] = {}
        self._wanted: dict[
            str, dict[int, Claim]
        ] = {}  # by name, those who may have it, in the order in which they came
        self._bearers: dict[str, int] = {}

    def reserve(self, configured: frozenset[str], of_others: Mapping[str, frozenset[int]]) -> None:
        """``configured``: names that the configuration gives to hosts. ``of_others``: names that mean other machines,
        with the addresses that may have them all the same."""
        if (configured, of_others) == (self._configured, self._of_others):
            return
        self._configured, self._of_others = configured, of_others
        for address, claim in list(self._claims.items()):
            self.put(address, None)
            self.put(address, claim)

    def addresses(self) -> set[int]:
        """Every address whose client wants a name."""
        return set(self._claims)

    def put(self, address: int, claim: Claim | None) -> None:
        """What the client of ``address`` wants now; None: nothing, or it has no lease any more."""
        before = self._claims.get(address)
        if before == claim:
            return
        if before is not None:
            del self._claims[address]
            self._leave(address, before.name)
        if claim is None:
            return
        self._claims[address] = claim
        if not self._may_have(address, claim):
            return
        self._wanted.setdefault(claim.name, {})[address] = claim
        bearer = self._bearers.get(claim.name)
        if bearer is None or self._rank(claim) > self._rank(self._claims[bearer]):
            self._give(claim.name, address)

    def _may_have(self, address: int, claim: Claim) -> bool:
        if claim.is_configured:
            return True
        if claim.name in REFUSED or claim.name in self._configured:
            return False
        return claim.name not in self._of_others or address in self._of_others[claim.name]

    def _rank(self, claim: Claim) -> int:
        return 2 if claim.is_configured else int(self.holders.is_first(claim.name, claim.holder))

    def _leave(self, address: int, name: str) -> None:
        wanted = self._wanted.get(name, {})
        wanted.pop(address, None)
        if self._bearers.get(name) == address:
            following = max(islice(wanted.items(), _COMPARED), key=lambda each: self._rank(each[1]), default=None)
            self._give(name, following[0] if following is not None else None)
        if not wanted:
            self._wanted.pop(name, None)

    def _give(self, name: str, address: int | None) -> None:
        former = self._bearers.pop(name, None)
        if former is not None:
            del self.names[former]
            self.changed.add(former)
        if address is not None and len(self.names) < MAX_NAMES:
            self._bearers[name] = address
            self.names[address] = name
            self.changed.add(address)
            self.holders.note(name, self._claims[address].holder)
