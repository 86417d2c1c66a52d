"""IPv6 in the shared configuration, and what nodes of version 0.3 see of it."""

import json
import zlib

import pytest

from ddhcp.core.ipv6.prefix import address_text
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.daemon.shared_config import document, records
from ddhcp.daemon.shared_config.overlay import overlay
from ddhcp.daemon.shared_config.records import Record
from support.cluster import Cluster
from support.ipv6_settings import DUAL_STACK, HOST, SUBNET, policy_of, settings_of

MAC = "02:00:00:00:00:01"


@pytest.fixture
def cluster() -> Cluster:
    cluster = Cluster()
    cluster.run(0, "config-apply", toml=DUAL_STACK)
    return cluster


def reserved(cluster: Cluster) -> set[tuple[int | None, str, str]]:
    hosts = cluster.hosts[1].node.config.policy.reservations
    return {(x.address, address_text(x.address6) if x.address6 else "", str(x.prefix6 or "")) for x in hosts}


def test_all_nodes_get_the_policy_and_a_backup_restores_it(cluster: Cluster) -> None:
    expected, policy = policy_of(DUAL_STACK), cluster.hosts[1].node.config.policy
    assert (policy.subnets6, policy.everyone, policy.classes, policy.relays6) == (
        expected.subnets6, expected.everyone, expected.classes, expected.relays6,
    )  # fmt: skip
    assert reserved(cluster) == {(0x0A000007, "2001:db8:1::7", "2001:db8:1000:100::/56"), (None, "2001:db8:1::9", "")}
    assert cluster.run(2, "config-apply", toml=cluster.run(1, "config-show")["toml"], prune=True)["changes"] == []
    assert policy_of(cluster.run(1, "config-show", effective=True)["toml"]).subnets6 == expected.subnets6


def test_version_0_3_sees_the_ipv4_parts_alone(cluster: Cluster) -> None:
    data = records.encode(cluster.hosts[0].shared_config.shared.records.values())
    rows = [json.loads(line) for line in zlib.decompress(data).split(b"\n")[1:]]
    assert {key: json.loads(value) for key, value, *_ in rows if not key.startswith(("conflict ", "order "))} == {
        "dhcp.relays": ["10.0.5.1"],
        "dhcp.ranges": ["10.0.0.100-10.0.0.199"],
        "options.dns-servers": ["10.0.0.1"],
        "options.domain-search": ["a.example.org", "b.example.org"],
        "class routers": {"name": "routers", "vendor-class": "x", "ranges": "10.0.0.10-10.0.0.19"},
        "class unwanted": {"name": "unwanted", "vendor-class": "y"},
        "subnet 10.0.0.0/24": {"network": "10.0.0.0/24"},
        f"reservation {MAC}": {"mac": MAC, "address": "10.0.0.7"},
    }


@pytest.mark.parametrize(
    ("value", "left"),
    [
        (json.dumps({"mac": MAC, "address": "10.0.0.8"}), {(0x0A000008, "2001:db8:1::7", "2001:db8:1000:100::/56")}),
        (None, set()),
    ],
)
def test_an_edit_on_version_0_3_applies_to_the_whole_host(
    cluster: Cluster, value: str | None, left: set[object]
) -> None:
    manager = cluster.hosts[1].shared_config
    manager.merge(lambda: [Record(f"reservation {MAC}", value, manager.shared.edit_version + 1, "00" * 8)])
    assert (reserved(cluster) - {(None, "2001:db8:1::9", "")}, manager.inactive()) == (left, {})


def test_a_host_keeps_its_ipv4_address_if_its_ipv6_subnet_is_gone(cluster: Cluster) -> None:
    manager = cluster.hosts[1].shared_config
    manager.merge(lambda: [Record("subnet 2001:db8:1::/64", None, manager.shared.edit_version + 1, "00" * 8)])
    assert reserved(cluster) == {(0x0A000007, "", "")}
    assert "[[subnet]]" in manager.inactive()[f"ipv6 reservation {MAC}"]


def test_an_invalid_ipv6_part_is_refused(cluster: Cluster) -> None:
    with pytest.raises(RequestError, match="2001:db8:2::7 is in no subnet"):
        cluster.run(0, "config-apply", toml=f'{SUBNET}{HOST}address = ["10.0.0.7", "2001:db8:2::7"]')


def test_single_settings_and_their_rollback(cluster: Cluster) -> None:
    before = cluster.hosts[1].node.config.policy
    cluster.run(0, "config-set", values={"dns-servers": "10.0.0.2", "options6.sol-max-rt": None, "options6.32": 600})
    assert before.everyone.options6.keys() ^ cluster.hosts[1].node.config.policy.everyone.options6.keys() == {
        23,
        32,
        82,
    }
    cluster.run(2, "config-rollback")
    assert cluster.hosts[1].node.config.policy.everyone == before.everyone


def test_a_subnet_is_edited_alone(cluster: Cluster) -> None:
    cluster.run(0, "set-subnet", network="2001:DB8:1::/64", dns_servers=["fd00::53"], ranges=["2001:db8:1::500-5ff"])
    shown = cluster.run(1, "subnet-settings", network="2001:db8:1::/64")
    assert (shown["dns_servers"], shown["ranges"]) == (["fd00::53"], ["2001:db8:1::500-2001:db8:1::5ff"])
    assert cluster.hosts[1].node.config.policy.subnets6[0].profile.options6.keys() == {23, 31}


FOLLOWING = "".join(f'[[subnet]]\nnetwork = "::/64"\ninterface = "lan{number}"\n' for number in (0, 1))


def test_the_interface_is_shared_for_a_subnet_that_follows_it_and_for_no_other() -> None:
    cluster = Cluster()
    answer = cluster.run(0, "config-apply", toml=FOLLOWING + SUBNET + 'interface = "lan2"\n')
    policy = cluster.hosts[1].node.config.policy
    assert [each.interface for each in (*policy.followed6, *policy.subnets6)] == ["lan0", "lan1", ""]
    assert answer["ignored"] == ["subnet.interface"]
    assert cluster.run(2, "config-apply", toml=cluster.run(1, "config-show")["toml"], prune=True)["changes"] == []


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ('interface = "eth0"', {"eth0", "lan1", "lan2"}),
        ('interface = "eth0"\n[[subnet]]\nnetwork = "::/64"\ninterface = "eth1"', {"eth0", "eth1", "lan2"}),
        ('name = "guests"\ninterface = "eth2"', {"lan0", "lan1", "eth2"}),
    ],
)
def test_a_local_file_overrides_that_interface_by_name_or_else_in_order(own: str, expected: set[str]) -> None:
    values = document.read(FOLLOWING + '[[subnet]]\nnetwork = "::/64"\nname = "guests"\ninterface = "lan2"', "f").values
    shared = records.RecordMap({key: Record(key, value, 1, "") for key, value in values.items()})
    local = settings_of(f'[[subnet]]\nnetwork = "::/64"\n{own}')
    effective = overlay(local, shared, lambda settings: node_config(settings, pool_network(settings, [])))
    assert {each.interface for each in effective.config.policy.followed6} == expected
    assert not effective.rejected
