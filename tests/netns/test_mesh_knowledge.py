"""Real mesh nodes act on what their peers know, and do not keep asking for it."""

import random
import subprocess
import sys
import time
from contextlib import closing

import pytest

from ddhcp.core.pool import dotted
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.waiting import wait_until
from support import releases

pytestmark = [pytest.mark.netns, pytest.mark.slow]

QUICK = ("-L", "-t", "2")
PATIENCE_S = 60


class Device(DhcpClient):
    """Keeps the options of the last reply."""

    def __init__(self, number):
        super().__init__(bytes((2, 0, 0, 9, 0, number)), random.Random(number), hostname=b"pc%d" % number)

    def handle(self, message, source_mac, now):
        self.received = message.options
        super().handle(message, source_mac, now)

    def connect(self, realm):
        with closing(ClientGroup(layout.realm_bridge(realm), [self])) as group:
            self.start(time.monotonic())
            assert group.run(lambda: bool(self.address), PATIENCE_S)
        return dotted(self.address)


def test_names_cross_between_releases_and_later_ones_follow(make_mesh, tmp_path):
    mesh = make_mesh(3)
    released = {"PYTHONPATH": str(releases.extract(releases.LATEST, tmp_path))}
    files = [tmp_path / f"hosts{realm}" for realm in range(3)]
    for realm, file in enumerate(files):
        mesh.start(realm, *QUICK, "--replicas", "0", "--hosts-file", str(file), environment=None if realm else released)
    mesh.wait_for_blocks(PATIENCE_S)
    lines = set()
    for first in (0, 3):
        lines.update({f"{Device(first + realm).connect(realm)}\tpc{first + realm}" for realm in range(3)})
        wait_until(
            lambda: all(each.exists() and set(each.read_text().splitlines()[1:]) == lines for each in files),
            PATIENCE_S,
            "all names on all nodes",
        )


@pytest.mark.repetition
def test_a_diskless_node_gets_the_options_and_tells_its_addresses(make_mesh, tmp_path):
    mesh = make_mesh(2)
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("the key of this test only")
    flags = (*QUICK, "--key-file", str(key), "--store", "memory")
    peer = mesh.start(1, *flags)
    device = Device(1)
    address = device.connect(1)
    edit = [sys.executable, "-m", "ddhcp.ctl.main", "-C", peer.socket, "config", "set", "dns-servers=10.0.0.53"]
    subprocess.run(edit, check=True, capture_output=True)

    node = mesh.start(0, *flags[1:])
    wait_until(node.socket.exists, PATIENCE_S, "the node's start")
    assert device.connect(0) == address
    assert device.received[6] == bytes((10, 0, 0, 53))

    subprocess.run(["nsenter", f"-t{node.process.pid}", "-n", "ip", "address", "add", address, "dev", "lo"], check=True)
    wait_until(lambda: device.connect(1) != address, PATIENCE_S, "another address for the device")
