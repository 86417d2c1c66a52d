"""A change of reservations costs in proportion to its size, and has the result of a full rebuild."""

import json
import random
import sys
from collections.abc import Callable
from dataclasses import fields, replace
from functools import partial
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from ddhcp.core import dotted
from ddhcp.core.host_table import HostTable
from ddhcp.core.state.address_plan import AddressPlan
from ddhcp.daemon.cluster import dispatcher
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.runtime.deferred import Deferred
from ddhcp.daemon.shared_config import dual_stack, manager
from ddhcp.daemon.shared_config.change_log import Origin
from ddhcp.daemon.shared_config.host_index import HostIndex
from ddhcp.daemon.shared_config.incremental import amended
from ddhcp.daemon.shared_config.manager import ConfigManager, Runtime
from ddhcp.daemon.shared_config.overlay import Effective, overlay
from ddhcp.daemon.shared_config.records import Changes, Record, RecordMap
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.settings import Settings, dhcp, parse
from ddhcp.testbed.virtual.host import run_inline
from support.api_host import lease
from support.cluster import Cluster, pass_time, reserved, restart
from support.repetitions import repeated_after

LOCAL = """
class = [{ name = "printers" }]
subnet = [{ network = "10.0.1.0/24" }, { network = "2001:db8::/64" }]
reservation = [
    { mac = "02:00:00:00:00:00", address = "10.0.1.9", classes = "printers" },
    { mac = "02:00:00:00:00:01", address = "10.0.1.10" },
]
"""
BUILD = partial(node_config, network=IPv4Network("10.0.0.0/20"))


def mac(number: int) -> str:
    return (b"\2\0" + number.to_bytes(4, "big")).hex(":")


def started(store: Path | None) -> ConfigManager:
    made = ConfigManager(parse(LOCAL.encode(), "local"), ConfigFile(store), BUILD)
    made.start(Runtime(Cluster().hosts[0].node, run_inline, lambda *_: None, lambda *_: None))
    return made


def random_host(rng: random.Random, number: int) -> dict[str, object]:
    address = f"10.0.{rng.choice((1, 2, 3))}.{rng.choice((0, 255, *range(1, 20)))}"
    unusual = (
        {"mac": [mac(number), mac(rng.randrange(30))]}, {"address": "10.9.9.9"}, {"classes": "printers"},
        {"classes": "unknown"}, {"options": {"routers": "10.0.2.7"}}, {"lease-time": "9h"},
        {"address": [address, f"2001:db8::{rng.randrange(1, 9)}"]}, {"address": f"2001:db8::{rng.randrange(1, 9)}"},
        {"client-id": f"0{rng.randrange(3)}:aa"}, {"circuit-id": rng.choice("ab")}, {"deny": True},
        {"called": rng.choice("aAb")},
    )  # fmt: skip
    usual = {"mac": mac(number), **rng.choice(({"address": address},) * 4 + ({"hostname": f"h{rng.randrange(9)}"},))}
    return usual | (rng.choice(unusual) if rng.random() < 0.3 else {})


def random_changes(rng: random.Random) -> Changes:
    if rng.random() < 0.1:
        return rng.choice(({"dhcp.lease-time": str(rng.randrange(100, 999))}, {f"deny {mac(7)}": "true"}))
    numbers = rng.sample(range(30), rng.choice((1, 1, 1, 3)))
    return dual_stack.split({
        f"reservation {mac(x)}{' #2' * (rng.random() < 0.05)}": (
            None if rng.random() < 0.3 else json.dumps(random_host(rng, x))
        )
        for x in numbers
    })  # fmt: skip


def outcome(effective: Effective) -> dict[str, object]:
    config = effective.config
    hosts, plan = config.policy.hosts, AddressPlan(config.pool, config.policy)
    indices = {each.name: getattr(hosts, each.name) for each in fields(HostTable)}
    dynamic = [sum(plan.is_dynamic(x) for a, b in plan.dynamic_spans(at) for x in range(a, b + 1)) for at in (0, 1)]
    assert [plan.size_of(0), plan.size_of(1)] == dynamic
    return indices | {
        "special": sorted(map(repr, hosts.special)),
        "local": hosts.local.fingerprints,
        "origin": None,
        "config": config,
        "tables": [(each.values, each.is_shared) for each in effective.settings.all_of(dhcp.RESERVATION)],
        "inactive": (effective.rejected, effective.overridden),
        "order": list(effective.order),
    }


def views(shared: RecordMap) -> object:
    edits = {edit: shared.records_of(*edit) for edit in shared.edits_since(0)}
    return (
        shared.values,
        shared.changes,
        shared.labels,
        shared.latest,
        edits,
        set(shared.conflicts),
    )


