"""Which classes a client is in: by what it sends, by its hardware address, and by other classes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ....dhcp import Message
from ....dhcp import constants as c
from ...policy import KNOWN, ClientClass, Sent

_MAC_SIZE: Final = 6


class Classifier:
    """Memberships are numbers: bit N stands for class N, and the one after the last for hosts with a reservation."""

    def __init__(self, classes: Sequence[ClientClass]) -> None:
        self._classes = classes
        bits = {each.name: 1 << number for number, each in enumerate(classes)}
        self._known = bits[KNOWN] = 1 << len(classes)
        self._bits = bits
        self._others = [(self.of(each.any_of), self.of(each.all_of), self.of(each.none_of)) for each in classes]

    def of(self, names: Sequence[str]) -> int:
        """The membership of all these classes."""
        return sum(self._bits[name] for name in set(names))

    def memberships(self, request: Message, *, is_known: bool) -> int:
        """The classes of who sent ``request``. ``is_known``: it has a reservation."""
        found = self._known if is_known else 0
        for number, each in enumerate(self._classes):
            any_of, all_of, none_of = self._others[number]
            if found & none_of or found & all_of != all_of or (any_of and not found & any_of):
                continue
            if _matches(each, request):
                found |= 1 << number
        return found

    def named(self, memberships: int) -> tuple[ClientClass, ...]:
        """The classes that a membership stands for."""
        return tuple(each for number, each in enumerate(self._classes) if memberships >> number & 1)


def _matches(each: ClientClass, request: Message) -> bool:
    """Whether what a client sent fits a class."""
    if each.vendor_prefixes and not request.options.get(c.OPT_VENDOR_CLASS, b"").startswith(each.vendor_prefixes):
        return False
    if each.mac_prefixes and not request.chaddr[:_MAC_SIZE].startswith(each.mac_prefixes):
        return False
    if each.user_classes and not any(value in each.user_classes for value in request.user_classes):
        return False
    if not all(_was_sent(option, request) for option in each.sent):
        return False
    # Without a relay between, anybody could say so (C14).
    relay = request.relay_suboptions if request.giaddr and (each.circuit_ids or each.remote_ids) else {}
    if each.circuit_ids and relay.get(c.RELAY_CIRCUIT_ID) not in each.circuit_ids:
        return False
    return not each.remote_ids or relay.get(c.RELAY_REMOTE_ID) in each.remote_ids


def _was_sent(option: Sent, request: Message) -> bool:
    value = request.options.get(option.code)
    return value is not None and (value in option.values or value.startswith(option.beginnings))
