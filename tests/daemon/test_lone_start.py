"""What a node assumes while it hears nobody: for how long it listens, and whether it is in a mesh."""

from __future__ import annotations

import random
from ipaddress import IPv4Network

import pytest

from ddhcp.core import Node
from ddhcp.daemon.cli import parse
from ddhcp.daemon.core_config import node_config, on_batman


@pytest.mark.parametrize(
    ("flags", "text", "seconds"),
    [([], "", 0), (["-t", "12"], "", 12), ([], "[claiming]\ntentative-timeout = 15\n", 15), (["-B", "300"], "", 0)],
)
def test_only_a_tentative_timeout_that_was_given_counts(flags, text, seconds, tmp_path):
    path = tmp_path / "ddhcp.toml"
    path.write_text(text)
    settings = parse(["-F", str(path), *flags]).settings()
    assert node_config(settings, IPv4Network("10.0.0.0/24")).lone_start_s == seconds


def settings_of(flags, text, directory):
    (directory / "ddhcp.toml").write_text(text or "")
    return parse([*flags.split(), *(() if text is None else ("-F", str(directory / "ddhcp.toml")))]).settings()


@pytest.mark.parametrize(
    ("flags", "text", "is_mesh"),
    [
        pytest.param("", None, True, id="bare flags"),
        pytest.param("-c br-client -i br-client -b 2 -B 300 -t 15", None, True, id="Gluon"),
        pytest.param("-c eth0 -i eth0", None, False, id="one interface"),
        pytest.param("-c eth0 -i eth0", "mesh = true", True, id="declared"),
        pytest.param("-c anygw -i br-client -b 2 -t 15", "", True, id="mesh file of 0.9"),
        pytest.param("-c eth0 -i eth1 -b 2 -t 15", "mesh = false", False, id="denied"),
        pytest.param("-c eth0 -i eth1 -b 2 -t 15", "auto-interfaces = true", False, id="tuned after init"),
        pytest.param("-c eth0 -i eth0 -t 3", "", False, id="single server with -t"),
    ],
)
def test_the_layout_reaches_the_core(flags, text, is_mesh, tmp_path):
    config = node_config(settings_of(flags, text, tmp_path), IPv4Network("10.0.0.0/24"))
    assert Node(config, random.Random(1)).inspect.is_mesh_node == is_mesh
    assert config.is_mesh_node == (text == "mesh = true")  # only the operator's word rules out a partner


@pytest.mark.parametrize(("text", "is_mesh"), [("", True), ("mesh = false", False)])
def test_batman_adv_means_a_mesh_unless_the_file_denies_that(text, is_mesh, tmp_path):
    settings = settings_of("-c br0 -i br0", text, tmp_path)
    config = on_batman(node_config(settings, IPv4Network("10.0.0.0/24")), settings)
    assert Node(config, random.Random(1)).inspect.is_mesh_node == is_mesh
