"""Group the findings of one cause into one entry for people."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from .findings import FAILING, FINDINGS
from .occurrences import Problem, worst_level

if TYPE_CHECKING:
    from ...control_protocol import replies


def entries(found: Sequence[Problem]) -> list[replies.Attention]:
    """Return the status's "attention" list: the worst first, and among equals those that a command mends."""
    groups: dict[Problem, list[Problem]] = {}
    for each in found:
        cause = _first_cause(each, found)
        consequences = groups.setdefault(cause, [])
        if each is not cause:
            consequences.append(each)
    rows = [_entry(cause, consequences) for cause, consequences in groups.items()]
    return sorted(rows, key=lambda row: (row["level"] != FAILING, not row["remedies"]))


def _first_cause(problem: Problem, found: Sequence[Problem]) -> Problem:
    for name in (*problem.causes, *FINDINGS[problem.name].follows):
        for each in found:
            is_elsewhere = each.subnets and problem.subnets and set(each.subnets).isdisjoint(problem.subnets)
            if each.name == name and not is_elsewhere:
                return _first_cause(each, found)
    return problem


def _entry(cause: Problem, consequences: list[Problem]) -> replies.Attention:
    definition = FINDINGS[cause.name]
    texts = [cause.as_json()["text"]]
    remedies = dict.fromkeys(cause.remedies)
    details: list[replies.Consequence] = []
    for each in consequences:
        text = each.as_json()["text"]
        if all(remedy in remedies for remedy in each.remedies):
            details.append({"title": FINDINGS[each.name].title, "text": text})
        else:  # a command is never offered without the condition in its text
            texts.append(text)
            remedies |= dict.fromkeys(each.remedies)
    if definition.lacks_remedy and not remedies:
        texts[-1] += f" {definition.remedy}"
    return {
        "name": cause.name,
        "title": definition.title,
        "level": worst_level([cause, *consequences]),
        "text": "\n".join(texts),
        "remedies": [each.as_json() for each in remedies],
        "subnets": list(cause.subnets),
        "consequences": details,
    }
