"""Compare what servers made of one conversation. Nothing here depends on the version of DHCP."""

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

_HERE = Path(__file__).parent
_PAGES = (_HERE / "README.md", _HERE.parents[1] / "docs/reference/support.md")


@dataclass
class Outcome:
    """What one step brought a client, in terms that do not depend on the order in which a server uses addresses.

    ``situation``: what the client had before. Servers diverge legitimately, so only steps with the same situation
    everywhere are compared. ``facts``: a fact that one server lacks, such as the options of a NAK, is not compared.
    ``circumstances``: what may explain a deliberate difference. ``trace``: the messages, for a person to read.
    """

    step: object
    situation: str = ""
    facts: dict[str, object] = field(default_factory=dict)
    circumstances: set[str] = field(default_factory=set)
    trace: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Difference:
    """A fact on which the reference servers agree, and ddhcp does not."""

    number: int
    outcome: Outcome
    fact: str
    theirs: object

    @property
    def ours(self) -> object:
        return self.outcome.facts[self.fact]

    def __str__(self) -> str:
        head = f"step {self.number}, {self.fact}: {self.ours!r}, but the others {self.theirs!r}"
        return "\n    ".join((head, f"{self.outcome.step}, with {self.outcome.situation}", *self.outcome.trace))


@dataclass(frozen=True)
class Deliberate:
    """A kind of difference that is intended. ``documented`` is quoted from its line in one of ``_PAGES``."""

    documented: str
    applies: Callable[[Difference], bool]

    def is_documented(self) -> bool:
        return any(self.documented in page.read_text() for page in _PAGES)


def seeds(*, default: int) -> range:
    """Return the seeds that DDHCP_CONVERSATION_SEEDS names: a count, or FIRST-LAST."""
    first, is_range, last = os.environ.get("DDHCP_CONVERSATION_SEEDS", str(default)).partition("-")
    return range(int(first), int(last) + 1) if is_range else range(int(first))


def agreed(references: Iterable[Sequence[Outcome]], ours: Sequence[Outcome]) -> Iterator[tuple[int, str, object]]:
    """Yield the step number, name and value of each fact that ddhcp can be held to."""
    for number, (own, first, *others) in enumerate(zip(ours, *references, strict=True)):
        if all(each.situation == own.situation for each in (first, *others)):
            for fact, value in first.facts.items():
                if fact in own.facts and all(fact in each.facts and each.facts[fact] == value for each in others):
                    yield number, fact, value


def differences(
    references: Iterable[Sequence[Outcome]], ours: Sequence[Outcome], deliberate: Sequence[Deliberate] = ()
) -> list[Difference]:
    """Return where ddhcp differs from unanimous references without a documented reason."""
    found = (Difference(number, ours[number], fact, value) for number, fact, value in agreed(references, ours))
    return [each for each in found if each.ours != each.theirs and not any(kind.applies(each) for kind in deliberate)]
