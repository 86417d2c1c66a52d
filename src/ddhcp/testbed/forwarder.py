"""Make a test node's HTTP server reachable on a local TCP port.

The node runs in another network namespace, so its own ports cannot be reached, but its UNIX socket can.
"""

from __future__ import annotations

import socket
import threading
from contextlib import suppress
from pathlib import Path


class Forwarder:
    """Forwards a local TCP port to a node's UNIX socket. The port is that of ``listener``, or else a free one."""

    def __init__(self, path: Path, listener: socket.socket | None = None) -> None:
        self._path = path
        self._listener = listener or socket.create_server(("127.0.0.1", 0))
        self.port = self._listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with suppress(OSError):  # until the listener is closed
            while True:
                client, _ = self._listener.accept()
                node = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
                try:
                    node.connect(str(self._path))
                except OSError:
                    client.close()
                    node.close()
                    continue
                for source, target in ((client, node), (node, client)):
                    threading.Thread(target=self._pump, args=(source, target), daemon=True).start()

    @staticmethod
    def _pump(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        for sock in (source, target):
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self._listener.close()
