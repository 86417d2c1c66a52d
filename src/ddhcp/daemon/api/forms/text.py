"""Convert between a setting's TOML value and the one line of text in a form's field.

A field holds plain text, with commas between the items of a list. What that cannot express is written as in TOML.
"""

from __future__ import annotations

import re
from typing import Any, Final

from ....settings import Setting
from ....settings.toml_limits import SHARED, TooLarge, check_limits
from ....settings.value_types import BOOLEAN, BadValue, ListOf, excerpt, toml

_TOML_STARTS: Final = ("[", "{", '"')
_NUMBER: Final = re.compile("0|[1-9][0-9]{0,9}")


def text_of(value: object) -> str:
    """Format a TOML value, so that :func:`value_of` gives one with the same meaning."""
    if isinstance(value, list) and value and all(_is_plain(item) and "," not in str(item) for item in value):
        return ", ".join(map(text_of, value))
    return value if isinstance(value, str) and _is_plain(value) else toml(value)


def option_text_of(value: object) -> str:
    """Like :func:`text_of`, for an option. A plain ``false`` suppresses an option, so the text "false" is quoted."""
    return toml(value) if value == "false" else text_of(value)


def list_text_of(value: object) -> str:
    """Like :func:`text_of`, for a list. TOML is used if an item would be split at a comma, or read as a number."""
    items = value if isinstance(value, list) else [value]
    is_ambiguous = any(isinstance(item, str) and ("," in item or _NUMBER.fullmatch(item)) for item in items)
    return toml(value) if is_ambiguous else text_of(value)


def _is_plain(value: object) -> bool:
    """Return whether a value can be written without quotes."""
    if not isinstance(value, str):
        return isinstance(value, int | float)
    return bool(value) and value == value.strip() and value.isprintable() and not value.startswith(_TOML_STARTS)


def value_of(text: str, setting: Setting[object] | None = None, *, is_list: bool = False) -> Any:
    """Read a field that is not empty. Without ``setting`` it is the value of an option. Raises ``BadValue``."""
    kind = setting and setting.kind
    is_list = is_list or isinstance(kind, ListOf)
    if text.startswith(_TOML_STARTS):
        return _toml_value(f"[{text}]" if is_list and text.startswith("{") else text)
    if kind is BOOLEAN:
        return BOOLEAN.parse(text)
    if setting is None and text == "false":  # suppresses the option
        return False
    if not is_list:
        return text
    items: list[object] = [item.strip() for item in text.split(",") if item.strip()]
    if setting is None:  # a sub-option has no type, so the number 7 differs from the text "7"
        items = [int(str(item)) if _NUMBER.fullmatch(str(item)) else item for item in items]
    return items[0] if len(items) == 1 else items


def _toml_value(text: str) -> object:
    import tomllib  # on demand: a daemon without a file starts faster

    try:
        check_limits(text, SHARED)
        return tomllib.loads(f"value = {text}")["value"]
    except TooLarge as error:
        raise BadValue(str(error)) from None
    except ValueError:
        raise BadValue(f"{excerpt(text)} begins like a TOML value, but is none; check quotes and brackets") from None
