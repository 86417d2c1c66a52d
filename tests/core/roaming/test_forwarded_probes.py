"""In a mesh, the node that hears a device probes for it, although only the owner knows whether a lease runs."""

from dataclasses import replace

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.dhcp import constants as c
from support.roaming_helpers import CONFIG, claimed, lease, message, replies_to

OWNER = 0
VISITED = 1
STATIC_HOST = b"\2\0\0\0\x09\x09"
UNREPLICATED = replace(CONFIG, replicas=0)


def watch(swarm, address, user):
    """Let ``user`` answer for the address on the visited node's link alone. Returns the list of nodes that probe it."""
    probers = []
    perform = swarm._perform

    def answering(number, effect):
        if isinstance(effect, f.ProbeAddress) and effect.address == address:
            probers.append(number)
            if user and number == VISITED:
                swarm.feed(number, e.AddressProbed(effect.link, address, True, user))
                return
        perform(number, effect)

    swarm._perform = answering
    return probers


def answers(swarm, request):
    return [(kind, address) for kind, address, _ in replies_to(swarm, VISITED, request, 3)]


@pytest.mark.parametrize("client", [1, 2], ids=["its former address", "that of another"])
@pytest.mark.parametrize(("user", "answer"), [(b"", c.ACK), (STATIC_HOST, c.NAK)])
def test_a_rebooting_device_without_a_lease_is_probed_where_it_is(client, user, answer):
    swarm = claimed(2, UNREPLICATED)
    address = lease(swarm, OWNER, 1)
    lease(swarm, OWNER, 3)
    swarm.client_sends(OWNER, message(c.RELEASE, 1, ciaddr=address))
    swarm.release(address)
    probers = watch(swarm, address, user)
    assert [kind for kind, _ in answers(swarm, message(c.REQUEST, client, o50=address))] == [answer]
    assert probers == [VISITED]


def test_an_address_that_no_device_has_had_is_probed_for_a_rebooting_device_but_not_for_a_renewing_one():
    swarm = claimed(2, UNREPLICATED)
    address = lease(swarm, OWNER, 1) ^ 1
    swarm.run_for(15)
    watch(swarm, address, STATIC_HOST)
    assert answers(swarm, message(c.REQUEST, 2, o50=address)) == [(c.NAK, 0)]
    assert answers(swarm, message(c.REQUEST, 3, ciaddr=address)) == [(c.ACK, address)]


def test_a_running_lease_is_not_probed():
    swarm = claimed(2, UNREPLICATED)
    address = lease(swarm, OWNER, 1)
    probers = watch(swarm, address, STATIC_HOST)
    assert answers(swarm, message(c.REQUEST, 1, o50=address)) == [(c.ACK, address)]
    assert not probers


@pytest.mark.parametrize("user", [b"", STATIC_HOST])
def test_a_reserved_address_is_probed_where_its_host_is(user):
    swarm = claimed(2, UNREPLICATED)
    reserved = lease(swarm, OWNER, 1) ^ 1
    dynamic = lease(swarm, VISITED, 2)
    hosts = (Reservation((message(c.DISCOVER, 2).chaddr[:6],), address=reserved),)
    for node in (OWNER, VISITED):
        swarm.feed(node, e.Reconfigure(replace(UNREPLICATED, policy=Policy(reservations=hosts))))
    swarm.run_for(15)
    watch(swarm, reserved, user)
    assert answers(swarm, message(c.REQUEST, 2, ciaddr=dynamic)) == [(c.ACK, dynamic) if user else (c.NAK, 0)]
    swarm.run_for(15)
    assert answers(swarm, message(c.DISCOVER, 2)) == [(c.OFFER, dynamic if user else reserved)]
    reasons = [log.fields["reason"] for _, log in swarm.logs if log.event == "reservation-unavailable"]
    assert reasons == (["in-use"] if user else [])
