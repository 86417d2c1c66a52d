"""Import optional modules early if the daemon's user could not read them when a command or setting first needs them."""

from __future__ import annotations

import contextlib
import importlib
import os
import sys
from importlib.util import find_spec

from ...console.errors import StartError
from .late_modules import late_modules
from .privileges import Identity

# What the daemon's functions import from outside ddhcp, as tests/test_imports.py checks. Sockets load the codec idna.
LIBRARIES = (
    "cryptography.fernet",
    "difflib",
    "encodings.idna",
    "importlib.util",
    "shlex",
    "shutil",
    "subprocess",
    "tomllib",
    "unicodedata",
)
_CHOSEN_AT_START = ("ddhcp.daemon.http", "ddhcp.daemon.registry")  # large, and only a restart turns them on


def preload_if_unreadable(identity: Identity) -> None:
    """Call before dropping privileges. Loads nothing unless ddhcp, Python or a library is in a private directory."""
    unused = tuple(package for package in _CHOSEN_AT_START if package not in sys.modules)
    specs = map(find_spec, ("dns", "uvicorn"))
    files = [__file__, contextlib.__file__, *(spec.origin for spec in specs if spec and spec.origin)]
    if os.geteuid() != 0 or _can_read(identity, *files):
        return
    for name in (*LIBRARIES, *(name for name, _ in late_modules() if not name.startswith(unused))):
        with contextlib.suppress(ImportError, StartError):  # a missing library is reported when a setting needs it
            importlib.import_module(name)


def _can_read(identity: Identity, *paths: str) -> bool:
    """Test files in a child process, so that this one keeps its credentials."""
    child = os.fork()
    if not child:
        try:
            os.setgroups([])
            os.setgid(identity.gid)
            os.setuid(identity.uid)
            os._exit(0 if all(os.access(path, os.R_OK) for path in paths) else 1)
        finally:
            os._exit(1)
    return os.waitpid(child, 0)[1] == 0
