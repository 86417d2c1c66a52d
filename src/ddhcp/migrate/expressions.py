"""Evaluate the expression languages of ISC dhcpd (dhcp-eval(5)) and Kea to conditions and constants."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, replace
from ipaddress import IPv4Address

from .conditions import (
    ALWAYS,
    CIRCUIT_ID,
    MAC,
    NEVER,
    REMOTE_ID,
    Atom,
    Compound,
    Condition,
    Test,
    all_of,
    any_of,
    atoms,
    constant,
    negate,
)  # fmt: skip
from .options import PARAMETER_LIST, VENDOR_CLASS, is_address, parse_hex

MAX_NESTING = 40
_TOKEN = re.compile(r"""'[^']*'|"[^"]*"|[!~=]\s*=|~~|[\w:.-]+|\S""")
_HARDWARE = "hardware"  # dhcpd's: the hardware type, then the address
_ETHERNET = b"\1"
_MAC_SIZE = 6
_AGENT = {"agent.circuit-id": CIRCUIT_ID, "agent.remote-id": REMOTE_ID, "1": CIRCUIT_ID, "2": REMOTE_ID}
_PXE = b"PXEClient:Arch:"  # the fixed start of a boot ROM's vendor class; five digits follow
_LITERAL_PATTERN = re.compile(rb"(\^?)(\.\*)?([\w :-]+)(\.\*)?(\$?)")
_UNSUPPORTED = "ddhcp cannot evaluate this expression"


@dataclass(frozen=True)
class Field:
    """The option or header field that an ISC dhcpd or Kea expression reads from the request.

    With a ``separator``, the bytes are formatted as hexadecimal text.
    """

    name: int | str
    start: int = 0
    length: int | None = None
    separator: bytes | None = None
    digits: str = "02x"


@dataclass(frozen=True)
class Truth:
    """The conditions under which an expression is true and false. In ISC dhcpd's three-valued logic it may be null."""

    true: Condition
    false: Condition


# A str is an unquoted literal, whose type depends on the context. A tuple is pick-first-value().
Value = Condition | Truth | Field | bytes | str | tuple[Field, ...]


@dataclass(frozen=True)
class Dialect:
    """Evaluates ISC dhcpd's or Kea's classification expressions.

    ``option_code`` and ``member`` look up option and class names, and raise ValueError for unknown ones.
    """

    option_code: Callable[[str], int]
    member: Callable[[str], Condition]
    is_kea: bool

    def evaluate(self, text: str) -> Value:
        """Evaluate an ISC dhcpd or Kea expression of any type. Raises ValueError."""
        return _Parser(text, self).parse()

    def condition(self, text: str) -> Condition:
        """Evaluate a Boolean ISC dhcpd or Kea expression. Raises ValueError."""
        condition = _boolean(self.evaluate(text)).true
        if atoms(condition) & {Atom(Test.STARTS, CIRCUIT_ID), Atom(Test.STARTS, REMOTE_ID)}:
            raise ValueError("ddhcp compares circuit and remote identifiers only as a whole")
        return condition

    def data(self, value: Value) -> bytes:
        """Return the bytes of a constant expression. Raises ValueError if the value depends on the request."""
        if isinstance(value, bytes):
            return value
        if not isinstance(value, str):
            raise ValueError("ddhcp cannot compute a value from the request")
        if self.is_kea and value.isdecimal():
            return _integer(int(value), 32)
        if is_address(value):
            return IPv4Address(value).packed
        digits = value.lower().removeprefix("0x")
        data = parse_hex(digits if ":" in digits else "0" * (len(digits) % 2) + digits)
        if data is None:
            raise ValueError(_UNSUPPORTED)
        return data

    def equals(self, left: Value, right: Value) -> Condition:
        """Translate the comparison of a request field with a constant into a match condition. Raises ValueError."""
        if isinstance(right, Field | tuple):
            left, right = right, left
        if isinstance(left, Field):
            return _field_equals(left, self.data(right))
        if not isinstance(left, tuple):
            return constant(self.data(left) == self.data(right))
        missing = [negate(_exists(each)) for each in left]
        return any_of(all_of(*missing[:at], self.equals(each, right)) for at, each in enumerate(left))


