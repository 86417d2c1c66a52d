"""The HTTP server over real sockets, with valid and invalid requests."""

import base64
import contextlib
import gc
import http.client
import json
import logging
import os
import queue
import random
import select
import socket
import ssl
import threading
import time
from asyncio.sslproto import SSLProtocol
from collections.abc import Callable, Iterator
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any

import pytest
from prometheus_client.parser import text_string_to_metric_families

from ddhcp.console.errors import StartError
from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.daemon.health.entries import entries
from ddhcp.daemon.health.findings import FINDINGS
from ddhcp.daemon.health.occurrences import finding
from ddhcp.daemon.http import acceptor, service, uvicorn_runner
from ddhcp.daemon.http.access import Access
from ddhcp.daemon.http.connection import HEADER_TIMEOUT_S, Connection
from ddhcp.daemon.http.connection_limits import MAX_CONNECTIONS
from ddhcp.daemon.http.event_stream import MAX_STREAMS
from ddhcp.daemon.http.listeners import BACKLOG
from ddhcp.daemon.http.metric_catalogue import METRICS
from ddhcp.daemon.http.metrics import counter_values
from ddhcp.daemon.http.middleware import MAX_BODY, PUBLIC, host_is_known
from ddhcp.daemon.http.queries import Queries
from ddhcp.daemon.http.service import HttpServer
from ddhcp.daemon.http.tls import server_context
from ddhcp.daemon.http.tokens import read_tokens
from ddhcp.daemon.http.watched_files import Watched
from ddhcp.daemon.process import memory
from ddhcp.primitives.histogram import COMMIT_BOUNDS_S, HANDLING_BOUNDS_S, Histogram
from ddhcp.settings.listen_address import parse_listen
from ddhcp.swarm import SwarmCodec
from ddhcp.testbed.waiting import wait_until
from support.bridged import BridgedNode
from support.certificates import make_certificate

POOL = Pool(0x0A000000, 20, 32)
TOKEN = "a-token-that-nobody-guesses"
WRITERS = Watched(lambda: {TOKEN: "admin"})
PEER = b"\xfe\x80" + bytes(13) + b"\x99"
TIMEOUT_S = 20


class Daemon(BridgedNode):
    """A node without clients, with latency histograms."""

    def __init__(self) -> None:
        node = Node(NodeConfig(POOL, learning_phase=False, serves_clients=False), random.Random(1))
        node.handle(e.Start(), 0.0)
        node.handle(e.ServerLinkUp(b"\x02\0\0\0\0\1", b"\xfe\x80" + bytes(13) + b"\1"), 0.0)
        self.histograms = {"handling": Histogram(HANDLING_BOUNDS_S), "commit": Histogram(COMMIT_BOUNDS_S)}
        super().__init__(node, 1.0)


@pytest.fixture
def daemon() -> Iterator[Daemon]:
    daemon = Daemon()
    yield daemon
    daemon.close()


Serve = Callable[..., HttpServer]
WITH_TOKEN = Access(WRITERS)


@pytest.fixture
def serve(daemon: Daemon) -> Iterator[Serve]:
    servers: list[HttpServer] = []

    def serve(listen: str = "127.0.0.1:0", names: tuple[str, ...] = (), access: Access = WITH_TOKEN) -> HttpServer:
        server = HttpServer(
            parse_listen(listen), daemon.request_queue, daemon.log, daemon.histograms, names=names, access=access
        )
        servers.append(server)
        server.start()
        return server

    yield serve
    for server in servers:
        server.close()


@pytest.fixture
def server(serve: Serve) -> HttpServer:
    return serve(names=("mesh.example",))


def ask(
    server: HttpServer, path: str, method: str = "GET", body: bytes | None = None, **headers: str
) -> tuple[int, Any, dict[str, str]]:
    """Send a request, and return the status, the body (parsed if it is JSON) and the headers."""
    connection = http.client.HTTPConnection(*server.address[:2], timeout=TIMEOUT_S)
    with contextlib.closing(connection):
        connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        response = connection.getresponse()
        data = response.read()
        found = {name.lower(): value for name, value in response.getheaders()}
    is_json = found.get("content-type", "").startswith("application/json")
    return response.status, json.loads(data) if is_json else data.decode(), found


