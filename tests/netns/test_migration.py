"""Migration from real dnsmasq, Kea and ISC dhcpd servers with ddhcp-import."""

import json
import os
import random
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from ddhcp.core.pool import dotted
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.dhcpclient import ClientGroup, DhcpClient
from ddhcp.testbed.waiting import wait_until
from support.testbed.mesh import Mesh

pytestmark = [pytest.mark.netns, pytest.mark.slow]

CLIENTS, NEWCOMERS = 300, 60
FIRST, LAST = "10.0.1.10", "10.0.2.200"
RESERVED_MAC, RESERVED = "02:00:5e:10:00:01", "10.0.0.99"
PATIENCE_S = 60


def dnsmasq(directory: Path) -> tuple[list[str], list[Path]]:
    settings, leases = directory / "dnsmasq.conf", directory / "dnsmasq.leases"
    settings.write_text(
        f"port=0\ninterface={layout.CLIENT_INTERFACE}\nbind-interfaces\nno-ping\nuser=root\ndhcp-authoritative\n"
        f"dhcp-range={FIRST},{LAST},2h  # all guests\ndhcp-host={RESERVED_MAC},{RESERVED},printer\n"
        f"dhcp-lease-max=1000\ndhcp-leasefile={leases}\npid-file={directory / 'dnsmasq.pid'}\n"
    )
    return ["dnsmasq", "--keep-in-foreground", f"--conf-file={settings}"], [settings, leases]


def kea(directory: Path) -> tuple[list[str], list[Path]]:
    settings, leases = directory / "kea-dhcp4.conf", directory / "kea-leases4.csv"
    host = {"hw-address": RESERVED_MAC, "ip-address": RESERVED, "hostname": "printer"}
    document = {
        "interfaces-config": {"interfaces": [layout.CLIENT_INTERFACE], "dhcp-socket-type": "raw"},
        "lease-database": {"type": "memfile", "name": str(leases), "lfc-interval": 0},
        "valid-lifetime": 7200,
        "subnet4": [{"subnet": "10.0.0.0/20", "pools": [{"pool": f"{FIRST} - {LAST}"}], "reservations": [host]}],
        "loggers": [
            {"name": "kea-dhcp4", "severity": "WARN", "output_options": [{"output": str(directory / "kea.log")}]}
        ],
    }
    settings.write_text("// all guests\n" + json.dumps({"Dhcp4": document}, indent=1) + "\n# the end\n")
    return ["kea-dhcp4", "-c", str(settings)], [settings, leases]


def isc_dhcpd(directory: Path) -> tuple[list[str], list[Path]]:
    settings, leases = directory / "dhcpd.conf", directory / "dhcpd.leases"
    settings.write_text(
        "authoritative; ping-check off; default-lease-time 7200; max-lease-time 7200;\n"
        f"subnet 10.0.0.0 netmask 255.255.240.0 {{ range {FIRST} {LAST}; option routers {layout.GATEWAY}; }}\n"
        f"host printer {{ hardware ethernet {RESERVED_MAC};\n  fixed-address {RESERVED}; }}\n"
    )
    leases.touch()
    command = ["dhcpd", "-4", "-f", "-q", "-cf", str(settings), "-lf", str(leases)]
    return [*command, "-pf", str(directory / "dhcpd.pid"), layout.CLIENT_INTERFACE], [settings, leases]


def make_clients(first: int, count: int) -> list[DhcpClient]:
    return [DhcpClient(bytes((2, 0, 0, 9, *divmod(n, 256))), random.Random(n)) for n in range(first, first + count)]


def in_realm(command: list[str], **arguments: object) -> subprocess.Popen[bytes]:
    """Start a program in node 0's namespace."""
    namespace = Path("/run/netns", layout.node_namespace(0))

    def enter() -> None:
        kernel.die_with_parent()
        kernel.join(namespace)

    return subprocess.Popen(command, stdin=subprocess.DEVNULL, preexec_fn=enter, **arguments)  # type: ignore[call-overload]


@pytest.mark.parametrize("server", [dnsmasq, kea, isc_dhcpd])
def test_clients_keep_their_addresses_across_the_migration(
    make_mesh: Callable[[int], Mesh], tmp_path: Path, server: Callable[[Path], tuple[list[str], list[Path]]]
) -> None:
    mesh = make_mesh(1)
    tmp_path.chmod(0o755)
    command, files = server(tmp_path)
    places = dict.fromkeys(("KEA_PIDFILE_DIR", "KEA_LOCKFILE_DIR"), str(tmp_path))
    old = in_realm(command, env={**os.environ, "PATH": f"{os.environ['PATH']}:/usr/sbin", **places})
    clients = make_clients(0, CLIENTS)
    crowd = ClientGroup(layout.realm_bridge(0), clients)
    for client in clients:
        client.start(time.monotonic())
    assert crowd.run(lambda: old.poll() is not None or all(client.address for client in clients), PATIENCE_S)
    assert old.poll() is None, "the old server runs"
    before = {client.mac: client.address for client in clients}
    old.terminate()
    old.wait()

    target, store = tmp_path / "ddhcp.toml", tmp_path / "leases.sqlite"
    importing = [sys.executable, "-m", "ddhcp.migrate.main", "-o", str(target), "--store", str(store), "--json"]
    process = in_realm([*importing, "-i", layout.SERVER_INTERFACE, *map(str, files)], stdout=subprocess.PIPE)
    report = json.loads(process.communicate()[0])
    assert process.returncode == 0
    assert report["leases"]["running"] == CLIENTS
    node = mesh.start(0, "-F", str(target), "-L", "-t", "2")
    wait_until(lambda: node.blocks() and node.leased() == CLIENTS, PATIENCE_S, "the leases in the new server")

    for client in clients[::2]:
        client.renew(time.monotonic())
    for client in clients[1::4]:
        client.start(time.monotonic())  # INIT-REBOOT
    forgetful = make_clients(3, CLIENTS)[::4]  # the same MAC addresses, without stored leases
    crowd.clients |= {client.mac: client for client in forgetful}
    newcomers = make_clients(CLIENTS, NEWCOMERS)
    printer = DhcpClient(bytes.fromhex(RESERVED_MAC.replace(":", "")), random.Random(1))
    crowd.clients |= {client.mac: client for client in (*newcomers, printer)}
    for client in (*forgetful, *newcomers, printer):
        client.start(time.monotonic())
    all_clients = list(crowd.clients.values())
    assert crowd.run(lambda: all(client.address and client.state == "BOUND" for client in all_clients), PATIENCE_S)
    assert {mac: dotted(crowd.clients[mac].address) for mac in before} == {mac: dotted(a) for mac, a in before.items()}
    assert len({client.address for client in all_clients}) == len(all_clients), "no address has two clients"
    assert dotted(printer.address) == RESERVED
    assert not [change for client in all_clients for change in client.changes if change.reason in ("NAK", "EXPIRE")]
    crowd.close()