def host_index(index: HostIndex) -> object:
    return {claim: sorted(keys) for claim, keys in index.claimants.items()}, index.listed, index.context


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(2, range(3)))
def test_a_change_has_the_result_of_a_full_rebuild(seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rng, node, rebuilder = random.Random(seed), started(tmp_path / "store"), started(None)
    is_incremental: list[bool] = []

    def only_for_node(current: Effective, *arguments: Any) -> Effective | None:
        found = amended(current, *arguments) if current is node.effective else None
        is_incremental.append(found is not None)
        return found

    monkeypatch.setattr(manager, "amended", only_for_node)
    monkeypatch.setattr(manager.time, "time", lambda: 1e9)
    for _ in range(60):
        changes = dict.fromkeys(node.effective.rejected) if node.effective.rejected else random_changes(rng)
        answers: list[object] = []
        before = node.effective.config.policy.hosts
        is_local, version = rng.random() < 0.7, node.shared.edit_version + rng.choice((-1, 1, 1))
        records = [Record(key, value, version, "ee" * 8, "peer", 10**9) for key, value in changes.items()]
        for each in (node, rebuilder):
            done = each.edit(lambda _, x=changes: x, Origin()) if is_local else each.merge(records.copy)
            done.then(answers.append)
        refusals = [str(answer) if isinstance(answer, Exception) else None for answer in answers]
        assert refusals[0] == refusals[1]
        shared, hosts = node.shared, node.effective.config.policy.hosts
        assert hosts.changed_addresses(before) == hosts.by_address.keys() ^ before.by_address.keys()
        assert outcome(node.effective) == outcome(overlay(node.effective.local, shared, BUILD))
        assert views(shared) == views(RecordMap(shared.records, shared.digests))
        assert host_index(node.hosts_of(shared)) == host_index(HostIndex.of(shared))
        assert ConfigFile(tmp_path / "store").load() == shared
    assert sum(is_incremental) > 10


def test_a_change_that_waits_behind_a_reload_keeps_the_changes_before_it() -> None:
    node, waiting = started(None), []

    def reserve(number: int) -> None:
        value = json.dumps({"mac": mac(number), "address": f"10.0.2.{number}"})
        node.edit(lambda _: {f"reservation {mac(number)}": value}, Origin())

    def later(work: Callable[[], Any]) -> Any:
        result = Deferred[Any]()
        waiting.append(lambda: result.settle(work()))
        return result

    node.start(replace(node.runtime, background=later))
    reserve(5)
    reserve(6)
    node.prepare_reload(Settings())
    node.finish_reload()
    for _ in range(2):
        waiting.pop()()
    assert len(node.effective.config.policy.reservations) == 2


def test_a_reservation_has_only_its_own_block_reviewed() -> None:
    cluster = Cluster()
    addresses = [lease(cluster.swarm, node, node + 1, b"") for node in range(3)]
    pass_time(cluster, 10)
    reviewed = set()

    class Queue(dict):  # a compiled class cannot be patched, but its attributes can be replaced
        def __delitem__(self, index: int) -> None:
            reviewed.add(index)
            super().__delitem__(index)

    for host in cluster.hosts:
        host.node._components.replica_sets.to_review = Queue()
    cluster.run(0, "reserve-host", mac=mac(99), address=addresses[1])
    assert reviewed == {cluster.hosts[0].node.config.pool.index_of(int(IPv4Address(addresses[1])))}
    cluster.run(0, "config-set", values={"lease-time": 99})
    assert len(reviewed) >= 3


def lines_run(action: Callable[[], object]) -> int:
    count = 0

    def trace(*_: object) -> Any:
        nonlocal count
        count += 1
        return trace

    earlier = sys.gettrace()
    sys.settrace(trace)
    try:
        action()
    finally:
        sys.settrace(earlier)
    return count


@pytest.mark.slow
def test_the_work_of_a_change_on_all_nodes_does_not_grow_with_the_list(tmp_path: Path, monkeypatch) -> None:
    # The daemons draw the times of their periodic comparisons, each of which adds thousands of lines.
    seeds = iter(range(100))
    monkeypatch.setattr(dispatcher, "random", SimpleNamespace(Random=lambda: random.Random(next(seeds))))
    cluster = Cluster()
    for number in range(3):
        restart(cluster, number, tmp_path / f"store{number}")

    def add_change_and_remove() -> None:
        cluster.run(0, "reserve-host", mac=mac(9999), address="10.0.15.9", device_name="new", limit=0)
        cluster.run(1, "reserve-host", mac=mac(9999), address="10.0.15.10", name="moved", limit=0)
        assert len(cluster.run(2, "unreserve-host", mac=mac(9999), limit=0)["nodes"]["confirmed"]) == 3

    add_change_and_remove()  # fills caches
    lines, written = [], []
    for size in (20, 3000):
        hosts = [{"mac": mac(x), "address": dotted(0x0A000100 + x), "name": f"h{x}"} for x in range(1, size)]
        cluster.run(0, "import-hosts", hosts=hosts)
        pass_time(cluster, 20)  # the nodes claim blocks in place of the reserved addresses
        before = (tmp_path / "store1.config").read_bytes()
        lines.append(min(lines_run(add_change_and_remove) for _ in range(3)))  # periodic work only adds
        after = (tmp_path / "store1.config").read_bytes()
        assert after.startswith(before)
        written.append(len(after) - len(before))
    assert [len(reserved(host)) for host in cluster.hosts] == [2999] * 3
    assert lines[1] - lines[0] < 3 * 3000, "a line for each reservation in each change"
    assert written[1] < 2 * written[0]
