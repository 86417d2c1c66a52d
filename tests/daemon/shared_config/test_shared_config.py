"""The shared configuration in a virtual swarm: validation, precedence, partitions, loss and storage."""

import random
import re
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.shared_config import document
from ddhcp.daemon.shared_config.entries import is_equivalent
from ddhcp.daemon.shared_config.records import Record
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse, schema
from ddhcp.settings.render import example
from support.api_host import CONFIG, SERVER_ID, client, lease
from support.cluster import (
    NAMES,
    PHONE,
    POLICY,
    PRINTER,
    Cluster,
    pass_time,
    reload,
    reserved,
    restart,
    unconfirmed,
)


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def test_policy_is_in_force_on_every_node_that_confirms(cluster: Cluster) -> None:
    assert cluster.run(0, "config-apply", toml=POLICY, dry_run=True)["changes"]
    assert cluster.lease_times() == [300] * 3
    assert {node["name"] for node in cluster.run(0, "config-apply", toml=POLICY)["nodes"]["confirmed"]} == set(NAMES)
    first, *others = (host.node.config.policy for host in cluster.hosts)
    assert others == [first, first]
    assert [each.name for each in (*first.classes, *first.subnets)] == [
        "phones",
        "guests",
        "10.0.5.0/24",
        "10.0.4.0/24",
    ]
    assert cluster.run(1, "config-apply", toml=POLICY.replace('"1h"', "3600"))["changes"] == []


def test_every_shared_setting_of_the_schema_survives_a_backup() -> None:
    text = re.sub(r"^#(?=\S)", "", example(), flags=re.MULTILINE)
    values = document.read(text, "example").values
    assert document.read(document.write(values), "backup").values == values
    effective = document.values_of(parse(text.encode(), "example"))
    assert all(is_equivalent(key, value, effective[key]) for key, value in values.items())
    assert not re.search("interface|hook|/etc/|/var/|/run/", document.write(values))


def test_local_settings_are_neither_sent_nor_accepted(cluster: Cluster) -> None:
    toml = 'hook.command = "true"\noptions.54 = "10.0.0.1"\nsubnet = [{ network = "10.0.5.0/24", interface = "eth7" }]'
    assert cluster.run(0, "config-apply", toml=toml)["ignored"] == [
        "hook.command",
        "subnet.interface",
        "options.server-identifier",
    ]
    assert cluster.run(1, "config-show")["toml"] == '[[subnet]]\nnetwork = "10.0.5.0/24"\n'
    manager = cluster.hosts[1].shared_config
    manager.merge(lambda: [Record("hook.command", '"true"', 1, "00" * 8)])
    assert manager.effective.settings[schema.HOOK] is None
    assert "hook.command" in cluster.problems(1)["config-rejected"]


def test_without_a_key_policy_is_neither_edited_nor_exchanged() -> None:
    cluster = Cluster(CONFIG)
    for name, arguments in (("config-apply", {"toml": POLICY}), ("deny", {"mac": PHONE})):
        with pytest.raises(RequestError, match="key generate"):
            cluster.run(0, name, **arguments)
    cluster.hosts[0].shared_config.merge(lambda: [Record("dhcp.lease-time", "77", 1, "00" * 8)])
    pass_time(cluster, 20)
    assert cluster.lease_times() == [77, 300, 300]


@pytest.mark.parametrize(
    ("toml", "message"),
    [
        ("[dhcp]\nlease-time = 'soon'", "f.toml:2"),
        ("", "no DHCP settings"),
        (f"dhcp.lease-time = 99\nreservation = [{{ mac = '{PHONE}', address = '172.16.0.9' }}]", "172.16.0.9"),
    ],
)
def test_an_invalid_file_changes_nothing(cluster: Cluster, toml: str, message: str) -> None:
    with pytest.raises(RequestError, match=message):
        cluster.run(0, "config-apply", toml=toml, source="f.toml")
    assert cluster.run(0, "config-show")["version"] == 0


