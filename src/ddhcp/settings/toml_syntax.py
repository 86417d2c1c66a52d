"""Normalise a configuration file's encoding and whitespace, and suggest fixes for TOML syntax errors."""

from __future__ import annotations

import codecs
import io
import re
from collections.abc import Callable, Collection

from .line_numbers import TOKEN

# Byte order marks. UTF-32 comes first, because its mark starts with that of UTF-16.
_ENCODINGS = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_UNICODE_SPACES = dict.fromkeys("\u00a0\u2002\u2003\u2009\u202f\u3000", " ")
_UNICODE_SPACES |= dict.fromkeys("\u200b\u200c\u200d\u2060\ufeff", "")  # zero-width characters
_UNICODE_SPACE = re.compile(f"[{''.join(_UNICODE_SPACES)}]")
_STATEMENT = re.compile(r"\s*([\w.\-]+)\s*=\s*(.*?)\s*(?:#.*)?")


def decode(data: bytes) -> str:
    """Decode a configuration file in any Unicode encoding. Raises UnicodeDecodeError."""
    text = data.decode(_encoding_of(data)).replace("\r\n", "\n").replace("\r", "\n")
    if not text.isascii():
        import unicodedata  # lazy, for less memory

        text = unicodedata.normalize("NFC", text)
    return _with_plain_spaces(text) if _UNICODE_SPACE.search(text) else text


def _encoding_of(data: bytes) -> str:
    for mark, name in _ENCODINGS:
        if data.startswith(mark):
            return name
    # Without a byte order mark, UTF-16 shows in the zero byte of the first ASCII character.
    if data[:1] == b"\0":
        return "utf-16-be"
    if data[1:2] == b"\0":
        return "utf-16-le"
    return "utf-8"


def _with_plain_spaces(text: str) -> str:
    """Replace Unicode spaces between keys and values, as pasted from web pages."""
    plain = io.StringIO()  # re.sub would hold an object for every token
    for token in TOKEN.finditer(text):
        plain.write(_UNICODE_SPACES.get(token.group(), token.group()))
        if token.lastgroup == "unclosed":  # the parser stops here
            plain.write(text[token.end() :])
            break
    return plain.getvalue()


def _quotes(line: str) -> str:
    """Return the hint for a ``KEY = VALUE`` line whose value lacks quotes, or has unbalanced ones."""
    if '"' in line or "'" in line:
        return "a quote is missing, or there is one too many"
    key, value = _STATEMENT.fullmatch(line).groups()  # type: ignore[union-attr]
    return f'put text in quotes: {key} = "{value}"'


# Common syntax mistakes and their fixes; the first matching pattern wins.
_SYNTAX_HINTS: tuple[tuple[str, str | Callable[[str], str]], ...] = (
    (r".*[“”„‘’«»]", 'use plain quotes: "..."'),
    (r"\s*(;|//|--)", "a comment begins with #"),
    (r"\s*(```|~~~)", "delete this line"),
    (r"\s*[{<]", "write KEY = VALUE lines"),
    (r"\s*\[", "a table begins with [NAME], alone on its line"),
    (r"\s*[\w.\-]+\s*:", "write KEY = VALUE"),
    (r"[^=]*=\s*(#.*)?$", "the value is missing"),
    (r"[^=]*=\s*(?i:true|yes|on|false|no|off)\b", "write true or false, in lower case"),
    (r"[^=]*=\s*0[0-9]+\s*(#.*)?$", "remove the leading zeros"),
    (r"[^=]*=.*[\]}\"'0-9]\s*[;,]\s*(#.*)?$", "nothing may follow the value"),
    (r"\s*[\w.\-]+\s*=\s*[^\s\[{].*", _quotes),
    (r"[^=]*$", "write KEY = VALUE"),
)


def syntax_hint(reason: str, line: str, repeatable: Collection[str]) -> str:
    """Suggest a fix for a TOML syntax error in ``line``, or return "".

    ``reason``: the message of ``tomllib``. ``repeatable``: the names of the arrays of tables.
    """
    if reason.startswith(("Cannot declare", "Cannot overwrite")):
        name = line.strip(" []\t")
        if name in repeatable:
            return f"write [[{name}]] before each of them"
        return "this is already defined; remove the duplicate"
    if reason.startswith("Unclosed array"):
        return "a comma or ] is missing, here or in the line before"
    if reason.startswith("Unescaped"):
        return "write text with a backslash in single quotes"
    if reason.startswith("Found invalid character"):
        return ""
    for pattern, text in _SYNTAX_HINTS:
        if re.match(pattern, line):
            return text if isinstance(text, str) else text(line)
    return ""
