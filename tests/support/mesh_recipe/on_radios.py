"""Nodes and devices with simulated radios (mac80211_hwsim), for the emulator.

A full boot and each import of the daemon would take up to a minute there. So systemd has only the units that the recipe
needs, and each ddhcp is a fork of this program.
"""

import itertools
import os
import re
import subprocess
import tempfile
from pathlib import Path

from support.emulated import agent
from support.machine import ROOT, run

from . import debian
from .village import Device, Namespace, Node, eventually

_RADIOS = 8
_UNITS = """
rm -rf /etc/systemd/system/* /etc/init.d /var/log/journal
mkdir -p /units/multi-user.target.wants /old
cd /usr/lib/systemd/system
cp sysinit.target basic.target multi-user.target network.target network-pre.target sockets.target /units
cp systemd-journald.service systemd-journald.socket systemd-journald-dev-log.socket /units
cp hostapd.service dnsmasq.service /units
ln -s ../dnsmasq.service ../systemd-journald.service /units/multi-user.target.wants
: >/etc/machine-id
"""
_BOOT = """
umount --lazy proc sys dev run
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -o remount,bind,ro sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mount -t tmpfs tmpfs dev
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/rfkill dev
pivot_root . old
umount --lazy /old
exec env -i container=other SYSTEMD_GENERATOR_PATH=/none SYSTEMD_UNIT_PATH=/etc/systemd/system:/units \
    /usr/lib/systemd/systemd --unit=multi-user.target
"""
_FREQUENT_PROGRAMS = """
    awk batctl bridge busybox cat chmod dnsmasq env flock grep hostapd id install ip iw journalctl keepalived kill
    md5sum mount mv nft nsenter od ping sed sh sleep sync systemctl touch tr udhcpc umount unshare wpa_cli
    wpa_supplicant
"""
_STATION = 'p2p_disabled=1\nfreq_list=2437\nnetwork={\nssid="mesh"\nkey_mgmt=NONE\n}\n'


def _shell(script: str) -> str:
    return run("sh", "-ec", script)


def keep_programs_in_memory() -> None:
    """Virtual time leaps while the machine waits for a file of the host. A file that was touched is in the overlay."""
    root = debian.UNPACKED / "root"
    folders = [debian.UNPACKED / "bin", *(top / "usr" / name for top in (Path("/"), root) for name in ("bin", "sbin"))]
    candidates = [folder / name for folder in folders for name in _FREQUENT_PROGRAMS.split()]
    programs = [str(path) for path in candidates if path.exists()] + ["/usr/lib/systemd/systemd"]
    search = f"LD_LIBRARY_PATH={root}/usr/lib/x86_64-linux-gnu"
    listing = subprocess.run(["env", search, "ldd", *programs], capture_output=True, text=True, check=False).stdout
    files = {*programs, *re.findall(r"(/.*) \(0x", listing), "/etc/ld.so.cache", "/etc/alternatives/awk"}
    files |= {"/bin", "/sbin", "/lib", "/lib64", *map(str, Path("/etc/iproute2").glob("*"))}
    run("touch", "--no-create", "--no-dereference", *files, *map(os.path.realpath, files))


def load_drivers() -> None:
    _shell(f"""
        modprobe mac80211_hwsim radios={_RADIOS}
        mount -t debugfs debugfs /sys/kernel/debug
        mount -t cgroup2 cgroup2 /sys/fs/cgroup
        for number in $(seq 0 {_RADIOS - 1}); do ip link set wlan$number name spare$number; done
    """)


class Radio:
    """Two radios hear each other if they reach a common area."""

    _numbers = itertools.count()
    _host: Namespace

    def __init__(self, name: str) -> None:
        self._name = name
        self._number = next(self._numbers)
        self.mac = f"02:00:00:00:{self._number:02x}:00"
        self.areas: tuple[int, ...] = ()

    def reach(self, *areas: int) -> None:
        self.areas = areas
        self._set_group(sum(1 << area for area in areas))

    def _set_group(self, bits: int) -> None:
        Path(f"/sys/kernel/debug/ieee80211/phy{self._number}/hwsim/group").write_text(str(bits))

    def plug(self, host: Namespace) -> None:
        self._host = host
        self.reach(*self.areas)
        _shell(f"ip link set spare{self._number} name {self._name}; iw phy#{self._number} set netns name {host.name}")

    def unplug(self) -> None:
        self._set_group(0)  # no neighbour hears a farewell
        self._host.run(f"iw phy#{self._number} set netns 1")
        _shell(f"iw dev {self._name} set type managed; ip link set {self._name} name spare{self._number} mtu 1500")

    def replug(self) -> None:
        self.unplug()
        self.plug(self._host)

    def block_briefly(self) -> None:
        script = f"cd /sys/class/ieee80211/phy{self._number}/rfkill*; echo 1 >soft; sleep 2; echo 0 >soft"
        run("ip", "netns", "exec", self._host.name, "sh", "-ec", script)


