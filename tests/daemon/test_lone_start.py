"""What a node assumes while it hears nobody: for how long it listens, and whether it is in a mesh."""

import random
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from ddhcp.core import Node
from ddhcp.daemon.cli import parse
from ddhcp.daemon.core_config import node_config, on_batman
from ddhcp.settings import dhcp

NETWORK = IPv4Network("10.0.0.0/24")
RANGE = "10.0.0.50-10.0.0.99"
PROMISED = Path(__file__).parents[1] / "promises" / "mesh-or-lan.txt"
FILES = {
    "none": None,
    "other": 'options.dns-servers = "10.0.0.1"',
    "t": "claiming.tentative-timeout = 12",
    "b": "block-bits = 2",
    "t+b": "claiming.tentative-timeout = 12\nblock-bits = 2",
    "auto": "auto-interfaces = true",
    "false": "mesh = false",
    "true": "mesh = true",
}


@pytest.mark.parametrize(
    ("flags", "text", "seconds"),
    [([], "", 0), (["-t", "12"], "", 12), ([], "[claiming]\ntentative-timeout = 15\n", 15), (["-B", "300"], "", 0)],
)
def test_only_a_tentative_timeout_that_was_given_counts(flags, text, seconds, tmp_path):
    path = tmp_path / "ddhcp.toml"
    path.write_text(text)
    settings = parse(["-F", str(path), *flags]).settings()
    assert node_config(settings, NETWORK).lone_start_s == seconds


def settings_of(flags, text, directory):
    (directory / "ddhcp.toml").write_text(text or "")
    return parse([*flags.split(), *(() if text is None else ("-F", str(directory / "ddhcp.toml")))]).settings()


def promised_rows():
    (_, files), *rows = (line.split("|") for line in PROMISED.read_text().splitlines() if not line.startswith("#"))
    for flags, answers in rows:
        by_file = dict(zip(files.split(), answers.split(), strict=True))
        yield pytest.param(flags.replace("RANGE", RANGE), by_file, id=flags.strip())


def acts_as_mesh_node(config):
    return Node(config, random.Random(1)).inspect.is_mesh_node


@pytest.mark.parametrize(("flags", "answers"), list(promised_rows()))
def test_flags_and_files_keep_their_meaning(flags, answers, tmp_path):
    for file, answer in answers.items():
        settings = settings_of(flags, FILES[file], tmp_path)
        config = node_config(settings, NETWORK)
        assert acts_as_mesh_node(config) == answer.startswith("mesh"), file
        assert acts_as_mesh_node(on_batman(config, settings)) == (file != "false"), file
        assert config.is_mesh_node == (file == "true")  # only the operator's word rules out a partner


def test_a_shared_range_does_not_make_a_mesh_node_a_single_server(tmp_path):
    settings = settings_of("-c a -i b", None, tmp_path)
    ranges = settings_of(f"--range {RANGE}", None, tmp_path)[dhcp.RANGES]
    settings.put(dhcp.RANGES, ranges, "shared configuration")
    assert acts_as_mesh_node(node_config(settings, NETWORK))
