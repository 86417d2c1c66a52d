"""What is made of another server's files: the configuration as TOML has it, and what was noted."""

from __future__ import annotations

import tomllib
from ipaddress import IPv4Interface, IPv4Network
from pathlib import Path

from ddhcp.daemon.assemble import node_config
from ddhcp.migrate.model import Findings
from ddhcp.migrate.reading import read_all
from ddhcp.migrate.surroundings import Surroundings
from ddhcp.migrate.target import Wishes, write
from ddhcp.settings import parse, schema

NOW = 1_800_000_000.0


def findings_of(directory: Path, files: dict[str, str | bytes], *addresses: str) -> tuple[Findings, Surroundings, bool]:
    """Read files with these texts. ``addresses``: as "eth0 192.168.1.1/24", of the machine."""
    for name, text in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
    named = [address.split() for address in addresses]
    surroundings = Surroundings((name, IPv4Interface(address)) for name, address in named)
    findings = Findings()
    tops = [directory / name for name in files if "/" not in name]
    return findings, surroundings, read_all(tops, findings, surroundings, NOW)


def imported(
    directory: Path, files: dict[str, str | bytes], *addresses: str, network: str | None = None
) -> tuple[dict, list[str]]:  # type: ignore[type-arg]
    """The configuration, which is valid, and the notes."""
    findings, surroundings, has_settings = findings_of(directory, files, *addresses)
    assert has_settings
    text = write(findings, surroundings, Wishes(network=IPv4Network(network) if network else None))
    settings = parse(text.encode(), "ddhcp.toml")
    pool = settings[schema.NETWORK_SETTING]
    assert pool is not None
    node_config(settings, pool)
    return tomllib.loads(text), [note.text for note in findings.notes]
