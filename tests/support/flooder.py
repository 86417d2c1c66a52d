"""Flood a test network with DHCP messages from new and spoofed identities until terminated.

Usage: python flooder.py INTERFACE SERVER FIRST COUNT MAC...

``SERVER``: the server's address. ``FIRST``, ``COUNT``: the address range to use. ``MAC``: addresses to spoof, in
hexadecimal.
"""

import os
import random
import socket
import sys
from collections.abc import Callable

from ddhcp.daemon.links.datagrams import Slots
from ddhcp.dhcp import Message, udp_frame
from ddhcp.dhcp import constants as c

DISTINCT_MESSAGES = 8192  # sent in a loop
BATCH = 64
OWN = b"\x02\xf1mine"
OTHERS = [bytes.fromhex(mac) for mac in sys.argv[5:]] if __name__ == "__main__" else []


def _message(kind: int, rng: random.Random, address: int, server: int, **fields: int) -> Message:
    mac = rng.choice((OWN, b"\x02\xf1" + rng.randbytes(4), rng.choice(OTHERS)))
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,))}
    if mac not in OTHERS:
        options[c.OPT_CLIENT_ID] = b"\0" + rng.randbytes(6)
    if fields.pop("wants", 0):
        options[c.OPT_REQUESTED_ADDRESS] = address.to_bytes(4, "big")
    if fields.pop("names_server", 0):
        options[c.OPT_SERVER_ID] = server.to_bytes(4, "big")
    return Message(xid=rng.getrandbits(32), chaddr=mac.ljust(16, b"\0"), options=options, **fields)


KINDS: tuple[Callable[[random.Random, int, int], Message], ...] = (
    lambda rng, address, server: _message(c.DISCOVER, rng, address, server),
    lambda rng, address, server: _message(c.REQUEST, rng, address, server, wants=1, names_server=1),
    lambda rng, address, server: _message(c.REQUEST, rng, address, server, wants=1),
    lambda rng, address, server: _message(c.REQUEST, rng, address, server, ciaddr=address),
    lambda rng, address, server: _message(c.DECLINE, rng, address, server, wants=1, names_server=1),
    lambda rng, address, server: _message(c.RELEASE, rng, address, server, ciaddr=address, names_server=1),
    lambda rng, address, server: _message(c.INFORM, rng, address, server, ciaddr=address),
)


def main() -> None:
    os.nice(5)  # a real flooder would not compete with the server for CPU
    interface, server, first, count = sys.argv[1], *map(int, sys.argv[2:5])
    rng = random.Random(1)
    frames = []
    for number in range(DISTINCT_MESSAGES):
        message = KINDS[number % len(KINDS)](rng, first + rng.randrange(count), server)
        source = message.ciaddr
        payload = message.encode(min_size=300)
        frames.append(udp_frame(message.chaddr[:6], c.BROADCAST_MAC, source, c.BROADCAST_ADDRESS, 68, 67, payload))
    batches = []
    for start in range(0, DISTINCT_MESSAGES, BATCH):
        slots = Slots(BATCH, max(map(len, frames)))
        slots.fill(frames[start : start + BATCH])
        batches.append(slots)
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as raw:
        raw.bind((interface, 0))
        print("ready", flush=True)
        while True:
            for slots in batches:
                sent = 0
                while sent < BATCH:
                    try:
                        sent += slots.send(raw.fileno(), sent, BATCH)
                    except OSError:  # the queue of the interface is full
                        continue


if __name__ == "__main__":
    main()
