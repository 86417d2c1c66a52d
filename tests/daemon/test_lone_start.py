"""How long a node without stored claims listens if it hears nobody."""

from __future__ import annotations

from ipaddress import IPv4Network

import pytest

from ddhcp.daemon.cli import parse
from ddhcp.daemon.core_config import node_config


@pytest.mark.parametrize(
    ("flags", "text", "seconds"),
    [([], "", 0), (["-t", "12"], "", 12), ([], "[claiming]\ntentative-timeout = 15\n", 15), (["-B", "300"], "", 0)],
)
def test_only_a_tentative_timeout_that_was_given_counts(flags, text, seconds, tmp_path):
    path = tmp_path / "ddhcp.toml"
    path.write_text(text)
    settings = parse(["-F", str(path), *flags]).settings()
    assert node_config(settings, IPv4Network("10.0.0.0/24")).lone_start_s == seconds
