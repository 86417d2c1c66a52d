"""Receive timestamps on the sockets for peer traffic."""

import contextlib
import socket
import time

import pytest

from ddhcp.daemon.links import server_link
from ddhcp.daemon.links.server_link import PeerReceiver, open_socket


def test_a_datagrams_queueing_delay_is_measured(monkeypatch: pytest.MonkeyPatch) -> None:
    incoming = PeerReceiver()
    with (
        contextlib.closing(open_socket("lo")) as receiver,
        contextlib.closing(socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)) as sender,
    ):
        receiver.bind(("::1", 0))
        for ahead_s, waited_s in ((0.0, 0.0), (60.0, 60.0), (-60.0, 0.0)):
            sender.sendto(b"x", receiver.getsockname())
            now = time.time()
            monkeypatch.setattr(server_link.time, "clock_gettime", lambda clock, at=now + ahead_s: at)
            (event,) = incoming.receive_from(receiver, is_multicast=True)
            monkeypatch.undo()
            assert (event.data, event.multicast) == (b"x", True)
            assert event.waited_s == pytest.approx(waited_s, abs=5.0)
        assert incoming.receive_from(receiver, is_multicast=True) == []
