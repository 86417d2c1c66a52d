"""The sockets on which HTTP listens, and the interfaces that they are tied to."""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
from pathlib import Path

from ...errors import StartError
from ..links.interfaces import owner_of

BACKLOG = 64
_LOOPBACK = "lo"


class Listener:
    """A listening socket."""

    socket: socket.socket

    def open(self) -> None:
        """Listen, for the first time or again. Raises OSError."""
        raise NotImplementedError

    def is_outdated(self) -> bool:
        """Whether it has to be opened again. Raises OSError if that would be of no use yet."""
        return False

    def close(self) -> None:
        """Listen no more."""
        self.socket.close()


class TcpListener(Listener):
    """``device``: the interface by which connections may come, None for any."""

    def __init__(self, host: str, port: int, device: str | None) -> None:
        self._address = ipaddress.ip_address(host)
        self._port = port
        self._device = device
        self._index = 0
        self.open()

    def open(self) -> None:
        scope = getattr(self._address, "scope_id", None)
        place = (str(self._address), self._port) + ((0, socket.if_nametoindex(scope)) if scope else ())
        self.socket = socket.socket(socket.AF_INET6 if self._address.version == 6 else socket.AF_INET)
        try:
            self.socket.setblocking(False)
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            if self._device is not None:
                self._index = socket.if_nametoindex(self._device)
                with contextlib.suppress(PermissionError):  # before Linux 5.7 only privileged users may
                    self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, self._device.encode())
            self.socket.bind(place)
            self.socket.listen(BACKLOG)
        except OSError:
            self.socket.close()
            raise
        self._port = self.socket.getsockname()[1]

    def is_outdated(self) -> bool:
        """An interface that is made anew has another number, and the socket is tied to that."""
        is_open = self.socket.fileno() >= 0
        return self._device is not None and not (is_open and socket.if_nametoindex(self._device) == self._index)


class UnixListener(Listener):
    """``path``: a socket that only the daemon's user can open."""

    def __init__(self, path: str) -> None:
        self._path = Path(path)
        self.open()

    def open(self) -> None:
        self._path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._remove_stale()
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
        before = os.umask(0o177)
        try:
            self.socket.bind(str(self._path))
            self.socket.listen(BACKLOG)
        except OSError:
            self.socket.close()
            raise
        finally:
            os.umask(before)

    def _remove_stale(self) -> None:
        if not self._path.is_socket():
            return
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
            try:
                probe.connect(str(self._path))
            except ConnectionRefusedError:
                self._path.unlink(missing_ok=True)  # left by one that is no more
            else:
                raise StartError(f"somebody serves HTTP on {self._path} already; choose another with --http")

    def close(self) -> None:
        """Listen no more, and remove the socket's file."""
        super().close()
        with contextlib.suppress(OSError):
            self._path.unlink()


def devices(host: str) -> tuple[str | None, ...]:
    """The interfaces by which connections to an address may come; None: any. Linux takes them by all, whichever has the
    address (the weak host model, RFC 1122 3.3.4.2): clients would read what is meant for another network.

    What a machine sends to itself goes by the loopback interface. Addresses of that interface are for all others.
    """
    address = ipaddress.ip_address(host)
    scope = getattr(address, "scope_id", None)
    if address.is_unspecified:
        return (None,)
    if address.is_loopback:
        return (_LOOPBACK,)
    if scope:
        return (scope,)
    owner = owner_of(address.packed)
    return (None,) if owner in (None, _LOOPBACK) else (owner, _LOOPBACK)
