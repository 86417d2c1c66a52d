"""The program that plays the story in the emulator, where the nodes 2, 3 and 4 form a chain of batman-adv.

Each boot of systemd and each import of the daemon would take up to a minute there. So a stub runs the units' commands,
and each ddhcp is a fork.
"""

from __future__ import annotations

import tempfile
from contextlib import ExitStack
from pathlib import Path

from support.emulated import agent
from support.machine import ROOT, run

from . import debian, story
from .village import Node, Village

_CHAIN = """table bridge air { chain reach { type filter hook forward priority 0
    iifname . oifname { mesh2 . mesh4, mesh4 . mesh2 } drop; }; }"""
_SYSTEMCTL = """#!/bin/sh
for unit; do :; done
case $1 in reload) key=ExecReload ;; stop) key=ExecStop ;; *) key=ExecStart ;; esac
cat /lib/systemd/system/$unit.service /etc/systemd/system/$unit.service /etc/systemd/system/$unit.service.d/* 2>&- |
    sed -nE "s/^$key(Post)?=-?//p" | sh -e
"""


class BatmanNode(Node):
    def _install(self) -> None:
        self.machine.path(debian.PROGRAMS).symlink_to(debian.UNPACKED)
        self.machine.show(ROOT)
        debian.add_program(self.machine, "/usr/bin/systemctl", _SYSTEMCTL)

    def _boot(self) -> None:
        if self.machine.path("/etc/ddhcp/lan.toml").exists():
            self.run("rm -rf /run/ddhcp; systemctl start mesh-node; systemctl start dnsmasq")
            self.operate(f"ddhcp -d -F /etc/ddhcp/lan.toml --log-file {self.machine.root}/log")

    def _halt(self) -> None:
        run("sh", "-c", f"ip netns pids {self.network.name} | xargs -r kill -KILL")

    def _log(self) -> str:
        return self.run("tail -n 40 /log || true")

    def operate(self, command: str) -> str:
        status, output = agent.operate(self.network.name, str(self.machine.root), command.split())
        assert status == 0, f"{command}: {output}"
        return output


if __name__ == "__main__":
    with ExitStack() as stack:
        village = Village(stack, Path(tempfile.mkdtemp(dir="/run")))
        village.cables.run(f"nft '{_CHAIN}'")
        story.play(village, BatmanNode)
