"""Format figures as Markdown, and write them between the markers of a page."""

import textwrap
from collections.abc import Iterable, Sequence
from pathlib import Path

FURTHER_RESULTS = Path(__file__).with_name("RESULTS.md")
MARK, END = "<!-- measured: {} -->", "<!-- end -->"
NOT_MEASURED = "not measured"
_WIDTH = 120


def table(heads: Sequence[str], lines: Iterable[Sequence[str]]) -> str:
    """Return a table."""
    return "\n".join(f"| {' | '.join(line)} |" for line in (heads, ["---"] * len(heads), *lines))


def paragraph(text: str) -> str:
    """Wrap a text to the width of the pages."""
    return textwrap.fill(text, _WIDTH, break_on_hyphens=False)


def replace_section(text: str, name: str, content: str) -> str:
    """Replace a marked section of a page. Raises ValueError if a marker is missing."""
    mark = MARK.format(name)
    before, _, rest = text.partition(mark)
    if END not in rest:
        raise ValueError(f"{mark} has no {END}")
    return f"{before}{mark}\n\n{content}\n\n{END}{rest.partition(END)[2]}"


def publish(name: str, content: str, *, writes: bool) -> None:
    """Print a section of RESULTS.md, and with ``writes`` also replace it there."""
    print(content, end="\n\n", flush=True)
    if writes:
        FURTHER_RESULTS.write_text(replace_section(FURTHER_RESULTS.read_text(), name, content))
