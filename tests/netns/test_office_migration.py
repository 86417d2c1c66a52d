"""An office follows the guide from one dnsmasq to a pair. Its devices are the judges, after each machine's death."""

import contextlib
import re
import textwrap
from pathlib import Path

import pytest

from support.hosts import ROUTER, Host, Switch
from support.setup_site import AWAIT_EXIT

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FIRST, SECOND = "192.168.1.2", "192.168.1.3"
UPSTREAM = "2001:db8:ff::1"  # each server has this address, outside the clients' network
DNSMASQ = f"""\
no-resolv
user=root
address=/example.com/192.0.2.1
domain=corp.example
local=/corp.example/
enable-tftp
tftp-root=/var/lib/tftpboot
dhcp-boot=undionly.kpxe
dhcp-option=option:router,{ROUTER}
dhcp-option=option6:dns-server,[::]
enable-ra
dhcp-range=192.168.1.50,192.168.1.150,12h
dhcp-range=2001:db8:1::100,2001:db8:1::1ff,slaac,64,12h
"""
BOUND = """\
#!/bin/sh
[ "$1" = bound ] || exit 0
ip address add "$ip/24" dev eth0
{ printf 'nameserver %s\\n' $dns; echo options timeout:1; } >/etc/resolv.conf
echo "$boot_file $siaddr" >/run/boot
"""
# A device starts, and prints its boot file, the addresses of two names, and whether it has a route.
DEVICE = f"""\
ip address flush dev eth0 scope global
udhcpc -fqn -t 30 -T 1 -i eth0 -s /run/bound >&2
busybox tftp -g -l - -r $(cat /run/boot)
for name in printer wiki; do getent ahostsv4 $name.corp.example | awk 'NR == 1 {{print $1}}'; done
timeout 20 sh -c 'until ping -6 -c 1 -W 1 {UPSTREAM}; do sleep 0.2; done' >&2 && echo routed
"""
RADVD = "radvd --pidfile /run/radvd.pid"
PRINTER, WIKI = "192.168.1.77", "192.168.1.10"
SINGLE_POINTS = {"dns-not-redundant", "names-not-redundant", "boot-not-redundant"}


def machine(switch: Switch, name: str, address: str) -> Host:
    host = switch.host(name, address)
    host.write("/var/lib/tftpboot/undionly.kpxe", "firmware\n")
    host.run(f"""
        echo {WIKI} wiki.corp.example >/run/hosts; cp /run/hosts /etc/hosts
        echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
        ip address add 2001:db8:1::{address[-1]}/64 dev eth0; ip address add {UPSTREAM} dev lo
    """)
    return host


def move_to_ddhcp(first: Host) -> str:
    """Follow the import's report, and return what ``ddhcp init`` prints."""
    first.write("/etc/dnsmasq.conf", DNSMASQ)
    first.write("/var/lib/misc/dnsmasq.leases", f"0 02:00:5e:10:00:02 {PRINTER} printer *\n")
    report = first.run(
        "ddhcp-import --address 192.168.1.2/24 --address 2001:db8:1::2%eth0/64 -o /run/ddhcp.toml /etc/dnsmasq.conf"
    ).stdout
    first.run("cat >>/run/ddhcp.toml", given=textwrap.dedent(re.findall(r"(?s)  \[names\].*?\n\n", report)[0]))
    first.write("/etc/radvd.conf", re.findall(r"(?s)interface eth0 \{.*?\n  \};", report)[0])
    first.run(re.findall(r"`(mkdir .*?)`", " ".join(report.split()))[0])
    first.run(f"sed -i.old -e '1i hostsdir=/run/ddhcp/names' -e /^dhcp-range/d /etc/dnsmasq.conf; dnsmasq; {RADVD}")
    done = first.run("ddhcp init --yes --from /etc/dnsmasq.conf.old /run/ddhcp.toml")
    assert "AdvSendAdvert" not in done.stdout + done.stderr, "the report is not repeated"
    return done.stdout


def equip_partner(first: Host, second: Host) -> None:
    """Take the guide's steps under "Add the partner"."""
    second.run(f"""
        sed -i '1i names.file = "/run/ddhcp/names/hosts"' /etc/ddhcp/lan.toml
        ddhcpctl drain; {AWAIT_EXIT}; ddhcp -d -F /etc/ddhcp/lan.toml
    """)
    second.write("/etc/dnsmasq.conf", first.run("cat /etc/dnsmasq.conf").stdout)
    second.write("/etc/radvd.conf", first.run("cat /etc/radvd.conf").stdout.replace("2001:db8:1::2", "2001:db8:1::3"))
    second.run(f"dnsmasq; {RADVD}")
    shared = first.run("ddhcpctl config show").stdout
    shared = re.sub(r"(?m)^next-server = .*\n", "", shared)
    for one, other in ((FIRST, SECOND), ("2001:db8:1::2", "2001:db8:1::3")):
        shared = shared.replace(f'dns-servers = ["{one}"]', f'dns-servers = ["{one}", "{other}"]')
    first.write("/run/edited.toml", shared)
    first.run("ddhcpctl config apply --yes /run/edited.toml")


def reached_by_a_new_device(switch: Switch, name: str) -> list[str]:
    with contextlib.closing(switch.host(name, "192.168.1.250")) as device:
        device.write("/run/bound", BOUND)
        return device.run(f"chmod +x /run/bound; ip link set eth0 down; ip link set eth0 up\n{DEVICE}").stdout.split()


@pytest.mark.repetition
def test_names_boot_files_and_a_route_survive_either_machine(isolated: None, tmp_path: Path) -> None:
    with contextlib.closing(Switch(tmp_path)) as switch:
        first, second = machine(switch, "attic", FIRST), machine(switch, "cellar", SECOND)
        printed = move_to_ddhcp(first)
        assert "Leases     last 12h" in printed
        joined = " ".join(second.run(re.findall(r"(?m)^  (ddhcp join .*)$", printed)[0]).stdout.split())
        for step in ("a resolver with the same hosts and its own `names.file`", "remove `next-server`", "run radvd"):
            assert step in joined
        equip_partner(first, second)
        found = first.run("ddhcpctl check --json || true").stdout
        assert not any(name in found for name in SINGLE_POINTS)

        everything = ["firmware", PRINTER, WIKI, "routed"]
        second.run("ip link set eth0 down")
        assert reached_by_a_new_device(switch, "one") == everything
        second.run("ip link set eth0 up; ip address add 2001:db8:1::3/64 dev eth0")
        first.close()
        assert reached_by_a_new_device(switch, "two") == everything
