"""Import the DHCPv6 modules early if the daemon's user could not read them when a reload first needs them."""

from __future__ import annotations

import importlib
import os
import pkgutil

from .privileges import Identity

_PACKAGES = ("core", "dhcp6", "settings", "daemon.api", "daemon.links")


def preload_if_unreadable(identity: Identity) -> None:
    """Call before dropping privileges. Nothing is loaded unless the package or Python is in a private directory."""
    if os.geteuid() != 0 or _can_read(identity, __file__, pkgutil.__file__):
        return
    for name in _PACKAGES:
        package = importlib.import_module(f"ddhcp.{name}")
        for module in pkgutil.walk_packages(package.__path__, f"{package.__name__}."):
            importlib.import_module(module.name)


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