def act(server: HttpServer, path: str, method: str, body: bytes | None = None) -> tuple[int, Any, dict[str, str]]:
    return ask(server, path, method, body, Authorization=f"Bearer {TOKEN}")


# --- queries ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["status", "blocks", "leases", "peers", "events", "options", "map", "history"])
def test_read_endpoints_respond(server: HttpServer, name: str) -> None:
    status, answer, headers = ask(server, f"/api/v1/{name}")
    assert (status, answer["api"]) == (200, 1)
    assert headers["cache-control"] == "no-store"


def test_explanations(server: HttpServer) -> None:
    assert ask(server, "/api/v1/explain/10.0.0.5")[1]["in_pool"] is True
    assert ask(server, "/api/v1/explain/02:00:00:00:00:01")[1]["lease"] is None
    status, answer, _ = ask(server, "/api/v1/explain/nothing")
    assert (status, answer["error"]["kind"]) == (400, "bad-request")


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("/api/v1/leases?limit=0", 400),
        ("/api/v1/leases?limit=1&limit=2", 400),
        ("/api/v1/leases?unknown=1", 400),
        ("/api/v1/leases?state=odd", 400),
        ("/api/v1/leases?after=x", 400),
        ("/api/v1/clients?subnet=hall", 400),
        ("/api/v1/clients?descending=yes", 400),
        ("/api/v1/map?first=128", 400),
        ("/api/v1/blocks?after=999999999", 400),
        ("/api/v1/nothing", 404),
        ("/static/../app.py", 404),
        ("/%2e%2e/app.py", 404),
    ],
)
def test_bad_requests_are_refused_with_a_reason(server: HttpServer, path: str, status: int) -> None:
    found, answer, _ = ask(server, path)
    assert found == status
    assert answer["error"]["text"]


@pytest.mark.slow
def test_readiness_fails_while_the_store_fails(server: HttpServer, daemon: Daemon) -> None:
    assert ask(server, "/healthz")[0] == 200
    assert ask(server, "/readyz")[:2] == (200, {"ready": True, "state": "ok", "problems": []})
    daemon.store_error = "disk full"
    deadline = time.monotonic() + TIMEOUT_S
    while (found := ask(server, "/readyz"))[0] == 200 and time.monotonic() < deadline:
        pass  # a status may be kept for a moment
    assert (found[0], found[1]["state"], found[1]["problems"][0]["name"]) == (503, "failing", "store-failing")


def test_no_finding_names_a_device_on_a_route_without_a_token(server: HttpServer, monkeypatch) -> None:
    device = "02:00:5e:10:00:11"
    found = [finding(name, device, device, subjects=[device]) for name in FINDINGS]
    read_status = Queries.status

    async def status(queries: Queries) -> Any:
        problems = [each.as_json() for each in found]
        return await read_status(queries) | {"problems": problems, "attention": entries(found)}

    monkeypatch.setattr(Queries, "status", status)
    answers = {path: ask(server, path)[1] for path in PUBLIC}
    assert device not in str(answers)
    assert {each["name"] for kind in ("problems", "warnings") for each in answers["/readyz"][kind]} == set(FINDINGS)


def test_the_block_map_covers_the_pool_or_a_window(server: HttpServer, daemon: Daemon) -> None:
    codec = SwarmCodec(b"\x09" * 8, POOL.prefix, POOL.prefix_len, POOL.block_size)
    daemon.feed_event(e.SwarmReceived(codec.update_claim([(i, 600) for i in range(0, 128, 2)]), PEER, True))
    answer = ask(server, "/api/v1/map?cells=32")[1]
    assert answer["next"] is None
    assert sum(n for _, owners in answer["cells"] for _, _, n in owners) == 64
    window = ask(server, "/api/v1/map?first=8&count=8&cells=8")[1]
    assert (window["first"], window["end"], window["cell_size"], len(window["cells"])) == (8, 16, 1, 4)


# -- changes -------------------------------------------------------------------------------------------------

