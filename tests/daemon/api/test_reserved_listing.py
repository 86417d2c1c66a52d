"""A reserved address outside the ranges is leased before its block is claimed, and listed from then on."""

import contextlib

import pytest

from ddhcp.core import Pool
from ddhcp.core.policy import AddressRange, Policy, Reservation
from support.managed_lan6 import ManagedLan6
from support.virtual_lan import mac

POLICY = Policy(
    ranges=(AddressRange(0x0A000064, 0x0A0000C0),),
    reservations=(Reservation(hardware_addresses=(mac(5),), address=0x0A000028),),
)


@pytest.mark.parametrize("at", [0, 1])
def test_it_is_listed_at_once_and_once(tmp_path, monkeypatch, at):
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources, pool=Pool(0x0A000000, 24, 32), policy=POLICY)
        assert lan.boot(5, at)
        for _ in range(10):
            own = [row["address"] for server in lan.servers for row in server.ask("leases")["leases"]]
            assert own == ["10.0.0.40"]
            assert [len(server.ask("leases", everywhere=True)["leases"]) for server in lan.servers] == [1, 1]
            assert sum(server.ask("status")["leases"]["leased"] for server in lan.servers) == 1
            lan.pass_time(1)
