"""Import optional modules early if the daemon's user could not read them when a command or setting first needs them."""

from __future__ import annotations

import contextlib
import importlib
import os
import pkgutil
from importlib.util import find_spec

from .privileges import Identity

_PACKAGES = ("core", "dhcp6", "settings", "daemon.api", "daemon.health", "daemon.links")
_MODULES = (
    "difflib",
    "tomllib",
    "unicodedata",
    "ddhcp.daemon.config_check",
    "ddhcp.daemon.names.config",
    "ddhcp.daemon.names.service",
    "ddhcp.daemon.alerts.service",
)
_DYNAMIC_DNS = "ddhcp.daemon.names.ddns.updates"


def preload_if_unreadable(identity: Identity) -> None:
    """Call before dropping privileges. Loads nothing unless ddhcp, Python or dnspython is in a private directory."""
    files = [__file__, pkgutil.__file__]
    if (dnspython := find_spec("dns")) is not None and dnspython.origin is not None:
        files.append(dnspython.origin)
    if os.geteuid() != 0 or _can_read(identity, *files):
        return
    for name in _PACKAGES:
        package = importlib.import_module(f"ddhcp.{name}")
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            importlib.import_module(module.name)
    for name in _MODULES:
        importlib.import_module(name)
    with contextlib.suppress(ModuleNotFoundError):  # dnspython is optional
        importlib.import_module(_DYNAMIC_DNS)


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
