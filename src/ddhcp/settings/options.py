"""Value types for DHCP options in the configuration file and on the command line."""

from __future__ import annotations

from collections.abc import Mapping

from ..control_protocol import options as control
from ..control_protocol.options import encode_given
from ..control_protocol.protocol import LEASE_TIME_OPTION
from ..core.policy import OWN_OPTIONS
from ..dhcp import option_code
from ..dhcp.constants import OPT_SERVER_ID
from .value_types import BadValue, excerpt

MAX_OPTION_BYTES = 1024  # split as in RFC 3396; more would not fit into a reply
_NOT_CONFIGURABLE = OWN_OPTIONS - {LEASE_TIME_OPTION, OPT_SERVER_ID}
_DERIVED = {51: "dhcp.lease-time", 58: "dhcp.renewal-time", 59: "dhcp.rebinding-time"}


class _Options:
    """Setting type for a table of DHCP options, keyed by name or code."""

    metavar = "OPTION"

    def read(self, value: object) -> Mapping[int, bytes]:
        if not isinstance(value, dict):
            raise BadValue(f"{excerpt(value)} is not a table of options")
        options: dict[int, bytes] = {}
        wrong: list[BadValue] = []
        for name, given in value.items():
            try:
                code, data = _read_option(name, given)
                if code in options:
                    raise BadValue("is given twice, by its name and by its code")
                options[code] = data
            except BadValue as error:
                wrong.append(BadValue(str(error), (name,)))
        if wrong:
            raise BadValue(str(wrong[0]), wrong[0].path, wrong[1:])
        return options

    def parse(self, text: str) -> Mapping[int, bytes]:
        code, data = parse_option(text)
        return {code: data}

    def describe(self) -> str:
        return "a table of option names and values"


class _OptionName:
    """Setting type for a DHCP option's name or number, converted to its code."""

    metavar = "OPTION"

    def read(self, value: object) -> int:
        if isinstance(value, bool) or not isinstance(value, int | str):
            raise BadValue(f"{excerpt(value)} is not the name of an option")
        code = _code(value)
        _require_configurable(code, OWN_OPTIONS)
        return code

    def parse(self, text: str) -> int:
        return self.read(int(text) if text.isascii() and text.isdecimal() and len(text) <= 3 else text)

    def describe(self) -> str:
        return "an option name or code"


def _read_option(name: str, given: object) -> tuple[int, bytes]:
    code = code_of(name)
    if code in _DERIVED:
        raise BadValue(f"use {_DERIVED[code]} instead")
    return code, _encoded(code, given)


def _code(name: str | int) -> int:
    try:
        return option_code(name)
    except ValueError as error:
        raise BadValue(str(error)) from None


def code_of(text: str) -> int:
    """Return the code of a DHCP option given by name or number. Raises :class:`~.value_types.BadValue`."""
    return _code(int(text) if text.isascii() and text.isdecimal() and len(text) <= 3 else text)


def is_option(name: str) -> bool:
    """Return whether ``name`` is a DHCP option's name or code."""
    try:
        return code_of(name) > 0
    except BadValue:
        return False


def _require_configurable(code: int, own: frozenset[int]) -> None:
    if code in own:
        raise BadValue(f"option {code} is set by the server itself; leave it out")


def _encoded(code: int, given: object) -> bytes:
    _require_configurable(code, _NOT_CONFIGURABLE)
    try:
        data = encode_given(code, given)
    except ValueError as error:
        raise BadValue(str(error)) from None
    return _checked(code, data)


def _checked(code: int, data: bytes) -> bytes:
    if len(data) > MAX_OPTION_BYTES:
        raise BadValue(f"has {len(data)} bytes; at most {MAX_OPTION_BYTES} fit")
    if code == OPT_SERVER_ID and (len(data) != 4 or not any(data)):
        raise BadValue("option 54 (server identifier) must be a nonzero value of 4 bytes")
    return data


def parse_option(text: str) -> tuple[int, bytes]:
    """Parse the DHCP option of a ``-o`` flag, which may be the lease time. Raises :class:`~.value_types.BadValue`."""
    try:
        code, data = control.parse_option(text)
    except ValueError as error:
        raise BadValue(str(error)) from None
    _require_configurable(code, _NOT_CONFIGURABLE)
    return code, _checked(code, data)


OPTIONS = _Options()
OPTION_NAME = _OptionName()
