"""The file of registered addresses grows by a line for each change, and reads back as the core's table."""

import shutil

import pytest

from ddhcp.daemon.history.registered_addresses import RETRY_AFTER_S, SAVE_AFTER_S, RegisteredAddresses
from ddhcp.daemon.runtime.deferred import Deferred, settled
from support import releases
from support.dhcp6 import Lan6

A, B, C = (f"2001:db8:1::{name}:0:1" for name in "abc")


def at_once(work):
    try:
        return settled(work())
    except OSError as error:
        return settled(error)


class Server:
    def __init__(self, directory, background=at_once):
        self.lan, self.file = Lan6(1), directory / "store.registered"
        self.saver = RegisteredAddresses(self.lan.nodes[0], directory / "store", lambda row: None, background)
        self.lan.feed(0, self.saver.load(self.lan.now))
        self.host = self.lan.client()

    def register(self, *addresses, valid_s=1000):
        for address in addresses:
            assert self.host.register(address, valid_s)
            self.wait(SAVE_AFTER_S + 1)

    def wait(self, seconds):
        self.saver.run(self.lan.now)
        self.lan.run_for(seconds)
        self.saver.run(self.lan.now)

    def after_a_restart(self):
        rows = Server(self.file.parent).lan.nodes[0].registrations.by_slot.values()
        return [row.binding6.text for row in rows]


def test_each_change_appends_one_line_also_to_the_file_of_version_0_5(tmp_path):
    shutil.copy(releases.promises("0.5.0") / "store.registered", tmp_path)
    server = Server(tmp_path)
    server.register(A, B, C)
    before, inode = server.file.read_text(), server.file.stat().st_ino
    server.register(A)
    assert (server.file.read_text().removeprefix(before).count("\n"), server.file.stat().st_ino) == (1, inode)
    server.register(C, valid_s=0)
    assert server.after_a_restart()[-2:] == [B, A]


def test_outdated_lines_do_not_pile_up(tmp_path, monkeypatch):
    monkeypatch.setattr("ddhcp.daemon.runtime.append_log.SPARE_LINES", 4)
    server = Server(tmp_path)
    for address in (A, *[B] * 20):
        server.register(address)
        assert server.file.read_text().count("\n") <= 8
    assert server.after_a_restart() == [A, B]


def test_a_line_that_a_crash_has_cut_costs_no_other(tmp_path):
    server = Server(tmp_path)
    server.register(A, B)
    server.file.write_text(server.file.read_text()[:-20])
    Server(tmp_path).register(C)
    assert server.after_a_restart() == [A, C]


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_failed_write_is_made_up_for(tmp_path, is_stopped):
    server = Server(tmp_path)
    server.register(A)
    server.file.unlink()
    server.register(B)
    server.saver.close(server.lan.now) if is_stopped else server.wait(RETRY_AFTER_S)
    assert server.after_a_restart() == [A, B]


def test_a_stop_does_not_overtake_the_thread(tmp_path):
    waiting = []
    server = Server(tmp_path, lambda work: waiting.append(work) or Deferred())
    server.register(A, B)
    server.saver.close(server.lan.now)
    waiting.pop()()
    assert server.after_a_restart() == [A, B]