class RadioNode(Node):
    """Its mesh radio reaches the nodes with the adjacent numbers. Its mesh cable leads nowhere at first."""

    def _install(self) -> None:
        self.machine.path(debian.PROGRAMS).symlink_to(debian.UNPACKED)
        self.machine.show(ROOT)
        self.machine.show(debian.UNPACKED)  # a link may lead out of the checkout
        self.machine.run("sh", "-ec", _UNITS)
        self.access_point, self.mesh_radio = Radio("wlan0"), Radio("wlan1")
        self.access_point.reach(20 + self.number)
        self.mesh_radio.reach(self.number, self.number + 1)

    def _boot(self) -> None:
        self._village.cables.run(f"ip link set mesh{self.number} nomaster")
        self.access_point.plug(self.network)
        self.mesh_radio.plug(self.network)
        cgroup = tempfile.mkdtemp(dir="/sys/fs/cgroup")
        contain = f'echo $$ >{cgroup}/cgroup.procs; exec unshare -pfmuiC --kill-child sh -ec "$0"'
        with self.network.entered():
            self._container = subprocess.Popen(
                ["sh", "-ec", contain, _BOOT], cwd=self.machine.root, stdin=subprocess.DEVNULL
            )
        eventually(lambda: Path(f"/proc/{self._init()}/root/run/systemd/private").exists(), "systemd")
        self.run("systemctl start multi-user.target")
        if self.machine.path("/etc/ddhcp/lan.toml").exists():
            run("rm", "-rf", str(self.machine.path("/run/ddhcp")))
            self.operate(f"ddhcp -d -F /etc/ddhcp/lan.toml --log-file {self.machine.root}/log")

    def _init(self) -> str:
        return Path(f"/proc/{self._container.pid}/task/{self._container.pid}/children").read_text().strip()

    def _execute(self, *command: str) -> str:
        return run("nsenter", f"--target={self._init()}", "--mount", "--pid", "--uts", "--net", *command)

    def _halt(self) -> None:
        self.mesh_radio.unplug()
        self.access_point.unplug()
        self._container.kill()
        self._container.wait()
        _shell(f"ip netns pids {self.network.name} | xargs -r kill -KILL || true")  # some are ending already

    def operate(self, command: str) -> str:
        status, output = agent.operate(self.network.name, str(self.machine.root), command.split())
        assert status == 0, f"{command}: {output}"
        return output


class Station(Device):
    """A device on Wi-Fi."""

    def _attach(self, mac: str, at: RadioNode) -> None:
        self._radio = Radio("eth0")
        self._radio.reach(*at.access_point.areas)
        self._radio.plug(self)
        self.run(f"ip link set eth0 address {mac} up")
        Path(f"/run/{self.name}.conf").write_text(f"ctrl_interface=/run/{self.name}\n{_STATION}")
        self.spawn(f"wpa_supplicant -q -i eth0 -c /run/{self.name}.conf")

    def _ask(self, words: str) -> str:
        return self.run(f"wpa_cli -p /run/{self.name} -i eth0 {words}")

    def roam(self, to: RadioNode) -> None:
        """Reassociate as a phone does, without a word to the former access point."""
        target = to.access_point
        self._radio.reach(*self._radio.areas, *target.areas)
        self._ask("bss_flush 0")
        self._ask("scan TYPE=ONLY")
        eventually(lambda: target.mac in self._ask("scan_results"), "the next access point")
        self._ask(f"roam {target.mac}")
        eventually(lambda: target.mac in self._ask("status"), "the association")
        self._radio.reach(*target.areas)
