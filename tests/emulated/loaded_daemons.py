"""Runs in the emulated machine until its power is cut: a daemon on each disk, and clients that print each ACK.

The daemon on the second disk never syncs its store.
"""

import itertools
import select
import socket
import sqlite3
import time
from pathlib import Path
from unittest import mock

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.testbed import kernel
from support.emulated import agent

IN_FLIGHT = 8
RETRY_S = 1.0
_connect = sqlite3.connect
_clients = itertools.count(1)


def run(host: str, script: str) -> None:
    status, output = agent.run(host, script)
    assert not status, output


def connect_without_syncs(*arguments, **options) -> sqlite3.Connection:
    db = _connect(*arguments, **options)
    db.execute("pragma synchronous = off")
    db.set_authorizer(lambda action, name, *_: sqlite3.SQLITE_IGNORE if name == "synchronous" else sqlite3.SQLITE_OK)
    return db


def start(disk: str) -> socket.socket:
    """Start a daemon with its store on a disk, and return the socket of its clients."""
    run("", f"mkdir /run/{disk}; mount -t ext4 /dev/{disk} /run/{disk}; ip netns add {disk}; ip netns add {disk}-lan")
    run(
        disk,
        f"""
        echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad
        ip link add eth0 up type veth peer name eth0 netns {disk}-lan
        ip -n {disk}-lan link set eth0 up
        ip address add 10.0.0.1/20 dev eth0
        """,
    )
    flags = f"-D -L -t 2 -s 500 -N 10.0.0.0/20 -i eth0 -c eth0 -C /run/{disk}.sock --store /run/{disk}/state/store"
    agent.start(disk, flags.split(), f"/run/{disk}.log")
    with kernel.entered(Path(f"/run/netns/{disk}-lan")):
        clients = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    clients.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    clients.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
    clients.bind(("", c.CLIENT_PORT))
    return clients


def send(clients: socket.socket, kind: int, number: int, options: dict[int, bytes]) -> None:
    chaddr = (b"\2\0" + number.to_bytes(4, "big")).ljust(16, b"\0")
    options = {c.OPT_MESSAGE_TYPE: bytes((kind,))} | options
    request = Message(xid=number, flags=c.FLAG_BROADCAST, chaddr=chaddr, options=options)
    clients.sendto(request.encode(), ("255.255.255.255", c.SERVER_PORT))


def main() -> None:
    # The kernel writes only what is synced, however long the test takes.
    run("", "/run/modprobe -a virtio_blk crc32c_generic ext4; echo 0 >/proc/sys/vm/dirty_writeback_centisecs")
    disks = {start("vda"): "vda"}
    with mock.patch("sqlite3.connect", connect_without_syncs):
        disks[start("vdb")] = "vdb"
    retry_at = dict.fromkeys(disks, 0.0)
    has_store = False
    give_up_at = time.monotonic() + 480
    while (now := time.monotonic()) < give_up_at:
        for clients in disks:
            if now >= retry_at[clients]:
                retry_at[clients] = now + RETRY_S
                for number in itertools.islice(_clients, IN_FLIGHT):
                    send(clients, c.DISCOVER, number, {})
        for clients in select.select(list(disks), [], [], RETRY_S)[0]:
            retry_at[clients] = now + RETRY_S
            reply = Message.decode(clients.recv(2048))
            if reply.message_type == c.OFFER:
                send(clients, c.REQUEST, reply.xid, {50: reply.yiaddr.to_bytes(4, "big"), 54: reply.options[54]})
            elif reply.message_type == c.ACK:
                if disks[clients] == "vdb" and not has_store:
                    run("", "sync --file-system /run/vdb")  # so that it loses commits, and not its whole store
                    has_store = True
                print(f"ack {disks[clients]} {reply.yiaddr} {reply.chaddr.hex()}", flush=True)
                send(clients, c.DISCOVER, next(_clients), {})
    print(agent.run("", "tail /run/vd?.log")[1])


if __name__ == "__main__":
    main()
