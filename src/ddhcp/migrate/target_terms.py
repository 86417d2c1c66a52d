"""What a group of clients gets, and what tells it from others, as it stands in ``ddhcp.toml``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..control_protocol.options import encode_given
from ..core.policy import LONGEST_GRANT_S
from ..dhcp import OPTIONS, Kind, encode_option, format_option, option_name
from ..settings.options import MAX_OPTION_BYTES
from .model import Findings, Place, Terms
from .options import LISTS, NUMBERS, kind_of

_UNITS = (("w", 604800), ("d", 86400), ("h", 3600), ("m", 60), ("s", 1))
Table = dict[str, Any]


def duration(seconds: int) -> str:
    """A time as people write it, for example "1h30m"."""
    text = ""
    for unit, size in _UNITS:
        count, seconds = divmod(seconds, size)
        text += f"{count}{unit}" if count else ""
    return text or "0s"


def terms_of(terms: Terms, place: Place, findings: Findings) -> Table:
    """Times, files and options of a group of clients. What does not fit is noted as from ``place``."""
    table: Table = {}
    lease_s = terms.lease_s
    if lease_s is not None and lease_s > LONGEST_GRANT_S:
        told = "for ever" if lease_s == 0xFFFFFFFF else f"for {duration(lease_s)}"
        findings.note(place, f"leases ran {told}; here they run for {duration(LONGEST_GRANT_S)} at most")
        lease_s = LONGEST_GRANT_S
    if lease_s:
        table["lease-time"] = duration(lease_s)
    least, most = terms.min_lease_s, min(terms.max_lease_s or 0, LONGEST_GRANT_S)
    if least and lease_s and least < lease_s:
        table["min-lease-time"] = duration(least)
    if most and lease_s and most > lease_s:
        table["max-lease-time"] = duration(most)
    texts = {"next-server": terms.next_server, "boot-file": terms.boot_file, "server-name": terms.server_name}
    table |= {key: str(value) for key, value in texts.items() if value and len(str(value).encode()) < 255}
    if terms.broadcast is not None:
        table["broadcast"] = "always" if terms.broadcast else "as-asked"
    options = options_of(terms.options, place, findings)
    forced = [option_name(code) if code in OPTIONS else code for code in sorted(terms.forced) if code in terms.options]
    return table | ({"force-options": forced} if forced else {}) | ({"options": options} if options else {})


def options_of(options: Mapping[int, bytes], place: Place, findings: Findings) -> Table:
    """Options by name."""
    table: Table = {}
    for code, data in sorted(options.items()):
        if not data:
            table[option_key(code)] = ""  # none, whatever holds for others
            continue
        if len(data) > MAX_OPTION_BYTES:
            findings.note(place, f"option {option_name(code)}: an option has 1 to {MAX_OPTION_BYTES} bytes")
            continue
        try:
            value = readable(code, data)
            is_same = encode_option(code, value) == data
        except ValueError:
            is_same = False
        table[option_key(code)] = value if is_same else f"hex:{data.hex(':')}"
    return table


def readable(code: int, data: bytes) -> object:
    """An option's value as people write it in TOML. Raises ValueError if it is none."""
    kind, text = kind_of(code), format_option(code, data)
    if kind in LISTS:
        return text.split(", ")
    if kind in NUMBERS:
        return int(text)
    if kind in (Kind.BOOL, Kind.FLAG):
        return text == "true"
    return data.decode() if kind is Kind.STRING else text


def option_key(code: int) -> str:
    return option_name(code) if code in OPTIONS else str(code)


def value_sent(code: int, data: bytes, is_beginning: bool) -> object:
    """What a client sends, as people write it in TOML: a value of the option's type if it is one, else its bytes."""
    text = data.decode("latin-1")
    octets = text if text.isascii() and text.isprintable() and "*" not in text else f"hex:{data.hex(':')}"
    if is_beginning:
        return f"{octets}*"
    try:
        value = readable(code, data)
        if isinstance(value, list) and len(value) == 1:
            value = int(value[0]) if value[0].isdecimal() else value[0]
        return value if encode_given(code, value) == data else octets
    except ValueError:
        return octets
