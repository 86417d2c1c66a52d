"""HTTP listeners on a router with a client network and a management network."""

import contextlib
import http.client
import json
import socket
import ssl
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from ddhcp.daemon.http.connection_limits import MAX_CONNECTIONS, MAX_PER_HOST
from ddhcp.testbed import kernel, layout
from ddhcp.testbed.network import NETNS_DIRECTORY
from ddhcp.testbed.waiting import wait_until
from support.certificates import make_certificate
from support.testbed.mesh import Mesh

pytestmark = pytest.mark.netns

PATIENCE_S = 15.0
MANAGEMENT = "10.99.0.1"
WAIT_LONG = "import ddhcp.daemon.http.connection as connection; connection.HEADER_TIMEOUT_S = 60.0"
REBIND_OFTEN = "import ddhcp.daemon.http.acceptor as acceptor; acceptor.REBIND_INTERVAL_S = 0.1"


def ip(command: str) -> None:
    subprocess.run(["ip", *command.split()], check=True, capture_output=True, text=True)


def status(path: str = "/api/v1/leases") -> int | None:
    """Return the HTTP status of a request without a token, or None if the connection fails."""
    connection = http.client.HTTPConnection(MANAGEMENT, 8067, timeout=PATIENCE_S)
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    except ConnectionError:
        return None
    finally:
        connection.close()


def add_management_link(namespace: str, *, with_address: bool = True) -> None:
    ip(f"link add mgmt0 type veth peer name mgmt1 netns {namespace}")
    ip("addr add 10.99.0.2/24 dev mgmt0")
    ip("link set mgmt0 up")
    if with_address:
        ip(f"-n {namespace} addr add {MANAGEMENT}/24 dev mgmt1")
    ip(f"-n {namespace} link set mgmt1 up")


@pytest.mark.repetition
def test_one_host_cannot_exhaust_the_connection_slots(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(1)
    add_management_link(layout.node_namespace(0))
    ip("addr add 10.99.0.3/24 dev mgmt0")
    node = mesh.start(0, "-L", "--http", f"{MANAGEMENT}:8067", setup=WAIT_LONG)
    wait_until(lambda: " http-serving" in node.read_log(), PATIENCE_S, "HTTP")
    with contextlib.ExitStack() as stack:

        def connect(source: str) -> socket.socket:
            place = (MANAGEMENT, 8067)
            return stack.enter_context(socket.create_connection(place, PATIENCE_S, source_address=(source, 0)))

        waiting = [connect("10.99.0.2") for _ in range(MAX_CONNECTIONS - MAX_PER_HOST)]
        for _ in range(3 * MAX_CONNECTIONS):
            connect("10.99.0.3")
        for connection in waiting:
            connection.sendall(b"GET /healthz HTTP/1.1\r\nHost: 10.99.0.1\r\n\r\n")
            assert connection.recv(4096).startswith(b"HTTP/1.1 200")


def test_a_listen_address_is_reachable_only_through_its_own_interface(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(1)
    namespace, client_side = layout.node_namespace(0), layout.realm_bridge(0)
    add_management_link(namespace)
    node = mesh.start(0, "-L", "-t", "2", "--http", f"{MANAGEMENT}:8067", setup=REBIND_OFTEN)
    wait_until(lambda: " http-serving" in node.read_log(), PATIENCE_S, "HTTP")
    assert status() == 403, "reading needs a token"
    assert status("/healthz") == 200
    with kernel.entered(NETNS_DIRECTORY / namespace):
        assert status() == 403, "the machine reaches itself"

    ip(f"addr add 10.0.0.200/20 dev {client_side}")
    ip(f"route add {MANAGEMENT}/32 via 10.0.0.1 dev {client_side}")
    assert status() is None, "unreachable from the client network"
    ip(f"route del {MANAGEMENT}/32")

    ip("link del mgmt0")
    add_management_link(namespace)  # another interface of that name
    wait_until(lambda: status() == 403, PATIENCE_S, "HTTP on the new interface")


@pytest.mark.repetition
def test_http_on_an_interface_follows_its_address_and_stays_off_others(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(1)
    namespace = layout.node_namespace(0)
    add_management_link(namespace, with_address=False)
    node = mesh.start(0, "-L", "--http", "0.0.0.0%mgmt1:8067")
    wait_until(lambda: " http-serving" in node.read_log(), PATIENCE_S, "HTTP")
    ip(f"-n {namespace} addr add {MANAGEMENT}/24 dev mgmt1")
    assert status() == 403
    ip(f"link add other0 type veth peer name other1 netns {namespace}")
    ip(f"-n {namespace} addr add 10.98.0.1/24 dev other1")
    ip(f"-n {namespace} link set other1 up")
    ip("addr add 10.98.0.2/24 dev other0")
    ip("link set other0 up")
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("10.98.0.1", 8067), PATIENCE_S)


@pytest.mark.repetition
def test_http_returns_when_a_recreated_interface_gets_its_address_late(make_mesh: Callable[[int], Mesh]) -> None:
    mesh = make_mesh(1)
    namespace = layout.node_namespace(0)
    add_management_link(namespace)
    node = mesh.start(0, "-L", "--http", f"{MANAGEMENT}:8067", setup=REBIND_OFTEN)
    wait_until(lambda: " http-serving" in node.read_log(), PATIENCE_S, "HTTP")

    def listeners() -> int:
        return Path(f"/proc/{node.process.pid}/net/tcp").read_text().count(f":{8067:04X} 00000000:0000 0A")

    assert listeners() == 2, "on the management interface and on loopback"
    ip("link del mgmt0")
    add_management_link(namespace, with_address=False)
    wait_until(lambda: listeners() == 1, PATIENCE_S, "a failed attempt to rebind")
    ip(f"-n {namespace} addr add {MANAGEMENT}/24 dev mgmt1")
    wait_until(lambda: status("/healthz") == 200, PATIENCE_S, "HTTP on the new interface")
    assert "http-error" not in node.read_log()


@pytest.mark.slow
def test_a_change_over_https_is_recorded_with_the_tokens_name(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> None:
    mesh, (cert, key) = make_mesh(1), make_certificate(tmp_path)
    add_management_link(layout.node_namespace(0))
    for name, text in (("tokens", f"ann {'a' * 16}\nbob {'b' * 16}\n"), ("keys", "5a" * 32)):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_text(text)
    node = mesh.start(
        0, "-L", f"--key-file={tmp_path}/keys", f"--http={MANAGEMENT}:8067", f"--http-token-file={tmp_path}/tokens",
        f"--http-cert-file={cert}", f"--http-key-file={key}",
    )  # fmt: skip
    wait_until(lambda: " started" in node.read_log(), PATIENCE_S, "the daemon")
    trust = ssl.create_default_context(cafile=cert)
    trust.check_hostname = False
    with contextlib.closing(http.client.HTTPSConnection(MANAGEMENT, 8067, timeout=PATIENCE_S, context=trust)) as tls:
        for token, last in (("a", "01"), ("b", "02")):  # on one connection
            tls.request(
                "PUT", f"/api/v1/denied/02:00:00:00:00:{last}", headers={"Authorization": f"Bearer {token * 16}"}
            )
            assert json.load(tls.getresponse())["counts"]["added"] == 1
        tls.request("GET", "/api/v1/config/log", headers={"Authorization": f"Bearer {'a' * 16}"})
        assert [entry["by"] for entry in json.load(tls.getresponse())["log"]] == ["token bob", "token ann"]
