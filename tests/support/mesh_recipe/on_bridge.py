"""A node that systemd boots on this host's kernel, which may lack batman-adv."""

import shutil
import sysconfig

from support.machine import ROOT

from . import debian
from .village import Node

_MOUNTS = (
    f"--bind-ro={debian.UNPACKED}:{debian.PROGRAMS}",
    f"--bind-ro={ROOT}/src:/opt/source",
    f"--bind-ro={sysconfig.get_path('purelib')}:/opt/libraries",
)
_LAUNCHER = """#!/usr/bin/python3.15
import sys
sys.path[:0] = ["/opt/source", "/opt/libraries"]
from ddhcp.{}.main import main
sys.exit(main())
"""
_SERVICES = """
systemd-sysusers ddhcp.conf
systemctl add-wants multi-user.target dnsmasq.service
systemctl mask ldconfig systemd-journal-catalog-update systemd-logind console-getty dbus.socket dbus # for a quick boot
"""
# This bat0 passes all frames to and from eth1 once that port is up. eth1 still hears broadcasts, and must not answer.
_BAT0 = "ip link add bat0 link eth1 type macvlan mode passthru; ip link set eth1 arp off addrgenmode none"


class BridgedNode(Node):
    def _install(self) -> None:
        machine = self.machine
        machine.provide_python()
        debian.add_program(machine, "/usr/sbin/batctl", "#!/bin/sh\n")
        debian.add_program(machine, "/usr/bin/ddhcp", _LAUNCHER.format("daemon"))
        debian.add_program(machine, "/usr/bin/ddhcpctl", _LAUNCHER.format("ctl"))
        units = ROOT / "packaging" / "systemd"
        shutil.copy(units / "ddhcp@.service", machine.path("/usr/lib/systemd/system"))
        for kind in ("sysusers", "tmpfiles"):
            shutil.copy(units / f"ddhcp.{kind}", machine.path(f"/usr/lib/{kind}.d/ddhcp.conf"))
        machine.run("sh", "-ec", _SERVICES)

    def _boot(self) -> None:
        self.network.run(_BAT0)
        self.machine.boot(*_MOUNTS, network=self.network.path)

    def _halt(self) -> None:
        self.machine.shut_down()

    def operate(self, command: str) -> str:
        return self.run(command)
