"""Render the names of DHCP options for docs/reference/options.md."""

from collections import defaultdict
from collections.abc import Container, Iterable, Sequence
from typing import NamedTuple

from ddhcp.core.policy import OWN_OPTIONS, OWN_OPTIONS6
from ddhcp.dhcp import OPTIONS, option_aliases
from ddhcp.dhcp6 import options as options6
from ddhcp.settings.render import abbreviate

# The options that operators often set. Each has a row with its aliases; the others are listed by their type.
_COMMON = {1, 3, 6, 12, 15, 26, 28, 42, 43, 44, 60, 66, 67, 108, 114, 119, 120, 121, 125, 150, 249, 252}
_COMMON6 = {16, 17, 23, 24, 56, 59, 82, 148}


class _Option(NamedTuple):
    code: int
    names: Sequence[str]
    value: str


def ipv4() -> str:
    """Return the options that a configuration may give to DHCPv4 clients."""
    options = (_Option(code, (info.name, *option_aliases(code)), info.kind.value) for code, info in OPTIONS.items())
    return _render((each for each in options if each.code not in OWN_OPTIONS), _COMMON)


def ipv6() -> str:
    """Return the options that a configuration may give to DHCPv6 clients."""
    options = (_Option(code, (info.name, *info.aliases), info.kind.value) for code, info in options6.OPTIONS.items())
    return _render((each for each in options if each.code not in OWN_OPTIONS6), _COMMON6)


def _render(options: Iterable[_Option], common: Container[int]) -> str:
    rows = ["| code | names | value |", "| --- | --- | --- |"]
    rare: dict[str, list[str]] = defaultdict(list)
    for option in options:
        value = abbreviate(option.value)
        if option.code in common:
            names = ", ".join(f"`{name}`" for name in option.names)
            rows.append(f"| {option.code} | {names} | {value} |")
        else:
            rare[value].append(f"{option.code} `{option.names[0]}`")
    groups = [f"* **{value}:** {'; '.join(entries)}" for value, entries in sorted(rare.items())]
    return "\n".join([*rows, "", "Rarer options, by the type of their value:", "", *groups]) + "\n"
