"""A setting that an operator makes on one server reaches the devices, also from the partner."""

from ipaddress import IPv4Address

import pytest

from support.lived_in.network import GUESTS, Device
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]


@pytest.mark.slow
def test_a_subnets_boot_server_is_in_the_next_ack(lived_in: LivedInLan) -> None:
    edit = f'[[subnet]]\nnetwork = "{GUESTS}0/24"\nnext-server = "192.0.2.7"'
    lived_in.servers[0].ask("config-merge", toml=edit)
    lived_in.stop(0)
    assert lived_in.residents.boot(Device("newcomer", 200, GUESTS))
    assert lived_in.residents.acks["newcomer"].siaddr == int(IPv4Address("192.0.2.7"))
