"""Options as people give them, in a file and on a command line: by name or code, or in the classic way."""

from __future__ import annotations

from ..dhcp import OPTIONS, Kind, encode_option, option_code
from ..durations import read_seconds
from .protocol import LEASE_TIME_OPTION, parse_option_spec


def encode_given(code: int, given: object) -> bytes:
    """The bytes of an option's value; none for an empty one, which leaves the option out. Raises ValueError."""
    is_switch = code in OPTIONS and OPTIONS[code].kind is Kind.BOOL
    if given in ("", []) or (given is False and not is_switch):
        return b""
    if code == LEASE_TIME_OPTION and isinstance(given, str):
        given = read_seconds(given) or given
    return encode_option(code, given)


def parse_option(text: str) -> tuple[int, bytes]:
    """Code and value of ``NAME=VALUE`` (lists with commas), or the classic ``CODE:LEN:B1.B2…``. Raises ValueError."""
    name, equals, value = text.partition("=")
    if equals and ":" not in name:
        code = option_code(name)
        return code, encode_given(code, value)
    try:
        return parse_option_spec(text)
    except ValueError as error:
        raise ValueError(f"{error}; or write NAME=VALUE, for example dns-servers=10.0.0.1") from None