CHANGES = [
    ("/api/v1/options/6", "PUT"),
    ("/api/v1/options/6", "DELETE"),
    ("/api/v1/leases/10.0.0.5", "DELETE"),
    ("/api/v1/denied/02:00:00:00:00:01", "PUT"),
    ("/api/v1/subnets/10.0.0.0/20", "PATCH"),
    ("/api/v1/config", "PUT"),
    ("/api/v1/drain", "POST"),
    ("/api/v1/reload", "POST"),
]


@pytest.mark.parametrize(("path", "method"), CHANGES)
def test_nothing_changes_without_the_token(server: HttpServer, daemon: Daemon, path: str, method: str) -> None:
    for headers in ({}, {"Authorization": "Bearer wrong"}, {"Authorization": TOKEN}, {"Authorization": "Bearer é"}):
        status, answer, found = ask(server, path, method, b'{"value": "00"}', **headers)
        assert (status, answer["error"]["kind"]) == (401, "unauthorized")
        assert "Bearer" in found["www-authenticate"]
    assert not daemon.drained.is_set()
    assert 6 not in daemon.node.options()


@pytest.mark.parametrize(("path", "method"), CHANGES)
def test_nothing_changes_where_no_token_is_configured(serve: Serve, path: str, method: str) -> None:
    status, answer, _ = ask(serve(access=Access()), path, method, Authorization="Bearer ")
    assert (status, answer["error"]["kind"]) == (403, "read-only")


def test_changes_with_the_token(server: HttpServer, daemon: Daemon) -> None:
    assert act(server, "/api/v1/options/6", "PUT", b'{"value": "0a000035"}')[0] == 200
    assert daemon.node.options()[6] == b"\x0a\0\0\x35"
    assert act(server, "/api/v1/options/6", "DELETE")[0] == 200
    assert 6 not in daemon.node.options()
    assert act(server, "/api/v1/drain", "POST")[1]["draining"] is True
    assert daemon.drained.is_set()
    status, answer, _ = act(server, "/api/v1/reload", "POST")
    assert (status, answer["error"]) == (409, {"kind": "conflict", "text": "there is no configuration file"})
    assert act(server, "/api/v1/leases/10.0.0.5", "DELETE")[0] == 404


@pytest.mark.parametrize("body", [b"", b"[]", b"{", b'{"value": 5}', b'{"value": "0"}', b"[" * 5000, b"\xff"])
def test_bad_bodies(server: HttpServer, body: bytes) -> None:
    assert act(server, "/api/v1/options/6", "PUT", body)[0] == 400


@pytest.mark.parametrize(("query", "body"), [("?dry-run=true", b""), ("", b'{"dryrun": true}')])
def test_a_misspelled_dry_run_is_rejected(server: HttpServer, query: str, body: bytes) -> None:
    status, answer, _ = act(server, f"/api/v1/config/rollback{query}", "POST", body)
    assert (status, answer["error"]["text"].split()[0]) == (400, "unknown")


def test_reading_needs_get(server: HttpServer) -> None:
    assert act(server, "/api/v1/status", "POST")[0] == 405


# --- request guards -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("host", ["evil.example", "localhost.evil.example", "", "mesh.example.evil", "127.0.0.1.evil"])
def test_an_unknown_host_header_is_rejected(server: HttpServer, host: str) -> None:
    status, answer, _ = ask(server, "/api/v1/status", Host=host)
    assert (status, answer["error"]["kind"]) == (421, "unknown-host")


def test_a_browser_is_told_how_to_allow_its_name(server: HttpServer) -> None:
    status, page, headers = ask(server, "/", Host="<b>.example:8067", Accept="text/html,*/*")
    assert (status, headers["content-type"]) == (421, "text/html; charset=utf-8")
    assert 'http.names = ["&lt;b&gt;.example"]' in page
    assert "mesh.example" not in page


@pytest.mark.parametrize("host", ["localhost:8067", "127.0.0.1", "[::1]:8067", "MESH.example:80", "192.0.2.7:8067"])
def test_addresses_localhost_and_configured_host_names_are_accepted(server: HttpServer, host: str) -> None:
    assert ask(server, "/api/v1/status", Host=host)[0] == 200
    assert host_is_known(host, {"mesh.example"})


