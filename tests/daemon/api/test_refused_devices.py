"""A device that asked and got nothing is listed with the true reason, until it is served."""

import json

import pytest

from ddhcp.core.inspection.service import REFUSED_WITHIN_S
from ddhcp.dhcp import constants as c
from support.lived_in.network import FREE_AT_HOME, GUESTS, newcomer, shared_configuration
from support.lived_in.virtual import lived_in

__all__ = ["lived_in"]

VISITOR = newcomer(1, GUESTS)
MAC = VISITOR.mac.hex(":").upper()
GUEST_RANGE = f'ranges = "{GUESTS}50-{GUESTS}89"'
PREFIX_POOLS = 'prefix-pools = [{ prefix = "2001:db8:1000::/48", length = 56 }]'


def edit(lan, line, replacement):
    lan.servers[0].ask("config-apply", toml=shared_configuration("client0").replace(line, replacement))
    lan.pass_time(5)


def devices(server, query):
    return json.loads(server.http(f"/api/v1/devices?{query}"))["devices"]


def proposal(server, device):
    return json.loads(server.http(f"/api/v1/devices/{device}"))["proposal"]


def reasons(lan):
    return [[row["reason"] for row in server.json("refused")["refused"]] for server in lan.servers]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rule", "reason", "words"),
    [
        ("reservations-only = true", "no-reservation", "serves only reserved addresses"),
        (f'{GUEST_RANGE}\nonly = "phones"', "not-in-class", "only for other classes"),
    ],
)
def test_an_excluded_device_is_listed_and_explained_until_it_is_reserved(lived_in, rule, reason, words):
    server = lived_in.servers[1]
    edit(lived_in, GUEST_RANGE, rule)
    assert lived_in.residents.boot(VISITOR, attempts=1) is None
    assert reasons(lived_in) == [[reason], [reason]]
    for command in (["explain", MAC], ["explain", VISITOR.name], ["refused"]):
        assert words in " ".join(server.ctl(*command).split())
    for query in ("show=refused", "search=newcomer1", f"subnet={GUESTS}0/24&search={MAC}"):
        (row,) = devices(server, query)
        assert (row["id"], row["state"], row["refusal"]["network"]) == (MAC, "refused", f"{GUESTS}0/24")
    assert json.loads(server.http(f"/api/v1/devices/{MAC}"))["device"]["state"] == "refused"

    address = proposal(server, MAC)["address"]
    assert address in server.ctl("reserve", VISITOR.name, status=2)
    server.ctl("reserve", VISITOR.name, address)
    assert reasons(lived_in) == [[], []]
    assert lived_in.residents.boot(VISITOR) == address


@pytest.mark.slow
def test_a_denial_is_the_reason_also_where_a_reservation_is_needed(lived_in):
    closed = shared_configuration("client0").replace(GUEST_RANGE, "reservations-only = true")
    lived_in.servers[0].ask("config-apply", toml=f'{closed}[[reservation]]\nmac = "{MAC}"\ndeny = true\n')
    assert lived_in.residents.boot(VISITOR, attempts=1) is None
    assert reasons(lived_in) == [["denied-host"], ["denied-host"]]


@pytest.mark.slow
def test_a_reserved_address_that_another_client_holds_is_the_reason_where_no_range_stands_in(lived_in):
    address = lived_in.residents.boot(newcomer(2, GUESTS))
    edit(lived_in, GUEST_RANGE, "reservations-only = true")
    answer = lived_in.servers[0].ask("reserve-host", mac=MAC, address=address, force=True)
    assert "no dynamic address" in answer["warning"]
    for _ in range(4):
        assert lived_in.residents.boot(VISITOR, attempts=1) is None
        lived_in.pass_time(4)
    for server in lived_in.servers:
        problems = " ".join(each["text"] for each in server.ask("status")["problems"])
        for output in (server.ctl("refused"), server.ctl("explain", MAC), problems):
            text = " ".join(output.split())
            assert "reserved address is held by another client" in text
            assert "free address" not in text


@pytest.mark.slow
def test_a_denied_device_and_one_that_gets_a_nak_are_listed_with_their_subnet(lived_in):
    server = lived_in.servers[0]
    server.ctl("deny", MAC)
    assert lived_in.residents.boot(VISITOR, attempts=1) is None
    roamer = newcomer(2, GUESTS)
    request = lived_in.residents.message(roamer, c.REQUEST, requested=0x0A090909)
    assert lived_in.deliver(roamer, request, c.BROADCAST_ADDRESS).message_type == c.NAK
    assert [row["network"] for row in server.json("refused")["refused"]] == [f"{GUESTS}0/24"] * 2


@pytest.mark.slow
def test_only_the_device_that_finds_the_range_full_is_listed_and_for_an_hour(lived_in):
    lived_in.residents.move_in(map(newcomer, range(FREE_AT_HOME)))
    assert lived_in.residents.boot(newcomer(99), attempts=2) is None
    assert reasons(lived_in) == [["no-free-address"], ["no-free-address"]]
    values = proposal(lived_in.servers[0], newcomer(99).mac.hex(":"))
    lived_in.run_for(REFUSED_WITHIN_S + 60)
    assert reasons(lived_in) == [[], []]
    lived_in.servers[0].ask("set-entry", form="reservation", values=values)
    assert lived_in.residents.boot(newcomer(99)) == values["address"]


@pytest.mark.slow
def test_a_dhcpv6_client_is_listed_only_if_it_gets_neither_address_nor_prefix(lived_in):
    edit(lived_in, PREFIX_POOLS, "")
    assert len(lived_in.client().boot()) == 1
    assert reasons(lived_in) == [[], []]
    edit(lived_in, PREFIX_POOLS, "reservations-only = true")
    client = lived_in.client()
    assert not client.boot()
    (row,) = devices(lived_in.servers[0], "show=refused")
    assert (row["duid"], row["refusal"]["reason"]) == (client.duid.hex(":"), "no-reservation")
    assert row["refusal"]["network"] == "2001:db8:1::/64"
    values = proposal(lived_in.servers[0], row["id"])
    lived_in.servers[0].ask("set-entry", form="reservation", values=values)
    lived_in.pass_time(15)
    assert client.boot() == [values["address"]]


@pytest.mark.slow
def test_a_refused_device_keeps_its_name_when_a_form_reserves_it(lived_in):
    server = lived_in.servers[0]
    edit(lived_in, GUEST_RANGE, "reservations-only = true")
    assert lived_in.residents.boot(VISITOR, attempts=1) is None
    server.ask("set-entry", form="reservation", values={"mac": MAC, "address": f"{GUESTS}9"})
    lived_in.pass_time(REFUSED_WITHIN_S + 60)
    assert [device["hostname"] for device in devices(server, f"search={MAC}")] == [VISITOR.name]
