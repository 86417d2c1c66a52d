"""What classes of clients send: any option, by name or code, with the values or the beginnings that count."""

from __future__ import annotations

from collections.abc import Mapping

from ..control_protocol.options import encode_given
from ..core.policy import Sent
from .addresses import OCTETS
from .kinds import BadValue, shown
from .options import code_of

_ANY = "*"  # at the end of a value: whatever follows


class _SentOptions:
    """A table of option names (or codes) and one value or a list of values; as it was written, once it is known to be
    right."""

    metavar = "OPTION"

    def read(self, value: object) -> Mapping[str, list[object]]:
        if not isinstance(value, dict):
            raise BadValue(f'{shown(value)} is not a table of options; write it as {{ vendor-class = "PXEClient*" }}')
        found = {name: given if isinstance(given, list) else [given] for name, given in value.items()}
        for name, values in found.items():
            try:
                conditions({name: values})
            except ValueError as error:
                raise BadValue(str(error), (name,)) from None
        return found

    def parse(self, text: str) -> Mapping[str, list[object]]:
        raise BadValue(f"{shown(text)} can only be set in a file")

    def describe(self) -> str:
        return "a table of option names and values; a value may be text* or *text*"


def conditions(options: Mapping[str, list[object]]) -> tuple[Sent, ...]:
    """What has to be sent. Raises ValueError, of which :class:`~.kinds.BadValue` is one."""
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