def test_a_response_has_the_date_of_its_request(server: HttpServer) -> None:
    before = int(time.time())
    date = ask(server, "/healthz")[2]["date"]
    assert before <= parsedate_to_datetime(date).timestamp() <= time.time()


def test_every_response_has_security_headers(server: HttpServer) -> None:
    for path in ("/", "/metrics", "/api/v1/status", "/nothing"):
        headers = ask(server, path)[2]
        assert "default-src 'none'" in headers["content-security-policy"]
        assert headers["x-content-type-options"] == "nosniff"
        assert "access-control-allow-origin" not in headers


def exchange(server: HttpServer, data: bytes) -> bytes:
    """Send raw bytes, and read until the server closes the connection."""
    with socket.create_connection(server.address[:2], timeout=TIMEOUT_S) as connection:
        connection.sendall(data)
        received = b""
        with contextlib.suppress(ConnectionResetError):
            while chunk := connection.recv(65536):
                received += chunk
        return received


def test_a_long_body_is_refused(server: HttpServer) -> None:
    head = f"PUT /api/v1/options/6 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {TOKEN}\r\n"
    assert b" 413 " in exchange(server, f"{head}Content-Length: {MAX_BODY + 1}\r\nConnection: close\r\n\r\n".encode())
    chunk = b"1000\r\n" + b"x" * 4096 + b"\r\n"
    assert b" 413 " in exchange(
        server, f"{head}Transfer-Encoding: chunked\r\nConnection: close\r\n\r\n".encode() + 6 * chunk
    )


@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\n" + b"X: y\r\n" * 5000,
        b"\x16\x03\x01\x02\x00",
        b"GET /" + b"a" * 20000,
        b"GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: -1\r\n\r\n",
    ],
    ids=["endless head", "TLS", "endless line", "negative length"],
)
def test_a_malformed_request_closes_the_connection(server: HttpServer, data: bytes) -> None:
    answer = exchange(server, data + b"\r\n\r\n")
    assert answer == b"" or b" 400 " in answer.split(b"\r\n")[0] or b" 413 " in answer.split(b"\r\n")[0]
    assert ask(server, "/healthz")[0] == 200


