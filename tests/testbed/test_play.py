"""``network-test play`` shows a live mesh on loopback, obeys the commands that it names, and leaves nothing."""

import errno
import http.client
import json
import os
import pty
import re
import signal
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest

from ddhcp.testbed import kernel
from ddhcp.testbed.links import Netlink
from ddhcp.testbed.main import main
from ddhcp.testbed.play import real
from ddhcp.testbed.play.session import ssh_tunnel
from ddhcp.testbed.waiting import wait_until
from support.player import AS_IN_A_CONTAINER, LINK, PATIENCE_S, Player, get, missing, places, see_a_roam_and_a_lost_node

ROOT = Path(__file__).resolve().parents[2]
WITHOUT_ROOT = ["setpriv", "--bounding-set=-all,+setfcap", "--inh-caps=-all"]


@pytest.fixture
def player(isolated: None, tmp_path: Path) -> Iterator[Player]:
    files = sorted(Path("/run").rglob("*"))
    taken = socket.create_server(("127.0.0.1", 8673))  # the port that school prefers
    environment = os.environ | {"SSH_CONNECTION": "192.0.2.7 50000 192.0.2.1 22"}
    with taken, Player(tmp_path / "screen", [*WITHOUT_ROOT, ROOT / "network-test", "play"], environment) as player:
        yield player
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

    assert "simulated" not in player.screen.read_text()
    assert player.type("ctl town-hall check --json", r'"findings": \[(.?)')[1] == "]"
    assert {"name": "bakery", "url": "http://127.0.0.1:8671/"} in json.loads(get(town_hall, "/api/v1/status"))[
        "dashboards"
    ]

    player.type("roam till church", "till cannot move; choose one of annas-phone")
    player.type("roam anna church", "there is no device 'anna'")
    player.type("stop baker", "there is no node 'baker'; choose one of town-hall, bakery")
    player.type("stop 'bakery", "No closing quotation")
    player.type("what now", "there is no command 'what'\nType a command")
    player.type("roam", "`roam` takes a device and a node")
    player.type("stop", "`stop` takes one node")
    player.type("split school", "`split` takes no arguments")
    see_a_roam_and_a_lost_node(player, town_hall)
    player.type("roam annas-phone bakery", "type `start bakery`")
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


@pytest.mark.netns
@pytest.mark.slow
def test_in_a_container_the_commands_work_on_a_simulated_mesh_behind_a_token(isolated: None, tmp_path: Path) -> None:
    command = [*AS_IN_A_CONTAINER, ROOT / "network-test", "play", "--listen", "0.0.0.0"]
    with (
        tempfile.TemporaryDirectory(dir="/tmp") as files,  # pytest's paths are too long for a socket
        Player(tmp_path / "screen", command, os.environ | {"TMPDIR": files}) as player,
    ):
        player.see(r"(?s)simulated.*refuses network namespaces \(their number is limited.*--privileged")
        town_hall = player.see(LINK)
        status = json.loads(get(town_hall, "/api/v1/status"))
        assert status["simulated"]
        assert {"name": "bakery", "url": "http://127.0.0.1:8671/"} in status["dashboards"]
        get(town_hall, "/api/v1/clients", host="foreign.example:8670", status=421)
        with closing(http.client.HTTPConnection("127.0.0.2", 8670, timeout=PATIENCE_S)) as stranger:
            stranger.request("GET", "/api/v1/clients")
            assert stranger.getresponse().status == 401
        player.type("ctl church check", "Nothing was checked")
        assert "simulated" in get(town_hall, "/api/v1/past/10.0.0.9", status=400)

        player.type("ctl church config set dns-servers=10.0.9.9", "")
        bakery = player.type("stop town-hall", LINK)
        with pytest.raises(ConnectionRefusedError):
            get(town_hall, "/")
        player.type("start town-hall", "town-hall is running")
        assert "10.0.9.9" in get(town_hall, "/api/v1/config")
        player.type("split", LINK)
        wait_until(lambda: missing(bakery) == ["harbour", "school"], PATIENCE_S, "the split", 0.5)
        player.type("heal", "joined")
        wait_until(lambda: not missing(bakery), PATIENCE_S, "the end of the split", 0.5)

        assert os.listdir(files)
        player.process.terminate()
        assert player.process.wait(PATIENCE_S) == 0
        assert not os.listdir(files)
        assert "Traceback" not in player.screen.read_text()


@pytest.mark.netns
@pytest.mark.slow
def test_a_job_in_the_background_serves_its_link_and_takes_commands_after_fg(isolated: None, tmp_path: Path) -> None:
    keyboard, terminal = pty.openpty()
    # The shell leads a session, so the first terminal that it opens controls its jobs.
    script = 'exec 3<&0 0<>"$0" 2>&0; set -m; setpriv --pdeathsig KILL "$@" 2>&1 & read -u 3; jobs; fg'
    shell = ["setsid", "bash", "-c", script, os.ttyname(terminal)]
    command = [*AS_IN_A_CONTAINER, *shell, ROOT / "network-test", "play"]
    with (
        open(keyboard, "wb", buffering=0) as keys,
        open(terminal, "rb"),
        tempfile.TemporaryDirectory(dir="/tmp") as files,
        Player(tmp_path / "screen", command, os.environ | {"TMPDIR": files, "LC_ALL": "C"}) as player,
    ):
        town_hall = player.see(LINK)
        player.see("mesh> ")
        assert "<title>" in get(town_hall, "/")
        assert player.type("", "Running|Stopped")[0] == "Running"
        keys.write(b"quit\n")
        player.see("The mesh is gone")


@pytest.mark.netns
@pytest.mark.slow
def test_net_init_tells_root_in_a_container_what_is_missing(isolated: None, tmp_path: Path) -> None:
    command = [*AS_IN_A_CONTAINER, ROOT / "network-test", "net-init", "3"]
    environment = os.environ | {"XDG_RUNTIME_DIR": str(tmp_path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert re.fullmatch(r".*root lacks CAP_SYS_ADMIN.*--privileged.*network-test play.*\n", done.stderr)


def test_a_kernel_without_bridges_is_an_obstacle_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(kernel, "isolate", mock.Mock())
    monkeypatch.setattr(real, "Network", mock.Mock(side_effect=OSError(errno.EOPNOTSUPP, "Unknown device type")))
    assert "Unknown device type" in real.obstacle()


def test_listen_takes_only_an_address(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["play", "--listen", "0.0.0.0:80"])
    assert "without a port" in capsys.readouterr().err