class _Parser:
    def __init__(self, text: str, dialect: Dialect) -> None:
        self._tokens: list[str] = _TOKEN.findall(text)[::-1]
        self._dialect = dialect
        self._nesting = 0

    def parse(self) -> Value:
        value = self._expression()
        if self._tokens:
            raise ValueError(_UNSUPPORTED)
        return value

    def _accept(self, *words: str) -> str:
        word = self._tokens[-1].lower().replace(" ", "") if self._tokens else ""
        if word not in words:
            return ""
        self._tokens.pop()
        return word

    def _next(self, expected: str = "") -> str:
        if not self._tokens or expected not in ("", self._tokens[-1]):
            raise ValueError(_UNSUPPORTED)
        return self._tokens.pop()

    def _expression(self) -> Value:
        self._nesting += 1
        if self._nesting > MAX_NESTING:
            raise ValueError("the expression is nested too deeply")
        value, _ = self._comparison()
        pending: list[tuple[Truth, str]] = []
        while operator := self._accept("and", "or"):
            right, is_comparison = self._comparison()
            # dhcpd gives "and" no precedence over "or", and groups to the right from an unbracketed comparison on.
            if operator == "or" if self._dialect.is_kea else is_comparison:
                pending.append((_boolean(value), operator))
                value = right
            else:
                value = self._join(_boolean(value), operator, _boolean(right))
        for left, operator in reversed(pending):
            value = self._join(left, operator, _boolean(value))
        self._nesting -= 1
        return value

    def _comparison(self) -> tuple[Value, bool]:
        is_negated = False
        while self._accept("not"):
            is_negated = not is_negated
        value = self._operand()
        operator = self._accept("=", "==", "!=", "~=")
        if operator == "~=":
            value = _matches(value, self._dialect.data(self._operand()))
        elif operator:
            value = self._dialect.equals(value, self._operand())
        if is_negated != (operator == "!="):
            value = Truth(_boolean(value).false, _boolean(value).true)
        return value, bool(operator)

    def _join(self, left: Truth, operator: str, right: Truth) -> Truth:
        true = all_of(left.true, right.true) if operator == "and" else any_of((left.true, right.true))
        if self._dialect.is_kea:
            return _boolean(true)
        if operator == "and":  # null unless the left side is true (tree.c, evaluate_boolean_expression)
            return Truth(true, all_of(left.true, right.false))
        is_total = left == _boolean(left.true) or right == _boolean(right.true)
        return _boolean(true) if is_total else Truth(true, all_of(negate(true), any_of((left.false, right.false))))

    def _operand(self) -> Value:
        token = self._next()
        word = token.lower()
        if token == "(":
            value = self._expression()
            self._next(")")
            return value
        if token[0] in "'\"" and len(token) > 1:
            return token[1:-1].encode()
        if word in ("option", "relay4", "exists"):
            return self._option(word)
        if self._accept("("):
            arguments = [self._expression()]
            while self._accept(","):
                arguments.append(self._expression())
            self._next(")")
            return self._call(word, arguments)
        if word in ("known", "unknown"):
            return self._dialect.member(word.upper())
        named: dict[str, Value] = {"hardware": Field(_HARDWARE), "pkt4.mac": Field(MAC), "true": ALWAYS, "false": NEVER}
        return named.get(word, token)

    def _option(self, keyword: str) -> Value:
        has_brackets = self._accept("[")
        name, suffix = self._next().lower(), ".hex"
        if has_brackets:
            self._next("]")
            suffix = self._next()
        is_suboption = keyword == "relay4" or "." in name
        if (is_suboption and name not in _AGENT) or suffix not in (".hex", ".text", ".exists"):
            raise ValueError("ddhcp cannot test this sub-option")
        field = Field(_AGENT[name] if is_suboption else self._dialect.option_code(name))
        return _exists(field) if keyword == "exists" or suffix == ".exists" else field

    def _call(self, function: str, arguments: list[Value]) -> Value:
        data = self._dialect.data
        match function, arguments:
            case "member", [bytes(name)]:
                return self._dialect.member(name.decode())
            case "substring", [source, str(start), str(length)] if start.isdecimal() and not length.startswith("-"):
                size = None if length == "all" else int(length)
                if isinstance(source, Field):
                    return _slice(source, int(start), size)
                return data(source)[int(start) :][:size]
            case "concat", _:
                return b"".join(map(data, arguments))
            case "encode-int", [str(number), "8" | "16" | "32" as bits]:
                return _integer(int(number), int(str(bits)))
            case "lcase" | "ucase", [bytes(text)]:
                return text.lower() if function == "lcase" else text.upper()
            case "hexstring", [Field(separator=None) as field, bytes(separator)]:
                return replace(field, separator=separator)
            case "binary-to-ascii", ["16", "8", bytes(separator), Field(separator=None) as field] if separator:
                return replace(field, separator=separator, digits="x")
            case "pick-first-value" | "pick", _ if all(isinstance(each, Field) for each in arguments):
                return tuple(each for each in arguments if isinstance(each, Field))
        raise ValueError(_UNSUPPORTED)


