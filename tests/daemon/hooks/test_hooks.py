"""Hooks as real processes: arguments, concurrency limit, timeout and reaping."""

import contextlib
import gc
import json
import logging
import os
import select
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.hooks.command import parse_command
from ddhcp.daemon.hooks.queue import MAX_LOW_PRIORITY, MAX_QUEUED
from ddhcp.daemon.hooks.runner import MAX_RUN_S, MAX_RUNNING, MAX_RUNNING_AT_STOP, Hooks
from ddhcp.daemon.logs.catalogue import EVENTS as LOG_EVENTS
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.logs.setup import EventFormatter
from ddhcp.settings.hook_events import EVENTS
from ddhcp.system.clock import boot_time

TIMEOUT_S = 30


class Lines(logging.Handler):
    """Collects formatted log lines."""

    def __init__(self) -> None:
        super().__init__()
        self.setFormatter(EventFormatter(with_time=False))
        self.lines: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(self.format(record))


@pytest.fixture
def lines() -> Lines:
    return Lines()


@pytest.fixture
def make_hooks(lines: Lines, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], Hooks]]:
    """Yield a factory for hooks that run a shell script, and kill the remaining processes afterwards."""
    for name in [name for name in os.environ if name.startswith("DDHCP_")]:  # a hook inherits the tests' own switches
        monkeypatch.delenv(name)
    made: list[Hooks] = []

    def make(script: str) -> Hooks:
        path = tmp_path / "hook"
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        made.append(Hooks([str(path)], EventLog(lines, logging.INFO)))
        return made[-1]

    yield make
    for hooks in made:
        running = list(hooks._running)
        hooks.kill_overdue(float("inf"))
        for descriptor in running:
            ended(hooks, descriptor)


def ended(hooks: Hooks, descriptor: int) -> None:
    """Wait until a hook has ended, as the loop does."""
    assert select.select([descriptor], [], [], TIMEOUT_S)[0], "the hook never ended"
    hooks.reap(descriptor)


def run_all(hooks: Hooks) -> int:
    """Run everything that is queued; returns the largest number that ran at once."""
    running: list[int] = []
    most = 0
    while True:
        running += hooks.start_queued()
        most = max(most, len(running))
        if not running:
            return most
        ready, _, _ = select.select(running, [], [], TIMEOUT_S)
        assert ready, "no hook ever ended"
        for descriptor in ready:
            hooks.reap(descriptor)
            running.remove(descriptor)


def children() -> set[int]:
    return {int(pid) for pid in Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()}


