"""The commands and the file of docs/how-to/mesh.md and mesh-layouts.md, for tests that follow these guides."""

import re
from pathlib import Path

_ROOT = Path(__file__).resolve().parents[2]
_GUIDE = _ROOT / "docs" / "how-to" / "mesh.md"
LAYOUTS = _GUIDE.with_name("mesh-layouts.md")


def command(start: str, page: Path = _GUIDE) -> str:
    """Return a page's first command that begins with ``start``."""
    return next(line for line in page.read_text().splitlines() if line.startswith(start))


def block(text: str, page: Path = _GUIDE) -> str:
    """Return a page's first block of commands that contains ``text``."""
    return str(next(each for each in re.findall(r"```sh\n(.*?)```", page.read_text(), re.DOTALL) if text in each))


def firmware_file() -> str:
    return str(re.findall(r'```toml title="/etc/ddhcp/mesh.toml"\n(.*?)```', LAYOUTS.read_text(), re.DOTALL)[0])


def join_command(printed: str) -> str:
    """Return the command in the output of ``ddhcp init``."""
    return str(re.findall(r"^  (ddhcp join .*)$", printed, re.MULTILINE)[0])
