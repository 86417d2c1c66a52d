"""Protocol extensions between real daemons: replication, persisted peers and authentication."""

import contextlib
import signal
import sqlite3
from collections.abc import Callable
from pathlib import Path

import pytest

from ddhcp.ctl.daemon_client import Daemon
from ddhcp.swarm import MULTICAST_PORT, UNICAST_PORT, is_sealed
from ddhcp.swarm.identity import is_enveloped, open_envelope
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.testbed.mesh import GRANTED, Mesh

pytestmark = pytest.mark.netns

NODE = ("-L", "-t", "2", "-b", "3", "-o", "51:4:0.0.0.120")
PATIENCE_S = 60
UDP_OFFSET = 14 + 40  # in an Ethernet frame with an IPv6 header and no extension
UDP_HEADER = 8


def key(path: Path, text: str = "0123456789abcdef") -> Path:
    path.write_text(text)
    path.chmod(0o600)
    return path


def counter(mesh: Mesh, realm: int, name: str) -> int:
    return mesh.nodes[realm].statistics().get(name, 0)


@pytest.mark.first_case_quick
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("has_key", [False, True], ids=["no key", "key"])
def test_a_client_keeps_its_address_when_its_owner_is_killed(
    make_mesh: Callable[[int], Mesh], tmp_path: Path, has_key: bool
) -> None:
    mesh = make_mesh(3)
    keys = ("--key-file", str(key(tmp_path / "key"))) if has_key else ()
    for realm in range(3):
        mesh.start(realm, *NODE, *keys)
    mesh.wait_for_blocks(PATIENCE_S)
    client = mesh.join(0, UDHCPC)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    wait_until(lambda: counter(mesh, 1, "swarm.replica_leases") == 1, PATIENCE_S, "a replica")
    mesh.nodes[0].stop(signal.SIGKILL)
    mesh.clients.roam(client, 1)
    seen = len(mesh.clients.events(client))
    mesh.clients.renew(client)
    event = mesh.wait_for_event(client, GRANTED, PATIENCE_S, seen)
    assert event.address == address
    assert mesh.clients.address(client) == address
    assert not [e for e in mesh.clients.events(client)[seen:] if e.reason in ("NAK", "EXPIRE", "FAIL")]
    assert counter(mesh, 1, "swarm.renewals_from_replica") >= 1


