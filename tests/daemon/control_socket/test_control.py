"""The control socket: permissions, and slow, idle and disconnecting clients."""

import os
import pwd
import selectors
import socket
import stat
from collections.abc import Iterator
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.control_protocol.protocol import MAX_REQUEST, Command, Request
from ddhcp.daemon.control_socket.server import MAX_CONNECTION_S, MAX_CONNECTIONS, MAX_UPLOAD_S, ControlSocket
from ddhcp.daemon.runtime.deferred import Deferred

LONG = "x" * (4 << 20)  # more than a socket buffers
TIMEOUT_S = 10
DEFERRED: Deferred[str] = Deferred()


def answer(request: Request) -> str | Deferred[str]:
    if request.command is Command.SHOW_BLOCKS:
        return LONG
    if request.command is Command.STATISTICS:
        raise ValueError("not\ntoday")
    if request.command is Command.JSON:
        return DEFERRED
    return f"{request.command.name} {request.code}\n"


class ControlServer:
    """A control socket with a manually stepped event loop."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.selector = selectors.DefaultSelector()
        self.control = ControlSocket(path, self.selector, answer)

    def connect(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connection.settimeout(TIMEOUT_S)
        connection.connect(str(self.path))
        return connection

    def turn(self, now: float = 0.0) -> None:
        """Run all ready callbacks without blocking."""
        while ready := self.selector.select(0):
            for key, _ in ready:
                key.data(now)

    def receive(self, connection: socket.socket) -> bytes:
        """Read from a client connection until the daemon closes it."""
        connection.setblocking(False)
        received = bytearray()
        while True:
            self.turn()
            try:
                data = connection.recv(1 << 16)
            except BlockingIOError:
                raise AssertionError("the daemon neither answers nor closes") from None
            if not data:
                return bytes(received)
            received += data


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ControlServer]:
    control_server = ControlServer(tmp_path / "run" / "ddhcp.sock")
    yield control_server
    control_server.control.close()


def test_a_whole_classic_request_is_answered_at_once(server: ControlServer) -> None:
    with server.connect() as connection:
        for byte in b"\x04\x06":
            server.turn()
            connection.send(bytes([byte]))
        assert server.receive(connection) == b"REMOVE_OPTION 6\n"


def test_an_answer_longer_than_the_socket_buffers_arrives_whole(server: ControlServer) -> None:
    with server.connect() as connection:
        connection.send(b"\x01")
        server.turn()
        assert server.receive(connection) == LONG.encode()


@pytest.mark.parametrize(("found", "text"), [("here\n", b"here\n"), (ValueError("not today"), b"error: not today\n")])
def test_a_deferred_response_does_not_block_other_clients(
    server: ControlServer, found: str | ValueError, text: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(globals(), "DEFERRED", Deferred())
    with server.connect() as patient, server.connect() as gone, server.connect() as other:
        for connection in (patient, gone):
            connection.send(Request(Command.JSON, arguments={"command": "reload"}).encode())
            connection.shutdown(socket.SHUT_WR)
        other.send(b"\x02")
        assert server.receive(other) == b"SHOW_OPTIONS 0\n"
        server.control.close_overdue(MAX_CONNECTION_S)
        gone.close()
        DEFERRED.settle(found)
        assert server.receive(patient) == text


@pytest.mark.parametrize("request_bytes", [b"\xff", b"\x06", b"\x03\x00\x01\x01", b"\x40" * (MAX_REQUEST + 1)], ids=len)
def test_a_rejected_request_gets_an_error_response(server: ControlServer, request_bytes: bytes) -> None:
    with server.connect() as connection:
        for start in range(0, len(request_bytes), 1 << 16):
            server.turn()
            connection.send(request_bytes[start : start + (1 << 16)])
        text = server.receive(connection)
    assert text.startswith(b"error: ")


def test_a_client_disconnect_does_not_affect_others(server: ControlServer) -> None:
    server.connect().close()
    with server.connect() as connection:
        connection.send(b"\x01")
    server.turn()
    with server.connect() as connection:
        connection.send(b"\x02")
        assert server.receive(connection) == b"SHOW_OPTIONS 0\n"


def test_idle_connections_are_evicted_and_time_out(server: ControlServer) -> None:
    """I32: connections are bounded in number and time."""
    silent = [server.connect() for _ in range(MAX_CONNECTIONS + 1)]
    server.turn(now=100.0)
    server.turn(now=100.0)
    assert silent[0].recv(1) == b"", "it made room"
    assert server.control.deadline() == 100.0 + MAX_CONNECTION_S
    server.control.close_overdue(100.0 + MAX_CONNECTION_S)
    assert [connection.recv(1) for connection in silent] == [b""] * len(silent)
    for connection in silent:
        connection.close()


def test_a_large_request_has_longer_to_arrive_but_not_forever(server: ControlServer) -> None:
    with server.connect() as connection:
        server.turn(now=0.0)
        for now in (1.0, 2 * MAX_CONNECTION_S):
            connection.send(b"@" * (1 << 15))
            server.turn(now=now)
            server.control.close_overdue(now)
        assert server.control.deadline() == MAX_UPLOAD_S


def test_the_socket_is_private_and_removed_on_close(tmp_path: Path) -> None:
    server = ControlServer(tmp_path / "run" / "ddhcp.sock")
    assert stat.S_IMODE(server.path.stat().st_mode) == 0o600
    assert stat.S_IMODE(server.path.parent.stat().st_mode) == 0o700
    server.control.close()
    assert not server.path.exists()


def test_a_live_socket_is_refused_and_a_stale_one_replaced(server: ControlServer, tmp_path: Path) -> None:
    with pytest.raises(StartError, match="another ddhcp"):
        ControlServer(server.path)
    stale = tmp_path / "stale.sock"
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as left:
        left.bind(str(stale))
    again = ControlServer(stale)
    with again.connect() as connection:
        connection.send(b"\x02")
        assert again.receive(connection) == b"SHOW_OPTIONS 0\n"
    again.control.close()


def test_a_regular_file_at_the_socket_path_is_not_replaced(tmp_path: Path) -> None:
    path = tmp_path / "precious"
    path.write_text("data")
    with pytest.raises(StartError, match="not a socket"):
        ControlServer(path)
    assert path.read_text() == "data"
    with pytest.raises(StartError, match="-C"):
        ControlServer(tmp_path / ("long" * 40))


def test_the_user_comes_from_the_kernel_not_from_the_request(server: ControlServer) -> None:
    server.control._answer = lambda request: str(request.arguments["by"])
    with server.connect() as connection:
        connection.send(Request(Command.JSON, arguments={"command": "deny", "by": "mallory"}).encode())
        connection.shutdown(socket.SHUT_WR)
        assert server.receive(connection).decode().split(" as ")[-1] == pwd.getpwuid(os.geteuid()).pw_name
