"""Invent options that a client may have sent, to find out which classes a lease's client may be in.

A lease does not record all the options that classes test.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ...dhcp import constants as c
from ..definitions.client_class import ClientClass, Pattern, Sent

MAX_SAMPLES: Final = 64  # each is tried with every lease; beyond this, values are no longer combined
_RECORDED: Final = (c.OPT_HOSTNAME, c.OPT_CLIENT_ID)
_BY_ENTERPRISE: Final = (124, 125)  # RFC 3925
_MAX_VALUE: Final = 255


def deciding_classes(classes: Sequence[ClientClass], admitted: Sequence[str]) -> list[ClientClass]:
    """Return the classes that decide about an address: the ``admitted`` and denied ones, and those they refer to."""
    names = set(admitted)
    found: list[ClientClass] = []
    for each in reversed(classes):  # a class refers only to earlier ones
        if each.deny or each.name in names:
            names.update([*each.any_of, *each.all_of, *each.none_of])
            found.append(each)
    return found


def samples(classes: Sequence[ClientClass]) -> list[dict[int, bytes]]:
    """Return sets of options that meet the criteria of these classes in each combination, first the empty set."""
    by_code: dict[int, set[bytes]] = {}
    for each in classes:
        for code, value in _tested(each):
            by_code.setdefault(code, set()).add(value)
    found: list[dict[int, bytes]] = [{}]
    for code in sorted(by_code):
        values = sorted(by_code[code])
        if len(values) > 1:
            values.append(b"".join(values))  # one option can hold several user classes, parts or sub-options
        is_combined = len(found) * (len(values) + 1) <= MAX_SAMPLES
        others = found if is_combined else found[:1]
        found = found + [other | {code: value} for other in others for value in values]
    return found


def _tested(each: ClientClass) -> list[tuple[int, bytes]]:
    """Return an option with its value for each alternative of a class's criteria."""
    found = [(c.OPT_VENDOR_CLASS, value) for value in each.vendor_prefixes]
    found += [(c.OPT_USER_CLASS, _with_length(value)) for value in each.user_classes]
    for sent in each.sent:
        if not sent.is_from_relay and sent.code not in _RECORDED:
            values = [*sent.values, *sent.beginnings, *sent.parts, *[_fitting(x) for x in sent.patterns]]
            found += [(sent.code, _enclosed(sent, value)) for value in values]
    return found


def _fitting(pattern: Pattern) -> bytes:
    value = bytes(pattern.size)
    for at, piece in pattern.pieces:
        value = value[:at] + piece + value[at + len(piece) :]
    return value


def _enclosed(sent: Sent, value: bytes) -> bytes:
    """Return the option that has ``value`` in the sub-option which a criterion tests."""
    for depth in range(len(sent.path) - 1, -1, -1):
        is_enterprise = depth == 0 and sent.code in _BY_ENTERPRISE
        value = sent.path[depth].to_bytes(4 if is_enterprise else 1, "big") + _with_length(value)
    return value


def _with_length(value: bytes) -> bytes:
    kept = value[:_MAX_VALUE]
    return bytes((len(kept),)) + kept
