"""The public names of this checkout, as lines of ``tests/promises/names.txt``."""

import argparse
from collections.abc import Iterator
from pathlib import Path

from ddhcp.ctl.main import build_parser as ctl
from ddhcp.daemon.cli import build_parser as daemon
from ddhcp.daemon.health.findings import FINDINGS
from ddhcp.daemon.http.openapi import description
from ddhcp.daemon.logs.catalogue import BY_NAME
from ddhcp.install import build_parser as install
from ddhcp.migrate.main import build_parser as importer
from ddhcp.plan.main import build_parser as plan
from ddhcp.settings.schema import ENTRIES, SETTINGS
from ddhcp.setup.arguments import build_parser as setup
from support.api_host import CONFIG, Host
from support.virtual_swarm import VirtualSwarm

_PARSERS = (
    ("ddhcp", daemon),
    ("ddhcp", setup),
    ("ddhcpctl", ctl),
    ("ddhcp-import", importer),
    ("ddhcp-install", install),
    ("ddhcp-plan", plan),
)


def flags() -> Iterator[tuple[str, list[str]]]:
    """Yield each command with the spellings of one of its flags."""

    def walk(command: str, parser: argparse.ArgumentParser) -> Iterator[tuple[str, list[str]]]:
        for action in parser._actions:
            if isinstance(action, argparse._SubParsersAction):
                for name, each in action.choices.items():
                    yield from walk(f"{command} {name}", each)
            elif action.option_strings:
                yield command, list(action.option_strings)

    for program, build in _PARSERS:
        yield from walk(program, build())


def setting_keys() -> set[str]:
    entries = {f"{table.name}.{setting.name}" for table in ENTRIES for setting in (*table.settings, *table.profile)}
    return {setting.key for setting in SETTINGS} | entries


def control_commands() -> set[str]:
    return set(Host(VirtualSwarm(1, CONFIG), 0).api.commands)


def metric_labels() -> dict[str, list[str]]:
    """Read docs/reference/metrics.md, which a test compares with the exported metrics."""
    page = (Path(__file__).parents[2] / "docs/reference/metrics.md").read_text()
    rows = [line.split("|") for line in page.splitlines() if line.startswith("| `ddhcp_")]
    return {row[1].strip(" `"): row[2].replace("`", "").replace(",", " ").split() for row in rows}


def lines() -> list[str]:
    api = description()
    rows = [
        *(["command", command, *spellings] for command, spellings in flags()),
        *(["setting", key] for key in sorted(setting_keys())),
        *(
            ["route", method, path, *(each["name"] for each in operation.get("parameters", ()))]
            for path, methods in api["paths"].items()
            for method, operation in methods.items()
        ),
        *(["schema", name, *x["properties"]] for name, x in api["components"]["schemas"].items() if "properties" in x),
        *(["control", name] for name in sorted(control_commands())),
        *(["event", name, *event.fields] for name, event in BY_NAME.items()),
        *(["finding", name] for name in FINDINGS),
        *(["metric", name, *labels] for name, labels in metric_labels().items()),
    ]
    return list(dict.fromkeys(map(" ".join, rows)))
