"""After an edit of the configuration, a client has a valid address after one refusal at most."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Policy, Reservation
from support.segment import address
from support.virtual_lan import VirtualLan, mac

LOW = AddressRange(address("10.0.0.130"), address("10.0.0.169"))
HIGH = AddressRange(address("10.0.0.200"), address("10.0.0.239"))


def edit(lan, policy):
    for number, node in enumerate(lan.nodes):
        lan.feed(number, e.Reconfigure(replace(node.config, policy=policy)))
    lan.run_for(10)


@pytest.mark.parametrize("servers", [1, 2])
def test_clients_move_to_a_changed_range(servers):
    lan = VirtualLan(servers, policy=Policy(ranges=(LOW,)))
    clients = lan.arrive(10)
    edit(lan, Policy(ranges=(HIGH,)))
    assert lan.renew(clients) == {0}
    assert all(lan.boot(client) for client in clients)
    assert all(lan.held[client] in HIGH for client in clients)


@pytest.mark.parametrize("servers", [1, 2])
def test_a_host_whose_reservation_is_removed_gets_an_address_of_the_range(servers):
    lan = VirtualLan(servers, policy=Policy(ranges=(LOW,), reservations=(Reservation((mac(1),), address=HIGH.first),)))
    assert lan.boot(1)
    assert lan.held[1] == HIGH.first
    edit(lan, Policy(ranges=(LOW,)))
    assert lan.renew([1]) == {0}
    assert lan.boot(1)
    assert lan.held[1] in LOW
