"""etcd set up as the manual says on Debian, and nodes that start before their tunnel."""

import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from ddhcp.control_protocol.protocol import Command, Request
from ddhcp.ctl.connection import CtlError, ask
from ddhcp.daemon.registry.endpoint import EtcdError
from ddhcp.daemon.registry.etcd import Etcd
from ddhcp.testbed import layout
from ddhcp.testbed.waiting import wait_until
from support.machine import run
from support.testbed.mesh import Mesh
from support.testbed.sites import Sites

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PAGE = Path(__file__).resolve().parents[2] / "docs" / "how-to" / "sites.md"
URLS = tuple(f"http://10.{site}.0.1:2379" for site in (1, 2, 3))
PATIENCE_S = 60


class DebianEtcd:
    """The etcd service of one site's machine, with the environment that Debian's unit gives it."""

    def __init__(self, site: int, directory: Path) -> None:
        self._site, self._directory = site, directory / str(site)
        self._start({})  # as `apt install` does

    def _start(self, configured: dict[str, str]) -> None:
        settings = {"ETCD_NAME": f"host{self._site}", "ETCD_DATA_DIR": "/var/lib/etcd/default"} | configured
        settings["ETCD_DATA_DIR"] = f"{self._directory}{settings['ETCD_DATA_DIR']}"
        self._process = subprocess.Popen(["etcd"], env=os.environ | settings)

    def restart(self, without: str = "") -> None:
        """Restart with the manual's /etc/default/etcd, adapted to this site, less one variable."""
        self.stop()
        settings = dict(re.findall(r"^(ETCD_\w+)=(.*)$", PAGE.read_text(), re.MULTILINE))
        for name in settings.keys() - {"ETCD_INITIAL_CLUSTER"}:
            settings[name] = settings[name].replace("10.1.", f"10.{self._site}.").replace("site1", f"site{self._site}")
        self._start({name: value for name, value in settings.items() if name != without})

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()


def wait_for(etcd: Etcd) -> None:
    def answers() -> bool:
        try:
            return bool(etcd.get("anything"))
        except EtcdError:
            return False

    wait_until(answers, PATIENCE_S, "etcd", 0.1)


@pytest.fixture
def members(isolated: None, tmp_path: Path) -> Iterator[list[DebianEtcd]]:
    """Three machines on which etcd has been installed, and has run unconfigured."""
    made = []
    with ExitStack() as stack:
        for site in (1, 2, 3):
            run("ip", "address", "add", f"10.{site}.0.1/32", "dev", "lo")
            stack.callback(run, "ip", "address", "delete", f"10.{site}.0.1/32", "dev", "lo")
            made.append(DebianEtcd(site, tmp_path))
            stack.callback(made[-1].stop)
            wait_for(Etcd(("http://127.0.0.1:2379",)))
            made[-1].stop()  # all three share one loopback interface here
        yield made


def restart(members: list[DebianEtcd], *without: str) -> None:
    for member, variable in zip(members, without, strict=True):
        member.restart(variable)
    for url in URLS:
        wait_for(Etcd((url,)))


def test_the_documented_cluster_survives_the_loss_of_a_member(members: list[DebianEtcd]) -> None:
    restart(members, "", "", "")
    running = Etcd(URLS)
    assert running.commit([], 0, {"key": "value"}, 0)
    assert [Etcd((url,)).get("key").value for url in URLS] == ["value"] * 3
    members[0].stop()
    for etcd in (running, Etcd(URLS)):
        wait_for(etcd)
        assert etcd.get("key").value == "value"


@pytest.mark.repetition
def test_separate_clusters_are_refused_however_many_are_reachable(members: list[DebianEtcd]) -> None:
    restart(members, *["ETCD_DATA_DIR"] * 3)
    for member in members:
        with pytest.raises(EtcdError, match="not one etcd cluster"):
            Etcd(URLS).get("key")
        member.stop()


@pytest.mark.repetition
def test_a_member_of_another_cluster_is_reported_and_never_used(members: list[DebianEtcd]) -> None:
    restart(members, "ETCD_DATA_DIR", "", "")
    etcd = Etcd(URLS)
    assert etcd.commit([], 0, {"key": "value"}, 0)
    assert [Etcd((url,)).get("key").value for url in URLS] == ["", "value", "value"]
    with pytest.raises(EtcdError, match=f"{URLS[0]} belongs to another etcd cluster"):
        etcd.cluster.check_foreign()
    for member in members[1:]:
        member.stop()
    for _ in range(2):
        with pytest.raises(EtcdError):
            etcd.get("key")


@pytest.mark.repetition
def test_a_nodes_address_does_not_depend_on_the_route_at_its_start(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> None:
    sites = Sites(make_mesh(2), tmp_path, "10.9", [0])
    sites.start_member(0)
    store = ("--store", str(tmp_path / "store"))

    def ip(command: str) -> None:
        run("ip", "-n", layout.node_namespace(1), *command.split())

    def status() -> str:
        try:
            request = Request(Command.JSON, arguments={"command": "status"})
            return json.dumps(json.loads(b"".join(ask(sites.mesh.nodes[1].socket, request))))
        except CtlError:
            return ""

    def registered() -> list[str]:
        sites.mesh.wait_for_blocks(PATIENCE_S)
        return [entry.key.rpartition("/")[2] for entry in Etcd((sites.url(0, 2379),)).changed("ddhcp/nodes/")[0]]

    ip(f"route replace 10.9.0.0/16 dev {layout.CLIENT_INTERFACE}")  # leads nowhere, from another address
    sites.start_node(1, *store)
    wait_until(lambda: "waiting for etcd" in status(), PATIENCE_S, "the reason in the status")
    ip("route replace 10.9.0.0/16 via 10.9.1.1")
    assert registered() == ["10.9.1.2"]

    sites.mesh.nodes[1].stop()
    ip(f"address add 10.9.1.3/24 dev {layout.SERVER_INTERFACE}")
    ip("route replace 10.9.0.0/16 via 10.9.1.1 src 10.9.1.3")
    sites.start_node(1, *store)
    assert registered() == ["10.9.1.2"]
    assert '"10.9.1.2"' in status()
