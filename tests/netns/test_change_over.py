"""``ddhcp init --from`` beside a running dnsmasq, on hosts without systemd. The manual's test covers systemd."""

import contextlib
import os
import pty
import re
import socket
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until
from support.hosts import ROUTER, TIMEOUT_S, Host, Switch
from support.testbed.lan import new_clients
from support.testbed.pair import has_lost_lease

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FIRST, SECOND = "192.168.1.2", "192.168.1.3"
INIT = "ddhcp init --from /etc/dnsmasq.conf"
DNSMASQ = f"""\
no-ping
no-resolv
user=root
dhcp-range=192.168.1.50,192.168.1.150,12h
dhcp-range=10.9.0.50,10.9.0.150,255.255.255.0,12h
dhcp-option=option:router,{ROUTER}
"""
RELAYED = "10.9.0.77"
STOP = "pid=$(cat /run/dnsmasq.pid); kill $pid; tail --pid=$pid -s 0.1 -f /dev/null"
SYSTEMCTL = '#!/bin/sh\necho "$*" >>/run/calls\n'  # a stand-in, for which every unit is active and enabled


@pytest.fixture
def switch(isolated: None, tmp_path: Path) -> Iterator[Switch]:
    with contextlib.closing(Switch(tmp_path)) as made:
        yield made


@pytest.fixture
def first(switch: Switch) -> Host:
    """A host on which dnsmasq serves DHCP and DNS."""
    host = switch.host("attic", FIRST)
    host.write("/etc/dnsmasq.conf", DNSMASQ)
    host.write("/var/lib/misc/dnsmasq.leases", f"0 02:00:5e:10:00:02 {RELAYED} remote *\n")
    host.run("dnsmasq")
    return host


def files(host: Host) -> list[str]:
    return host.run("find /etc/ddhcp /var/lib/ddhcp -type f || true").stdout.split()


def test_a_running_network_moves_to_a_pair_and_no_device_changes_its_address(switch: Switch, first: Host) -> None:
    early, late = new_clients(20), new_clients(4, 20)
    assert switch.lease(early)
    keyboard, terminal = pty.openpty()
    init = subprocess.Popen(
        first.command(f"timeout {TIMEOUT_S} {INIT} 2>&1"), stdin=terminal, stdout=subprocess.PIPE, text=True
    )
    assert init.stdout is not None
    progress = next(line for line in init.stdout if line.startswith(("Converting", "Ready to")))
    assert "Ready to take over 21 active leases" in progress
    assert switch.lease(late)
    before = [client.address for client in early + late]
    first.run(f"sed -i /^dhcp-range/d /etc/dnsmasq.conf; {STOP}; dnsmasq")
    os.write(keyboard, b"yes\n")
    printed = init.communicate()[0]
    os.close(keyboard)
    os.close(terminal)
    assert init.returncode == 0, printed

    second = switch.host("cellar", SECOND)
    second.run(re.findall(r"^  (ddhcp join .*)$", printed, re.MULTILINE)[0])
    wait_until(lambda: not first.json("ddhcpctl status")["redundancy"]["unreplicated"], TIMEOUT_S, "replicas", 0.5)
    assert switch.lease(early[::2])
    first.close()
    devices = early + new_clients(4, 20)  # the late ones have forgotten their leases
    newcomers = new_clients(5, 30)
    assert switch.lease(newcomers + devices)
    assert [client.address for client in devices] == before
    assert not any(map(has_lost_lease, devices))
    assert not {client.address for client in newcomers} & set(before)
    assert RELAYED in second.run("ddhcpctl leases --json").stdout


@pytest.mark.repetition
def test_dnsmasq_s_own_machine_stays_the_router_even_if_it_does_not_forward(first: Host) -> None:
    first.run("echo 0 >/proc/sys/net/ipv4/ip_forward; sed -i /router/d /etc/dnsmasq.conf; cp /etc/dnsmasq.conf /run")
    router = f'routers = ["{FIRST}"]'
    assert router in first.run("cd /etc; ddhcp-import -n dnsmasq.conf").stdout
    assert router not in first.run("ddhcp-import -n /run/dnsmasq.conf").stdout
    first.run(f"{STOP}; cd /run; dnsmasq --conf-file=/run/dnsmasq.conf")
    assert router in first.run("ddhcp-import -n /run/dnsmasq.conf").stdout
    assert router not in first.run("ddhcp-import -n /etc/dnsmasq.conf").stdout


@pytest.mark.repetition
def test_a_failure_leaves_nothing_behind(switch: Switch, first: Host) -> None:
    refused = first.run(f"{INIT} --yes", status=2).stderr
    assert "has port 67 on eth0" in refused
    assert "no address in 10.9.0.0/24" in refused
    assert files(first) == []
    edited = first.run("ddhcp-import -n /etc/dnsmasq.conf").stdout.replace("12h", "2h")
    first.write("/etc/ddhcp/lan.toml", edited)
    assert "add it to the files" in first.run(INIT, status=2).stderr
    with kernel.entered(Path(f"/proc/{first.pid}/ns/net")), socket.create_server((FIRST, 8067)):
        assert "8067" in first.run(f"{INIT} /etc/ddhcp/lan.toml", status=2).stderr
    assert files(first) == ["/etc/ddhcp/lan.toml"]
    assert first.run("cat /etc/ddhcp/lan.toml").stdout == edited
    assert switch.lease(new_clients(1))

    for converted in ("/etc/ddhcp/lan.toml", "/var/lib/misc/trial.toml"):
        first.write(converted, edited)
        first.run(f"ddhcp-import -o {converted} /var/lib/misc/dnsmasq.leases")
    imported = sorted(files(first))
    assert first.run(f"{INIT} /etc/ddhcp/lan.toml --yes", status=2).stderr.count("an earlier import") == 2
    assert sorted(files(first)) == imported

    first.run(STOP)
    assert first.json(f"{INIT} /etc/ddhcp/lan.toml")["import"]["active_leases"] == 2
    assert '"2h"' in first.run("ddhcpctl config show").stdout
    assert "set up before" in first.run(INIT, status=2).stderr
    assert RELAYED in first.run("ddhcpctl leases --json").stdout


