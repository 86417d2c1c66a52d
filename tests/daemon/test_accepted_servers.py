"""The clients of an accepted second server keep their addresses, and all other NAKs stay."""

from ipaddress import IPv4Address

import pytest

from ddhcp.dhcp import constants as c
from ddhcp.dhcp6 import constants as c6
from support.dhcp6 import NA, PD, ia, withdrawn
from support.lived_in.network import ANNEX, GUESTS, HOME, PREFIX, Device, newcomer
from support.lived_in.virtual import lived_in

__all__ = ["lived_in"]

SERVER = f"{HOME}9"
DUID = "00:03:00:01:02:00:5e:10:00:fe"


def accept(lan, server):
    lan.servers[0].ctl("config", "set", f"accepted-servers={server}")


def replace_subnets(lan, rule):
    lan.servers[0].ask("config-apply", toml=f'[[subnet]]\nnetwork = "{HOME}0/24"\n{rule}', prune=True)


def replies(lan, device, address):
    """Return the types of the replies to a device that reboots and rebinds with an address."""
    fields = ("requested", "ciaddr")
    requests = [lan.residents.message(device, c.REQUEST, **{field: int(IPv4Address(address))}) for field in fields]
    answers = [lan.deliver(device, request, c.BROADCAST_ADDRESS) for request in requests]
    return {answer and answer.message_type for answer in answers}


def refused(lan):
    return [row for server in lan.servers for row in server.ask("refused")["refused"]]


@pytest.mark.slow
def test_its_clients_get_no_nak_and_do_not_count_as_refused(lived_in):
    clients = {
        newcomer(1): f"{HOME}50",
        Device("phone2", 0x99, vendor_class=b"yealink"): f"{HOME}51",
        newcomer(2, ANNEX): f"{ANNEX}99",
        newcomer(3, ANNEX): "192.168.4.99",
    }
    accept(lived_in, DUID)
    assert replies(lived_in, newcomer(1), f"{HOME}50") == {c.NAK}
    accept(lived_in, SERVER)
    for device, address in clients.items():
        assert replies(lived_in, device, address) == {None}, address
    assert not refused(lived_in)


@pytest.mark.slow
def test_it_may_serve_the_devices_without_a_reservation(lived_in):
    replace_subnets(lived_in, "reservations-only = true")
    accept(lived_in, SERVER)
    assert replies(lived_in, newcomer(1), f"{HOME}50") == {None}
    assert not refused(lived_in)


@pytest.mark.slow
def test_explain_names_it_for_a_client_that_has_not_moved_to_its_reserved_address(lived_in):
    replace_subnets(lived_in, "reservations-only = true")
    accept(lived_in, SERVER)
    guest = newcomer(1)
    assert lived_in.residents.boot(guest, attempts=1) is None
    lived_in.servers[0].ctl("reserve", guest.mac.hex(":"), f"{HOME}122")
    assert replies(lived_in, guest, f"{HOME}50") == {None}
    text = " ".join(lived_in.servers[0].ctl("explain", guest.mac.hex(":")).split())
    assert f"an accepted server ({SERVER})" in text
    assert "it uses another server's address" in text
    assert "free address" not in text


@pytest.mark.slow
def test_wrong_networks_and_own_addresses_still_get_a_nak(lived_in):
    accept(lived_in, SERVER)
    leased = lived_in.residents.addresses["tv"]
    for number, address in enumerate(["10.9.9.9", f"{GUESTS}20", f"{HOME}11", f"{HOME}207", leased]):
        assert replies(lived_in, newcomer(number), address) == {c.NAK}, address
    replace_subnets(lived_in, f'ranges = "{HOME}220-{HOME}229"')
    accept(lived_in, SERVER)
    assert replies(lived_in, newcomer(9), leased) == {c.NAK}
    assert replies(lived_in, lived_in.residents.devices["tv"], leased) == {c.NAK}


@pytest.mark.slow
def test_its_dhcp6_clients_keep_address_and_prefix_at_a_rebind(lived_in):
    held = [f"{PREFIX}abcd:0:0:5", "2001:db8:2000::/56"]
    ias = [ia(NA, held[0]), ia(PD, held[1])]
    client = lived_in.client()
    accept(lived_in, SERVER)
    assert len(withdrawn(client.send(c6.REBIND, ias))) == 2
    accept(lived_in, DUID)
    assert client.send(c6.REBIND, ias) is None
    assert not refused(lived_in)
    assert withdrawn(lived_in.client().send(c6.REBIND, [ia(NA, "fd00::5")])) == ["fd00::5"]
    assert len(lived_in.router.rebind()) == 2
