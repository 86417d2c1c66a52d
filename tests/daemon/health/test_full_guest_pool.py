"""Where stays are short, some address is always on its way to the next guest. The pool is full all the same."""

from ddhcp.core import Pool
from ddhcp.dhcp import constants as c
from support.api_host import Host
from support.virtual_lan import VirtualLan

POOL = Pool(0x0A000080, 27, 4)


def with_offers_and_a_queue(servers):
    """Return a LAN whose last addresses are offered to guests, while further guests wait."""
    lan = VirtualLan(servers, pool=POOL)
    lan.arrive(24)
    for client in range(100, 135):
        lan.send(c.DISCOVER, client)
    lan.run_for(3)
    return lan


def verdict(lan, number=0):
    status = Host(lan, number).status()
    return status["addresses"], status["devices"], {each["name"] for each in status["problems"]}


def test_addresses_that_are_on_their_way_to_guests_are_not_free():
    lan = with_offers_and_a_queue(2)
    for number in (0, 1):
        counts, devices, names = verdict(lan, number)
        assert (counts["used"], counts["free"], counts["available"]) == (24, 0, 0)
        assert devices["waits"] == [{"pool": str(POOL), "wait_s": None}]
        assert "pool-full" in names
        reach = lan.nodes[number].subnets.reach
        assert not reach.unready(reach.subnets(), lan.now)


def test_they_are_free_again_when_the_guests_have_gone():
    lan = with_offers_and_a_queue(2)
    lan.run_for(60)
    counts, _, names = verdict(lan)
    assert counts["available"] == counts["size"] - 24
    assert "pool-full" not in names


def test_a_queue_does_not_hide_the_addresses_of_a_dead_partner():
    lan = VirtualLan(pool=POOL)
    lan.arrive(2)
    lan.kill(1)
    before, _, _ = verdict(lan)
    for client in range(100, 135):
        lan.send(c.DISCOVER, client)
    lan.run_for(3)
    counts, _, names = verdict(lan)
    assert (counts["available"], counts["free"]) == (0, before["free"] - before["available"])
    assert counts["free"] > 0
    assert "pool-full" in names
