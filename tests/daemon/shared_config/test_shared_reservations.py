"""A reservation made on one node reaches all nodes, also after a partition."""

from pathlib import Path

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.api.commands import RequestError
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.api_host import CONFIG, client, lease
from support.cluster import PHONE, PRINTER, VirtualCluster, command, pass_time, reload, reserved, restart

ADDRESS = "10.0.3.9"


@pytest.fixture
def cluster() -> VirtualCluster:
    made = VirtualCluster()
    pass_time(made, 10)
    return made


def test_a_printer_reserved_at_one_node_gets_its_address_at_another(cluster: VirtualCluster) -> None:
    command(cluster, cluster.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS, name="printer")
    pass_time(cluster, 2)
    assert [reserved(host) for host in cluster.hosts] == [{PRINTER: ADDRESS}] * 3
    discover = Message(xid=1, chaddr=client(1), options={c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,))})
    cluster.swarm.client_sends(2, discover)  # the node claims the block of the address first
    pass_time(cluster, 5)
    assert lease(cluster.swarm, 2, 1) == ADDRESS
    assert lease(cluster.swarm, 1, 2) != ADDRESS
    pass_time(cluster, 1)
    command(cluster, cluster.hosts[1], "unreserve-host", mac=PRINTER)
    pass_time(cluster, 2)
    assert [reserved(host) for host in cluster.hosts] == [{}] * 3


def test_changes_on_both_sides_of_a_partition_converge(cluster: VirtualCluster) -> None:
    command(cluster, cluster.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(cluster, 2)
    cluster.swarm.cut = lambda sender, receiver: (sender == 2) != (receiver == 2)
    command(cluster, cluster.hosts[0], "reserve-host", mac=PRINTER, address="10.0.3.10")
    command(cluster, cluster.hosts[0], "reserve-host", mac=PHONE, address="10.0.3.11")
    command(cluster, cluster.hosts[2], "unreserve-host", mac=PRINTER)
    pass_time(cluster, 5)
    assert reserved(cluster.hosts[1]) == {PRINTER: "10.0.3.10", PHONE: "10.0.3.11"}
    assert reserved(cluster.hosts[2]) == {}
    cluster.swarm.cut = lambda sender, receiver: False
    pass_time(cluster, 120)
    first, *others = [reserved(host) for host in cluster.hosts]
    assert others == [first, first]
    assert first[PHONE] == "10.0.3.11"


def test_a_local_reservation_overrides_a_shared_one_with_a_warning(cluster: VirtualCluster) -> None:
    host = cluster.hosts[1]
    reload(host, f'reservation = [{{ mac = "{PRINTER}", address = "10.0.3.5", name = "the-old-printer" }}]')
    command(cluster, cluster.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(cluster, 2)
    assert reserved(host) == {PRINTER: "10.0.3.5"}
    (reported,) = host.ask("reservations")["shared"]  # type: ignore[misc]
    assert reported["in_force"] is False
    assert "the-old-printer" in reported["why_not"]
    assert "reservations-overruled" in {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]
    assert "the-old-printer" in " ".join(host.ask("explain", subject=PRINTER)["because"])  # type: ignore[arg-type]
    command(cluster, cluster.hosts[0], "reserve-host", mac=PRINTER, address="10.0.3.5")
    pass_time(cluster, 2)
    assert "reservations-overruled" not in {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]


def test_an_address_is_reserved_once(cluster: VirtualCluster) -> None:
    host = cluster.hosts[0]
    command(cluster, host, "reserve-host", mac=PRINTER, address=ADDRESS, name="printer")
    with pytest.raises(RequestError, match="reserved for printer already"):
        command(cluster, host, "reserve-host", mac=PHONE, address=ADDRESS)
    for wrong in ({"mac": "printer"}, {"mac": PHONE}, {"mac": PHONE, "address": "192.168.0.1"},
                  {"mac": "01:00:5e:00:00:01", "address": "10.0.3.7"}, {"mac": PHONE, "name": "two words"},
                  {"mac": PHONE, "address": "10.0.3.7", "name": "b\N{LATIN SMALL LETTER U WITH DIAERESIS}ro"},
                  {"mac": PHONE, "address": "10.0.0.1"}):  # fmt: skip
        with pytest.raises(ValueError, match=r"\w"):
            command(cluster, host, "reserve-host", **wrong)
    assert reserved(host) == {PRINTER: ADDRESS}


def test_shared_reservations_survive_a_restart(cluster: VirtualCluster, tmp_path: Path) -> None:
    host = restart(cluster, 0, tmp_path / "store")
    command(cluster, host, "reserve-host", mac=PRINTER, address=ADDRESS)
    command(cluster, host, "reserve-host", mac=PHONE, address="10.0.3.11")
    command(cluster, host, "unreserve-host", mac=PHONE)
    cluster.swarm.feed(0, e.Reconfigure(CONFIG))
    again = restart(cluster, 0, tmp_path / "store")
    assert reserved(again) == {PRINTER: ADDRESS}


def test_a_node_can_opt_out_of_shared_reservations(cluster: VirtualCluster) -> None:
    reload(cluster.hosts[2], "swarm.shared-reservations = false")
    command(cluster, cluster.hosts[0], "reserve-host", mac=PRINTER, address=ADDRESS)
    pass_time(cluster, 40)
    assert reserved(cluster.hosts[2]) == {}
    with pytest.raises(ValueError, match="shared-reservations"):
        command(cluster, cluster.hosts[2], "reserve-host", mac=PHONE, address="10.0.3.11")


def test_unchanged_reservations_cause_no_traffic(cluster: VirtualCluster) -> None:
    def memos() -> int:
        return sum(host.node.statistics().get("direct.send_memo", 0) for host in cluster.hosts)

    pass_time(cluster, 30)
    before = memos()
    assert before
    pass_time(cluster, 300)
    assert memos() == before


def test_another_nodes_lease_blocks_a_reservation_until_it_is_released_from_here(cluster: VirtualCluster) -> None:
    address, host = lease(cluster.swarm, 1, 2, b"phone"), cluster.hosts[0]
    blocker = command(cluster, host, "reserve-host", mac=PRINTER, address=address)["blocked_by"]
    assert (blocker["mac"], blocker["hostname"]) == (PHONE, "phone")
    with pytest.raises(RequestError, match="another client"):
        command(cluster, host, "release", address=address, mac=PRINTER)
    assert command(cluster, host, "release", address=address)["mac"] == PHONE
    pass_time(cluster, 2)
    assert cluster.hosts[1].ask("leases", state="leased")["leases"] == []
    assert command(cluster, host, "reserve-host", mac=PRINTER, address=address)["blocked_by"] is None