@pytest.mark.repetition
def test_a_restarted_node_does_not_claim_the_share_of_an_unreachable_peer(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> None:
    """The node wants all four blocks, and cannot tell a dead peer from a partition."""
    mesh = make_mesh(2)
    pool = ("-L", "-t", "2", "-b", "2", "-N", "10.0.0.0/28", "-o", "51:4:0.0.0.20")  # a refresh in 40 s at most
    store = tmp_path / "leases.sqlite"

    def is_known() -> bool:
        if not store.exists():
            return False
        with contextlib.closing(sqlite3.connect(f"file:{store}?mode=ro", uri=True)) as db:
            tables = db.execute("select count(*) from sqlite_schema where name = 'peer'").fetchone()
            return tables == (1,) and db.execute("select count(*) from peer").fetchone() == (1,)

    mesh.start(0, *pool, "-s", "0", "--store", str(store))
    mesh.start(1, *pool, "-s", "0", "--store", str(tmp_path / "other.sqlite"))
    wait_until(is_known, PATIENCE_S, "the other node on this one's disk")
    for realm in (0, 1):
        assert mesh.nodes[realm].blocks() == []
        mesh.nodes[realm].stop(signal.SIGKILL)
    mesh.start(0, *pool, "-s", "100", "--store", str(store))
    wait_until(lambda: mesh.nodes[0].blocks(), PATIENCE_S, "its share")
    announced = counter(mesh, 0, "mcast.send_updateclaim")
    wait_until(lambda: counter(mesh, 0, "mcast.send_updateclaim") > announced, PATIENCE_S, "a refresh")
    assert len(mesh.nodes[0].blocks()) < 4
    mesh.start(1, *pool, "-s", "0", "--store", str(tmp_path / "other.sqlite"))
    wait_until(lambda: len(mesh.nodes[0].blocks()) == 4, PATIENCE_S, "all blocks, once the other consents")


@pytest.mark.repetition
def test_a_client_that_forgot_its_address_gets_it_in_another_realm(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(3)
    for realm in range(3):
        mesh.start(realm, *NODE)
    mesh.wait_for_blocks(PATIENCE_S)
    client = mesh.join(0, UDHCPC)
    address = mesh.wait_for_lease(client, PATIENCE_S)
    wait_until(lambda: counter(mesh, 2, "swarm.replica_leases") == 1, PATIENCE_S, "a replica")
    mesh.clients.stop(client)
    mesh.clients.roam(client, 2)
    seen = len(mesh.clients.events(client))
    mesh.clients.start(client, UDHCPC, tied=True)
    assert mesh.wait_for_lease(client, PATIENCE_S, seen) == address


@pytest.mark.slow
def test_with_a_key_all_peer_traffic_is_authenticated_and_keyless_nodes_are_ignored(
    make_mesh: Callable[[int], Mesh], tmp_path: Path
) -> None:
    mesh = make_mesh(3)
    capture = mesh.capture_at_node(0, "server0")
    secret = key(tmp_path / "key")
    for realm in (0, 1):
        mesh.start(realm, *NODE, "--key-file", str(secret))
    mesh.wait_for_blocks(PATIENCE_S)
    client = mesh.join(0, UDHCPC)
    mesh.wait_for_lease(client, PATIENCE_S)
    wait_until(lambda: counter(mesh, 1, "swarm.replica_leases") == 1, PATIENCE_S, "a replica")
    sent = [
        frame[UDP_OFFSET + UDP_HEADER :]
        for frame in capture.frames()
        if frame[12:14] == b"\x86\xdd"
        and frame[20] == 17
        and int.from_bytes(frame[UDP_OFFSET + 2 : UDP_OFFSET + 4], "big") in (MULTICAST_PORT, UNICAST_PORT)
    ]
    capture.close()
    assert len(sent) >= 8
    assert all(is_sealed(open_envelope(data)[0] if is_enveloped(data) else data) for data in sent)
    mesh.start(2, *NODE)
    mesh.wait_for_blocks(PATIENCE_S)
    assert counter(mesh, 0, "swarm.drop.unsealed") > 0
    assert counter(mesh, 0, "ddhcp.peers") == 1


def test_the_key_is_rotated_without_dropping_messages(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    mesh = make_mesh(2)
    directories = []
    for realm in range(2):
        directory = tmp_path / str(realm)
        directory.mkdir()
        key(directory / "5-old")
        directories.append(directory)
        mesh.start(realm, *NODE, "--key-file", str(directory))
    mesh.wait_for_blocks(PATIENCE_S)

    def reload_all(count: int) -> None:
        for node in mesh.nodes.values():
            node.process.send_signal(signal.SIGHUP)
        for node in mesh.nodes.values():
            wait_until(lambda node=node: node.read_log().count("reloaded") >= count, PATIENCE_S, "keys read again")

    for directory in directories:
        key(directory / "1-new", "a new key, sixteen bytes or more")
    reload_all(1)
    for directory in directories:
        (directory / "1-new").rename(directory / "9-new")
    reload_all(2)
    for directory in directories:
        (directory / "5-old").unlink()
    reload_all(3)
    client = mesh.join(0, UDHCPC)
    mesh.wait_for_lease(client, PATIENCE_S)
    wait_until(lambda: counter(mesh, 1, "swarm.replica_leases") == 1, PATIENCE_S, "a replica")
    for realm in range(2):
        assert counter(mesh, realm, "swarm.drop.unknown-key") == 0
        assert counter(mesh, realm, "swarm.drop.bad-seal") == 0
    key(directories[0] / "9-new")  # the old key again
    reload_all(4)
    mesh.join(0, UDHCPC)
    wait_until(lambda: counter(mesh, 1, "swarm.drop.unknown-key"), PATIENCE_S, "the removed key to be refused")


def test_share_clients_applies_from_the_start_and_at_a_reload(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    mesh = make_mesh(2)
    file = tmp_path / "own.toml"
    file.write_text("swarm.share-clients = false")
    private = mesh.start(0, *NODE, "-F", str(file))
    asking = Daemon(mesh.start(1, *NODE).socket)
    mesh.wait_for_blocks(PATIENCE_S)

    def missing() -> list[str]:
        return [node["why"] for node in asking.ask("leases", everywhere=True)["nodes"]["missing"]]

    wait_until(lambda: missing() == ["private"], PATIENCE_S, "the refusal")
    file.write_text("swarm.share-clients = true")
    private.process.send_signal(signal.SIGHUP)
    wait_until(lambda: not missing(), PATIENCE_S, "the list")
