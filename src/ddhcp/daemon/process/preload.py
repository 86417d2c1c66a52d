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

# What the daemon's functions import from outside ddhcp, as tests/test_imports.py checks.
LIBRARIES = (
    "cryptography.fernet",
    "difflib",
    "importlib.util",
    "shlex",
    "shutil",
    "subprocess",
    "tomllib",
    "unicodedata",
)
# What Python and the libraries load on first use. tests/packaging/test_replaced_files.py runs a daemon without others.
_CODECS = ("ascii", "cp1252", "idna", "latin_1", "unicode_escape", "utf_16", "utf_16_be", "utf_16_le", "utf_8_sig")
_FOR_HTTP = ("anyio._backends._asyncio", "uvicorn.lifespan.off")
_HTTP = "ddhcp.daemon.http"
_CHOSEN_AT_START = (_HTTP, "ddhcp.daemon.registry")  # large, and only a restart turns them on


def preload_if_unreadable(identity: Identity) -> None:
    """Call before dropping privileges. Loads nothing unless ddhcp, Python or a library is in a private directory."""
    unused = tuple(package for package in _CHOSEN_AT_START if package not in sys.modules)
    specs = map(find_spec, ("dns", "uvicorn"))
    files = [__file__, contextlib.__file__, *(spec.origin for spec in specs if spec and spec.origin)]
    if os.geteuid() != 0 or _can_read(identity, *files):
        return
    names = [*LIBRARIES, *(f"encodings.{codec}" for codec in _CODECS)]
    names += [name for name, _ in late_modules() if not name.startswith(unused)]
    if _HTTP not in unused:
        names += _FOR_HTTP
    for name in names:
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