def test_arguments_reach_the_hook_unchanged(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    hooks = make_hooks(f'for argument; do printf "%s\\n" "$argument"; done > {tmp_path}/said')
    mac = f"02:00; touch {tmp_path}/harm; $(touch {tmp_path}/harm) `id` | & * 'x\""
    hooks.call(("lease", "10.0.0.5", mac, ""))
    run_all(hooks)
    assert (tmp_path / "said").read_text() == f"lease\n10.0.0.5\n{mac}\n\n"
    assert not (tmp_path / "harm").exists()


def test_a_hook_gets_none_of_the_daemons_descriptors(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    hooks = make_hooks(f'for fd in 0 1 2; do ln -s "$(readlink /proc/$$/fd/$fd)" {tmp_path}/fd$fd; done')
    reader, writer = os.pipe()
    os.set_inheritable(writer, True)
    hooks.call(("endlearning",))
    (descriptor,) = hooks.start_queued()
    os.close(writer)
    assert os.read(reader, 1) == b"", "the hook holds none of ours"
    os.close(reader)
    ended(hooks, descriptor)
    assert [os.readlink(tmp_path / f"fd{number}") for number in range(3)] == ["/dev/null"] * 3


def test_calls_start_in_order_up_to_the_concurrency_limit(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "gate")
    hooks = make_hooks(f'read line < {tmp_path}/gate; echo "$1" > "{tmp_path}/$1.done"')
    for number in range(MAX_RUNNING + 3):
        hooks.call((str(number),))
    first = hooks.start_queued()
    assert len(first) == MAX_RUNNING
    assert hooks.start_queued() == []
    gate = os.open(tmp_path / "gate", os.O_RDWR)
    os.write(gate, b"go\n" * MAX_RUNNING)
    for descriptor in first:
        ended(hooks, descriptor)
    assert {path.stem for path in tmp_path.glob("*.done")} == {str(number) for number in range(MAX_RUNNING)}
    rest = hooks.start_queued()
    assert len(rest) == 3
    os.write(gate, b"go\n" * 3)
    for descriptor in rest:
        ended(hooks, descriptor)
    os.close(gate)
    assert len(list(tmp_path.glob("*.done"))) == MAX_RUNNING + 3


def test_no_zombies_and_no_descriptors_are_left(make_hooks: Callable[[str], Hooks]) -> None:
    gc.collect()  # earlier tests' garbage may hold descriptors
    children_before, descriptors_before = children(), len(os.listdir("/proc/self/fd"))
    hooks = make_hooks("exit 3")
    for _ in range(3 * MAX_RUNNING):
        hooks.call(("lease",))
    assert 1 <= run_all(hooks) <= MAX_RUNNING
    assert children() == children_before
    assert len(os.listdir("/proc/self/fd")) == descriptors_before
    assert hooks.deadline() is None


def test_a_hook_that_runs_too_long_is_killed_with_its_children(
    make_hooks: Callable[[str], Hooks], lines: Lines, tmp_path: Path
) -> None:
    os.mkfifo(tmp_path / "alive")
    reader = os.open(tmp_path / "alive", os.O_RDONLY | os.O_NONBLOCK)
    hooks = make_hooks(f"trap '' TERM HUP\nexec 3> {tmp_path}/alive\necho up >&3\nsleep 3600 &\nwait\nsleep 3600")
    before = boot_time()
    hooks.call(("lease",))
    (descriptor,) = hooks.start_queued()
    assert select.select([reader], [], [], TIMEOUT_S)[0]
    assert os.read(reader, 10) == b"up\n"
    due = hooks.deadline()
    assert due is not None
    assert before + MAX_RUN_S <= due <= boot_time() + MAX_RUN_S
    hooks.kill_overdue(due - 0.001)
    assert lines.lines == []
    hooks.kill_overdue(due)
    ended(hooks, descriptor)
    with contextlib.suppress(BlockingIOError):
        assert select.select([reader], [], [], TIMEOUT_S)[0]
        assert os.read(reader, 10) == b"", "whoever held the pipe is gone, the sleeping child too"
    os.close(reader)
    assert [line.split()[:2] for line in lines.lines] == [["warning", "hook-killed"]]
    assert hooks.deadline() is None


def test_killing_a_hook_advances_the_deadline(make_hooks: Callable[[str], Hooks]) -> None:
    hooks = make_hooks("sleep 3600")
    hooks.call(("lease",))
    hooks.start_queued()
    due = hooks.deadline()
    assert due is not None
    hooks.kill_overdue(due)
    later = hooks.deadline()
    assert later is not None
    assert later > due


def test_a_flood_of_calls_drops_the_oldest(make_hooks: Callable[[str], Hooks], lines: Lines, tmp_path: Path) -> None:
    hooks = make_hooks(f'echo "$1" > "{tmp_path}/$1.done"')
    for number in range(MAX_QUEUED + 100):
        hooks.call((str(number),))
    assert hooks.dropped == 100
    assert len(lines.lines) == 7, "for 1, 2, 4 and so on to 64"
    for descriptor in hooks.start_queued():
        ended(hooks, descriptor)
    assert {int(path.stem) for path in tmp_path.glob("*.done")} == set(range(100, 100 + MAX_RUNNING))


def test_a_missing_hook_is_logged_and_later_calls_still_run(
    make_hooks: Callable[[str], Hooks], lines: Lines, tmp_path: Path
) -> None:
    hooks = make_hooks("exit 0")
    (tmp_path / "hook").rename(tmp_path / "away")
    for _ in range(3):
        hooks.call(("lease",))
        assert hooks.start_queued() == []
    assert [line.split()[:2] for line in lines.lines] == [["error", "hook-failed"]]
    (tmp_path / "away").rename(tmp_path / "hook")
    hooks.call(("lease",))
    assert run_all(hooks) == 1


def test_a_command_is_split_like_a_shell_would(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = tmp_path / "my hook"
    program.write_text("#!/bin/sh\n")
    program.chmod(0o755)
    monkeypatch.chdir(tmp_path)
    assert parse_command("'./my hook' -x 'a b'") == [str(program), "-x", "a b"]


@pytest.mark.parametrize("text", ["", "   ", "/nowhere/hook", "'open", "/tmp"])
def test_a_command_that_cannot_run_stops_the_start(text: str) -> None:
    with pytest.raises(StartError) as refused:
        parse_command(text)
    assert "\n" not in str(refused.value)


@pytest.mark.parametrize(
    ("first_line", "mode", "stops_at_an_error"),
    [
        ("", 0o644, True),
        ("", 0o755, True),
        ("#!/bin/sh", 0o644, True),
        ("#! /usr/bin/env bash", 0o644, True),
        ("#!/bin/sh", 0o755, False),  # the shebang decides
        ("#!/bin/sh -e", 0o755, True),
    ],
)
def test_a_shell_script_needs_no_execute_bit_or_shebang(
    tmp_path: Path, lines: Lines, first_line: str, mode: int, stops_at_an_error: bool
) -> None:
    script = tmp_path / "my hook"
    script.write_text(f'{first_line}\necho "$0" "$@" > "$0.said"\nfalse\ntouch "$0.after"\n')
    script.chmod(mode)
    hooks = Hooks(parse_command(str(script)), EventLog(lines, logging.INFO))
    hooks.call(("lease", "10.0.0.5", "02:00:00:00:00:01"))
    assert run_all(hooks) == 1
    assert (tmp_path / "my hook.said").read_text() == f"{script} lease 10.0.0.5 02:00:00:00:00:01\n"
    assert (tmp_path / "my hook.after").exists() is not stops_at_an_error


@pytest.mark.parametrize("content", [b"\x7fELF\x02\x01\x01\0", b"#!/usr/bin/python3\nimport os\n"])
def test_a_non_shell_program_needs_the_execute_bit(tmp_path: Path, content: bytes) -> None:
    program = tmp_path / "hook"
    program.write_bytes(content)
    program.chmod(0o644)
    with pytest.raises(StartError, match="chmod 755"):
        parse_command(str(program))
    program.chmod(0o755)
    assert parse_command(f"{program} -x") == [str(program), "-x"]


def test_an_inform_flood_does_not_starve_lease_hooks(
    make_hooks: Callable[[str], Hooks], lines: Lines, tmp_path: Path
) -> None:
    hooks = make_hooks(f'echo "$1 $2" >> {tmp_path}/told')
    for number in range(2 * MAX_LOW_PRIORITY):
        hooks.call(("inform", f"10.0.0.{number}", "02:00:00:00:00:66"))
    leased = [f"lease 10.0.1.{number}" for number in range(10)]
    for call in leased:
        hooks.call((*call.split(), "02:00:00:00:00:01"))
    started = hooks.start_queued()
    assert len(started) == MAX_RUNNING, "the leases go first"
    reported: list[str] = []
    while not set(leased) <= set(reported):
        for descriptor in started:
            ended(hooks, descriptor)
        started = hooks.start_queued()
        reported = (tmp_path / "told").read_text().splitlines()
    assert len(reported) <= len(leased) + MAX_RUNNING, "before most of the INFORM calls"
    for descriptor in started:
        ended(hooks, descriptor)


def test_queued_calls_run_at_shutdown(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    hooks = make_hooks(f'echo "$2" >> {tmp_path}/told')
    for number in range(5 * MAX_RUNNING):
        hooks.call(("release", str(number), "02:00:00:00:00:01"))
    reader, writer = os.pipe()
    hooks.finish(reader, TIMEOUT_S)
    assert len((tmp_path / "told").read_text().split()) == 5 * MAX_RUNNING
    os.close(reader)
    os.close(writer)


def test_the_concurrency_limit_rises_at_shutdown(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    here, children_before = tmp_path / "here", children()
    hooks = make_hooks(f"echo >> {here}; until [ $(wc -l < {here}) -ge {MAX_RUNNING_AT_STOP} ]; do sleep 0.1; done")
    for number in range(MAX_RUNNING_AT_STOP):
        hooks.call(("inform", str(number), "02:00:00:00:00:01"))
    reader, writer = os.pipe()
    hooks.finish(reader, TIMEOUT_S)
    assert children() <= children_before, "none waits for others that do not run"
    os.close(reader)
    os.close(writer)


def test_an_interrupted_shutdown_logs_unfinished_hooks(make_hooks: Callable[[str], Hooks], lines: Lines) -> None:
    hooks = make_hooks("sleep 3600")
    for number in range(MAX_RUNNING_AT_STOP + 3):
        hooks.call(("release", str(number), "02:00:00:00:00:01"))
    reader, writer = os.pipe()
    os.write(writer, b"again")  # a second signal ends the wait
    hooks.finish(reader, TIMEOUT_S)
    hooks.finish(reader, 0.0)
    assert lines.lines == [f"warning hooks-unfinished waiting=3 running={MAX_RUNNING_AT_STOP}"] * 2
    os.close(reader)
    os.close(writer)


# --- optional events ------------------------------------------------------------------------------------------


RECORDING_SCRIPT = 'env | grep ^DDHCP_ | sort > "$0.env"; cat > "$0.json"; echo "$@" > "$0.arguments"'


def run_one(hooks: Hooks) -> None:
    (descriptor,) = hooks.start_queued()
    ended(hooks, descriptor)


def test_event_fields_are_passed_in_environment_and_stdin(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    hooks = make_hooks(RECORDING_SCRIPT)
    hooks.events = frozenset({"claim"})
    hooks.call_for_event("blocks-claimed", {"blocks": [3, 7]})
    run_one(hooks)
    assert (tmp_path / "hook.arguments").read_text() == "claim\n"
    assert (tmp_path / "hook.env").read_text() == "DDHCP_BLOCKS=3 7\nDDHCP_EVENT=claim\nDDHCP_SEQUENCE=1\n"
    reported = json.loads((tmp_path / "hook.json").read_text())
    assert (reported["event"], reported["log_event"], reported["blocks"]) == ("claim", "blocks-claimed", [3, 7])


def test_a_classic_call_has_arguments_and_empty_stdin(make_hooks: Callable[[str], Hooks], tmp_path: Path) -> None:
    hooks = make_hooks(RECORDING_SCRIPT)
    hooks.call(("lease", "10.0.0.5", "02:00:00:00:00:01"))
    run_one(hooks)
    assert (tmp_path / "hook.arguments").read_text() == "lease 10.0.0.5 02:00:00:00:00:01\n"
    assert (tmp_path / "hook.json").read_text() == ""
    assert "DDHCP_ADDRESS=10.0.0.5\n" in (tmp_path / "hook.env").read_text()


def test_a_list_too_long_for_the_environment_is_only_on_stdin(
    make_hooks: Callable[[str], Hooks], tmp_path: Path
) -> None:
    hooks = make_hooks(RECORDING_SCRIPT)
    hooks.events = frozenset({"unclaim"})
    blocks = list(range(100_000, 130_000))
    hooks.call_for_event("blocks-given-up", {"blocks": blocks})
    run_one(hooks)
    assert json.loads((tmp_path / "hook.json").read_text())["blocks"] == blocks
    assert "DDHCP_BLOCKS" not in (tmp_path / "hook.env").read_text()


def test_only_enabled_events_call_the_hook(make_hooks: Callable[[str], Hooks]) -> None:
    hooks = make_hooks(RECORDING_SCRIPT)
    hooks.call_for_event("blocks-claimed", {"blocks": [3]})
    hooks.events = frozenset({"peer-up"})
    hooks.call_for_event("blocks-claimed", {"blocks": [3]})
    hooks.call_for_event("lease-granted", {})
    assert hooks.start_queued() == []


def test_every_hook_event_maps_to_a_log_event() -> None:
    assert set(EVENTS) <= {event.name for event in LOG_EVENTS}