@pytest.mark.slow
def test_a_nodes_own_file_wins_field_by_field_and_a_node_can_opt_out(cluster: Cluster) -> None:
    reload(cluster.hosts[1], 'dhcp.lease-time = 99\nsubnet = [{ network = "10.0.5.0/24", routers = "10.0.5.1" }]')
    reload(cluster.hosts[2], "swarm.shared-config = false")
    reply = cluster.run(0, "config-apply", toml=POLICY)
    assert cluster.lease_times() == [3600, 99, 300]
    assert unconfirmed(reply) == {"yard": "opted-out"}
    assert "own.toml:1" in reply["nodes"]["confirmed"][1]["note"]
    subnet = cluster.run(1, "subnet-settings", network="10.0.5.0/24")
    assert (subnet["ranges"], subnet["routers"], subnet["local"]) == (
        ["10.0.5.10-10.0.5.99"],
        ["10.0.5.1"],
        ["routers"],
    )
    with pytest.raises(RequestError, match="own configuration"):
        cluster.run(1, "set-subnet", network="10.0.5.0/24", routers=["10.0.5.2"])
    for host in cluster.hosts:
        reload(host, "")
    pass_time(cluster, 10)
    assert cluster.lease_times() == [3600] * 3


def test_entries_that_clash_with_a_nodes_file_do_not_block_the_rest(cluster: Cluster) -> None:
    reload(cluster.hosts[1], 'subnet = [{ network = "10.0.4.0/25" }]')
    cluster.run(0, "config-apply", toml=POLICY)
    assert [row["key"] for row in cluster.run(1, "config-status")["inactive"]] == ["subnet 10.0.4.0/24"]
    assert cluster.hosts[1].node.options()[15] == b"lan"


def test_concurrent_edits_converge_and_every_node_reports_the_loser(cluster: Cluster) -> None:
    cluster.isolate(2)
    assert unconfirmed(cluster.run(0, "config-set", values={"lease-time": 100})) == {"yard": "unreachable"}
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.9")
    cluster.run(2, "config-set", values={"lease-time": 200})
    cluster.run(2, "reserve-host", mac=PHONE, address="10.0.3.9")
    cluster.isolate(None)
    pass_time(cluster, 60)
    assert cluster.lease_times() == [200] * 3
    for number, host in enumerate(cluster.hosts):
        (conflict,) = cluster.run(number, "config-status")["conflicts"]
        assert (conflict["loser"]["node"], conflict["loser"]["value"]) == ("roof-west", "100")
        assert reserved(host) == reserved(cluster.hosts[0]) != {}
        assert {"config-conflict", "reservations-overruled"} <= cluster.problems(number).keys()
    cluster.run(1, "config-resolve", keys=["options.routers"])
    assert "config-conflict" in cluster.problems(1)
    cluster.run(1, "config-resolve")
    assert "config-conflict" not in cluster.problems(0)


def test_any_node_can_undo_and_redo_the_last_change(cluster: Cluster) -> None:
    with pytest.raises(RequestError, match="no previous version"):
        cluster.run(0, "config-rollback")
    cluster.run(0, "config-apply", toml=POLICY)
    before = cluster.run(0, "config-show")["toml"]
    cluster.run(1, "config-apply", toml="dhcp.rapid-commit = true", prune=True)
    for expected in (before, "[dhcp]\nrapid-commit = true\n"):
        cluster.run(2, "config-rollback")
        assert cluster.run(0, "config-show")["toml"] == expected


def test_a_file_without_reservations_keeps_those_made_by_command(cluster: Cluster) -> None:
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.9")
    cluster.run(0, "deny", mac=PHONE)
    assert cluster.run(1, "config-apply", toml="dhcp.lease-time = 99")["kept"] == 2
    assert reserved(cluster.hosts[2]) == {PRINTER: "10.0.3.9"}


def test_a_device_denied_on_another_node_cannot_renew_until_it_is_allowed(cluster: Cluster) -> None:
    address = int(IPv4Address(lease(cluster.swarm, 2, 2)))
    request = Message(xid=9, chaddr=client(2), ciaddr=address, options={c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,))})
    for name in ("config-status", "deny", "allow"):
        cluster.run(0, name, mac=PHONE)
        replies = cluster.swarm.client_sends(2, request, source=address, destination=SERVER_ID)
        assert any(reply.message_type == c.ACK for reply in replies) == (name != "deny")


def test_a_replica_releases_a_lease_only_if_its_owner_is_unreachable(cluster: Cluster) -> None:
    address = lease(cluster.swarm, 2, 2)
    reload(cluster.hosts[2], "swarm.shared-config = false")
    with pytest.raises(RequestError, match=r"yard.* did not confirm"):
        cluster.run(0, "release", address=address)
    cluster.hosts[2].api.cluster.shares_leases = False
    with pytest.raises(RequestError, match="not leased"):
        cluster.run(0, "release", address=address)
    cluster.isolate(2)
    assert cluster.run(0, "release", address=address)["mac"] == PHONE
    assert cluster.run(0, "leases", copies=True, state="leased")["leases"] == []


