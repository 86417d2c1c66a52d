"""Outages of a real pair of daemons, as clients and the operator see them."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
from bench.outages import populate

from bench import outages
from ddhcp.core.failover.address_balancing import FAIR
from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import DhcpClient
from ddhcp.testbed.links import Netlink
from support.testbed.mesh import Mesh
from support.testbed.pair import SERVERS, DdhcpPair

pytestmark = [pytest.mark.netns, pytest.mark.slow]

TIMEOUT_S = 60


def is_balanced(pair: DdhcpPair) -> bool:
    """Return whether the server with fewer free addresses has its share, counting all unclaimed ones for it."""
    free = Daemon(pair.lan.mesh.nodes[0].socket).ask("subnets")["subnets"][0]["free"]
    return max(pair.status(server)["leases"]["free"] for server in SERVERS) <= free / (1 + FAIR) + 1


def populate_and_balance(pair: DdhcpPair, count: int) -> list[DhcpClient]:
    """Wait for the steady state that the benchmark's warm-up stands for."""
    clients = populate(pair, count)
    assert pair.run_until(lambda: is_balanced(pair), TIMEOUT_S)
    return clients


@pytest.fixture
def pair(make_mesh: Callable[[int], Mesh], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[DdhcpPair]:
    monkeypatch.setattr(outages, "TIMEOUT_S", TIMEOUT_S)
    monkeypatch.setattr(outages, "WARM_UP_S", 0)
    monkeypatch.setattr(outages, "populate", populate_and_balance)
    quick = "claiming = { learning-phase = false, tentative-timeout = 2 }\n"
    with closing(DdhcpPair(make_mesh(2), tmp_path, quick)) as made:
        yield made
        assert made.duplicates() == []
        assert not any("Traceback" in node.read_log() for node in made.lan.mesh.nodes.values())


def ctl(pair: DdhcpPair, server: int, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [Path(sys.executable).with_name("ddhcpctl"), "-C", pair.lan.mesh.nodes[server].socket, *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def problems(pair: DdhcpPair, server: int) -> set[str]:
    return {problem["name"] for problem in pair.status(server).get("problems", ())}


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("name", [name for name in outages.OUTAGES if name != "stays-dead"])  # that takes 15 minutes
def test_every_client_is_served(pair: DdhcpPair, name: str) -> None:
    result = outages.OUTAGES[name](pair)
    assert result.served == result.clients


@pytest.mark.repetition
def test_a_survivor_starts_without_carrier_and_takes_over_on_command(pair: DdhcpPair) -> None:
    pair.has_sync_cable = True
    pair.settings += 'failover = { lead-time = 3, peer-down-after = "never" }'
    clients = outages.populate(pair, 20)
    assert pair.run_until(lambda: pair.status(1).get("problems") == [], TIMEOUT_S), problems(pair, 1)
    assert "is up" in ctl(pair, 1, "peer-down", "10.0.0.1").stderr

    for server in SERVERS:
        pair.power_off(server)
    pair.start(1)
    assert pair.rebind(clients, TIMEOUT_S) == clients
    assert {client.changes[-1].lease_s for client in clients} == {pair.lease_s}
    assert pair.run_until(lambda: {"peer-missing", "leases-unreplicated"} <= problems(pair, 1), TIMEOUT_S)
    assert "20 leases stored, 20 on no other reachable server" in ctl(pair, 1, "status").stdout

    assert pair.run_until(lambda: "declared down" in ctl(pair, 1, "peer-down", "10.0.0.1").stdout, TIMEOUT_S)
    more_than_its_share = pair.join(100)
    assert len(pair.bound(more_than_its_share, TIMEOUT_S)) == 100
    pair.start(0)
    pair.settle()
    assert pair.run_until(lambda: pair.status(0)["redundancy"]["leases"] == 120, TIMEOUT_S)


@pytest.mark.repetition
def test_a_broken_sync_cable_is_reported_as_a_partition(pair: DdhcpPair) -> None:
    pair.has_sync_cable = True
    outages.populate(pair, 4)
    with Netlink() as main:
        for server in SERVERS:
            main.set_down(main.links()[layout.server_port(server)].index)
    assert pair.run_until(lambda: all("peer-partitioned" in problems(pair, server) for server in SERVERS), TIMEOUT_S)
    refused = ctl(pair, 1, "peer-down", "10.0.0.1")
    assert refused.returncode != 0
    assert "still heard on the client link" in refused.stderr
    assert len(pair.bound(pair.join(10), TIMEOUT_S)) == 10
