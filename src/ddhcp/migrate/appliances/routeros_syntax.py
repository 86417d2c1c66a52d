"""Parse the commands and values of a RouterOS export."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from ..model import ImportFailed
from ..options import parse_hex
from ..report import Location
from .record import Record

# Atomic groups, since Python before 3.11.5 mismatches a group with a possessive quantifier.
_STRING = r'"(?>(?:\\.|[^"\\])*)"'
_OPERAND = rf"(?:{_STRING}|\$\w++)"
_JOINED = rf"\( *+{_OPERAND}(?>(?: *+\. *+{_OPERAND})*) *+\)"  # as in ($first . "-" . $last)
_TOKEN = re.compile(
    r"(?P<blank>[^\S\n]+|\\[ \t]*\n|\#[^\n]*)|(?P<end>[\n;{}])"
    rf'|(?>(?:{_STRING}|{_JOINED}|\\[ \t]*\n\s*|\\.?|[^\s;{{}}"\\])+)|"',
    re.DOTALL,
)
_CONTINUATION = re.compile(r"(\\\\)|\\[ \t]*\n\s*")
_SPECIAL = re.compile(rb'\\([0-9A-F]{2})|\\(.)|\$(\w+)|"', re.DOTALL)
_ESCAPES = {b"n": b"\n", b"r": b"\r", b"t": b"\t", b"_": b" "}
_PROMPT = re.compile(r"^\[[^\]\n@]+@[^\]\n]+\] ?[/\w -]*>", re.MULTILINE)
_VERBS = frozenset(("add", "set", "remove", "enable", "disable", "unset", "setup", "make-static", "print", "export"))
_DURATION = re.compile(r"(?:(\d+)w)?(?:(\d+)d)? ?(?:(\d+):(\d+):(\d+)|(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)s?)?)")
_UNITS_S = (604800, 86400, 3600, 60, 1, 3600, 60, 1)
_MAX_VARIABLE = 1024  # bytes; variables that refer to each other could double with each line
_MAX_MENU = 8  # levels


@dataclass(frozen=True)
class Command:
    """A command, such as "add" in the menu "ip pool". ``is_nested``: a script's condition or loop surrounds it."""

    menu: str
    verb: str
    properties: Record
    is_nested: bool


def parse(text: str, name: str) -> Iterator[Command]:
    """Yield the commands of an export, or of a script with constant variables. Raises :class:`ImportFailed`."""
    menu: list[str] = []
    variables: dict[bytes, bytes] = {}
    for location, words, is_nested in _statements(_PROMPT.sub("", text), name):
        if words[0] in (":local", ":global", ":set") and len(words) == 3:
            variables[words[1].strip('"').encode()] = _unquoted(words[2], variables)[:_MAX_VARIABLE]
            continue
        count = next((at for at, word in enumerate(words) if "=" in word), len(words))
        head = " ".join(words[:count]).replace("/", " ").split()
        at = next((at for at, word in enumerate(head) if word in _VERBS), len(head))
        is_absolute = words[0].startswith("/") or head[:1] in (["ip"], ["ipv6"])
        path = (head[:at] if is_absolute else menu + head[:at])[:_MAX_MENU]
        if at < len(head):
            yield Command(" ".join(path), head[at], properties(words[count:], location, variables), is_nested)
        elif count < len(words) and not words[0].startswith(":") and not words[-1].endswith(("do=", "else=", "error=")):
            yield Command(" ".join(path), "", properties(words[count:], location, variables), is_nested)
        if is_absolute and (at == len(head) or not menu):
            menu = path


def _statements(text: str, name: str) -> Iterator[tuple[Location, list[str], bool]]:
    words: list[str] = []
    blocks: list[bool] = []  # for each open brace, whether its commands may not run
    line = start = 1
    for token in _TOKEN.finditer(text + "\n"):
        word = token[0]
        if word == '"':
            raise ImportFailed(f"{name}:{line}: a quote is not closed here or earlier; export the file again")
        if token["end"]:
            is_nested = any(blocks[-1:])
            if words:
                yield Location(name, start), words, is_nested
            if word == "{":
                blocks.append(is_nested or "".join(words[-1:]).endswith("="))
            elif word == "}":
                del blocks[-1:]
            words = []
        elif not token["blank"]:
            start = start if words else line
            words.append(_CONTINUATION.sub(r"\1", word))
        line += word.count("\n")


def properties(words: list[str], location: Location, variables: dict[bytes, bytes]) -> Record:
    """Collect the words of the form KEY=VALUE. Each character of a value stands for one byte."""
    pairs = (word.split("=", 1) for word in words if "=" in word)
    children = [Record(key, location, _unquoted(value, variables).decode("latin-1")) for key, value in pairs]
    return Record("", location, children=children)


def _unquoted(word: str, variables: dict[bytes, bytes]) -> bytes:
    def replace(found: re.Match[bytes]) -> bytes:
        if found[1]:
            return bytes((int(found[1], 16),))
        if found[2]:
            return _ESCAPES.get(found[2], found[2])
        return variables.get(found[3], found[0]) if found[3] else b""

    parts = re.findall(_OPERAND, word) if re.fullmatch(_JOINED, word) else [word]
    return b"".join(_SPECIAL.sub(replace, each.encode()) for each in parts)


def octets(value: str) -> bytes:
    """Return the bytes of a property's value."""
    return value.encode("latin-1")


def readable(value: str) -> str:
    """Decode a comment. RouterOS keeps the bytes that the administrator's program sent, in whatever encoding."""
    try:
        return octets(value).decode()
    except UnicodeDecodeError:
        return octets(value).decode("cp1252", "replace")


def client_id(value: str) -> bytes:
    """Parse a client identifier such as 1:2:0:5e:10:0:21, or else text."""
    return (parse_hex(value) if ":" in value else None) or octets(value)


def duration_s(text: str) -> int:
    """Parse a time such as 1d2h or 1d 02:00:00. Raises ValueError."""
    if (found := _DURATION.fullmatch(text)) is None:
        raise ValueError("expected a time such as 1d2h")
    return sum(int(count) * unit for count, unit in zip(found.groups("0"), _UNITS_S, strict=True))