def test_editing_one_field_keeps_the_others(cluster: Cluster) -> None:
    cluster.run(0, "config-apply", toml=POLICY)
    cluster.run(1, "set-subnet", network="10.0.5.0/24", dns_servers=["9.9.9.9", "1.1.1.1"], lease_time="90m", ranges=[])
    cluster.run(1, "reserve-host", mac=PHONE, old_mac=PRINTER, address="10.0.4.7")
    subnet = cluster.run(2, "subnet-settings", network="10.0.5.0/24")
    assert (subnet["dns_servers"], subnet["lease_time"], subnet["ranges"]) == (["9.9.9.9", "1.1.1.1"], "90m", [])
    assert reserved(cluster.hosts[2]) == {PHONE: "10.0.4.7", PRINTER: "10.0.5.9"}
    policy = cluster.hosts[2].node.config.policy
    assert (policy.subnets[0].only, policy.reservations[0].profile.lease_time_s) == (("guests",), 7200)


@pytest.mark.parametrize("address", ["10.0.3.9", "172.16.0.1", "10.0.3.1", "soon"])
def test_an_import_names_the_bad_row_and_applies_nothing(cluster: Cluster, address: str) -> None:
    cluster.run(0, "reserve-host", mac=PRINTER, address="10.0.3.9")
    hosts = [{"mac": PHONE, "address": "10.0.3.1"}, {"mac": "02:00:00:00:09:09", "address": address}]
    with pytest.raises(RequestError, match=r"^row 2: "):
        cluster.run(0, "import-hosts", hosts=hosts)
    assert reserved(cluster.hosts[0]) == {PRINTER: "10.0.3.9"}


def test_imported_hosts_with_other_identifiers_are_shared_updated_and_removed(cluster: Cluster) -> None:
    client_id = bytes.fromhex("ff000000070002ab11")
    for address in ("10.0.3.8", "10.0.3.9"):
        by_id = {"mac": f"id:{client_id.hex()}", "address": address}
        cluster.run(0, "import-hosts", hosts=[by_id, {"mac": PHONE, "also": [PRINTER], "name": "laptop"}])
    hosts = cluster.hosts[1].node.reservations()
    assert sorted((len(x.hardware_addresses), x.client_ids, x.duids) for x in hosts) == [
        (0, (client_id,), ()),
        (2, (), ()),
    ]
    cluster.run(1, "unreserve-host", mac=f"id:{client_id.hex()}")
    assert len(cluster.hosts[0].node.reservations()) == 1


@pytest.mark.slow
def test_a_large_change_arrives_whole_over_a_lossy_link(cluster: Cluster) -> None:
    rng, sizes = random.Random(1), set()

    def lose(sender: int, receiver: int) -> bool:
        sizes.add(len(cluster.hosts[receiver].node.reservations()))
        return rng.random() < 0.2

    cluster.swarm.cut = lose
    hosts = [{"mac": "02" + rng.randbytes(5).hex(), "name": rng.randbytes(25).hex()} for _ in range(1000)]
    assert unconfirmed(cluster.run(0, "import-hosts", hosts=hosts)) == {}
    assert sizes == {0, 1000}


def test_a_node_that_cannot_save_neither_confirms_nor_accepts_edits(cluster: Cluster, tmp_path: Path) -> None:
    restart(cluster, 2, tmp_path / "missing" / "store")
    with pytest.raises(RequestError, match="nothing was changed"):
        cluster.run(2, "deny", mac=PHONE)
    assert unconfirmed(cluster.run(0, "config-set", values={"lease-time": 99})) == {"yard": "failed"}
    assert "config-not-saved" in cluster.problems(2)
    (tmp_path / "missing").mkdir()
    pass_time(cluster, 10)
    assert unconfirmed(cluster.run(0, "config-status")) == {}


def test_a_corrupt_file_is_set_aside_and_replaced_from_peers(cluster: Cluster, tmp_path: Path) -> None:
    cluster.run(0, "config-set", values={"lease-time": 99})
    (tmp_path / "store.config").write_text("damaged")
    assert restart(cluster, 2, tmp_path / "store").node.lease_time_s == 300
    pass_time(cluster, 2)
    assert cluster.lease_times() == [99] * 3
    assert (tmp_path / "store.config.corrupt").read_text() == "damaged"
