"""Who gets a connection: so many at a time, and so many of one address. Beyond that the one that is idle for longest
makes room, else the newcomer is closed: the daemon always has descriptors for everything else."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import ipaddress
import socket
from collections.abc import Callable
from functools import partial

from ...errors import StartError
from ...settings.listen_address import ListenAddress
from .listeners import Listener, TcpListener, UnixListener, devices

MAX_CONNECTIONS = 64
MAX_OF_ONE = 32  # from one address on the network, so that no host keeps all others out
PER_TURN = 32  # connections taken before other things of this thread have their turn
PAUSE_S = 0.02  # after that many: a flood of connections leaves the processor to the daemon's clients
OUT_OF_DESCRIPTORS_S = 1.0  # until the next try
LOOK_EVERY_S = 5.0  # whether an interface was made anew


class LimitedConnection(asyncio.BaseProtocol):
    """A connection that was let in."""

    def give_way(self) -> bool:
        """End the connection if no request is being answered; whether it ends."""
        raise NotImplementedError


Connect = Callable[[Callable[[LimitedConnection], None]], LimitedConnection]


class ConnectionLimiter:
    """Listens from the start on, and lets connections in once :meth:`open` is called. Raises :class:`StartError` if the
    address cannot be had."""

    def __init__(self, listen: ListenAddress) -> None:
        self._loop: asyncio.AbstractEventLoop | None = None
        self._tasks: set[asyncio.Task[object]] = set()
        self._inside: dict[LimitedConnection, str] = {}  # the oldest first, with the address that it is from
        self._looking: asyncio.TimerHandle | None = None
        self._doors: list[Listener] = []
        try:
            if listen.host is None:
                self._doors.append(UnixListener(listen.path or ""))
            else:
                for device in devices(listen.host):
                    port = self.address[1] if self._doors else listen.port
                    self._doors.append(TcpListener(listen.host, port, device))
        except OSError as error:
            self.close()
            why = error.strerror or error
            raise StartError(f"cannot serve HTTP on {listen}: {why}; choose another with --http") from None

    @property
    def address(self) -> tuple[str, int]:
        """Where it listens, as the first of its TCP sockets says."""
        host, port = self._doors[0].socket.getsockname()[:2]
        return host, port

    def open(self, connect: Connect, report: Callable[[Exception], None]) -> None:
        """Let connections in, from the running loop. ``connect(left)``: what serves one, and calls ``left`` with itself
        when it has ended. ``report``: told what keeps others out."""
        self._loop = asyncio.get_running_loop()
        self._connect, self._report = connect, report
        for door in self._doors:
            self._listen(door)
        self._looking = self._loop.call_later(LOOK_EVERY_S, self._look)

    def _listen(self, door: Listener) -> None:
        if self._loop is not None and door.socket.fileno() >= 0:
            self._loop.add_reader(door.socket, self._accept, door)

    def _accept(self, door: Listener) -> None:
        assert self._loop is not None
        pause_s = PAUSE_S
        for _ in range(PER_TURN):
            try:
                connection, address = door.socket.accept()
            except (BlockingIOError, InterruptedError, ConnectionAbortedError):
                return
            except OSError as error:
                if error.errno not in (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM):
                    raise
                self._report(error)
                pause_s = OUT_OF_DESCRIPTORS_S
                break
            self._let_in(connection, address[0] if address else "")
        self._loop.remove_reader(door.socket)
        self._loop.call_later(pause_s, self._listen, door)

    def _let_in(self, connection: socket.socket, host: str) -> None:
        is_far = bool(host) and not ipaddress.ip_address(host).is_loopback  # a proxy here speaks for many
        of_host = [other for other, its_host in self._inside.items() if its_host == host] if is_far else []
        if (len(of_host) >= MAX_OF_ONE and not self._make_room(of_host)) or (
            len(self._inside) >= MAX_CONNECTIONS and not self._make_room(list(self._inside))
        ):
            connection.close()
            return
        assert self._loop is not None
        connection.setblocking(False)
        made = self._connect(self._leave)
        self._inside[made] = host
        task = self._loop.create_task(self._loop.connect_accepted_socket(lambda: made, connection))
        self._tasks.add(task)
        task.add_done_callback(partial(self._settle, made))

    def _settle(self, made: LimitedConnection, task: asyncio.Task[object]) -> None:
        self._tasks.discard(task)
        if task.cancelled() or task.exception() is not None:
            self._leave(made)

    def _make_room(self, guests: list[LimitedConnection]) -> bool:
        idle = next((guest for guest in guests if guest.give_way()), None)
        if idle is not None:
            self._leave(idle)
        return idle is not None

    def _leave(self, guest: LimitedConnection) -> None:
        self._inside.pop(guest, None)

    def _look(self) -> None:
        """Listen anew where the interface is another one by now."""
        assert self._loop is not None
        for door in self._doors:
            with contextlib.suppress(OSError):  # it is not there yet, or has no address: the next look may tell
                if door.is_outdated():
                    self._loop.remove_reader(door.socket)
                    door.socket.close()
                    door.open()
                    self._listen(door)
        self._looking = self._loop.call_later(LOOK_EVERY_S, self._look)

    def close(self) -> None:
        """Let nobody in any more. Connections go on."""
        if self._looking is not None:
            self._looking.cancel()
        for door in self._doors:
            if self._loop is not None and not self._loop.is_closed() and door.socket.fileno() >= 0:
                self._loop.remove_reader(door.socket)
            door.close()
