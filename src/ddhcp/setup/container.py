"""``ddhcp container``: runs ``init`` or ``join`` as the environment says, and then becomes the daemon.

The set-up starts a daemon in the background, as on any machine without systemd. That one is stopped afterwards: only
the container's main process is supervised, logged and stopped cleanly by the engine.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import shlex
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from typing import NoReturn

from ..console.errors import StartError
from .dialogue import Dialogue
from .host import read_link
from .instance import Instance, write_file
from .server_search import other_server_problem

RETRY_S = 5.0  # before a failed set-up ends the container, since Podman restarts it without a pause
_FIRST_SERVER = {"DDHCP_RANGE": "--range", "DDHCP_ROUTER": "--router", "DDHCP_DNS": "--dns"}
_SECRET_VARIABLES = ("DDHCP_JOIN", "DDHCP_NOTIFY")

SetUp = Callable[[Sequence[str]], int]


def run_container(instance: Instance, set_up: SetUp) -> NoReturn:
    """Run the command. ``set_up`` executes a command line of ``init`` or ``join``. Raises :class:`StartError`."""
    variables = dict(os.environ)
    for name in _SECRET_VARIABLES:  # hooks inherit the environment
        os.environ.pop(name, None)
    instance.container_mark.unlink(missing_ok=True)
    try:
        _apply(instance, variables, set_up)
    except StartError as error:
        if not _is_set_up(instance):
            time.sleep(RETRY_S)
            raise
        print(f"ddhcp: warning: the variables were not applied: {error}", file=sys.stderr)
    print("ddhcp: set up; `ddhcp init` in this container prints the tokens", file=sys.stderr, flush=True)
    instance.become_daemon()


def _is_set_up(instance: Instance) -> bool:
    return instance.config.exists() and not instance.unfinished.exists()


def _apply(instance: Instance, variables: Mapping[str, str], set_up: SetUp) -> None:
    """Run the set-up at the first start, and after a change of the flags that a later ``init`` applies."""
    flags = later_flags(variables)
    applied = instance.file("applied")
    digest = hashlib.sha256(repr(flags).encode()).hexdigest().encode()
    if not _is_set_up(instance):
        command = first_command(variables)
        if command[0] == "init":
            _require_no_other_server(_words(variables, "DDHCP_INTERFACE"))
    elif flags and not (applied.exists() and applied.read_bytes() == digest):
        command = ["init"]  # also on a further server, whose join token may have been rotated
    else:
        return
    try:
        with contextlib.redirect_stdout(io.StringIO()):  # the summary has the tokens, which no log should keep
            set_up([*command, *flags, "--yes", f"--instance={instance.name}"])
    finally:
        instance.stop(instance.store, has_unit=False)
    if not _is_set_up(instance):
        raise StartError("the set-up is not finished; it is repeated at the container's next start")
    write_file(applied, digest)


def first_command(variables: Mapping[str, str]) -> list[str]:
    """Return the arguments that only the first start needs. Raises :class:`StartError`."""
    interfaces = [f"--client-interface={each}" for each in _words(variables, "DDHCP_INTERFACE")]
    if not interfaces:
        raise StartError("set DDHCP_INTERFACE to the host's interface to serve, such as eth0")
    if joined := variables.get("DDHCP_JOIN", "").strip().removeprefix("ddhcp join").split():
        if len(joined) < 2:
            raise StartError("DDHCP_JOIN needs an address and the join token; `ddhcp init` on that server prints both")
        return ["join", *joined, *interfaces]
    policy = [f"{flag}={each}" for name, flag in _FIRST_SERVER.items() for each in _words(variables, name)]
    return ["init", *interfaces, *policy]


def later_flags(variables: Mapping[str, str]) -> list[str]:
    """Return the arguments that any start may apply. Raises :class:`StartError`."""
    try:
        flags = shlex.split(variables.get("DDHCP_FLAGS", ""))
    except ValueError:
        raise StartError("DDHCP_FLAGS has an open quotation; write the flags as in a shell") from None
    return [*flags, *(f"--notify={url}" for url in variables.get("DDHCP_NOTIFY", "").split())]


def _words(variables: Mapping[str, str], name: str) -> list[str]:
    return variables.get(name, "").replace(",", " ").split()


def _require_no_other_server(names: list[str]) -> None:
    """Nobody would read a warning. A first server whose volume is lost would lease its partner's addresses again."""
    interfaces = [read_link(name).interface for name in names]
    if problem := other_server_problem(interfaces, Dialogue(is_interactive=False)):
        raise StartError(f"{problem}; switch it off, or set DDHCP_JOIN if it is ddhcp")
