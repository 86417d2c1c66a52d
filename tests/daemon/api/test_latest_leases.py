"""The command ``latest-leases``, from which the Overview shows each server's devices and their failover."""

import pytest

from ddhcp.daemon.api import latest_leases
from support.lived_in.network import newcomer
from support.lived_in.virtual import lived_in

__all__ = ["lived_in"]

pytestmark = pytest.mark.slow


def latest(server):
    answer = server.ask("latest-leases")
    return {row["hostname"]: (row["node"], row["address"] in answer["moved"]) for row in answer["leases"]}


def test_a_failover_is_listed_at_once_although_a_request_reads_few_leases(lived_in, monkeypatch):
    monkeypatch.setattr(latest_leases, "READ_PER_REQUEST", 1)
    survivor = lived_in.servers[0]
    residents = lived_in.residents
    at_partner = {row["hostname"] for row in survivor.json("leases")["clients"] if row["node"] == "cellar"}
    mover = next(device for device in residents.awake if device.name in at_partner)
    lived_in.kill(1)
    lived_in.pass_time(30)
    residents.rebind([mover])
    assert residents.boot(newcomer(1))
    listed = latest(survivor)
    assert (listed[mover.name], listed["newcomer1"]) == (("attic", True), ("attic", False))
    for _ in residents.devices:
        listed = latest(survivor)
    assert list(listed.values()).count(("cellar", False)) >= latest_leases.LISTED
    assert len(listed) <= 3 * latest_leases.LISTED
    residents.release(mover)
    assert mover.name not in latest(survivor)


def test_each_family_has_its_own_list(lived_in):
    leased = lived_in.client().boot()
    lived_in.pass_time(5)
    for server in lived_in.servers:
        rows = server.ask("latest-leases", family="6")["leases"]
        assert set(leased) <= {row["address"] for row in rows}
        assert all("duid" in row for row in rows)
        assert not any("duid" in row for row in server.ask("latest-leases")["leases"])
