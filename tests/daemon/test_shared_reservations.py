"""A reservation made at one node is kept by all, also by those that were away."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from test_api import CONFIG, Host, client, lease
from test_client_list import Together

from ddhcp.core import dotted
from ddhcp.core import events as e
from ddhcp.daemon.api.commands import RequestError
from ddhcp.daemon.runtime.deferred import Deferred
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse
from support.shared_config import config_manager

PRINTER, PHONE = "02:00:00:00:02:01", "02:00:00:00:02:02"
ADDRESS = "10.0.3.9"


def pass_time(together: Together, seconds: float) -> None:
    """Let time pass for the nodes and their daemons."""
    until = together.swarm.now + seconds
    while together.swarm.now < until:
        together.swarm.run_for(0.25)
        for host in together.hosts:
            host.api.cluster.run(together.swarm.now)


def command(together: Together, host: Host, command_name: str, **arguments: object) -> Any:
    """Run a control command and let time pass until it is answered."""
    answer = host.api.answer({"command": command_name, **arguments})
    while isinstance(answer, Deferred):
        pass_time(together, 0.25)
        answer = answer.unwrapped()
    return json.loads(json.dumps(answer))


def reload(host: Host, text: str) -> None:
    """Give a node a file of its own."""
    host.shared_config.prepare_reload(parse(text.encode(), "own.toml"))
    host.shared_config.finish_reload()
    host.shared_config.refresh()


def restart(together: Together, number: int, store: Path) -> Host:
    """Replace a node's daemon by one that reads and writes ``store``."""
    host = together.hosts[number] = Host(together.swarm, number)
    host.shared_config = config_manager(host.node, host.feed_event, store)
    host.shared_config.refresh()
    return host


def reserved(host: Host) -> dict[object, object]:
    """What is in force at a node."""
    return {
        each.hardware_addresses[0].hex(":"): each.address and dotted(each.address) for each in host.node.reservations()
    }


@pytest.fixture
def together() -> Together:
    made = Together()
    pass_time(made, 10)
    return made


def test_a_printer_reserved_at_one_node_gets_its_address_at_another(together: Together) -> None:
    command(together, together.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS, name="printer")
    pass_time(together, 2)
    assert [reserved(host) for host in together.hosts] == [{PRINTER: ADDRESS}] * 3
    discover = Message(xid=1, chaddr=client(1), options={c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))})
    together.swarm.client_sends(2, discover)  # the node claims the block of the address first
    pass_time(together, 5)
    assert lease(together.swarm, 2, 1) == ADDRESS
    assert lease(together.swarm, 1, 2) != ADDRESS
    pass_time(together, 1)
    command(together, together.hosts[1], "unreserve-host", mac=PRINTER)
    pass_time(together, 2)
    assert [reserved(host) for host in together.hosts] == [{}] * 3


def test_changes_on_both_sides_of_a_parted_link_end_up_the_same(together: Together) -> None:
    command(together, together.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(together, 2)
    together.swarm.cut = lambda sender, receiver: (sender == 2) != (receiver == 2)
    command(together, together.hosts[0], "reserve-host", mac=PRINTER, address="10.0.3.10")
    command(together, together.hosts[0], "reserve-host", mac=PHONE, address="10.0.3.11")
    command(together, together.hosts[2], "unreserve-host", mac=PRINTER)
    pass_time(together, 5)
    assert reserved(together.hosts[1]) == {PRINTER: "10.0.3.10", PHONE: "10.0.3.11"}
    assert reserved(together.hosts[2]) == {}
    together.swarm.cut = lambda sender, receiver: False
    pass_time(together, 120)
    first, *others = [reserved(host) for host in together.hosts]
    assert others == [first, first]
    assert first[PHONE] == "10.0.3.11"


def test_what_stands_in_a_nodes_file_goes_before_it_and_is_told(together: Together) -> None:
    host = together.hosts[1]
    reload(host, f'reservation = [{{ mac = "{PRINTER}", address = "10.0.3.5", name = "the-old-printer" }}]')
    command(together, together.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(together, 2)
    assert reserved(host) == {PRINTER: "10.0.3.5"}
    (told,) = host.ask("reservations")["shared"]  # type: ignore[misc]
    assert told["in_force"] is False
    assert "the-old-printer" in told["why_not"]
    assert "reservations-overruled" in {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]
    assert "the-old-printer" in " ".join(host.ask("explain", subject=PRINTER)["because"])  # type: ignore[arg-type]
    command(together, together.hosts[0], "reserve-host", mac=PRINTER, address="10.0.3.5")
    pass_time(together, 2)
    assert "reservations-overruled" not in {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]


def test_an_address_is_reserved_once(together: Together) -> None:
    host = together.hosts[0]
    command(together, host, "reserve-host", mac=PRINTER, address=ADDRESS, name="printer")
    with pytest.raises(RequestError, match="reserved for printer already"):
        command(together, host, "reserve-host", mac=PHONE, address=ADDRESS)
    for wrong in ({"mac": "printer"}, {"mac": PHONE}, {"mac": PHONE, "address": "192.168.0.1"},
                  {"mac": "01:00:5e:00:00:01", "address": "10.0.3.7"}, {"mac": PHONE, "name": "two words"},
                  {"mac": PHONE, "address": "10.0.3.7", "name": "b\N{LATIN SMALL LETTER U WITH DIAERESIS}ro"},
                  {"mac": PHONE, "address": "10.0.0.1"}):  # fmt: skip
        with pytest.raises(ValueError, match=r"\w"):
            command(together, host, "reserve-host", **wrong)
    assert reserved(host) == {PRINTER: ADDRESS}


def test_a_restart_forgets_nothing(together: Together, tmp_path: Path) -> None:
    host = restart(together, 0, tmp_path / "store")
    command(together, host, "reserve-host", mac=PRINTER, address=ADDRESS)
    command(together, host, "reserve-host", mac=PHONE, address="10.0.3.11")
    command(together, host, "unreserve-host", mac=PHONE)
    together.swarm.feed(0, e.Reconfigure(CONFIG))
    again = restart(together, 0, tmp_path / "store")
    assert reserved(again) == {PRINTER: ADDRESS}


def test_a_node_without_the_list_keeps_out_of_it(together: Together) -> None:
    reload(together.hosts[2], "swarm.shared-reservations = false")
    command(together, together.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(together, 40)
    assert reserved(together.hosts[2]) == {}
    with pytest.raises(ValueError, match="shared-reservations"):
        command(together, together.hosts[2], "reserve-host", mac=PHONE, address="10.0.3.11")


def test_a_list_that_does_not_change_costs_no_packets(together: Together) -> None:
    def memos() -> int:
        return sum(host.node.statistics().get("direct.send_memo", 0) for host in together.hosts)

    pass_time(together, 30)
    before = memos()
    assert before
    pass_time(together, 300)
    assert memos() == before


def test_another_nodes_lease_blocks_a_reservation_until_it_is_released_from_here(together: Together) -> None:
    address, host = lease(together.swarm, 1, 2, b"phone"), together.hosts[0]
    blocker = command(together, host, "reserve-host", mac=PRINTER, address=address)["blocked_by"]
    assert (blocker["mac"], blocker["hostname"]) == (PHONE, "phone")
    with pytest.raises(RequestError, match="another client"):
        command(together, host, "release", address=address, mac=PRINTER)
    assert command(together, host, "release", address=address)["mac"] == PHONE
    pass_time(together, 2)
    assert together.hosts[1].ask("leases", state="leased")["leases"] == []
    assert command(together, host, "reserve-host", mac=PRINTER, address=address)["blocked_by"] is None
