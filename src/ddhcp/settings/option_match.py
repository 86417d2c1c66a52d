"""The ``sends`` criterion of client classes: match any option by value or prefix."""

from __future__ import annotations

from collections.abc import Mapping

from ..control_protocol.options import encode_given
from ..core.policy import Sent
from .addresses import OCTETS
from .options import code_of
from .value_types import BadValue, excerpt

_ANY = "*"  # trailing wildcard


class _SentOptions:
    """Setting type for the DHCP option values that a client class matches, validated but kept as written."""

    metavar = "OPTION"

    def read(self, value: object) -> Mapping[str, list[object]]:
        if not isinstance(value, dict):
            raise BadValue(f'{excerpt(value)} is not a table of options; write it as {{ vendor-class = "PXEClient*" }}')
        found = {name: given if isinstance(given, list) else [given] for name, given in value.items()}
        for name, values in found.items():
            try:
                conditions({name: values})
            except ValueError as error:
                raise BadValue(str(error), (name,)) from None
        return found

    def parse(self, text: str) -> Mapping[str, list[object]]:
        raise BadValue(f"{excerpt(text)} can only be set in a file")

    def describe(self) -> str:
        return "a table of option names and values; `text*` matches a prefix, `*text*` a substring"


def conditions(options: Mapping[str, list[object]]) -> tuple[Sent, ...]:
    """Convert a client class's ``sends`` table to the core's match conditions. Raises ValueError."""
    found = []
    for name, given in options.items():
        code, values, prefixes = code_of(name), list[bytes](), list[bytes]()
        substrings: list[bytes] = []
        for each in given:
            if isinstance(each, str) and len(each) > 2 and each[0] == each[-1] == _ANY:
                substrings.append(_pattern_bytes(each[1:-1]))
            elif isinstance(each, str) and each.endswith(_ANY):
                prefixes.append(_pattern_bytes(each.removesuffix(_ANY)))
            else:
                values.append(encode_given(code, each))
        if not given or not all(values):
            raise BadValue(f'has an empty value; "{_ANY}" stands for any')
        found.append(Sent(code, tuple(values), tuple(prefixes), tuple(substrings)))
    return tuple(found)


def _pattern_bytes(text: str) -> bytes:
    return OCTETS.parse(text) if text.startswith(("text:", "hex:")) else text.encode()


SENT = _SentOptions()
