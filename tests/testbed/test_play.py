"""``network-test play`` shows a live mesh on loopback, obeys the commands that it names, and leaves nothing."""

from __future__ import annotations

import errno
import http.client
import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.main import main
from ddhcp.testbed.waiting import wait_until

ROOT = Path(__file__).resolve().parents[2]
WITHOUT_ROOT = ["setpriv", "--bounding-set=-all,+setfcap", "--inh-caps=-all"]
LINK = r"http://127\.0\.0\.1:(\d+)/#token=(\w+)\n"
PATIENCE_S = 90


class Player:
    """A user without root, who types into the command and opens its links."""

    def __init__(self, screen: Path) -> None:
        self.screen = screen
        with screen.open("w") as output:
            self.process = subprocess.Popen(
                [*WITHOUT_ROOT, ROOT / "network-test", "play"],
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                bufsize=0,
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # a background job ignores Ctrl-C
            )

    def type(self, line: str, expected: str) -> re.Match[str]:
        """Type a line, and wait for new output that matches ``expected``."""
        seen = len(self.screen.read_text())
        self.process.stdin.write(f"{line}\n".encode())
        return wait_until(lambda: re.search(expected, self.screen.read_text()[seen:]), PATIENCE_S, expected)


def get(link: re.Match[str], path: str) -> str:
    with closing(http.client.HTTPConnection("127.0.0.1", int(link[1]), timeout=PATIENCE_S)) as connection:
        connection.request("GET", path, headers={"Authorization": f"Bearer {link[2]}"})
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode()


def places(link: re.Match[str]) -> dict[tuple[str, str], str]:
    """Return the node of each device that a dashboard lists, by the device's name and address."""
    clients = json.loads(get(link, "/api/v1/clients"))["clients"]
    return {(client["hostname"], client["address"]): client["node"] for client in clients}


@pytest.fixture
def player(isolated: None, tmp_path: Path) -> Iterator[Player]:
    player = Player(tmp_path / "screen")
    with player.process:
        yield player
        player.process.kill()
    print(player.screen.read_text())


@pytest.mark.netns
@pytest.mark.slow
def test_a_visit_from_the_link_to_ctrl_c(player: Player) -> None:
    files = sorted(Path("/run").rglob("*"))
    town_hall = player.type("", LINK)
    assert "<title>" in get(town_hall, "/")
    wait_until(lambda: len(places(town_hall)) >= 13, PATIENCE_S, "the first devices", 0.5)
    before = places(town_hall)
    assert len(set(before.values())) == 5

    player.type("stop baker", "there is no node 'baker'; choose one of town-hall, bakery")
    player.type("stop 'bakery", "No closing quotation")
    player.type("what now", "Type a command")
    player.type("stop bakery", "bakery is off")
    player.type("ctl bakery status", "type `start bakery`")
    player.type("list", r"bakery +off\n(  .*\n)*  till +10\.")

    def has_a_device_roamed_with_its_address() -> bool:
        now = places(town_hall).items()
        return any(node not in (before.get(device, node), "bakery") for device, node in now if device[0] != "till")

    wait_until(has_a_device_roamed_with_its_address, PATIENCE_S, "a roamed device", 0.5)
    player.type("start bakery", "bakery is running")

    school = player.type("split", LINK)
    player.type("ctl harbour config set options.dns-servers=10.0.9.9", "")
    wait_until(lambda: "10.0.9.9" in get(school, "/api/v1/config"), PATIENCE_S, "the edit on the island", 0.5)
    player.type("list", "webcam")
    assert "10.0.9.9" not in get(town_hall, "/api/v1/config")
    player.type("heal", "joined")
    wait_until(lambda: "10.0.9.9" in get(town_hall, "/api/v1/config"), PATIENCE_S, "the edit beyond the island", 0.5)

    pid = player.process.pid
    nodes = [entry.parent for entry in Path("/proc").glob("[0-9]*/status") if is_child(entry, pid)]
    assert len(nodes) == 5
    os.kill(pid, signal.SIGINT)
    assert player.process.wait(PATIENCE_S) == 0
    assert "Traceback" not in player.screen.read_text()
    assert not any(node.exists() for node in nodes)
    assert sorted(Path("/run").rglob("*")) == files
    with Netlink() as netlink:
        assert set(netlink.links()) == {"lo"}
    with pytest.raises(ConnectionRefusedError):
        get(town_hall, "/")


def is_child(status: Path, parent: int) -> bool:
    try:
        return f"\nPPid:\t{parent}\n" in status.read_text()
    except OSError:  # the process has exited
        return False


def test_a_system_without_namespaces_gets_the_remedy(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(kernel, "isolate", mock.Mock(side_effect=OSError(errno.EPERM, "Operation not permitted")))
    assert main(["play"]) == 1
    (line,) = capsys.readouterr().err.splitlines()
    assert line.endswith(kernel.namespace_remedy())