@pytest.mark.repetition
def test_an_old_server_in_a_network_that_nobody_has_named_stops_the_switch(switch: Switch, tmp_path: Path) -> None:
    new = switch.host("attic", FIRST)
    with contextlib.closing(Switch(tmp_path, "switch1", "10.9.0.1")) as vlan:
        vlan.add_interface(new, "eth1", "10.9.0.2")
        firewall = vlan.host("firewall", "10.9.0.254")
        for host in (new, firewall):
            host.write("/etc/dnsmasq.conf", DNSMASQ)
            host.write("/var/lib/misc/dnsmasq.leases", f"0 02:00:5e:10:00:02 {RELAYED} remote *\n")
        firewall.run("dnsmasq")
        convert = "ddhcp-import -c eth0 -f -o /run/new.toml /etc/dnsmasq.conf"
        assert "will also serve eth1" in new.run(convert).stdout
        assert "10.9.0.254 answers on eth1" in new.run(f"{INIT} /run/new.toml -c eth0 --yes", status=2).stderr
        assert files(new) == []

        new.run(f"{convert} --network 192.168.1.0/24")
        assert new.json(f"{INIT} /run/new.toml -c eth0")["import"]["interfaces"] == ["eth0"]
        assert list(new.json("ddhcpctl status")["client_interfaces"]) == ["eth0"]
        assert switch.lease(new_clients(1))


@pytest.mark.repetition
def test_a_service_that_has_further_subnets_is_not_stopped(first: Host) -> None:
    first.write("/etc/dnsmasq.conf", f"{DNSMASQ}port=0\n")  # DNS would be a reason of its own to keep dnsmasq
    first.write("/run/bin/systemctl", SYSTEMCTL)
    first.run("chmod +x /run/bin/systemctl; mkdir -p /run/systemd/system")
    first.run("ddhcp-import -o /run/new.toml /etc/dnsmasq.conf --network 192.168.1.0/24")
    refused = first.run(f"PATH=/run/bin:$PATH {INIT} /run/new.toml --yes", status=2).stderr
    assert not {"stop dnsmasq", "disable dnsmasq"} & set(first.run("cat /run/calls").stdout.splitlines())
    assert "leases nothing in 10.9.0.0/24" in refused


@pytest.mark.repetition
def test_one_subnet_moves_and_dnsmasq_keeps_the_other(switch: Switch, first: Host, tmp_path: Path) -> None:
    moved, kept = new_clients(2)
    with contextlib.closing(Switch(tmp_path, "switch1", "10.9.0.1")) as vlan:
        vlan.add_interface(first, "eth1", "10.9.0.2")
        assert switch.lease([moved])
        assert vlan.lease([kept])
        before = moved.address, kept.address
        report = first.run("ddhcp-import -o /run/new.toml /etc/dnsmasq.conf --network 192.168.1.0/24").stdout
        assert "bind-dynamic" in report
        first.run(f"{STOP}; cp /var/lib/misc/dnsmasq.leases /run/copy")
        first.run("sed -i 's/^dhcp-range=192.*/bind-dynamic/' /etc/dnsmasq.conf; dnsmasq")
        keyboard, terminal = pty.openpty()
        os.write(keyboard, b"yes\nanyway\n")
        init = first.command("ddhcp init --from /run/copy /run/new.toml")
        subprocess.run(init, stdin=terminal, timeout=TIMEOUT_S, check=True)
        os.close(keyboard)
        os.close(terminal)

        # A renewal is unicast, so it reaches only one of the two servers that share port 67.
        moved.renew(time.monotonic())
        assert switch.crowd.run(lambda: moved.state == "BOUND", TIMEOUT_S)
        kept.renew(time.monotonic())
        assert vlan.crowd.run(lambda: kept.state == "BOUND", TIMEOUT_S)
        assert (moved.address, kept.address) == before
        assert not any(map(has_lost_lease, (moved, kept)))
        assert list(first.json("ddhcpctl status")["client_interfaces"]) == ["eth0"]


@pytest.mark.repetition
@pytest.mark.parametrize("leases", [None, "", "1000000000 02:00:5e:10:00:01 192.168.1.60 tv *\n"])
def test_only_a_lease_file_that_was_not_read_is_asked_for(switch: Switch, leases: str | None) -> None:
    host = switch.host("attic", FIRST)
    host.write("/run/dnsmasq.conf", "dhcp-range=192.168.1.50,192.168.1.99\ndhcp-leasefile=/run/old.leases\n")
    if leases is not None:
        host.write("/run/old.leases", leases)
    printed = " ".join(host.run("ddhcp init --from /run/dnsmasq.conf --yes").stderr.split())
    assert "no active leases" in printed
    assert ("Name the lease file" in printed) == (leases is None)
