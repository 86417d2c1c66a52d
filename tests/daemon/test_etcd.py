"""The client of the registry, with a real etcd that wants TLS and a password."""

from __future__ import annotations

import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import ClassVar

import pytest

from ddhcp.core import Pool
from ddhcp.core.effects import AskRegistry
from ddhcp.daemon.registry import Etcd, EtcdError, RegistryClient
from ddhcp.daemon.registry.client import read_address
from ddhcp.daemon.registry.etcd import Entry
from ddhcp.errors import StartError
from ddhcp.settings import Settings, combine, parse
from ddhcp.testbed.waiting import wait_until

POOL = Pool(0x0A000000, 16, 32)
NOBODY = bytes(16)
FIRST, SECOND = read_address("10.1.0.1"), read_address("fd00::2")
USER = ("root", "a password")


def free_port() -> int:
    with socket.socket() as sock:
        sock.bind(("127.0.0.1", 0))
        return int(sock.getsockname()[1])


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, ssl.SSLContext]]:
    """Its URL, and whom to trust."""
    place = tmp_path_factory.mktemp("etcd")
    key, certificate = place / "key.pem", place / "cert.pem"
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "2",
         "-subj", "/CN=etcd", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", str(key), "-out", str(certificate)],
        check=True, capture_output=True,
    )  # fmt: skip
    url, peers = f"https://127.0.0.1:{free_port()}", f"http://127.0.0.1:{free_port()}"
    with (place / "log").open("wb") as log:
        process = subprocess.Popen(
            ["etcd", "--data-dir", str(place / "data"), "--cert-file", str(certificate), "--key-file", str(key),
             "--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", peers,
             "--initial-advertise-peer-urls", peers, "--initial-cluster", f"default={peers}"],
            stdout=log, stderr=log,
        )  # fmt: skip
    context = ssl.create_default_context(cafile=str(certificate))
    try:
        wait_until(lambda: is_ready(Etcd((url,), context)), 30, "etcd")
        set_up_user(url, context)
        yield url, context
    finally:
        process.kill()
        process.wait()


def is_ready(etcd: Etcd) -> bool:
    try:
        etcd.get("anything")
    except EtcdError:
        return False
    return True


def set_up_user(url: str, context: ssl.SSLContext) -> None:
    """As the operator does with etcdctl."""
    etcd = Etcd((url,), context)
    name, password = USER
    etcd._ask("auth/user/add", {"name": name, "password": password})
    etcd._ask("auth/role/add", {"name": "root"})
    etcd._ask("auth/user/grant", {"user": name, "role": "root"})
    etcd._ask("auth/enable", {})


@pytest.fixture
def etcd(member: tuple[str, ssl.SSLContext]) -> Etcd:
    """The first endpoint is no member any more."""
    url, context = member
    return Etcd((f"https://127.0.0.1:{free_port()}", url), context, USER)


def test_a_block_is_one_nodes_until_that_gives_it_back_or_hands_it_over(etcd: Etcd) -> None:
    first, second = RegistryClient(etcd, POOL, FIRST), RegistryClient(etcd, POOL, SECOND)
    assert set(first.answer(AskRegistry(1, 60, ((1, NOBODY), (2, NOBODY)))).standing) == {1, 2}
    answer = second.answer(AskRegistry(1, 60, ((1, NOBODY), (3, NOBODY))))
    assert answer.standing == (3,)
    assert [(index, owner) for index, _, owner in answer.refused] == [(1, FIRST)]
    assert set(answer.nodes) == {FIRST, SECOND}
    assert first.answer(AskRegistry(2, 60, (), (1,))).standing == (2,)
    assert set(second.answer(AskRegistry(2, 60, ((1, NOBODY), (2, FIRST)))).standing) == {1, 2, 3}
    assert first.answer(AskRegistry(3, 60)).standing == ()


def test_who_was_restarted_gets_back_what_it_remembers_and_nothing_else(etcd: Etcd) -> None:
    pool = Pool(0x0A010000, 16, 32)
    RegistryClient(etcd, pool, FIRST).answer(AskRegistry(1, 60, ((1, NOBODY), (2, NOBODY))))
    answer = RegistryClient(etcd, pool, FIRST).answer(AskRegistry(1, 60, ((1, FIRST), (2, NOBODY))))
    assert answer.standing == (1,)
    assert [index for index, _, _ in answer.refused] == [2]


