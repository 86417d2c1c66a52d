"""Who may read and change what, over HTTP and from the server link."""

import base64
import hmac
import json
import os
import re
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core import events as e
from ddhcp.core.effects import HeardMemo
from ddhcp.daemon.cluster import messages as m
from ddhcp.daemon.http.access import load_access
from ddhcp.daemon.http.middleware import host_is_known
from ddhcp.daemon.http.tokens import name_of, read_tokens
from ddhcp.daemon.shared_config.entries import RESERVATION, is_basic_record, try_parse
from ddhcp.daemon.shared_config.records import BUCKETS, Record
from ddhcp.settings import parse
from ddhcp.swarm import Memo
from ddhcp.testbed.waiting import wait_until
from support import keyed_swarm
from support.api_host import CONFIG, client, lease
from support.cluster import Cluster, pass_time, reload
from support.served_cluster import ACCESS, READ, WRITE, ServedCluster


def basic(token: str) -> str:
    return "Basic " + base64.b64encode(f"user:{token}".encode()).decode()


def token_file(directory: Path, text: str = READ, mode: int = 0o600) -> str:
    path = directory / "tokens"
    path.write_text(text)
    path.chmod(mode)
    return str(path)


@pytest.mark.parametrize("given", ["", WRITE[:-1], WRITE[1:], WRITE[:-1] + "x", WRITE + "x", WRITE.upper(), "admin"])
def test_only_the_whole_token_counts(given: str) -> None:
    for header in (f"Bearer {given}", basic(given), f"Digest {WRITE}", WRITE):
        caller = ACCESS.caller(header)
        assert (caller.may_read, caller.may_change, caller.has_write_token) == (False, False, False)


def test_an_overwritten_token_is_revoked(tmp_path: Path) -> None:
    """As after `cp -p`, the file keeps its inode, its size and its time of modification."""
    old = "o" * 32
    new = "n" * 32
    path = token_file(tmp_path, old)
    access = load_access(parse(f'http.listen = "127.0.0.1:8067"\nhttp.token-file = "{path}"'.encode(), "lan.toml"))
    assert access.caller(f"Bearer {old}").may_change
    before = os.stat(path)

    def overwrite() -> bool:
        token_file(tmp_path, new)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        return os.stat(path).st_ctime_ns != before.st_ctime_ns

    wait_until(overwrite, 5, "a tick of the file system's clock")
    assert not access.caller(f"Bearer {old}").may_change
    assert access.caller(f"Bearer {new}").may_change


def test_every_token_is_compared_in_constant_time(monkeypatch: pytest.MonkeyPatch) -> None:
    compared = []
    monkeypatch.setattr(hmac, "compare_digest", lambda given, token: compared.append(token) or given == token)
    assert name_of(WRITE, {WRITE: "admin", READ: "viewer"}) == "admin"
    assert compared == [WRITE.encode(), READ.encode()]


@pytest.mark.parametrize(("text", "mode"), [("x" * 15, 0o600), (READ, 0o604), (READ, 0o602)])
def test_a_short_or_exposed_token_is_refused(tmp_path: Path, text: str, mode: int) -> None:
    with pytest.raises(StartError) as refusal:
        read_tokens(token_file(tmp_path, text, mode))
    assert text not in str(refusal.value)


@pytest.mark.parametrize("host", ["127.0.0.1", "[::1]", "0.0.0.0", "[::]", "192.168.1.1"])
@pytest.mark.parametrize("setting", ["token-file", "read-token-file"])
def test_reading_needs_no_token_only_on_loopback_without_read_tokens(tmp_path: Path, host: str, setting: str) -> None:
    text = f'http.listen = "{host}:8067"\nhttp.{setting} = "{token_file(tmp_path)}"'
    access = load_access(parse(text.encode(), "own.toml"))
    assert access.caller("").may_read == (host in ("127.0.0.1", "[::1]") and setting == "token-file")
    assert not access.caller("").may_change
    assert access.caller(f"Bearer {READ}").may_change == (setting == "token-file")


@pytest.mark.parametrize("host", ["", "localhost.example", "a.localhost", "dhcp.example", "a.dhcp", "10.0.0.1.example"])
def test_a_host_name_must_match_as_a_whole(host: str) -> None:
    assert not host_is_known(host, {"dhcp"})


