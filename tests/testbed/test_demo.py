"""The demo succeeds with and without root, and reports failed steps."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from ddhcp.testbed.links import Netlink

pytestmark = pytest.mark.netns

ROOT = Path(__file__).resolve().parents[2]
WITHOUT_ROOT = ["setpriv", "--bounding-set=-all,+setfcap", "--inh-caps=-all"]
PATIENCE_S = 60  # for the whole demo


def words(result: subprocess.CompletedProcess[str]) -> str:
    """Return standard output with normalized whitespace, independent of the terminal width."""
    return " ".join(result.stdout.split())


def run(*command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        capture_output=True,
        text=True,
        cwd=ROOT,
        timeout=PATIENCE_S,
        env={**os.environ, "PYTHONPATH": str(ROOT / "src")},
    )


@pytest.mark.repetition
@pytest.mark.parametrize("client", ["dhclient", "udhcpc", "dhcpcd"])
def test_the_demo_succeeds_with_each_real_client(isolated: None, client: str) -> None:
    result = run(str(ROOT / "network-test"), "demo", "--client", client)
    assert result.returncode == 0, result.stdout + result.stderr
    assert f"runs {client}, unmodified" in result.stdout
    assert "The demo succeeded" in result.stdout
    assert "./network-test play" in result.stdout.splitlines()[-1]
    assert "\x1b" not in result.stdout, "no colours where there is no terminal"
    with Netlink() as netlink:
        assert set(netlink.links()) == {"lo"}


@pytest.mark.slow
def test_the_demo_needs_neither_root_nor_a_dhcp_client(isolated: None) -> None:
    result = run(*WITHOUT_ROOT, str(ROOT / "network-test"), "demo", "--client", "builtin")
    assert result.returncode == 0, result.stdout + result.stderr
    assert "the testbed's own" in words(result)


@pytest.mark.slow
def test_a_failed_step_is_reported(isolated: None) -> None:
    program = (
        "import sys; from ddhcp.testbed import demo; "
        "demo.NODE_ARGUMENTS = ('-t', '1'); "  # invalid, so the nodes exit
        "sys.exit(demo.run())"
    )
    result = run(sys.executable, "-c", program)
    assert result.returncode == 1
    assert "The demo failed" in words(result)
    assert "--tentative-timeout" in words(result), "the node's own words are shown"