def test_entries_stand_for_longer_when_leases_become_longer(etcd: Etcd) -> None:
    client = RegistryClient(etcd, Pool(0x0A020000, 16, 32), FIRST)
    assert client.answer(AskRegistry(1, 60, ((1, NOBODY),))).ttl_s == 60
    longer = client.answer(AskRegistry(2, 600))
    assert (longer.ttl_s, longer.standing) == (600, ())
    assert client.answer(AskRegistry(3, 600, ((1, FIRST),))).standing == (1,)


def test_a_change_that_was_delayed_changes_nothing(etcd: Etcd) -> None:
    assert etcd.swap(Entry("ddhcp/late"), "one")
    before = etcd.get("ddhcp/late")
    assert etcd.swap(before, "two")
    assert not etcd.swap(before, None)
    assert not etcd.swap(Entry("ddhcp/late"), "three")
    assert etcd.get("ddhcp/late").value == "two"


class Forgetful(BaseHTTPRequestHandler):
    """A member without keys, which closes each connection after two requests and says nothing of that."""

    protocol_version = "HTTP/1.1"
    connections: ClassVar[list[int]] = []

    def setup(self) -> None:
        super().setup()
        self.connections.append(0)

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        answer = b'{"header": {"revision": "1"}}'
        self.send_response(HTTPStatus.OK)
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)
        self.connections[-1] += 1
        self.close_connection = self.connections[-1] == 2

    def log_message(self, format: str, *arguments: object) -> None:
        """Say nothing."""


def test_a_connection_is_kept_and_made_anew_when_it_was_closed_while_idle() -> None:
    with ThreadingHTTPServer(("127.0.0.1", 0), Forgetful) as server:
        threading.Thread(target=server.serve_forever).start()
        etcd = Etcd((f"http://127.0.0.1:{server.server_port}",))
        assert [etcd.get("ddhcp").revision for _ in range(4)] == [0] * 4
        assert Forgetful.connections == [2, 2]
        server.shutdown()


def test_only_the_settings_say_whom_to_ask_and_whom_to_trust(
    member: tuple[str, ssl.SSLContext], monkeypatch: pytest.MonkeyPatch
) -> None:
    url, context = member
    monkeypatch.setenv("https_proxy", f"http://127.0.0.1:{free_port()}")
    assert Etcd((url,), context, USER).get("ddhcp").revision == 0
    assert context.cert_store_stats()["x509"] == 1


def test_nodes_with_blocks_of_another_size_are_kept_out(etcd: Etcd) -> None:
    RegistryClient(etcd, Pool(0x0A030000, 16, 32), FIRST).answer(AskRegistry(1, 60))
    with pytest.raises(EtcdError, match=r"10\.1\.0\.1 has blocks of 32 addresses, this node of 64"):
        RegistryClient(etcd, Pool(0x0A030000, 16, 64), SECOND).answer(AskRegistry(1, 60))


def test_what_etcd_refuses_is_told_in_one_line(member: tuple[str, ssl.SSLContext]) -> None:
    url, context = member
    for endpoint, trusted, user, why in (
        (url, context, ("root", "wrong"), "authentication failed"),
        (url, context, None, "user name is empty"),
        (url, ssl.create_default_context(), USER, "CERTIFICATE_VERIFY_FAILED"),
        (url.replace("127.0.0.1", "localhost"), context, USER, "doesn't match"),
        (f"http://127.0.0.1:{free_port()}", None, None, "Connection refused"),
    ):
        with pytest.raises(EtcdError, match=why) as error:
            Etcd((endpoint,), trusted, user).get("ddhcp")
        assert "\n" not in str(error.value)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('[registry]\nendpoints = ["http://10.1.0.1:2379"]', "needs a key that all servers share"),
        (
            '[swarm]\nkey-file = "/k"\nkey-mode = "mixed"\n[registry]\nendpoints = ["http://10.1.0.1:2379"]',
            "needs a key",
        ),
        ('[registry]\naddress = "10.1.0.1"', "does nothing without a registry"),
        ('[registry]\nendpoints = ["10.1.0.1:2379"]', "no endpoint of etcd"),
        ('[registry]\naddress = "fe80::1%eth0"', "not an address of one machine"),
    ],
)
def test_settings_that_cannot_work_are_refused(text: str, why: str) -> None:
    with pytest.raises(StartError, match=why):
        combine(parse(text.encode(), "sites.toml"), Settings())
