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
    """A table of options and the values to match, validated but kept as written."""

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
        return "a table of option names and values; a value may be text* or *text*"


def conditions(options: Mapping[str, list[object]]) -> tuple[Sent, ...]:
    """Convert a client class's ``sends`` table to the core's match conditions. Raises ValueError."""
    found = []
    for name, given in options.items():
        code, values, beginnings = code_of(name), list[bytes](), list[bytes]()
        parts: list[bytes] = []
        for each in given:
            if isinstance(each, str) and len(each) > 2 and each[0] == each[-1] == _ANY:
                parts.append(_beginning(each[1:-1]))
            elif isinstance(each, str) and each.endswith(_ANY):
                beginnings.append(_beginning(each.removesuffix(_ANY)))
            else:
                values.append(encode_given(code, each))
        if not given or not all(values):
            raise BadValue(f'has an empty value; "{_ANY}" stands for any')
        found.append(Sent(code, tuple(values), tuple(beginnings), tuple(parts)))
    return tuple(found)


def _beginning(text: str) -> bytes:
    return OCTETS.parse(text) if text.startswith(("text:", "hex:")) else text.encode()


SENT = _SentOptions()
