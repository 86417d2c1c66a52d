"""A rush of guests on the lived-in network, whose two servers each have an eighth of a core."""

import contextlib
import random
import time
from pathlib import Path

import pytest
from bench.cpu_share import limited

from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.processes import in_namespaces
from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S
from support.lived_in.daemons import LivedInSite
from support.lived_in.programs import PROGRAMS, RealClient

pytestmark = [pytest.mark.slow, pytest.mark.repetition]

HALL = '[[subnet]]\nnetwork = "10.8.0.0/20"\nname = "hall"\nrouters = "10.8.0.1"\nranges = "10.8.1.0-10.8.{}.255"'


@pytest.fixture
def site(isolated, tmp_path):
    with contextlib.ExitStack() as resources:
        yield LivedInSite(tmp_path, resources)


def processes(host):
    """Return the IDs of a host's processes, as this process sees them."""
    return [each.pid for each in in_namespaces([Path(f"/proc/{host.pid}/ns/net").stat().st_ino])]


def test_a_slow_pair_serves_a_rush_and_its_residents(site):
    residents, crowd, guests = site.residents, site.guests.crowd, []
    attic, cellar = site.servers
    programs = [RealClient(site.home, name) for name in PROGRAMS]
    residents.move_in()
    held = [each.wait_for_leases() for each in programs]

    def come(count):
        for _ in range(count):
            guest = DhcpClient(b"\2\x77\0" + len(guests).to_bytes(3), random.Random(len(guests)))
            guests.append(guest)
            crowd.clients[guest.mac] = guest
            guest.start(time.monotonic())

    def bound():
        addresses = [guest.address for guest in guests if guest.address]
        assert len({*addresses, *(ack.yiaddr for ack in residents.acks.values())}) == len(addresses) + len(
            residents.acks
        )
        return len(addresses)

    def serve_until(count, ask):
        """Let the residents ask for their leases in turn, until so many guests have an address."""
        deadline = time.monotonic() + 2 * TIMEOUT_S
        while bound() < count:
            assert time.monotonic() < deadline, f"{bound()} of {count} guests have an address"
            crowd.run(lambda: False, 0.3)
            ask([residents.awake[bound() % len(residents.awake)]])

    for number, server in enumerate(site.servers, 2):
        server.run(f"ip address add 10.8.0.{number}/20 dev vlan2")
    cellar.run("ddhcpctl config merge -", given=HALL.format(6))
    site.wait_for_partners()

    with limited(processes(attic), 1 / 8), limited(processes(cellar), 1 / 8):
        come(1200)
        serve_until(len(guests), residents.renew)
        assert {guest.server_id % 256 for guest in guests} == {2, 3}
        come(600)
        serve_until(1500, residents.renew)

        def is_called_full(server):
            crowd.run(lambda: False, 1)
            status = server.json("ddhcpctl status")
            is_full = "pool-full" in {each["name"] for each in status["attention"]}
            return is_full and "within" not in status["devices"]["text"] and status["failover"]["redundant"]

        wait_until(lambda: all(map(is_called_full, site.servers)), TIMEOUT_S, "a full pool", 0)
        for server in site.servers:
            assert not server.json("ddhcpctl stats")["statistics"].get("swarm.replicas_lost")

        site.stop(attic)
        assert [peer["phase"] for peer in cellar.json("ddhcpctl status")["redundancy"]["peers"]] == ["stopped"]
        residents.rebind(residents.awake)
        site.start(attic)
        site.wait_for_partners()

        attic.run("ddhcpctl config merge -", given=HALL.format(15))
        come(400)
        serve_until(bound() + 150, residents.renew)
        site.stop(attic, "KILL")
        serve_until(len(guests), residents.rebind)

    for each in programs:
        each.confirm()
    assert [each.wait_for_leases() for each in programs] == held
    assert not [change for guest in guests for change in guest.changes if change.reason == "EXPIRE"]
