"""During a rolling upgrade, a pair converges after concurrent edits of one subnet, whichever side edits last."""

import contextlib
import time

import pytest

from ddhcp import __version__
from ddhcp.testbed.waiting import wait_until
from support import releases
from support.hosts import TIMEOUT_S, Switch

pytestmark = [pytest.mark.netns, pytest.mark.slow, pytest.mark.repetition]

SUBNET = '[[subnet]]\nnetwork = "192.168.1.0/24"\n'
CUT = "table inet cut { chain received { type filter hook input priority 0; meta l4proto udp drop; }; }"


def test_a_pair_with_the_latest_release_converges_and_loses_no_edit_unseen(isolated, tmp_path):
    with contextlib.closing(Switch(tmp_path)) as switch:
        old, new = switch.host("old", "192.168.1.2"), switch.host("new", "192.168.1.3")
        new.run(old.json(f"PYTHONPATH={releases.extract(releases.LATEST, tmp_path)} ddhcp init")["join_command"])
        assert old.json("ddhcpctl status")["version"] != __version__

        def shown(server):
            return server.run("ddhcpctl config show").stdout

        def edit_apart(edits):
            for server in (old, new):
                server.run(f"nft '{CUT}'")
            for server, line in edits:
                second = int(time.time())
                wait_until(lambda second=second: time.time() > second + 2, TIMEOUT_S, "a later second")
                server.run("cat >/run/edit.toml; ddhcpctl config merge /run/edit.toml", given=SUBNET + line)
            for server in (old, new):
                server.run("nft delete table inet cut")
            wait_until(lambda: shown(old) == shown(new), TIMEOUT_S, "one configuration", 1)
            assert old.json("ddhcpctl config status")["nodes"]["unconfirmed"] == []
            conflicts = old.json("ddhcpctl config status")["conflicts"]
            for _, line in edits:
                assert line in shown(old) + " ".join(each["loser"]["value"] for each in conflicts)

        edit_apart([(new, 'boot-file = "a"'), (old, 'server-name = "b"')])
        edit_apart([(old, 'boot-file = "c"'), (new, 'server-name = "d"')])
