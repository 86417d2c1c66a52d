"""Option definitions, values and option spaces of ISC dhcpd (dhcp-options(5))."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from ipaddress import IPv4Address
from itertools import cycle

from ...dhcp import Kind
from ..options import (
    DOMAIN_SEARCH,
    RAW,
    VENDOR_CLASS,
    VENDOR_IDENTIFYING,
    VENDOR_SPECIFIC,
    code_of,
    encode,
    encode_typed,
    kind_of,
    parse_hex,
)
from ..rules import UNSET, Key, Parameters, Suboption, add_vendor, combine, encapsulate, first_set, spaces_of
from .syntax import Quoted, Statement

VENDOR_SPACE, SITE_SPACE = "vendor-option-space", "site-option-space"
_TYPES = {Kind.ADDRESS: "ip-address", Kind.ADDRESSES: "array of ip-address", Kind.STRING: "text"}
_SPECIAL_TYPES = {VENDOR_CLASS: "string", 78: "boolean, array of ip-address", 79: "boolean, text"}
_ENTERPRISES = "vendor"  # the space of option 125, whose codes are enterprise numbers
_UNFINISHED_HEX = re.compile(r"(?:[0-9a-fA-F]{1,2}:)+")  # it continues on the next line
_SITE_CODES = range(128, 255)


class Options:
    """The options that a dhcpd.conf defines, on top of the standard ones."""

    def __init__(self) -> None:
        # dhcpd still has the captive portal at the code of RFC 7710.
        self._defined: dict[str, tuple[int, str]] = {"v4-captive-portal": (160, "text")}
        self._containers: dict[str, Key] = {}  # the option that encapsulates each space
        self._wide_spaces = set[str]()

    def declare_wide(self, statement: Statement) -> bool:
        """Read ``option space NAME``, and return whether its codes and lengths have two bytes, as in DHCPv6."""
        if is_wide := is_wide_space(statement):
            self._wide_spaces.add(statement.words[2].lower())
        return is_wide

    def is_wide(self, space: str) -> bool:
        """Return whether an option space is one for DHCPv6."""
        return space in self._wide_spaces

    def define(self, statement: Statement) -> None:
        """Read dhcpd's option definition ``option NAME code N = TYPE``. Raises ValueError."""
        name, code, kind = statement.words[1].lower(), int(statement.words[3]), statement.text(5).lower()
        if not 0 <= code <= (0xFFFFFFFF if name.startswith(f"{_ENTERPRISES}.") else 255):
            raise ValueError("option codes range from 0 to 255")
        self._defined[name] = code, kind
        if kind.startswith("encapsulate "):
            space = name.rpartition(".")[0]
            self._containers[kind.split()[1].strip('"')] = Suboption(space, code) if space else code

    def is_encapsulated(self, space: str) -> bool:
        """Return whether an option is defined to contain an option space."""
        return space in self._containers

    def code(self, name: str) -> int:
        """Return an option's code within its option space. Raises ValueError."""
        if name not in self._defined and "." in name:
            raise ValueError("the file does not define this sub-option")
        return self._defined[name][0] if name in self._defined else code_of(name)

    def value(self, name: str, statement: Statement, resolve: Callable[[str], list[IPv4Address]]) -> bytes:
        """Encode the value of ``option NAME VALUE`` by its declared type. Raises ValueError."""
        code = self.code(name)
        standard = _SPECIAL_TYPES.get(code) or ("string" if kind_of(code) in RAW else _TYPES.get(kind_of(code), ""))
        kind = self._defined[name][1] if name in self._defined else standard
        if not kind or kind.startswith("domain-list"):
            return encode(DOMAIN_SEARCH if kind else code, statement.values(2))
        data = b""
        for field, word in typed_words(kind, statement):
            if field == "ip-address":
                addresses = resolve(word)
                data += b"".join(
                    each.packed for each in (addresses if kind == "array of ip-address" else addresses[:1])
                )
            else:
                data += encode_word(field, word)
        return data

    def derive(self, parameters: Parameters) -> None:
        """Encode the sub-options of each dhcpd option space into its encapsulating option, such as option 43."""
        for space, key in sorted(self._containers.items(), key=lambda each: isinstance(each[1], int)):
            packed = encapsulate(parameters, space)
            if isinstance(key, Suboption) and key.space == _ENTERPRISES:
                parameters[VENDOR_IDENTIFYING] = add_vendor(parameters.get(VENDOR_IDENTIFYING, UNSET), key.code, packed)
            else:
                parameters[key] = first_set(parameters.get(key, UNSET), packed)
        vendor, site = parameters.pop(VENDOR_SPACE, UNSET), parameters.pop(SITE_SPACE, UNSET)
        for space in spaces_of(parameters):
            chosen = combine(partial(_if_selected, space), vendor, encapsulate(parameters, space))
            parameters[VENDOR_SPECIFIC] = first_set(parameters.get(VENDOR_SPECIFIC, UNSET), chosen)
        for key in list(parameters):
            if isinstance(key, Suboption) and key.code in _SITE_CODES:
                chosen = combine(partial(_if_selected, key.space), site, parameters[key])
                parameters[key.code] = first_set(chosen, parameters.get(key.code, UNSET))


def is_wide_space(statement: Statement) -> bool:
    """Return whether ``option space NAME`` declares codes and lengths of two bytes."""
    return "code width 2 length width 2" in statement.text().lower()


def typed_words(kind: str, statement: Statement) -> list[tuple[str, str]]:
    """Pair the values of ``option NAME VALUE`` with the fields of a declared type. Raises ValueError."""
    fields = [each.strip() for each in re.sub(r"array of|[{}]", "", kind).split(",")]
    words: list[str] = []
    for word in statement.words[2:]:
        if words and _UNFINISHED_HEX.fullmatch(words[-1]) and not isinstance(words[-1], Quoted):
            words[-1] += word
        elif isinstance(word, Quoted) or word != ",":
            words.append(word)
    if ("array" in kind and not kind.startswith("array")) or fields[-1] == "domain-list":
        fields += fields[-1:] * (len(words) - len(fields))
    if not words or len(words) % len(fields) or ("array" not in kind and len(words) > len(fields)):
        raise ValueError("the number of values does not match the option's type; is a semicolon missing?")
    return list(zip(cycle(fields), words))


def encode_word(field: str, word: str) -> bytes:
    """Encode one field of a dhcpd option. Raises ValueError."""
    if field == "text" and not isinstance(word, Quoted):
        return word.encode()
    if field.startswith(("text", "string", "encapsulate")):
        return octets(word)
    return encode_typed("fqdn" if field == "domain-list" else field, word)


def _if_selected(space: str, selected: str | None, data: bytes | None) -> bytes | None:
    return data if selected == space else None


def octets(word: str) -> bytes:
    """Parse a quoted string or hexadecimal bytes. Raises ValueError."""
    data = word.data if isinstance(word, Quoted) else parse_hex(word)
    if data is None:
        raise ValueError("expected a quoted string or hexadecimal bytes")
    return data
