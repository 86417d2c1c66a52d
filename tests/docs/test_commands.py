"""Run the manual's commands in order, page by page."""

import os
import re
import subprocess
import sys
from pathlib import Path

import docs_pages as pages
import pytest
from docs_exceptions import NOT_RUN, RUN_INSTEAD, WITHOUT_PAIR
from docs_pages import HERE, PAGES, ROOT

from ddhcp.settings.loader import combine, parse
from ddhcp.settings.setting import Settings

TIMEOUT_S = 600
DISPLAY_LANGUAGES = {"ini", "json", "text", "yaml"}


def support_script(directory: str, page: Path) -> str:
    """Return a manual page's ``setup`` script (prerequisites) or ``inline`` script (commands within sentences)."""
    path = (HERE / directory / pages.name(page)).with_suffix(".sh")
    return path.read_text() if path.exists() else ""


def commands(page: Path) -> str:
    """Convert a page's code blocks to a shell script that runs its commands and writes its files."""
    script = []
    for block in pages.blocks(page):
        if block.title is not None:
            script.append(
                f"mkdir -p {Path(block.title).parent}\ncat > {block.title} <<'END_OF_FILE'\n{block.text}END_OF_FILE"
            )
        elif block.language == "sh":
            script.append(adapted(block.text))
    return "\n".join(script)


def adapted(text: str) -> str:
    """Drop the commands listed in NOT_RUN from a script, and substitute those in RUN_INSTEAD."""
    whole = re.sub(r"\\\n\s*", "", text)
    found = []
    for line in whole.splitlines():
        (bare,) = pages.lines(line) or [""]
        if bare not in NOT_RUN:
            found.append(RUN_INSTEAD.get(bare, line))
    return "\n".join(found)


def script(page: Path) -> str:
    return f"{commands(page)}\n{adapted(support_script('inline', page))}"


def has_pair(page: Path) -> bool:
    """Return whether a page's commands run on one of two servers that ``init`` and ``join`` set up."""
    return "tests/docs/pair.sh" in support_script("setup", page)


WITH_COMMANDS = [page for page in PAGES if script(page).strip()]


@pytest.mark.netns
@pytest.mark.slow
@pytest.mark.parametrize("page", WITH_COMMANDS, ids=pages.name)
def test_the_commands_of_a_page_work(page: Path, tmp_path: Path) -> None:
    """Each page runs in namespaces set up by ``machine.sh``, under systemd if it uses systemctl."""
    whole = f"set -eux\n{support_script('setup', page)}\n{script(page)}\n{'pair_serves' if has_pair(page) else ''}"
    environment = {**os.environ, "WORK": str(tmp_path), "ROOT": str(ROOT), "PYTHON": sys.executable, "COLUMNS": "80"}
    if re.search(r"\bsystemctl ", whole):
        environment["INIT"] = "systemd"
    result = subprocess.run(
        ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
         "bash", str(HERE / "machine.sh"), whole],
        env=environment, capture_output=True, text=True, timeout=TIMEOUT_S, stdin=subprocess.DEVNULL, check=False,
    )  # fmt: skip
    assert result.returncode == 0, f"{result.stdout}\n{result.stderr}"


@pytest.mark.parametrize("page", PAGES, ids=pages.name)
def test_every_command_is_run_or_exempt(page: Path) -> None:
    """Commands belong in ``sh`` blocks. Inline ones must be run by some test or listed in NOT_RUN."""
    unfenced = re.findall(r"^\n {4,}(?![ *-]|\d)(.+)$", pages.prose(page), re.MULTILINE)
    assert unfenced == [], "indented code block: use a fence with a language"
    for block in pages.blocks(page):
        assert block.language in {"sh", "toml"} | DISPLAY_LANGUAGES
        if block.language != "sh":
            assert [line for line in pages.lines(block.text) if pages.program(line) in pages.PROGRAMS] == []
    run = [
        line for each in PAGES for line in (*pages.block_commands(each), *pages.lines(support_script("inline", each)))
    ] + list(NOT_RUN)
    assert [
        span for span in pages.inline_commands(page) if not any(f"{line} ".startswith(f"{span} ") for line in run)
    ] == []


def test_every_how_to_starts_from_a_pair_or_is_exempt() -> None:
    others = {pages.name(page) for page in PAGES if page.parent.name == "how-to" and not has_pair(page)}
    assert others - set(WITHOUT_PAIR) == set()


def test_no_stale_exemptions() -> None:
    there = {line for page in PAGES for line in (*pages.block_commands(page), *pages.inline_commands(page))}
    there |= {line for page in PAGES for line in pages.lines(support_script("inline", page))}
    assert (set(NOT_RUN) | set(RUN_INSTEAD)) - there == set()


@pytest.mark.parametrize(
    "page", [p for p in PAGES if any(b.language == "toml" for b in pages.blocks(p))], ids=pages.name
)
def test_toml_examples_are_valid(page: Path) -> None:
    for block in pages.blocks(page):
        if block.language == "toml":
            combine(parse(block.text.encode(), page.name), Settings())


def test_there_are_pages_with_commands() -> None:
    assert {"tutorials/pair.md", "how-to/mesh.md", "how-to/sizing.md", "README.md"} <= {
        pages.name(page) for page in WITH_COMMANDS
    }
