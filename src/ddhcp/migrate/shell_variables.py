"""Read the variables of a start script's settings, such as the files in Debian's /etc/default."""

from __future__ import annotations

import re

from .report import Location

_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*(?:"([^"]*)"|'([^']*)'|([^#\n]*))""", re.MULTILINE
)


def variables(text: str, name: str) -> dict[str, tuple[Location, str]]:
    """Return the location and value of each variable's last assignment, without running the script."""
    found: dict[str, tuple[Location, str]] = {}
    line = 1
    counted = 0
    for each in _ASSIGNMENT.finditer(text):
        line += text.count("\n", counted, each.start())
        counted = each.start()
        earlier = found[each[1]][1] if each[1] in found else ""
        value = (each[2] or each[3] or each[4] or "").replace("\\\n", "")
        value = value.replace(f"${{{each[1]}}}", f"${each[1]}").replace(f"${each[1]}", earlier, 1)
        found[each[1]] = Location(name, line), " ".join(value.split())
    return found
