"""The features of the lived-in network work together."""

from __future__ import annotations

from itertools import count, takewhile

import pytest

from support.lived_in.network import ANNEX, DEVICES, FREE_AT_HOME, HOME, PREFIX, newcomer
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]


def fill(lan: LivedInLan, first: int = 0) -> int:
    return len(list(takewhile(lan.residents.boot, map(newcomer, count(first)))))


def test_each_device_gets_what_the_configuration_promises(lived_in: LivedInLan) -> None:
    residents = lived_in.residents
    residents.renew(DEVICES)
    addresses = residents.addresses
    assert {x.name: x.reserved for x in DEVICES if x.reserved}.items() <= addresses.items()
    assert {name: ack.lease_time_s for name, ack in residents.acks.items()} == {x.name: x.lease_s for x in DEVICES}
    assert addresses["phone"].startswith(f"{HOME}20")
    assert {addresses[x.name].split(".")[2] for x in DEVICES if x.link == ANNEX} == {"3", "4"}
    address, prefix = lived_in.router.held
    assert address.startswith(PREFIX[:-1])
    assert prefix.startswith("2001:db8:1000:")
    for server in lived_in.servers:
        assert {row["address"] for row in server.json("leases")["clients"]} == set(addresses.values())
    assert fill(lived_in) == FREE_AT_HOME


@pytest.mark.parametrize("dead", [0, 1])
def test_either_server_alone_keeps_all_devices(lived_in: LivedInLan, dead: int) -> None:
    residents = lived_in.residents
    lived_in.kill(dead)
    residents.rebind(residents.awake)
    served = fill(lived_in)
    assert 0 < served < FREE_AT_HOME
    residents.reboot(residents.asleep)
    lived_in.start(dead)
    assert fill(lived_in, served) == FREE_AT_HOME - served
    residents.renew(DEVICES)
