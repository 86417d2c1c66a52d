"""Generated documentation is up to date, and its configuration examples are valid."""

import re
import subprocess
import sys
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.logs.catalogue import EVENTS, FIELD_SETS
from ddhcp.settings import parse, schema
from support.mesh_guide import firmware_file

ROOT = Path(__file__).resolve().parent.parent
CONFIGURATION = re.compile(r"^```toml\n(.*?)^```$", re.MULTILINE | re.DOTALL)
EXAMPLES = [
    pytest.param(text, id=f"{page.name}-{number}")
    for page in sorted((ROOT / "docs").rglob("*.md"))
    for number, text in enumerate(CONFIGURATION.findall(page.read_text()))
]


@pytest.mark.always_quick
def test_generated_documents_are_up_to_date() -> None:
    command = [sys.executable, str(ROOT / "tools" / "documents.py"), "--check"]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def test_each_event_is_documented_with_its_fields() -> None:
    rows = dict(re.findall(r"^\| `(\S+)` \|.*\|(.*)\|$", (ROOT / "docs/reference/events.md").read_text(), re.MULTILINE))
    for event in EVENTS:
        own = re.findall(r"(?:^|;) `(\w+)`", rows[event.name])
        common = [field for name in re.findall(r"^ \*(\w+)\*", rows[event.name]) for field in FIELD_SETS[name]]
        assert sorted(own + common) == sorted(event.fields), event.name


@pytest.mark.parametrize("text", EXAMPLES)
def test_configuration_examples_are_valid(text: str) -> None:
    settings = parse(text.encode(), "page.md")
    node_config(settings, settings[schema.NETWORK_SETTING] or IPv4Network("10.0.0.0/24"))


@pytest.mark.parametrize(
    "text", [firmware_file(), (ROOT / "packaging/examples/mesh.toml").read_text()], ids=["image", "example"]
)
def test_the_files_for_a_mesh_give_leases_that_a_sleeping_iphone_renews(text: str) -> None:
    settings = parse(text.encode(), "mesh.toml")
    assert node_config(settings, settings[schema.NETWORK_SETTING]).lease_time_s == 1800


def test_the_index_links_every_page() -> None:
    pages = {str(page.relative_to(ROOT / "docs")) for page in (ROOT / "docs").glob("*/*.md")}
    assert pages - set(re.findall(r"\]\(([^)]+)\)", (ROOT / "docs/index.md").read_text())) == set()


def test_the_pages_that_messages_and_shipped_files_name_exist() -> None:
    files = [*(ROOT / "src/ddhcp").rglob("*.py"), *(ROOT / "packaging").rglob("*.y*ml")]
    named = {name for file in files for name in re.findall(r"\b(?:how-to|reference)/[\w-]+\.md", file.read_text())}
    assert "how-to/names.md" in named
    assert [name for name in named if not (ROOT / "docs" / name).exists()] == []
