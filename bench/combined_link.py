"""Let the load generator's clients use the links of several nodes."""

import select
from collections.abc import Sequence

from bench.packet_socket import BatchLink


class CombinedLink:
    """Combines the client links of all nodes into one transport. Client n uses link n modulo the number of links."""

    def __init__(self, links: Sequence[BatchLink]) -> None:
        self._links = links
        self._current = links[0]
        self._poll = select.poll()
        self._by_descriptor = {link.fileno(): link for link in links}
        for descriptor in self._by_descriptor:
            self._poll.register(descriptor, select.POLLIN)

    @property
    def incoming(self) -> bytearray:
        """The receive buffer."""
        return self._current.incoming

    @property
    def starts(self) -> Sequence[int]:
        """The offset of each frame in the receive buffer."""
        return self._current.starts

    def send(self, numbers: Sequence[int]) -> None:
        """Send each client's frame on the link to its node."""
        of_realm: dict[int, list[int]] = {}
        for number in numbers:
            of_realm.setdefault(number % len(self._links), []).append(number)
        for realm, some in of_realm.items():
            self._links[realm].send(some)

    def receive(self, wait_s: float) -> int:
        """Receive from the first readable link, waiting up to ``wait_s``; return the number of frames."""
        for descriptor, _ in self._poll.poll(wait_s * 1000):
            self._current = self._by_descriptor[descriptor]
            return self._current.receive(0)
        return 0

    def length(self, index: int) -> int:
        """Return the length of a received frame in bytes."""
        return self._current.length(index)
