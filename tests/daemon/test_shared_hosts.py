"""A reservation made at one node is kept by all, also by those that were away."""

from __future__ import annotations

from dataclasses import replace

import pytest
from test_api import CONFIG, Host, client, lease
from test_clients_of_all import Together

from ddhcp.core import dotted
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import Policy, Reservation
from ddhcp.daemon.api.commands import RequestError
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c

PRINTER, PHONE = "02:00:00:00:02:01", "02:00:00:00:02:02"
ADDRESS = "10.0.3.9"


def pass_time(together: Together, seconds: float) -> None:
    """Let time pass for the nodes and their daemons."""
    until = together.swarm.now + seconds
    while together.swarm.now < until:
        together.swarm.run_for(0.25)
        for host in together.hosts:
            host.api.exchange.run(together.swarm.now)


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
    together.hosts[0].ask("reserve-host", mac=PRINTER, address=ADDRESS, name="printer")
    pass_time(together, 2)
    assert [reserved(host) for host in together.hosts] == [{PRINTER: ADDRESS}] * 3
    discover = Message(xid=1, chaddr=client(1), options={c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))})
    together.swarm.client_sends(2, discover)  # the node claims the block of the address first
    pass_time(together, 5)
    assert lease(together.swarm, 2, 1) == ADDRESS
    assert lease(together.swarm, 1, 2) != ADDRESS
    pass_time(together, 1)
    together.hosts[1].ask("unreserve-host", mac=PRINTER)
    pass_time(together, 2)
    assert [reserved(host) for host in together.hosts] == [{}] * 3


def test_changes_on_both_sides_of_a_parted_link_end_up_the_same(together: Together) -> None:
    together.hosts[0].ask("reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(together, 2)
    together.swarm.cut = lambda sender, receiver: (sender == 2) != (receiver == 2)
    together.hosts[0].ask("reserve-host", mac=PRINTER, address="10.0.3.10")
    together.hosts[0].ask("reserve-host", mac=PHONE, address="10.0.3.11")
    together.hosts[2].ask("unreserve-host", mac=PRINTER)
    pass_time(together, 5)
    assert reserved(together.hosts[1]) == {PRINTER: "10.0.3.10", PHONE: "10.0.3.11"}
    assert reserved(together.hosts[2]) == {}
    together.swarm.cut = lambda sender, receiver: False
    pass_time(together, 120)
    first, *others = [reserved(host) for host in together.hosts]
    assert others == [first, first]
    assert first[PHONE] == "10.0.3.11"


def test_what_stands_in_a_nodes_file_goes_before_it_and_is_told(together: Together) -> None:
    own = Reservation((client(1)[:6],), address=0x0A000305, name="the-old-printer")
    host = together.hosts[1]
    config = replace(CONFIG, policy=Policy(reservations=(own,)))
    together.swarm.feed(1, e.Reconfigure(host.api.exchange.hosts.added_to(config)))
    together.hosts[0].ask("reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(together, 2)
    assert reserved(host) == {PRINTER: "10.0.3.5"}
    (told,) = host.ask("reservations")["shared"]  # type: ignore[misc]
    assert told["in_force"] is False
    assert "the-old-printer" in told["why_not"]
    assert "reservations-overruled" in {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]
    assert "the-old-printer" in " ".join(host.ask("explain", subject=PRINTER)["because"])  # type: ignore[arg-type]
    together.hosts[0].ask("reserve-host", mac=PRINTER, address="10.0.3.5")
    pass_time(together, 2)
    assert "reservations-overruled" not in {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]


def test_an_address_is_reserved_once(together: Together) -> None:
    host = together.hosts[0]
    host.ask("reserve-host", mac=PRINTER, address=ADDRESS, name="printer")
    with pytest.raises(RequestError, match="reserved for printer already"):
        host.ask("reserve-host", mac=PHONE, address=ADDRESS)
    for wrong in ({"mac": "printer"}, {"mac": PHONE}, {"mac": PHONE, "address": "192.168.0.1"},
                  {"mac": "01:00:5e:00:00:01", "address": "10.0.3.7"}, {"mac": PHONE, "name": "two words"},
                  {"mac": PHONE, "address": "10.0.3.7", "name": "b\N{LATIN SMALL LETTER U WITH DIAERESIS}ro"},
                  {"mac": PHONE, "address": "10.0.0.1"}):  # fmt: skip
        with pytest.raises(ValueError, match=r"\w"):
            host.ask("reserve-host", **wrong)
    assert reserved(host) == {PRINTER: ADDRESS}


def test_a_restart_forgets_nothing(together: Together) -> None:
    host = together.hosts[0]
    host.ask("reserve-host", mac=PRINTER, address=ADDRESS)
    host.ask("reserve-host", mac=PHONE, address="10.0.3.11")
    host.ask("unreserve-host", mac=PHONE)
    rows = [effect.host for effect in host.remembered if isinstance(effect, f.SaveHost)]
    again = Host(together.swarm, 1)
    again.api.exchange.hosts.restore(rows)
    assert reserved(again) == {PRINTER: ADDRESS}


def test_a_node_without_the_list_keeps_out_of_it(together: Together) -> None:
    together.hosts[2].api.exchange.hosts.is_on = False
    together.hosts[0].ask("reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(together, 40)
    assert reserved(together.hosts[2]) == {}
    with pytest.raises(ValueError, match="shared-reservations"):
        together.hosts[2].ask("reserve-host", mac=PHONE, address="10.0.3.11")


def test_a_list_that_does_not_change_costs_no_packets(together: Together) -> None:
    def memos() -> int:
        return sum(host.node.statistics().get("direct.send_memo", 0) for host in together.hosts)

    pass_time(together, 30)
    before = memos()
    assert before
    pass_time(together, 300)
    assert memos() == before
