"""``network-test play`` shows a live mesh on loopback, obeys the commands that it names, and leaves nothing."""

from __future__ import annotations

import errno
import http.client
import json
import os
import re
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.main import main
from ddhcp.testbed.play.session import ssh_tunnel
from ddhcp.testbed.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
WITHOUT_ROOT = ["setpriv", "--bounding-set=-all,+setfcap", "--inh-caps=-all"]
LINK = r"http://127\.0\.0\.1:(\d+)/#token=(\w+)\n"
PATIENCE_S = 90


class Player:
    """A user without root, who types into the command and opens its links."""

    def __init__(self, screen: Path) -> None:
        self.screen = screen
        self._seen = 0
        with screen.open("w") as output:
            self.process = subprocess.Popen(
                [*WITHOUT_ROOT, ROOT / "network-test", "play"],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                bufsize=0,
                env=os.environ | {"SSH_CONNECTION": "192.0.2.7 50000 192.0.2.1 22"},
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # a background job ignores Ctrl-C
            )

    def see(self, expected: str) -> re.Match[str]:
        """Wait for output that matches ``expected``, after the last match."""
        match = wait_until(lambda: re.search(expected, self.screen.read_text()[self._seen :]), PATIENCE_S, expected)
        self._seen += match.end()
        return match

    def type(self, line: str, expected: str) -> re.Match[str]:
        self.process.stdin.write(f"{line}\n".encode())
        return self.see(expected)

    def listing(self) -> str:
        return self.type("list", r"(?ms)^town-hall +http.*^  webcam .*?\n")[0]


def get(link: re.Match[str], path: str, host: str = "127.0.0.1", status: int = 200) -> str:
    with closing(http.client.HTTPConnection("127.0.0.1", int(link[1]), timeout=PATIENCE_S)) as connection:
        connection.request("GET", path, headers={"Authorization": f"Bearer {link[2]}", "Host": host})
        response = connection.getresponse()
        assert response.status == status
        return response.read().decode()


def places(link: re.Match[str]) -> dict[tuple[str, str], str]:
    """Return the node of each lease that a dashboard lists, by the device's name and address."""
    clients = json.loads(get(link, "/api/v1/clients?state=leased"))["clients"]  # or offers would count
    return {(client["hostname"], client["address"]): client["node"] for client in clients}


@pytest.fixture
def player(isolated: None, tmp_path: Path) -> Iterator[Player]:
    files = sorted(Path("/run").rglob("*"))
    taken = socket.create_server(("127.0.0.1", 8673))  # the port that school prefers
    player = Player(tmp_path / "screen")
    with taken, player.process:
        yield player
        player.process.kill()
    print(player.screen.read_text())
    assert sorted(Path("/run").rglob("*")) == files


@pytest.mark.netns
@pytest.mark.slow
def test_a_visit_from_the_link_to_ctrl_c(player: Player) -> None:
    town_hall = player.see(LINK)
    assert town_hall[1] == "8670"
    tunnel = player.see(r"ssh -N -L8670:127\.0\.0\.1:8670 .*192\.0\.2\.1\n")[0]
    player.see("leaves nothing behind")
    assert "<title>" in get(town_hall, "/")
    assert "unknown-host" in get(town_hall, "/api/v1/clients", host="foreign.example:8670", status=421)

    def first_leases() -> dict[tuple[str, str], str]:
        found = places(town_hall)
        return found if len(found) >= 13 and len(set(found.values())) == 5 else {}

    before = wait_until(first_leases, PATIENCE_S, "13 leases at five nodes", 0.5)
    # A node lists a lease while the ACK still waits for the disk or a replica.
    wait_until(lambda: "no address" not in player.listing(), PATIENCE_S, "an address on each device", 0.5)

    player.type("stop baker", "there is no node 'baker'; choose one of town-hall, bakery")
    player.type("stop 'bakery", "No closing quotation")
    player.type("what now", "Type a command")
    player.type("stop bakery", "bakery is off")
    player.type("ctl bakery status", "type `start bakery`")
    assert re.search(r"bakery +off\n(  .*\n)*  till +10\.", player.listing())

    def has_a_device_roamed_with_its_address() -> bool:
        now = places(town_hall).items()
        return any(node not in (before.get(device, node), "bakery") for device, node in now if device[0] != "till")

    wait_until(has_a_device_roamed_with_its_address, PATIENCE_S, "a roamed device", 0.5)
    player.type("start bakery", "bakery is running")

    school = player.type("split", LINK)
    assert f"-L{school[1]}:" in tunnel
    player.type("ctl harbour config set options.dns-servers=10.0.9.9", "")
    wait_until(lambda: "10.0.9.9" in get(school, "/api/v1/config"), PATIENCE_S, "the edit on the island", 0.5)
    player.listing()  # answered once the edit has stopped waiting for confirmations
    assert "10.0.9.9" not in get(town_hall, "/api/v1/config")
    player.type("heal", "joined")
    wait_until(lambda: "10.0.9.9" in get(town_hall, "/api/v1/config"), PATIENCE_S, "the edit beyond the island", 0.5)

    pid = player.process.pid
    nodes = [Path("/proc", child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
    assert len(nodes) == 5
    os.kill(pid, signal.SIGINT)
    assert player.process.wait(PATIENCE_S) == 0
    assert "Traceback" not in player.screen.read_text()
    assert not any(node.exists() for node in nodes)
    with Netlink() as netlink:
        assert set(netlink.links()) == {"lo"}
    with pytest.raises(ConnectionRefusedError):
        get(town_hall, "/")


@pytest.mark.parametrize(
    ("connection", "expected"),
    [("2001:db8::7 50000 2001:db8::1 2222", "ssh -N -L8670:127.0.0.1:8670 -p 2222 pi@2001:db8::1"), ("", None)],
)
def test_the_tunnel_repeats_the_ssh_login(
    monkeypatch: pytest.MonkeyPatch, connection: str, expected: str | None
) -> None:
    monkeypatch.setenv("SSH_CONNECTION", connection)
    monkeypatch.setenv("SUDO_USER", "pi")
    assert ssh_tunnel([8670]) == expected


@pytest.mark.parametrize("code", [errno.EPERM, errno.ENOSPC])
def test_a_system_without_namespaces_gets_the_remedy(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], code: int
) -> None:
    monkeypatch.setattr(kernel, "isolate", mock.Mock(side_effect=OSError(code, os.strerror(code))))
    assert main(["play"]) == 1
    (line,) = capsys.readouterr().err.splitlines()
    for part in ("refuses network namespaces", kernel.namespace_remedy(), "sudo", "`make demo`"):
        assert part in line
    assert "No space" not in line
