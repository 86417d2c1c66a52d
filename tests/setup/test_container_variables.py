"""Which of a container's variables each start applies. tests/packaging has what devices then get from the image."""

import argparse
import hashlib
import shutil
from collections.abc import Callable
from ipaddress import IPv4Interface
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.ctl import join_token
from ddhcp.settings import schema
from ddhcp.setup import container, corrections, instance, server_search
from ddhcp.setup.dialogue import Dialogue
from ddhcp.setup.host import Link
from ddhcp.setup.variables import Variables

SERVER = instance.Instance("lan")
SECRET = b"s" * 32
TOKEN = join_token.encode(SECRET)
OWN_FILE = """\
client-interfaces = [
    "eth0",  # [lan]
]
server-interface = "eth0"
http.listen = "0.0.0.0%eth0:8067"
"""


class Machine:
    """Records the commands and the global edits of the latest start."""

    def __init__(self) -> None:
        self.interface = "eth0"
        self.commands: list[argparse.Namespace] = []
        self.edits: list[object] = []

    def start(self, **variables: str) -> None:
        self.commands.clear()
        self.edits.clear()
        environment = {f"DDHCP_{name}": value for name, value in {"INTERFACE": self.interface, **variables}.items()}
        container.ContainerStart(SERVER, Variables(environment, SERVER), self._set_up).run()

    def _set_up(self, options: argparse.Namespace, dialogue: Dialogue) -> dict:
        server_search.confirm_other_servers([], dialogue)
        self.commands.append(options)
        if not SERVER.config.exists():
            instance.write_file(SERVER.file("key"), SECRET)
            SERVER.config.write_text(f'{OWN_FILE}swarm.key-file = "{SERVER.file("key")}"\n')
        return {}


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    def read_link(name: str) -> Link:
        return Link(SimpleNamespace(name=name), IPv4Interface("10.0.0.2/24"), (), ())

    made = Machine()
    monkeypatch.setattr(instance, "SERVICE_CONFIGURATIONS", tmp_path)
    monkeypatch.setattr(instance, "SYSTEM_DIRECTORY", tmp_path)
    monkeypatch.setattr(instance.Instance, "current_store", lambda self: tmp_path / "store")
    monkeypatch.setattr(shutil, "chown", Mock())
    monkeypatch.setattr(server_search, "other_server_problem", Mock(return_value=""))
    monkeypatch.setattr(container.summary, "for_log", str)
    monkeypatch.setattr(container, "get_interface", lambda name: name == made.interface or None)
    monkeypatch.setattr(corrections, "candidate_interfaces", list)
    for module in (container, corrections):
        monkeypatch.setattr(module, "read_link", read_link)
    monkeypatch.setattr(corrections.Corrections, "_start", lambda self: [read_link(made.interface)])
    monkeypatch.setattr(corrections.Corrections, "_add_missing_subnets", Mock())
    monkeypatch.setattr(corrections.Corrections, "_set_global", lambda self, key, value: made.edits.append(value))
    return made


@pytest.fixture
def log(capsys: pytest.CaptureFixture[str]) -> Callable[[], str]:
    return lambda: " ".join(capsys.readouterr().err.split())


def test_only_a_changed_flag_is_applied_again(machine: Machine, log: Callable[[], str]) -> None:
    machine.start(DNS="10.0.0.1 10.0.0.9", NOTIFY="none", FLAGS="--domain a.example")
    machine.start(DNS="10.0.0.1,10.0.0.9", NOTIFY="none", FLAGS="--yes --domain=a.example")
    assert machine.commands == machine.edits == []
    machine.start(DNS="10.0.0.7", NOTIFY="none", FLAGS="--domain a.example --tls")
    assert [(x.tls, x.domain, x.notify) for x in machine.commands] == [(True, None, None)]
    assert machine.edits == [["10.0.0.7"]]
    machine.start(DNS="mistyped", NOTIFY="none", FLAGS="--domain a.example --tls")
    machine.start(DNS="10.0.0.7", NOTIFY="none", FLAGS="--domain a.example")
    assert machine.commands == machine.edits == []
    assert "removing --tls changes nothing" in log()


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    "wrong",
    [{"RANGE": "x"}, {"RANGE": "10.9.0.1-10.9.0.9"}, {"FLAGS": "'"}, {"FLAGS": "--help"},
     {"JOIN": f"10.0.0.3 {join_token.encode(bytes(32))}"}],
)  # fmt: skip
def test_a_wrong_variable_is_reported_at_each_start_and_stops_no_other(
    machine: Machine, log: Callable[[], str], wrong: dict[str, str]
) -> None:
    machine.start()
    for machine.interface in ("end0", "lan0"):
        machine.start(**wrong)
        assert f"DDHCP_{min(wrong)}: " in log()
        assert SERVER.settings()[schema.CLIENT_INTERFACES] == (machine.interface,)
        assert SERVER.config.read_text().count(machine.interface) == OWN_FILE.count("eth0")


@pytest.mark.parametrize(("flags", "runs"), [("--tls", 0), ("--tls --answer-dns", 1)])
def test_a_volume_of_0_7_keeps_its_edits_and_follows_a_renamed_interface(
    machine: Machine, flags: str, runs: int
) -> None:
    SERVER.config.write_text(OWN_FILE)
    SERVER.file("applied").write_text(hashlib.sha256(b"['--tls', '--notify=none']").hexdigest())
    machine.interface = "end0"
    machine.start(DNS="10.0.0.1", FLAGS=flags, NOTIFY="none")
    assert (len(machine.commands), machine.edits) == (runs, [])
    assert "eth0" not in SERVER.config.read_text()
    machine.start(DNS="10.0.0.7", FLAGS=flags, NOTIFY="none")
    assert (machine.commands, machine.edits) == ([], [["10.0.0.7"]])


def test_only_yes_accepts_another_server(machine: Machine) -> None:
    server_search.other_server_problem.return_value = "another DHCP server answers"
    with pytest.raises(StartError, match="add --yes to DDHCP_FLAGS"):
        machine.start()
    machine.start(FLAGS="--yes")
    assert SERVER.config.exists()


@pytest.mark.parametrize("words", ["10.0.0.3 {}", '"10.0.0.3 {}"\r', "sudo ddhcp join 10.0.0.3 {} --tls"])
def test_a_server_joins_with_the_variables_of_the_first(machine: Machine, words: str) -> None:
    flags = "--tls --domain home.arpa --timeout 9"
    machine.start(JOIN=words.format(TOKEN), RANGE="10.9.0.1-10.9.0.9", ROUTER="10.9.0.1", FLAGS=flags)
    expected = {"command": "join", "token": TOKEN, "answer_dns": True, "range": [], "router": None, "timeout": 9}
    assert {name: getattr(machine.commands[0], name) for name in expected} == expected


@pytest.mark.parametrize("variable", ["JOIN", "FLAGS", "RANGE"])
@pytest.mark.parametrize("words", ["{0}", "{0} 10.0.0.3 a", "{0} {0}", "join 10.0.0.3 {0}", "a --token-file {0}"])
def test_a_misplaced_token_is_not_logged(machine: Machine, log: Callable[[], str], variable: str, words: str) -> None:
    with pytest.raises(StartError, match=variable) as refusal:
        machine.start(**{variable: words.format(TOKEN)})
    assert TOKEN[:12] not in f"{refusal.value} {log()}"
