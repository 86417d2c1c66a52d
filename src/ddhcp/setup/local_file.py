"""Changes single values in a server's own file, and keeps the operator's layout and comments."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping

from ..console.errors import StartError
from ..settings import Settings, combine_own, parse
from ..settings.line_numbers import lines_of_keys
from ..settings.toml_syntax import decode
from ..settings.value_types import toml
from .instance import Instance, rewrite_file

_STRING = r"""(?:"(?:\\.|[^"\\])*"|'[^']*')+"""
_VALUE = rf"{_STRING}|\[(?>{_STRING}|#.*|[^\]])*\]|[^\s,#}}]+"  # a string, a flat array, or a bare word


def set_values(instance: Instance, values: Mapping[str, object]) -> None:
    """Put ``values`` into a server's file. Raises :class:`StartError` or OSError."""
    text = decode(instance.config.read_bytes())
    rewrite_file(instance.config, with_values(text, values, str(instance.config)).encode())


def with_values(text: str, values: Mapping[str, object], source: str) -> str:
    """Return the file's text with ``values``, whose keys read [TABLE.]NAME. Raises :class:`StartError`."""
    for key, value in values.items():
        text = _with_value(text, key, toml(value))
    try:
        combine_own(parse(text.encode(), source), Settings())
    except StartError:
        wanted = "; ".join(f"{key} = {toml(value)}" for key, value in values.items())
        raise StartError(f"cannot edit {source}; set this there yourself, and restart the server: {wanted}") from None
    return text


def with_interfaces_renamed(text: str, successors: Mapping[str, str]) -> str:
    """Replace the names of interfaces, each of which is a whole string or the zone of an address."""
    return re.sub(r"""(?<=["'%])[^"'%:\s\]]+(?=["':\]])""", lambda found: successors.get(found[0], found[0]), text)


def _with_value(text: str, key: str, value: str) -> str:
    place = tuple(key.split("."))
    table = place[0]
    name = place[-1]
    lines = text.split("\n")
    numbers = lines_of_keys(text)
    first_line = lines[numbers[table,] - 1] if (table,) in numbers else ""
    is_inline = re.match(rf"\s*{table}\s*=\s*{{", first_line) is not None
    if place in numbers or (is_inline and name in tomllib.loads(text)[table]):
        at = numbers.get(place, numbers[table,]) - 1
        assignment = rf"""((?<![\w-]){name}["']?\s*=\s*)(?:{_VALUE})"""
        lines[at:] = [re.sub(assignment, lambda found: found[1] + value, "\n".join(lines[at:]), count=1)]
    elif first_line.lstrip().startswith("["):
        lines.insert(numbers[table,], f"{name} = {value}")
    else:  # before the first table, which would otherwise own the key
        lines.insert(numbers.get((table,), min(numbers.values(), default=1)) - 1, f"{key} = {value}")
    return "\n".join(lines)