def test_an_incomplete_request_times_out(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ddhcp.daemon.http.connection.HEADER_TIMEOUT_S", 0.3)
    monkeypatch.setattr("ddhcp.daemon.http.connection.CHECK_EVERY_S", 0.1)
    server = serve()
    assert exchange(server, b"GET / HTTP/1.1\r\nHost: local") == b""
    assert exchange(server, b"") == b""


def test_the_header_timeout_counts_from_the_last_response(server: HttpServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """A reset of a connection in use can discard the response to a change that has been made."""
    now = time.monotonic()
    browser = http.client.HTTPConnection(*server.address, timeout=TIMEOUT_S)

    def let_pass(seconds: float) -> None:
        nonlocal now
        ask(server, "/healthz")  # the server has handled all that was sent before
        now += seconds
        ask(server, "/healthz")  # its timers have run

    with monkeypatch.context() as patch, contextlib.closing(browser):
        patch.setattr("asyncio.BaseEventLoop.time", lambda loop: now)
        for _ in range(4):
            let_pass(HEADER_TIMEOUT_S / 2)
            browser.request("GET", "/api/v1/status")
            assert json.load(browser.getresponse())["api"] == 1
        browser.sock.sendall(b"GET / HTTP/1.1\r\nHost: local")
        let_pass(HEADER_TIMEOUT_S + 1)
        with pytest.raises(ConnectionResetError):
            browser.sock.recv(1)


def test_a_body_does_not_wait_for_the_ack_of_its_headers(server: HttpServer, monkeypatch: pytest.MonkeyPatch) -> None:
    no_delay = []
    connection_made = Connection.connection_made

    def note(connection: Connection, transport: Any) -> None:
        connection_made(connection, transport)
        no_delay.append(transport.get_extra_info("socket").getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY))

    monkeypatch.setattr(Connection, "connection_made", note)
    ask(server, "/healthz")
    assert no_delay == [1]


@pytest.mark.slow
def test_a_client_that_stops_reading_times_out(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ddhcp.daemon.http.connection.SEND_TIMEOUT_S", 0.3)
    monkeypatch.setattr("ddhcp.daemon.http.connection.CHECK_EVERY_S", 0.1)
    server = serve()
    with socket.socket() as deaf:
        deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        deaf.connect(server.address)
        deaf.sendall(b"GET /api/v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n" * 1000)
        ended = select.poll()
        ended.register(deaf, select.POLLERR)
        assert ended.poll(TIMEOUT_S * 1000), "the connection is still there"
    assert ask(server, "/healthz")[0] == 200


@pytest.mark.slow
def test_idle_connections_neither_block_requests_nor_exhaust_descriptors(server: HttpServer, daemon: Daemon) -> None:
    before = len(os.listdir("/proc/self/fd"))
    with contextlib.ExitStack() as stack:
        for _ in range(4 * MAX_CONNECTIONS):
            stack.enter_context(socket.create_connection(server.address, timeout=TIMEOUT_S))
        assert ask(server, "/healthz")[0] == 200
        ours = len(os.listdir("/proc/self/fd")) - before - 4 * MAX_CONNECTIONS
        assert ours <= MAX_CONNECTIONS + BACKLOG
    assert [event.name for event in daemon.log.recent.after(0, 100)[0]] == ["http-serving"]


def test_the_unix_socket_is_private_and_removed_on_close(serve: Serve, tmp_path: Path) -> None:
    path = tmp_path / "sub" / "http.sock"
    server = serve(f"unix:{path}")
    assert path.stat().st_mode & 0o777 == 0o600
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(TIMEOUT_S)
        connection.connect(str(path))
        connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: whatever\r\nConnection: close\r\n\r\n")
        assert connection.recv(65536).startswith(b"HTTP/1.1 200")
    with pytest.raises(StartError, match="already"):
        serve(f"unix:{path}")
    server.close()
    assert not path.exists()


def test_a_listen_address_in_use_prevents_startup(serve: Serve, server: HttpServer) -> None:
    with pytest.raises(StartError, match="choose another"):
        serve(f"127.0.0.1:{server.address[1]}")


def test_a_server_that_is_closed_while_it_loads_ends_quietly(serve, monkeypatch) -> None:
    loading = queue.Queue()
    closed = threading.Event()
    make_app = uvicorn_runner.make_app

    def make_app_late(*arguments):
        loading.put(threading.current_thread())
        closed.wait(TIMEOUT_S)
        return make_app(*arguments)

    errors = []
    monkeypatch.setattr(uvicorn_runner, "make_app", make_app_late)
    monkeypatch.setattr(service, "STOP_TIMEOUT_S", 0)
    monkeypatch.setattr(HttpServer, "_report", errors.append)
    server = serve()
    thread = loading.get(timeout=TIMEOUT_S)
    server.close()
    closed.set()
    thread.join(TIMEOUT_S)
    assert (thread.is_alive(), errors) == (False, [])


def test_the_header_limit_applies_to_a_single_read(server: HttpServer) -> None:
    assert ask(server, "/api/v1/status", X_long="x" * 15000)[0] == 200
    assert ask(server, "/api/v1/status", X_long="x" * 20000)[0] == 431
    assert ask(server, "/api/v1/status", **{f"x{number}": "" for number in range(1500)})[0] == 200
    assert ask(server, "/api/v1/status", **{f"x{number}": "" for number in range(2500)})[0] == 431


def test_malformed_and_aborted_requests_are_not_logged(
    server: HttpServer, daemon: Daemon, capfd: pytest.CaptureFixture[str]
) -> None:
    address = server.address[:2]
    for data in (b"\x16\x03\x01\0\0hello\r\n\r\n", b"GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\n\r\n"):
        with socket.create_connection(address, timeout=TIMEOUT_S) as connection:
            connection.sendall(data)
            assert connection.recv(1000)
    with socket.create_connection(address, timeout=TIMEOUT_S) as connection:
        head = f"PUT /api/v1/options/6 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {TOKEN}\r\n"
        connection.sendall(f"{head}Content-Length: 100\r\nExpect: 100-continue\r\n\r\n".encode())
        assert b"100" in connection.recv(1000), "it is reading the body"
    while 'http_requests_total{status="400"} 2' not in ask(server, "/metrics")[1]:
        pass
    assert capfd.readouterr().err == ""
    assert [event.name for event in daemon.log.recent.after(0, 100)[0]] == ["http-serving"]


# --- read access --------------------------------------------------------------------------------------------


READER = "a-token-for-reading-alone"
READERS = Watched(lambda: {READER: "monitor"})


def basic(password: str) -> str:
    return "Basic " + base64.b64encode(f"me:{password}".encode()).decode()


@pytest.mark.parametrize(
    ("access", "authorization", "status"),
    [
        (Access(WRITERS, is_open=False), "", 401),
        (Access(WRITERS, is_open=False), "Bearer wrong", 401),
        (Access(WRITERS, is_open=False), "Basic ?", 401),
        (Access(WRITERS, is_open=False), "Basic é", 401),
        (Access(WRITERS, is_open=False), basic("wrong"), 401),
        (Access(WRITERS, is_open=False), f"Bearer {TOKEN}", 200),
        (Access(WRITERS, READERS, is_open=False), f"Bearer {READER}", 200),
        (Access(WRITERS, READERS, is_open=False), basic(READER), 200),
        (Access(None, READERS, is_open=False), basic(TOKEN), 401),
        (Access(is_open=False), "Bearer ", 403),
    ],
)
def test_reading_requires_a_valid_token_unless_open(
    serve: Serve, access: Access, authorization: str, status: int
) -> None:
    server = serve(access=access)
    for path in ("/metrics", "/api/v1/leases", "/api/v1/events", "/nothing"):
        found, _, headers = ask(server, path, Authorization=authorization)
        assert found == (404 if path == "/nothing" and status == 200 else status)
        assert ("Basic" in headers.get("www-authenticate", "")) is (status == 401), "a browser asks its user"
        headers = ask(server, path, Authorization=authorization, X_Requested_With="dashboard")[2]
        assert "Basic" not in headers.get("www-authenticate", ""), "the dashboard asks by itself"
    assert ask(server, "/")[0] == ask(server, "/healthz")[0] == ask(server, "/readyz")[0] == 200


@pytest.mark.parametrize("authorization", [basic(TOKEN), f"Bearer {READER}", basic(READER)])
def test_basic_credentials_and_the_read_token_permit_no_changes(
    serve: Serve, daemon: Daemon, authorization: str
) -> None:
    server = serve(access=Access(WRITERS, READERS, is_open=False))
    assert ask(server, "/api/v1/drain", "POST", Authorization=authorization)[0] == 401
    assert not daemon.drained.is_set()


# -- the stream of events ------------------------------------------------------------------------------------


class Stream:
    """A client of the server-sent event stream."""

    def __init__(self, server: HttpServer, last: str | None = None) -> None:
        self.connection = http.client.HTTPConnection(*server.address[:2], timeout=TIMEOUT_S)
        self.connection.request("GET", "/api/v1/events/stream", headers={"Last-Event-ID": last} if last else {})
        self.response = self.connection.getresponse()
        assert self.response.status == 200
        assert self.response.getheader("content-type", "").startswith("text/event-stream")

    def next(self) -> tuple[str, dict[str, Any]]:
        """Return the ID and the data of the next event."""
        found: dict[str, str] = {}
        while True:
            line = self.response.readline().decode().rstrip("\n")
            if not line and "data" in found:
                return found.get("id", ""), json.loads(found["data"])
            name, colon, value = line.partition(": ")
            if colon and name:
                found[name] = value

    def close(self) -> None:
        self.response.close()
        self.connection.close()


def test_the_event_stream_is_live_and_resumes_after_a_reconnect(server: HttpServer, daemon: Daemon) -> None:
    with contextlib.closing(Stream(server)) as stream:
        stream.response.readline()  # wait until the stream is open
        daemon.log.write(logging.INFO, "first", {"name": "<img src=x onerror=alert(1)>"})
        number, event = stream.next()
        assert (event["event"], event["fields"]) == ("first", {"name": "<img src=x onerror=alert(1)>"})
    daemon.log.write(logging.INFO, "second")
    with contextlib.closing(Stream(server, last=number)) as stream:
        assert stream.next()[1]["event"] == "second"
    with contextlib.closing(Stream(server, last="0badcafe-77")) as stream:  # of an earlier start
        assert stream.next()[1]["seq"] == 1


def test_the_stream_limit_holds_for_simultaneous_requests(server: HttpServer) -> None:
    with contextlib.ExitStack() as stack:
        asking = []
        for _ in range(3 * MAX_STREAMS):
            connection = stack.enter_context(socket.create_connection(server.address, timeout=TIMEOUT_S))
            connection.sendall(b"GET /api/v1/events/stream HTTP/1.1\r\nHost: localhost\r\n\r\n")
            asking.append(connection)
        statuses = [connection.recv(12) for connection in asking]
    assert statuses.count(b"HTTP/1.1 200") == MAX_STREAMS
    assert statuses.count(b"HTTP/1.1 503") == 2 * MAX_STREAMS
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with contextlib.suppress(AssertionError), contextlib.closing(Stream(server)):
            return  # those that ended made room
    raise AssertionError("no stream can be had any more")


def test_streams_are_limited_and_closed_at_shutdown(server: HttpServer) -> None:
    with contextlib.ExitStack() as stack:
        streams = [stack.enter_context(contextlib.closing(Stream(server))) for _ in range(16)]
        for stream in streams:
            stream.response.readline()
        assert ask(server, "/api/v1/events/stream")[0] == 503
        server.close()
        assert all(b": connected" in stream.response.read() for stream in streams)


# -- metrics -------------------------------------------------------------------------------------------------


def test_metrics_are_in_the_prometheus_text_format(server: HttpServer, daemon: Daemon) -> None:
    daemon.histograms["handling"].observe(0.0003)
    daemon.histograms["handling"].observe(9.0)
    _, text, headers = ask(server, "/metrics")
    assert headers["content-type"].startswith("text/plain")
    families = {family.name: family for family in text_string_to_metric_families(text)}
    assert all(name == "ddhcp" or name.startswith("ddhcp_") for name in families)
    blocks = {sample.labels["state"]: sample.value for sample in families["ddhcp_pool_blocks"].samples}
    assert blocks["free"] == 128
    buckets = {s.labels["le"]: s.value for s in families["ddhcp_dhcp_handling_seconds"].samples if "le" in s.labels}
    assert (buckets["0.00025"], buckets["0.0005"], buckets["+Inf"]) == (0, 1, 2)
    problems = {sample.labels["name"]: sample.value for sample in families["ddhcp_problem"].samples}
    assert set(problems.values()) == {0}


def test_every_counter_maps_to_a_metric() -> None:
    names = [
        "mcast.recv_pkg", "direct.send_byte", "mcast.send_updateclaim", "direct.recv_renewlease", "dhcp.recv_pkg",
        "dhcp.send_byte", "dhcp.recv_discover", "dhcp.no_address", "dhcp.drop.relayed", "swarm.drop.own",
        "swarm.recv_hello",
        "swarm.blocks_lost", "daemon.send_errors", "dhcp6.recv_solicit", "dhcp6.drop.unicast",
    ]  # fmt: skip
    tables = counter_values(dict.fromkeys(names, 1))
    assert tables.keys() <= METRICS.keys()
    assert sum(sum(values.values()) for values in tables.values()) == len(names)


# --- changes of tokens and certificates -----------------------------------------------------------------


def test_tokens_are_added_and_revoked_without_a_restart(serve: Serve, daemon: Daemon, tmp_path: Path) -> None:
    path = tmp_path / "token"
    path.touch(0o600)
    path.write_text(f"ann {TOKEN}\n")
    server = serve(access=Access(Watched(lambda: read_tokens(str(path)), [str(path)])))

    def names() -> list[str | None]:
        return [ask(server, "/api/v1/token", Authorization=f"Bearer {each}")[1]["name"] for each in (TOKEN, READER)]

    assert names() == ["ann", None]
    path.write_text(f"ann {TOKEN}\nbob {READER}\n")
    assert names() == ["ann", "bob"]
    path.write_text("bob")
    assert names() == ["ann", "bob"]
    assert "http-file-ignored" in [event["event"] for event in events_after_a_request(server)]
    path.write_text(f"bob {READER}\n")
    assert names() == [None, "bob"]
    assert act(server, "/api/v1/drain", "POST")[0] == 401


def test_revoking_a_token_ends_its_event_stream(serve: Serve, daemon: Daemon) -> None:
    tokens = {TOKEN: "ann"}
    server = serve(access=Access(Watched(lambda: tokens), is_open=False))
    with contextlib.closing(http.client.HTTPConnection(*server.address, timeout=TIMEOUT_S)) as connection:
        connection.request("GET", "/api/v1/events/stream", headers={"Authorization": f"Bearer {TOKEN}"})
        stream = connection.getresponse()
        assert stream.readline().startswith(b"retry")
        tokens.clear()
        daemon.log.write(logging.WARNING, "http-closed", {"advice": "secret"})
        assert b"secret" not in stream.read()


def events_after_a_request(server: HttpServer) -> Any:
    ask(server, "/api/v1/peers")  # the main loop writes pending log events first
    return ask(server, "/api/v1/events")[1]["events"]


@pytest.mark.slow
def test_https_survives_bad_clients_and_a_renewal_of_its_certificate(serve: Serve, tmp_path: Path) -> None:
    files = make_certificate(tmp_path)
    server = serve(access=Access(WRITERS, tls=Watched(lambda: server_context(*files), files)))

    def get(path: str) -> Any:
        trust = ssl.create_default_context(cafile=files[0])
        with contextlib.closing(http.client.HTTPSConnection(*server.address, timeout=TIMEOUT_S, context=trust)) as tls:
            tls.request("GET", path)
            return json.load(tls.getresponse())

    assert b"200" not in exchange(server, b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
    with contextlib.ExitStack() as stack:
        for _ in range(2 * MAX_CONNECTIONS):  # handshakes that never start
            stack.enter_context(socket.create_connection(server.address, timeout=TIMEOUT_S))
        assert get("/healthz") == {"status": "ok"}
    make_certificate(tmp_path)
    assert get("/healthz") == {"status": "ok"}
    assert [event["event"] for event in get("/api/v1/events")["events"]] == ["http-serving"]


@pytest.mark.slow
def test_failed_tls_connections_do_not_pile_up(serve: Serve, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    files = make_certificate(tmp_path)
    server = serve(access=Access(WRITERS, tls=Watched(lambda: server_context(*files), files)))
    wary = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    garbage = memory.Garbage()
    monkeypatch.setattr(acceptor, "GARBAGE", garbage)
    gc.collect()
    memory._trim()  # buffers that fill the gaps of earlier tests would not count as growth
    garbage.watch()
    gc.disable()  # an idle daemon hardly ever reaches its collector's thresholds
    try:
        for _ in range(300):
            socket.create_connection(server.address, timeout=TIMEOUT_S).close()
            exchange(server, b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n")
            with pytest.raises(ssl.SSLCertVerificationError):
                wary.wrap_socket(socket.create_connection(server.address, TIMEOUT_S), server_hostname="test")
        left = sum(type(each) is SSLProtocol for each in gc.get_objects())
    finally:
        gc.enable()
    assert left * (SSLProtocol.max_size + 50_000) < 50e6  # asyncio's buffer, and OpenSSL's state


def test_no_timer_keeps_a_connection_that_was_reset(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    timers: queue.Queue[object] = queue.Queue()
    connection_lost = Connection.connection_lost

    def note_timer(connection: Connection, error: Exception | None) -> None:
        connection_lost(connection, error)
        timers.put(connection.timeout_keep_alive_task)

    monkeypatch.setattr(Connection, "connection_lost", note_timer)
    with socket.create_connection(serve().address, timeout=TIMEOUT_S) as hasty:
        hasty.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        wait_until(
            lambda: b"}" in hasty.recv(4096, socket.MSG_PEEK), TIMEOUT_S, "the answer"
        )  # unread, so close resets
    assert timers.get(timeout=TIMEOUT_S) is None
