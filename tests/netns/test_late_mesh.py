"""A router without stored claims whose server link has a carrier before it passes packets."""

import json
import subprocess

import pytest

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import ask
from ddhcp.testbed import layout
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PATIENCE_S = 120
FLAGS = ("-N", "10.0.0.0/29", "-b", "2", "-s", "1", "--store", "memory")


def status(node):
    return json.loads(b"".join(ask(node.socket, Request(Command.JSON, arguments={"command": "status"}))))


@pytest.mark.repetition
def test_silence_for_less_than_the_given_tentative_timeout_proves_nothing(make_mesh):
    mesh, port = make_mesh(2), layout.server_port(1)
    subprocess.run(["ip", "link", "set", port, "nomaster"], check=True)
    mesh.start(0, *FLAGS, "-L", "-t", "2")
    late = mesh.start(1, *FLAGS, "-t", "30")
    early_client, late_client = mesh.join(0, UDHCPC), mesh.join(1, UDHCPC)
    wait_until(lambda: late.is_responding() and status(late)["uptime_s"] >= 8, PATIENCE_S, "a LAN's time to serve", 0.5)
    assert status(late)["learning"]
    assert mesh.event(late_client) is None
    subprocess.run(["ip", "link", "set", port, "master", layout.SWARM_BRIDGE], check=True)
    assert mesh.wait_for_lease(late_client, PATIENCE_S) != mesh.wait_for_lease(early_client, PATIENCE_S)