def test_every_route_needs_a_token_and_every_change_a_write_token_as_bearer() -> None:
    with ServedCluster() as cluster:
        paths = cluster.api("GET", "/openapi.json")["paths"]
        routes = {
            (method.upper(), re.sub(r"\{\w+\}", "1", f"/api/v1{path}")) for path in paths for method in paths[path]
        }
        assert ("DELETE", "/api/v1/leases/1") in routes
        admitted = {
            path
            for method, path in {*routes, ("GET", "/metrics")}
            for header in ([""] if method == "GET" else ["", f"Bearer {READ}", basic(WRITE)])
            if cluster.request(method, path, headers={"Authorization": header})[0] != 401
        }
    assert admitted == set()


def test_in_mixed_mode_a_management_message_without_the_key_is_not_trusted() -> None:
    pair = keyed_swarm.KeyedPair()
    heard = []
    pair.swarm.on_memo = lambda node, memo: heard.append((memo.data, memo.is_trusted))
    pair.receive(Memo(b"plain"))
    pair.swarm.feed(1, e.SendMemo(b"sealed", pair.swarm.addresses[0]))
    pair.swarm.run_for(0.1)
    assert [data for data, is_trusted in heard if is_trusted] == [b"sealed"]


@pytest.mark.parametrize(
    ("guard", "is_listed", "is_released"),
    [
        ("", True, True),
        ("key", False, False),
        ("share-clients", False, False),
        ("shared-config", True, False),
        ("mac", True, False),
    ],
)
def test_what_keeps_a_peer_from_listing_and_releasing_leases(guard: str, is_listed: bool, is_released: bool) -> None:
    cluster = Cluster()
    swarm = cluster.swarm
    lease(swarm, 0, 1)
    (address,) = swarm.disks[0].leases
    dispatcher = cluster.hosts[0].api.cluster
    dispatcher.shares_leases = guard != "share-clients"
    if guard == "shared-config":
        reload(cluster.hosts[0], "swarm.shared-config = false")
    replies = []
    swarm.on_memo = lambda node, memo: replies.append(m.read(memo.data))
    release = m.LeaseRequest(3, address, client(2 if guard == "mac" else 1)[:6])
    for request in (m.ClientsRequest(1, 0), m.LeaseRequest(2, address), release, m.ConfigRequest((1,) * BUCKETS, 0)):
        dispatcher.receive(HeardMemo(m.write(request), swarm.addresses[1], guard != "key"), swarm.now)
    pass_time(cluster, 1)
    assert any(getattr(reply, "clients", ()) for reply in replies) == is_listed
    assert (swarm.disks[0].leases[address].state != "leased") == is_released
    assert any(isinstance(reply, m.ConfigChunk) for reply in replies) == (guard not in ("key", "shared-config"))


@pytest.mark.parametrize("unfiltered", [(0,), (1,), (0, 1)])
def test_without_a_key_sender_and_receiver_each_hold_back_policy(
    monkeypatch: pytest.MonkeyPatch, unfiltered: tuple
) -> None:
    cluster = Cluster(CONFIG)
    managers = [host.shared_config for host in cluster.hosts]
    monkeypatch.setattr(type(managers[0]), "has_key", property(lambda self: managers.index(self) in unfiltered))
    managers[0].merge(lambda: [Record("dhcp.lease-time", "77", 1, "00" * 8)])
    pass_time(cluster, 20)
    assert cluster.lease_times()[:2] == [77, 77 if len(unfiltered) == 2 else 300]


@pytest.mark.parametrize("extra", [{}, {"deny": True}, {"boot-file": "other"}, {"options": {"routers": "10.0.0.9"}}])
def test_without_a_key_a_reservation_sets_only_address_and_name(extra: dict) -> None:
    mac = "02:00:00:00:00:01"
    value = json.dumps({"mac": mac, "address": "10.0.0.9", "hostname": "tv"} | extra)
    assert try_parse(RESERVATION + mac, value)
    record = Record(RESERVATION + mac, value, 1, "00" * 8)
    assert is_basic_record(record) == is_basic_record(record._replace(value=None, previous=value)) == (not extra)
