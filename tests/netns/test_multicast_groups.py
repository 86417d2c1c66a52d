"""A node says so if a filter keeps one of the two multicast groups from it."""

import json
import subprocess

import pytest

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import ask
from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PATIENCE_S = 180
SOONER = """
from ddhcp.daemon.cluster import group_check as check
check.RECHECK_S = check.MAX_PAUSE_S = 1.0
check.REQUEST_GAP_S, check.ANSWER_GAP_S = 0.2, 0.1
"""


def complaint(node):
    status = json.loads(b"".join(ask(node.socket, Request(Command.JSON, arguments={"command": "status"}))))
    return "".join(x["text"] for x in status["problems"] if x["name"] == "multicast-filtered")


@pytest.mark.repetition
@pytest.mark.parametrize(("group", "has_key"), [("ff02::1234", False), ("ff02::1235", True)])
def test_a_filtered_group_is_reported_until_it_is_open(make_mesh, tmp_path, group, has_key):
    mesh = make_mesh(2)
    key = tmp_path / "key"
    key.write_text("a" * 16 + "0123456789abcdefghijklmnopqrstuvwxyz")
    key.chmod(0o600)

    def nft(command):
        with kernel.entered(mesh.network.require_realm(0)):
            subprocess.run(["nft", command], check=True)

    nft(f"table ip6 site {{ chain in {{ type filter hook input priority 0; ip6 daddr {group} drop; }}; }}")
    flags = ["-t", "2", "--store", "memory", *["--key-file", str(key)] * has_key]
    filtered, other = (mesh.start(realm, *flags, setup=SOONER) for realm in (0, 1))
    wait_until(lambda: filtered.is_responding() and other.is_responding(), PATIENCE_S, "the nodes")
    text = wait_until(lambda: complaint(filtered), PATIENCE_S, "the complaint", 0.2)
    assert f"multicasts to {group} do not arrive" in text
    assert not complaint(other)
    nft("flush ruleset")
    wait_until(lambda: not complaint(filtered), PATIENCE_S, "the end of the complaint", 0.2)
