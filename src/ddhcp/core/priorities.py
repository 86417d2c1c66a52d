"""The order in which an overloaded server takes client messages, from the first to the last.

The core tells each unparsed message's *place* (``Node.place_of``), and the daemon queues the message there.
"""

from typing import Final

RENEWING: Final = 0  # about a running lease that this node stores; also a partner's beacon
SELECTING: Final = 1  # the end of an exchange that this node has begun
RETURNING: Final = 2  # the beginning of an exchange, by a client that has or had a lease
ELSEWHERE: Final = 3  # a returning client that a partner should serve, or a renewal in a peer's block
NEW: Final = 4  # any unknown sender, which may be forged
PARTNERS: Final = 5  # a new client that a partner should serve

# The most clients that one event resumes from a wait. The next Wake goes on, so that peers and renewals get between.
RESUMED_AT_ONCE: Final = 64

# A message's priority, its machine, and its exchange there. A later message of that exchange makes it obsolete.
type Place = tuple[int, bytes, bytes]
