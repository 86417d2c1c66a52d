"""The latest release uses a store of this version without a loss, and this version then uses that store again."""

import ast
import subprocess
import sys
from contextlib import ExitStack

import pytest

from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.store.history import HistoryQuery, read_periods
from support.managed_lan6 import ManagedLan6
from support.releases import LATEST, extract
from support.stores import load_store
from support.virtual_lan import FIRST_SERVER, mac

SETTINGS = """
dhcp.relays = ["10.0.0.9"]
class = [{ name = "staff", mac-prefix = ["02:00:00:00:00:01"], dns-domain = "staff.example" }]
reservation = [{ mac = "02:00:00:00:00:02", hostname = "printer" }]
"""
FIELDS = "address", "identity", "chaddr", "state", "hostname", "relay_info", "fqdn_flags", "term_s", "generation"
# Prints what it reads. Then it stores every lease again, and the ACK of a new one.
READ_AND_WRITE = f"""
import pathlib, sys
from ddhcp.core.effects import SaveLease, SavePast
from ddhcp.core.records import StoredLease, StoredPast
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import HistoryQuery, read_periods
from ddhcp.system.clock import boot_time
store = SqliteStore(pathlib.Path(sys.argv[1]))
found = store.load()
leases = [[getattr(row, name) for name in {FIELDS}] for row in found.leases]
periods = [row[:9] for lease in found.leases for row in read_periods(store.path, HistoryQuery(lease.chaddr[:6]))]
print((found.skipped, leases, periods))
now = boot_time()
new = StoredLease(1, b"a", b"laptop" + bytes(10), "leased", now + 99)
ack = StoredPast(1, b"laptop", now, now + 99, b"new", is_since_boot=True)
store.commit([*map(SaveLease, [*found.leases, new]), SavePast(ack, 0.0)])
store.close()
"""


def use_every_feature(lan):
    assert lan.client().boot()
    lan.servers[0].ask("config-apply", toml=SETTINGS)
    lan.pass_time(5)
    lan.sent_names = {1: b"laptop", 3: b"guest"}
    assert all(lan.boot(device, at=0) for device in (1, 2, 3, 4, 5))
    lan.give_back(3, at=0)
    lan.send(c.DECLINE, 4, 0, options=[(50, lan.held[4]), (54, FIRST_SERVER)])
    options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,)), 50: lan.held[2].to_bytes(4), 82: b"\1\7Gi1/0/7"}
    relayed = Message(chaddr=mac(2).ljust(16, b"\0"), giaddr=0x0A000009, options=options)
    lan.client_sends(0, relayed, source=relayed.giaddr, destination=FIRST_SERVER)
    lan.pass_time(5)
    lan.kill(1)
    lan.pass_time(60)
    lan.give_back(5, at=0)


@pytest.mark.slow
def test_the_latest_release_reads_every_lease_and_period(tmp_path, monkeypatch):
    with monkeypatch.context() as patch, ExitStack() as resources:
        lan = ManagedLan6(tmp_path, patch, resources)
        use_every_feature(lan)
        path = lan.servers[0].store.path
    stored = load_store(path).leases
    assert {row.state for row in stored} >= {"leased", "released", "declined", "kept"}
    assert any(row.fqdn_flags > 0xFF for row in stored)  # the class's domain
    assert {bool(row.ipv6) for row in stored if row.relay_info} == {False, True}
    leases = [[getattr(row, name) for name in FIELDS] for row in stored]
    periods = [row[:9] for lease in stored for row in read_periods(path, HistoryQuery(lease.chaddr[:6]))]
    assert {b"laptop", b"printer", b"guest"} <= {hostname for *_, hostname, _, _, _ in periods}

    command = [sys.executable, "-S", "-c", READ_AND_WRITE, path]
    printed = subprocess.check_output(command, cwd=extract(LATEST, tmp_path), text=True)
    assert ast.literal_eval(printed) == (0, leases, periods)

    again = load_store(path)
    assert [[getattr(row, name) for name in FIELDS] for row in again.leases[1:]] == leases
    assert [row.hostname for row in read_periods(path, HistoryQuery(1))] == [b"new"]
