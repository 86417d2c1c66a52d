"""Every route and command gets its worst requests, several at once, while clients renew.

The daemon's data is confined to the unit's limit, and its resident peak must stay below that limit too.
DDHCP_MEMORY_HOSTS sets how many reservations it has meanwhile.
"""

import contextlib
import http.client
import json
import os
import re
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path

import pytest

from ddhcp.daemon.api.declarations import COMMANDS
from ddhcp.daemon.http.kea.commands import READING
from ddhcp.daemon.http.routes import ENDPOINTS, PREFIX
from support.hosts import Switch
from support.testbed.lan import new_clients

pytestmark = [pytest.mark.netns, pytest.mark.slow]

UNIT = Path(__file__).resolve().parents[2] / "packaging/systemd/ddhcp@.service"
LIMIT_MIB = int(re.findall(r"MemoryMax=(\d+)M", UNIT.read_text())[0])
HOSTS = int(os.environ.get("DDHCP_MEMORY_HOSTS", "500"))
ADDRESS, WRITER, READER = "192.168.1.2", "w" * 32, "r" * 32
AT_ONCE = 8
TIMEOUT_S = 300
PORTS = json.dumps([f"text:{number}" for number in range(64)])

Ask = Callable[[], tuple[int, bytes]]


class Server:
    """A daemon with clients."""

    def __init__(self, switch: Switch, directory: Path) -> None:
        self._switch, self._socket = switch, str(directory / "ctl")
        self._host = switch.host("one", ADDRESS)
        self._host.run(
            f"cd {directory}; umask 077; echo {WRITER} >writer; echo {READER} >reader;"
            f"prlimit --data={LIMIT_MIB << 20} "
            f"ddhcp -d -L -t 2 -i eth0 -c eth0 -C {self._socket} --store leases --pid-file pid --key-file writer "
            f"--http {ADDRESS}:8067 --http-token-file writer --http-read-token-file reader"
        )
        self._pid = int((directory / "pid").read_text())
        self._clients = new_clients(3)
        assert switch.lease(self._clients)

    def mib(self, field: str) -> int:
        return int(self._host.run(f"grep {field} /proc/{self._pid}/status").stdout.split()[1]) >> 10

    def http(self, method: str, path: str, body: bytes | None = None, token: str = WRITER) -> tuple[int, bytes]:
        with contextlib.closing(http.client.HTTPConnection(ADDRESS, 8067, timeout=TIMEOUT_S)) as connection:
            headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read()[:300]

    def control(self, body: bytes) -> tuple[int, bytes]:
        with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as answer:
            connection.connect(self._socket)
            connection.sendall(b"@" + body)
            connection.shutdown(socket.SHUT_WR)
            text = answer.read()[:300]
        return 200 if text.startswith(b"{") else 400 if text.startswith(b"error: ") else 500, text

    def endure(self, requests: list[Ask]) -> list[tuple[int, bytes]]:
        """Return the answers, none of which may be an internal error. Clients renew until the last has come."""
        addresses = [client.address for client in self._clients]
        with ThreadPoolExecutor(AT_ONCE) as pool:
            asked = [pool.submit(each) for each in requests]
            is_done = False
            while not is_done:
                for client in self._clients:
                    client.renew(time.monotonic())
                assert self._switch.crowd.run(lambda: all(x.state == "BOUND" for x in self._clients), TIMEOUT_S)
                is_done = not wait(asked, 0.5).not_done
        answers = [each.result() for each in asked]
        assert [each for each in answers if each[0] == 500 or b"internal error" in each[1]] == []
        assert [client.address for client in self._clients] == addresses
        peak = self.mib("VmHWM")
        print(f"{self.mib('VmRSS')} MiB, at most {peak}; statuses {sorted({status for status, _ in answers})}")
        assert peak < LIMIT_MIB
        return answers

    def apply(self, toml: str) -> None:
        ((status, text),) = self.endure([partial(self.control, request(command="config-apply", toml=toml))])
        assert status == 200, text


def request(**arguments: object) -> bytes:
    return json.dumps(arguments, separators=(",", ":")).encode()


@pytest.fixture
def server(isolated: None, tmp_path: Path) -> Iterator[Server]:
    with contextlib.closing(Switch(tmp_path)) as switch:
        yield Server(switch, tmp_path)


def reservations(version: int) -> str:
    return '[[subnet]]\nnetwork = "10.1.0.0/16"\n' + "".join(
        f'[[reservation]]\nmac = "02:01:00:{version:02x}:{n >> 8:02x}:{n & 255:02x}"\n'
        f'address = "10.1.{1 + n // 256}.{n % 256}"\nhostname = "host-{version}-{n}"\n'
        for n in range(HOSTS)
    )


def ask_every_route(server: Server) -> None:
    paths = [(each.method, PREFIX + re.sub("{.*?}", "10.1.1.1", each.path)) for each in ENDPOINTS]
    reading = ["/metrics", "/healthz", "/readyz", *(path for method, path in paths if method == "GET")]
    server.endure([partial(server.http, "GET", path, None, READER) for path in reading for _ in range(AT_ONCE)])
    server.endure([partial(server.http, "POST", "/kea", request(command=name), READER) for name in READING])
    changing = [("POST", "/kea"), *(each for each in paths if each[0] != "GET")]
    for body in (b'{"a":' + b"[" * 900 + b"]" * 900 + b"}", b"[" + b"{}," * 1_390_000 + b"0]"):
        answers = server.endure([partial(server.http, *each, body) for each in changing])
        assert {status for status, _ in answers} <= {400, 413, 503}


def ask_every_command(server: Server) -> None:
    for value in ("a" * 200_000, json.loads("[" * 99 + "]" * 99)):
        answers = server.endure([partial(server.control, request(command=name, value=value)) for name in COMMANDS])
        assert all(re.search(b"limited|levels", text) for _, text in answers)


def send_the_most_that_is_parsed(server: Server) -> None:
    unused = {f"{number:x}": {} for number in range(199_000)}
    kea = partial(server.http, "POST", "/kea", request(command="lease4-get-all", arguments=unused), READER)
    control = partial(server.control, request(command="config-log", unused=unused))
    assert 200 in dict(server.endure([kea, control] * AT_ONCE))
    for sheet in (b"ab," * 1_390_000, b"ab," * 690_000, b"mac,ip\n" + b"a,b\n" * 340_000):
        assert 400 in dict(server.endure([partial(server.http, "POST", f"{PREFIX}/hosts.csv", sheet)]))
    for toml in (
        f'options.224 = "hex:{"ab" * 1_800_000}"',
        f"[[reservation]]\ncircuit-id = {PORTS}\nremote-id = {PORTS}\n" * 300,
        "".join(f"[a{number}.b.c.d.e.f.g.h.i.j]\n" for number in range(9_900)),
    ):
        upload = partial(server.http, "PUT", f"{PREFIX}/config", request(toml=toml, dry_run=True))
        assert 400 in dict(server.endure([upload] * 2))


@pytest.mark.repetition
def test_no_request_takes_the_daemon_to_the_units_limit(server: Server) -> None:
    for version in range(4):
        server.apply(reservations(version))
    ask_every_route(server)
    ask_every_command(server)
    send_the_most_that_is_parsed(server)
