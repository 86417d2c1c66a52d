"""Servers that replace another one answer to its DUID, also as a pair."""

import pytest

from ddhcp.dhcp6 import constants as c
from support.dhcp6 import Lan6

FORMER = bytes.fromhex("0003000102005e100053")


def test_a_single_server_uses_the_duid():
    client = Lan6(1, server_duid=FORMER).client()
    held = client.boot()
    assert (len(held), client.server_id) == (2, FORMER)
    assert client.renew() == held
    client.server_id = FORMER + b"x"
    assert not client.renew()


@pytest.mark.slow
def test_partners_advertise_their_own_duids_and_either_renews_for_the_former_server():
    lan = Lan6(server_duid=FORMER)
    held = {client: client.boot() for client in [lan.client() for _ in range(8)]}
    assert len({client.server_id for client in held} - {FORMER}) == 2
    for dead in (None, 0, 1):
        if dead is not None:
            lan.kill(dead)
        for client, leases in held.items():
            client.server_id = FORMER
            assert (client.renew(), client.server_id) == (leases, FORMER)
        if dead is not None:
            lan.start(dead)


def test_only_one_partner_binds_for_a_client_of_the_former_server():
    lan = Lan6(server_duid=FORMER)
    for kind in (c.REQUEST, c.RENEW) * 4:
        client = lan.client()
        client.server_id = FORMER
        assert client.send(kind)
        lan.run_for(5)
        assert sum(any(ia.leases for ia in answer.ias) for _, answer in lan.answers6) == 1
