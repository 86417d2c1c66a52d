"""A client identifier that is given as text also means a client that sends a zero byte first, as dhcpcd does."""

import contextlib

import pytest

from support.lived_in.network import HOME, Device
from support.lived_in.residents import Residents
from support.lived_in.virtual import LivedInLan

WORK, FIXED = "id:text:work", f"{HOME}20"
BARE, TYPED = Device("bare", 901, client_id=b"work"), Device("dhcpcd", 902, client_id=b"\0work")


@pytest.fixture
def lan(tmp_path, monkeypatch):
    monkeypatch.setattr(Residents, "move_in", lambda self: None)
    with contextlib.ExitStack() as resources:
        yield LivedInLan(tmp_path, monkeypatch, resources, f'subnet = [{{ network = "{HOME}0/24" }}]')


@pytest.mark.slow
@pytest.mark.parametrize("device", [BARE, TYPED], ids=lambda device: device.name)
def test_reserve_and_deny_match_both_forms(lan, device):
    server = lan.servers[0]
    server.ctl("deny", WORK)
    assert lan.residents.boot(device, attempts=1) is None
    server.ctl("deny", "--remove", WORK)
    server.ctl("reserve", WORK, FIXED)
    assert lan.residents.boot(device) == FIXED
    server.ctl("reserve", "--remove", WORK)
    assert server.json("reserve")["hosts"] == []


@pytest.mark.slow
def test_the_lease_of_such_a_client_is_found_and_reserved(lan):
    server, address = lan.servers[0], lan.residents.boot(TYPED)
    for command in ("leases", "explain"):
        assert [row["address"] for row in server.json(command, WORK)["clients"]] == [address]
    assert server.json("reserve", WORK)["blocked_by"] is None
    assert [host["address"] for host in server.json("reserve")["hosts"]] == [address]


@pytest.mark.slow
def test_a_reservation_of_one_form_gains_the_other_only_by_the_text(lan):
    server = lan.servers[0]
    server.ctl("reserve", "id:00:77:6f:72:6b", FIXED)
    assert [host["client_ids"] for host in server.json("reserve")["hosts"]] == [["00:77:6f:72:6b"]]
    server.ctl("reserve", WORK, FIXED)
    assert [host["client_ids"] for host in server.json("reserve")["hosts"]] == [["00:77:6f:72:6b", "77:6f:72:6b"]]
