"""A real pair with default failover settings, in an outage of twelve lease times."""

import itertools
import signal
import time
from contextlib import closing

import pytest

from ddhcp.ctl.daemon_client import Daemon
from ddhcp.testbed import layout
from ddhcp.testbed.dhcpclient import ClientGroup
from ddhcp.testbed.programs import REAL_PROGRAMS
from ddhcp.testbed.waiting import wait_until
from support.testbed import audit
from support.testbed.lan import Lan, new_clients
from support.testbed.rewiring import Rewiring

pytestmark = [pytest.mark.netns, pytest.mark.slow, pytest.mark.repetition]

LEASE_S = 20
OUTAGE_S = 12 * LEASE_S
VISITOR_EVERY_S = 3
PATIENCE_S = 60
SITE = f"""
dhcp = {{ lease-time = {LEASE_S}, renewal-time = 5, rebinding-time = 8 }}
subnet = [{{ network = "10.0.0.0/20", ranges = "10.0.0.100-10.0.0.147" }}]
"""


def phases(lan, realm):
    return [peer["phase"] for peer in Daemon(lan.mesh.nodes[realm].socket).ask("status")["redundancy"]["peers"]]


def plug(realm, into):
    with Rewiring() as main:
        links = main.links()
        main.set_master(links[layout.realm_uplink(realm)].index, links[layout.realm_bridge(into)].index)


def visit(group, client):
    """Let a device take a lease and vanish."""
    group.clients[client.mac] = client
    client.start(time.monotonic())
    assert group.run(lambda: client.state == "BOUND", PATIENCE_S)
    del group.clients[client.mac]
    return audit.holdings(client.mac.hex(":"), audit.builtin_client_records(client.changes))


@pytest.mark.parametrize("is_split", [True, False], ids=["split", "death"])
def test_every_device_is_served_and_no_address_is_given_twice(make_mesh, tmp_path, is_split):
    (site := tmp_path / "site.toml").write_text(SITE)
    with closing(Lan(make_mesh(2))) as lan, closing(ClientGroup(layout.realm_bridge(1), [])) as annex:
        mesh = lan.mesh

        def start(realm):
            lan.start(realm, "-L", "-t", "2", "-F", str(site), "--store", str(tmp_path / f"{realm}.sqlite"))

        start(0)
        start(1)
        mesh.wait_for_blocks(PATIENCE_S)
        wait_until(lambda: phases(lan, 0) == phases(lan, 1) == ["normal"], PATIENCE_S, "the servers to meet")
        residents = [mesh.join(0, program) for program in REAL_PROGRAMS]
        had = [mesh.wait_for_lease(client, PATIENCE_S) for client in residents]
        held = [period for client in new_clients(6, first=1000) for period in visit(lan.crowd, client)]

        if is_split:
            plug(1, into=1)
            mesh.clients.roam(residents[0], 1)
        else:
            mesh.nodes[1].stop(signal.SIGKILL)
        began_at = time.monotonic()
        visitors = iter(new_clients(1000))
        for turn in itertools.takewhile(lambda _: time.monotonic() < began_at + OUTAGE_S, itertools.count(1)):
            for group in (lan.crowd, annex) if is_split else (lan.crowd,):
                held += visit(group, next(visitors))
            if turn == 20:
                mesh.nodes[0].stop(signal.SIGKILL)
                start(0)
            lan.crowd.run(lambda: False, VISITOR_EVERY_S)

        assert phases(lan, 0) == ["interrupted"]
        assert len(held) > 48, "addresses were reused"
        assert [mesh.clients.address(client) for client in residents] == had
        if is_split:
            plug(1, into=0)
        else:
            start(1)
            mesh.wait_for_blocks(PATIENCE_S)
        wait_until(lambda: phases(lan, 0) == phases(lan, 1) == ["normal"], PATIENCE_S, "the servers to meet again")
        assert audit.duplicate_assignments([*held, *audit.client_holdings(mesh.clients)]) == []
        assert not any("addresses-contested" in node.read_log() for node in mesh.nodes.values())
