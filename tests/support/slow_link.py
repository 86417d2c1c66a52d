"""A slow and unreliable server link for the daemons of a virtual LAN."""

from collections import Counter

from ddhcp.core import events as e

LOST_EVERY = 7  # messages of one kind and sender; by count, so that no run is unlucky enough to fail
DOUBLED_EVERY = 3


def slow_down(lan, delay_s: float = 1.0) -> None:
    """Delay and reorder all datagrams, lose and duplicate management messages, and let a minute pass."""
    lan.delay_s = delay_s
    lan.jitter_s = 0.1
    sent = Counter()
    feed = lan.feed

    def feed_unreliably(number, event):
        if isinstance(event, e.SendMemo):
            kind = (number, event.data[:1])
            sent[kind] += 1
            if sent[kind] % LOST_EVERY == 1:
                return []
            if sent[kind] % DOUBLED_EVERY == 0:
                feed(number, event)  # before it is sealed, or replay protection would drop the copy
        return feed(number, event)

    lan.feed = feed_unreliably
    lan.pass_time(60)
