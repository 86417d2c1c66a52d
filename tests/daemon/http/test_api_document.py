"""docs/reference/api.md lists exactly the API's paths, methods and commands."""

import re
from pathlib import Path

from ddhcp.daemon.http.openapi import description
from support.api_host import CONFIG, Host
from support.virtual_swarm import VirtualSwarm

TEXT = (Path(__file__).parents[3] / "docs/reference/api.md").read_text()


def test_every_path_is_documented_and_no_other() -> None:
    rows = re.findall(r"^\| `/api/v1([^`]*)` \| ([A-Z, ]+) \|", TEXT, re.MULTILINE)
    documented = {
        (re.sub(r"[A-Z]{2,}", "*", path), method) for path, methods in rows for method in methods.strip().split(", ")
    }
    described = {
        (re.sub(r"\{[a-z]+\}", "*", path), method.upper())
        for path, methods in description()["paths"].items()
        for method in methods
    }
    assert documented == described


def test_every_command_is_documented_and_no_other() -> None:
    documented = {
        name
        for commands in re.findall(r"^\| (?:`[^|]+ \| [A-Z, ]+ |\| )\| ([^|]*) \|", TEXT, re.MULTILINE)
        for name in re.findall(r"`([a-z-]+)`", commands)
    }
    api = Host(VirtualSwarm(1, CONFIG), 0).api
    assert documented == set(api.commands)
