"""The occurrence of a finding, and the helpers that word its text."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .findings import FAILING, FINDINGS, WARNING, Impact
from .remedies import Remedy

if TYPE_CHECKING:
    from ...control_protocol import replies

MAX_NAMED = 4  # subnets, peers or clients in one message


@dataclass(frozen=True, slots=True)
class Problem:
    """An occurrence of a finding. ``name`` is that of the catalogue; ``text`` gives the cause and remedy.

    ``example`` names clients, so it is left out of the ``summary``, which is shown without a token. ``subjects``: the
    servers, interfaces or subnets concerned; alerts follow each separately. ``remedies`` and ``subnets``: the commands
    and networks that the text names. ``server``: the peer that has the problem, in a check.
    ``causes``: further findings whose entry it joins, although it has a message of its own.
    """

    name: str
    level: str
    text: str
    example: str = ""
    subjects: tuple[str, ...] = ()
    remedies: tuple[Remedy, ...] = ()
    subnets: tuple[str, ...] = ()
    server: str | None = None
    impact: Impact = Impact.NONE
    causes: tuple[str, ...] = ()

    def as_json(self) -> replies.Problem:
        """Return the health problem in the API's format."""
        text = f"{self.text} {self.example}".rstrip()
        return {
            "name": self.name,
            "level": self.level,
            "text": text,
            "summary": self.text,
            "remedies": [each.as_json() for each in self.remedies],
            "subnets": list(self.subnets),
            "server": self.server,
        }


def finding(
    name: str,
    text: str,
    example: str = "",
    *,
    is_failing: bool = False,
    subjects: Iterable[str] = (),
    remedies: Iterable[Remedy] = (),
    subnets: Iterable[str] = (),
    impact: Impact | None = None,
    causes: tuple[str, ...] = (),
) -> Problem:
    """Report an occurrence of a finding in the catalogue. ``is_failing``: its ``failing_if`` applies.

    ``impact`` replaces that of the catalogue where the occurrence tells more.
    """
    return Problem(
        name,
        FAILING if is_failing else FINDINGS[name].level,
        text,
        example,
        subjects=tuple(subjects),
        remedies=tuple(remedies)[:MAX_NAMED],
        subnets=tuple(dict.fromkeys(subnets))[:MAX_NAMED],
        impact=impact or FINDINGS[name].impact,
        causes=causes,
    )


def counted(number: int, singular: str, plural: str = "") -> str:
    """Format a number with its noun: "1 client", "1,200 clients"."""
    return f"{number:,} {singular if number == 1 else plural or singular + 's'}"


def listed(names: Sequence[str], total: int = 0) -> str:
    """Join the first few of ``total`` names, and count the others."""
    more = max(total, len(names)) - MAX_NAMED
    return ", ".join(names[:MAX_NAMED]) + (f" and {more:,} more" if more > 0 else "")


def worst_level(problems: Iterable[Problem]) -> str:
    """Return the worst level among ``problems``: "ok", "warning" or "failing"."""
    levels = {problem.level for problem in problems}
    return FAILING if FAILING in levels else WARNING if WARNING in levels else "ok"
