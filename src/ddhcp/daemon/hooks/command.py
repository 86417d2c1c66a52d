"""What the hook command names, and how the system runs it. Looks at files, starts nothing."""

from __future__ import annotations

import os

from ...errors import StartError

SHELL = ("/bin/sh", "-e", "--")  # as the classic daemon runs its hooks, which need neither a mode bit nor a first line
_HEAD = 256  # bytes that tell what a file is; Linux looks at as many for a first line (BINPRM_BUF_SIZE)


def parse_command(text: str) -> list[str]:
    """The hook command as a program's full path and its arguments. Raises :class:`StartError` unless it can be run."""
    import shlex  # only now: most daemons have no hook
    import shutil

    if os.path.isfile(text):  # a classic daemon takes the whole text for a path, blanks and all
        command = [text]
    else:
        try:
            command = shlex.split(text)
        except ValueError as error:
            raise StartError(f"hook command {text!r}: {error}; check its quotes") from None
    name = command[0] if command else text
    path = shutil.which(name) or name
    if not os.path.isfile(path):
        raise StartError(f"hook command {name!r} is not an executable file or a shell script; give its full path")
    command = [os.path.abspath(path), *command[1:]]  # the daemon changes its directory
    vector(command)
    return command


def vector(command: list[str]) -> list[str]:
    """What to execute for a command: it itself if the system can, else the shell with it. Raises :class:`StartError`
    if neither can be. It is asked anew for each run, since hooks are edited while the daemon runs."""
    program = command[0]
    is_executable = os.access(program, os.X_OK)
    try:
        with open(program, "rb") as file:
            head = file.read(_HEAD)
    except OSError as error:
        if is_executable:
            return command  # a program may be run by those who cannot read it
        raise StartError(f"hook command {program!r}: {error.strerror}; check its owner and mode") from None
    first_line = head.partition(b"\n")[0]
    if is_executable and (first_line.startswith(b"#!") or b"\0" in head):
        return command
    if b"\0" in head or (first_line.startswith(b"#!") and not _names_a_shell(first_line)):
        raise StartError(f"hook command {program!r} is not an executable file; chmod 755 it")
    return [*SHELL, *command]


def _names_a_shell(first_line: bytes) -> bool:
    """Whether a script's first line names sh or one that understands it: #!/bin/sh -e, #!/usr/bin/env bash."""
    return any(word.rpartition(b"/")[2] in (b"sh", b"ash", b"dash", b"bash", b"ksh") for word in first_line[2:].split())
