"""The image and the compose files, run by Podman on a pair of private hosts."""

import json
import re
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from ipaddress import IPv4Address
from pathlib import Path
from shlex import quote
from typing import Any

import pytest

from ddhcp.dhcp import constants as c
from ddhcp.testbed.waiting import wait_until
from support import setup_site
from support.hosts import ROUTER, TIMEOUT_S, Host, Switch
from support.receivers import WebServer
from support.testbed.lan import new_clients
from support.testbed.pair import has_lost_lease

pytestmark = [pytest.mark.netns, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[2]
IMAGE = ROOT / "build" / "image"
PODMAN = quote(str(ROOT / "tools" / "podman"))
FILES = quote(str(ROOT / "packaging" / "container"))
COMPOSE = f"{PODMAN} compose --file {FILES}/compose.yaml --project-name test"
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
    yield hosts
    for host in hosts:
        host.run(f"{PODMAN} rm --all --force --time 0")  # also removes the cgroups, which outlive the host


def state(host: Host) -> dict[str, Any]:
    (container,) = json.loads(host.run(f"{PODMAN} inspect {CONTAINER}").stdout)
    return {**container["State"], "Id": container["Id"]}


def wait_until_redundant(host: Host, container: str = CONTAINER) -> None:
    def is_redundant() -> bool:
        status = json.loads(host.run(f"{PODMAN} exec {container} ddhcpctl status --json || echo {{}}").stdout)
        redundancy = status.get("redundancy", {"peers": []})
        return [peer["state"] for peer in redundancy["peers"]] == ["up"] and not redundancy["unreplicated"]

    wait_until(is_redundant, TIMEOUT_S, "one partner with a replica of every lease", 1.0)


def test_a_pair_is_recreated_with_new_macs_drained_and_restarted(switch: Switch, pair: list[Host]) -> None:
    first, second = pair
    clients = new_clients(30)
    for host in pair:
        host.write("/etc/ddhcp/ddhcp.toml", CONFIGURATION)
        host.run("ddhcpctl key import", given="the key of this test's pair")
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


def from_the_manual(host: Host, words: str) -> str:
    """Run the manual's command that has these words, with Podman and the finished image. Returns its output."""
    page = (ROOT / "docs" / "how-to" / "containers.md").read_text()
    (command,) = re.findall(rf"^(?!.*`)(?=.*docker ).*{words}.*$", page, re.MULTILINE)  # not within a sentence
    command = command.replace(" --build", "").replace("/root/", "/run/").replace("docker", PODMAN)
    return host.run(f"cd /run/compose; {command} 2>&1").stdout


def bring_up(host: Host, variables: str, interface: str = "eth0") -> None:
    host.write("/run/compose/.env", f"DDHCP_INTERFACE={interface}\n{variables}\n")
    host.run(f"cp {FILES}/compose.lan.yaml /run/compose")
    from_the_manual(host, "lan.yaml up")


def wait_for_log(host: Host, pattern: str = r"ddhcp: set up.*\bstarted") -> None:
    wait_until(lambda: re.search(pattern, from_the_manual(host, "logs"), re.DOTALL), TIMEOUT_S, pattern, 1.0)


@pytest.mark.repetition
def test_variables_set_up_a_pair_that_is_rotated_corrected_and_restored(switch: Switch, pair: list[Host]) -> None:
    first, second = pair
    inside = f"{PODMAN} exec ddhcp"
    flags = "DDHCP_FLAGS=--domain home.arpa"
    bring_up(first, f"DDHCP_RANGE=192.168.1.30-192.168.1.99\n{flags}")
    wait_for_log(first)
    (join,) = re.findall(r"^  ddhcp join (.*)$", from_the_manual(first, "exec ddhcp ddhcp init"), re.MULTILINE)
    assert not re.search(r"ddhcp1\.|#token", from_the_manual(first, "logs"))
    assert "DDHCP_FLAGS" in first.run(f"{inside} ddhcp init --tls", status=2).stderr
    bring_up(second, "")
    wait_for_log(second, "another DHCP server answers")
    bring_up(second, f"DDHCP_JOIN={join}\n{flags}")
    wait_for_log(second)
    clients = setup_site.clients(12)
    assert switch.lease(clients[:8])

    new = first.json(f"{inside} ddhcp rotate-key")
    second.run(f"{inside} ddhcp rotate-key {new['join_token']}; {inside} ddhcp rotate-key --finish")
    with closing(WebServer(ROUTER)) as web:
        first.run(f"{inside} ddhcpctl config set domain=edited.example")
        second.run("ip link set eth0 down; ip link set eth0 name end0; ip link set end0 up")
        corrected = (
            f"DDHCP_JOIN={ADDRESSES[0]} {new['join_token']}",
            f"DDHCP_NOTIFY=http://{web.address}/alerts",
            "DDHCP_RANGE=192.168.1.30-192.168.1.109",
            "DDHCP_ROUTER=192.168.1.254",
            "DDHCP_DNS=192.168.1.54",
            f"{flags} --lease-time 2h",
        )
        bring_up(second, "\n".join(corrected), "end0")
        wait_for_log(second)
        assert "could not apply" not in from_the_manual(second, "logs")
        shared = first.run(f"{inside} ddhcpctl config show").stdout
        assert all(each in shared for each in ("edited.example", "192.168.1.109", '"2h"')), shared
        second.run(f"{inside} ddhcpctl test-alert")
        assert "[ddhcp] cellar: Test" in [alert["title"] for alert in web.received]
    token = {"Authorization": f"Bearer {new['dashboard_token']}"}
    request = urllib.request.Request(f"http://{ADDRESSES[1]}:8067/api/v1/status", headers=token)
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S).close()
    wait_until_redundant(first, "ddhcp")
    second.run(f"{PODMAN} healthcheck run ddhcp")
    from_the_manual(first, "ddhcp backup")

    destroy = f"{PODMAN} rm --force --time 0 ddhcp; {PODMAN} volume rm ddhcp_state"
    first.run(destroy)
    assert switch.lease(clients)
    assert {(x.option(c.OPT_ROUTER), x.option(c.OPT_DNS)) for x in clients} == {("192.168.1.254", "192.168.1.54")}
    second.run(destroy)
    assert "Service    the container" in from_the_manual(first, "init --from")
    bring_up(first, "")
    assert switch.lease(clients[:8])  # the backup lacks the others, whose leases may be the missing partner's
    assert not any(map(has_lost_lease, clients))
    assert len({client.address & 255 for client in clients} & set(range(30, 110))) == len(clients)
