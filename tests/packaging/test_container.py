"""The image and the compose file, run by Podman on a pair of private hosts."""

from __future__ import annotations

import json
from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any

import pytest

from ddhcp.testbed.lan import new_clients
from ddhcp.testbed.pair import has_lost_lease
from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Host, Switch

pytestmark = [pytest.mark.netns, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[2]
IMAGE = ROOT / "build" / "image"
PODMAN = ROOT / "tools" / "podman"
COMPOSE = f"{PODMAN} compose --file {ROOT}/packaging/container/compose.yaml --project-name test"
CONTAINER = "test_ddhcp_1"
ADDRESSES = ("192.168.1.2", "192.168.1.3")
CONFIGURATION = """\
server-interface = "eth0"
client-interfaces = ["eth0"]
swarm.key-file = "/etc/ddhcp/swarm.key"
dhcp = { ranges = "192.168.1.100-192.168.1.199", lease-time = "12h" }
"""


@pytest.fixture
def switch(isolated: None, tmp_path: Path) -> Iterator[Switch]:
    made = Switch(tmp_path)
    yield made
    made.close()


@pytest.fixture
def pair(switch: Switch) -> Iterator[list[Host]]:
    assert IMAGE.exists(), f"{IMAGE} is missing; make test-all builds it"
    hosts = [switch.host(name, address) for name, address in zip(("attic", "cellar"), ADDRESSES, strict=True)]
    for host in hosts:
        host.environment |= {"PODMAN_DIRECTORY": "/run/engine", "PODMAN_IMAGES": str(IMAGE)}
        host.write("/etc/ddhcp/ddhcp.toml", CONFIGURATION)
        host.run("ddhcpctl key import", given="the key of this test's pair")
    yield hosts
    for host in hosts:
        host.run(f"{PODMAN} rm --all --force --time 0")  # also removes the cgroups, which outlive the host


def state(host: Host) -> dict[str, Any]:
    (container,) = json.loads(host.run(f"{PODMAN} inspect {CONTAINER}").stdout)
    return {**container["State"], "Id": container["Id"]}


def wait_until_redundant(host: Host) -> None:
    def is_redundant() -> bool:
        status = json.loads(host.run(f"{PODMAN} exec {CONTAINER} ddhcpctl status --json || echo {{}}").stdout)
        redundancy = status.get("redundancy", {"peers": []})
        return [peer["state"] for peer in redundancy["peers"]] == ["up"] and not redundancy["unreplicated"]

    wait_until(is_redundant, TIMEOUT_S, "one partner with a replica of every lease", 1.0)


def test_a_pair_is_recreated_with_new_macs_drained_and_restarted(switch: Switch, pair: list[Host]) -> None:
    first, second = pair
    clients = new_clients(30)
    for host in pair:
        host.run(f"{COMPOSE} up --detach")
    assert switch.lease(clients[:10])
    for host in pair:
        wait_until_redundant(host)
    first.run(f"{PODMAN} healthcheck run {CONTAINER}")

    before = state(first)["Id"]
    for host in pair:
        host.run(f"{COMPOSE} down")
    for host, address in zip(pair, ADDRESSES, strict=True):
        host.run("ip link delete eth0")
        switch.plug_in(host, address)
        host.run(f"{COMPOSE} up --detach")
    assert state(first)["Id"] != before
    assert switch.lease(clients[:20])
    for host in pair:
        wait_until_redundant(host)

    started_at = state(first)["StartedAt"]
    first.run(f"{COMPOSE} exec -T ddhcp ddhcpctl drain")
    wait_until(lambda: "drained" in first.run(f"{PODMAN} logs {CONTAINER}").stderr, TIMEOUT_S, "the drain", 0.5)
    crashed = state(second)["Pid"]
    second.run(f"kill -KILL {crashed}")
    wait_until(lambda: state(second)["Pid"] not in (0, crashed), TIMEOUT_S, "a restart after the crash", 0.5)
    assert switch.lease(clients)
    assert {client.server_id for client in clients} == {int(IPv4Address(ADDRESSES[1]))}
    assert state(first)["StartedAt"] == started_at
    first.run(f"{PODMAN} healthcheck run {CONTAINER}", status=1)

    first.run(f"{COMPOSE} restart")
    wait_until_redundant(first)
    assert not any(map(has_lost_lease, clients))
    assert len({client.address for client in clients}) == len(clients)
