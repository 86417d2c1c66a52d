"""Bytecode for the methods that ``dataclasses`` generates. Compiling them takes a quarter of a daemon's start.

``support.seeds`` copies this module into .venv, runs the copy to write the cache, and lets the processes of namespace
tests call :func:`install`. The key is the source text, so an outdated cache only saves less.
"""

import contextlib
import dataclasses
import importlib
import marshal
import os

_CACHE = f"{os.path.splitext(__file__)[0]}.marshal"
_PROGRAMS = ("ddhcp.daemon.start", "ddhcp.setup.commands", "ddhcp.core.clients.dhcp6.server")
_bytecode: dict[str, bytes] = {}


def install() -> None:
    """Use the cache in this process, if the cache is readable."""
    with contextlib.suppress(OSError), open(_CACHE, "rb") as file:
        _bytecode.update(marshal.loads(file.read()))
        vars(dataclasses)["exec"] = _execute


def _execute(source: str, *namespaces: dict[str, object]) -> None:
    exec(marshal.loads(_bytecode[source]) if source in _bytecode else source, *namespaces)


def _record(source: str, *namespaces: dict[str, object]) -> None:
    _bytecode[source] = marshal.dumps(compile(source, "<string>", "exec"))
    _execute(source, *namespaces)


def _write_cache() -> None:
    vars(dataclasses)["exec"] = _record
    for name in _PROGRAMS:
        importlib.import_module(name)
    draft = f"{_CACHE}.{os.getpid()}"
    with open(draft, "wb") as file:
        marshal.dump(_bytecode, file)
    os.replace(draft, _CACHE)


if __name__ == "__main__":
    _write_cache()
