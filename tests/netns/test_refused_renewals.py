"""dhcpcd, udhcpc and dhclient move when a renewal is refused, on the link and behind dnsmasq's relay.

T2 is most of an hour away, so a client that misses its NAK stays where it is. ISC's relay would hide that, because it
also relays unicasts.
"""

import contextlib
import json
import subprocess
from pathlib import Path

import pytest

from ddhcp.testbed import kernel
from support.hosts import Switch
from support.setup_site import FIRST, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

RELAY = "10.7.0.1"
SETTINGS = f"""
dhcp.renewal-time = 3

[[subnet]]
network = "10.7.0.0/24"
ranges = "10.7.0.100-10.7.0.199"
routers = "{RELAY}"
relays = "{RELAY}"
"""
CONFIGURE = """#!/bin/sh
case "$1$reason" in bound|BOUND) ;; *) exit 0 ;; esac
ip -4 address flush eth0
ip address add "$ip$new_ip_address/24" dev eth0
ip route add default via "$router$new_routers"
"""
PROGRAMS = {
    "dhcpcd": "dhcpcd -4 -B --noarp --nodelay -f /dev/null -o routers -c /bin/true eth0",
    "udhcpc": "udhcpc -f -i eth0 -t 60 -T 1 -s /run/configure -p /run/udhcpc.pid",
    "dhclient": "dhclient -d -cf /dev/null -lf /run/leases -sf /run/configure eth0",
}


class Device:
    def __init__(self, switch: Switch, program: str, network: str) -> None:
        self.program, self.network = program, network
        self.host = switch.host(f"{program}-{network}", f"{network}.99")
        self.host.write("/run/configure", CONFIGURE)
        self.host.run("chmod +x /run/configure; ip -4 address flush eth0; mkdir -p /var/lib/dhcpcd")
        self.mac = json.loads(self.host.run("ip -json link show eth0").stdout)[0]["address"]
        self.host.run(f"{PROGRAMS[program]} >/run/log 2>&1 &")

    def await_address(self, prefix: str) -> None:
        is_bound = f"ip address show eth0 | grep -qF 'inet {prefix}' && ip route | grep -q via"
        self.host.run(f"until {is_bound}; do sleep 0.2; done")

    def reach_t1(self) -> None:
        if self.program == "udhcpc":  # it ignores option 58
            self.host.run("kill -USR1 $(cat /run/udhcpc.pid)")


def test_real_clients_move_to_a_reservation_and_to_a_new_network(switch: Switch, tmp_path: Path) -> None:
    with contextlib.closing(Switch(tmp_path, "switch1", RELAY)) as far:
        Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        server = switch.host("server", FIRST)
        server.write("/run/settings.toml", SETTINGS)
        server.run("ddhcp init --yes; ddhcpctl config merge /run/settings.toml")
        relay = ["dnsmasq", "-k", "-p0", "-C/dev/null", "--pid-file", "--user=root", f"--dhcp-relay={RELAY},{FIRST}"]
        with subprocess.Popen(relay, preexec_fn=kernel.die_with_parent) as process, contextlib.ExitStack() as stack:
            stack.callback(process.kill)
            near = [Device(switch, program, "192.168.1") for program in PROGRAMS]
            devices = [*near, *(Device(far, program, "10.7.0") for program in PROGRAMS)]
            for device in devices:
                device.await_address(device.network)

            reserved = {device: f"{device.network}.{last}" for last, device in enumerate(devices, 21)}
            server.write("/run/hosts.csv", "".join(f"{device.mac},{at}\n" for device, at in reserved.items()))
            server.run("ddhcpctl reserve --import /run/hosts.csv")
            for device in devices:
                device.reach_t1()
            for device, address in reserved.items():
                device.await_address(f"{address}/")

            server.run("ip address add 10.10.0.2/24 dev eth0")
            server.run("EDITOR='sed -i s/192.168.1./10.10.0./g' ddhcpctl config edit")
            for device in near:
                device.reach_t1()
            for device in near:
                device.await_address("10.10.0.")
