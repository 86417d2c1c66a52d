"""Reserve proposes the address that a device has now, or else one that belongs to nobody."""

import json

import pytest

from support.lived_in.network import GUESTS, HOME, newcomer, shared_configuration
from support.lived_in.virtual import lived_in

__all__ = ["lived_in"]

VISITOR = newcomer(1, GUESTS)
MAC = VISITOR.mac.hex(":")


def proposed(server):
    return json.loads(server.http(f"/api/v1/devices/{MAC}"))["proposal"].get("address")


@pytest.mark.slow
def test_a_device_that_has_moved_gets_its_latest_address_and_never_a_released_one(lived_in):
    server = lived_in.servers[0]
    at_home = lived_in.residents.boot(newcomer(1, HOME))
    lived_in.pass_time(5)
    as_guest = lived_in.residents.boot(VISITOR)  # this lease is the later one, but ends sooner
    lived_in.pass_time(5)
    assert proposed(server) == as_guest
    assert as_guest in server.ctl("reserve", "--dry-run", MAC)
    lived_in.residents.release(VISITOR)
    lived_in.pass_time(15)
    assert proposed(server) == at_home


@pytest.mark.slow
def test_a_refused_device_gets_no_address_that_is_leased_reserved_or_withheld(lived_in):
    server = lived_in.servers[0]

    def set_guests(lines):
        server.ask("config-apply", toml=shared_configuration("client0").replace(f'"{GUESTS}50-{GUESTS}89"', lines))
        lived_in.pass_time(15)

    set_guests(f'"{GUESTS}99-{GUESTS}99"')
    assert lived_in.residents.boot(newcomer(2, GUESTS)) == f"{GUESTS}99"
    set_guests(f'"{GUESTS}95-{GUESTS}99"\nonly = "phones"\noptions.dns-servers = "{GUESTS}98"')
    server.ask("reserve-host", mac="02:00:00:00:09:09", address=f"{GUESTS}97")
    server.ask("reserve", address=f"{GUESTS}96")
    assert lived_in.residents.boot(VISITOR, attempts=1) is None
    assert proposed(server) == f"{GUESTS}95"
    assert f"{GUESTS}95" in server.ctl("reserve", MAC, status=2)