def _boolean(value: Value) -> Truth:
    if isinstance(value, Atom | Compound):
        return Truth(value, negate(value))
    if not isinstance(value, Truth):
        raise ValueError(_UNSUPPORTED)
    return value


def _integer(number: int, bits: int) -> bytes:
    return (number % (1 << bits)).to_bytes(bits // 8, "big")


def _exists(field: Field) -> Condition:
    # dhcpd configurations test for the parameter request list only to append to it.
    return ALWAYS if field.name in (MAC, _HARDWARE, PARAMETER_LIST) else Atom(Test.STARTS, field.name)


def _slice(field: Field, start: int, length: int | None) -> Field:
    if field.start or field.length is not None:
        raise ValueError(_UNSUPPORTED)
    if field.separator is None:
        return replace(field, start=start, length=length)
    size, rest = divmod((length or 0) + len(field.separator), 2 + len(field.separator))
    if start or rest or not size or field.digits == "x":
        raise ValueError(_UNSUPPORTED)
    return replace(field, length=size)


def _field_equals(field: Field, data: bytes) -> Condition:
    if field.separator is not None:
        text, separator = data.decode("latin-1"), field.separator.decode("latin-1")
        data = parse_hex(text.replace(separator, ":") if separator else text) or b""
        if separator.join(format(byte, field.digits) for byte in data) != text:
            return NEVER
    if field.length is not None and len(data) > field.length:
        return NEVER
    name, start, is_prefix = field.name, field.start, len(data) == field.length
    if name == _HARDWARE:
        if not start and data[:1] != _ETHERNET:
            return NEVER
        name, start, data = MAC, max(0, start - 1), data if start else data[1:]
    if name == VENDOR_CLASS and start and re.match(_PXE + rb"000\d\d", _PXE[:start] + data) and start <= len(_PXE):
        start, data = 0, _PXE[:start] + data
    if start or not data:
        raise ValueError("ddhcp compares only whole values and their beginnings")
    if name == MAC:
        is_possible = len(data) == _MAC_SIZE or (is_prefix and len(data) < _MAC_SIZE)
        return Atom(Test.STARTS, MAC, data) if is_possible else NEVER
    if is_prefix and isinstance(name, str):
        raise ValueError("ddhcp compares circuit and remote identifiers only as a whole")
    return Atom(Test.STARTS if is_prefix else Test.EQUALS, name, data)


def _matches(field: Value, pattern: bytes) -> Condition:
    """Translate a regular expression that consists of literal alternatives into a match condition."""
    found = []
    for alternative in pattern.split(b"|"):
        parts = _LITERAL_PATTERN.fullmatch(alternative)
        if parts is None or not isinstance(field, Field) or field != Field(field.name) or isinstance(field.name, str):
            raise ValueError(_UNSUPPORTED)
        at_start, at_end = parts[1] and not parts[2], parts[5] and not parts[4]
        if at_end and not at_start:
            raise ValueError(_UNSUPPORTED)
        found.append(Atom(Test.EQUALS if at_end else Test.STARTS if at_start else Test.CONTAINS, field.name, parts[3]))
    return any_of(found)
