"""Compatibility with earlier releases.

``tests/promises/names.txt`` lists what the latest release's manual shows. ``tests/promises/RELEASE`` holds a
configuration file, and data that the release's code stored. Those files never change.
"""

import json
import shutil
import sqlite3
from collections.abc import Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import cast

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core.events import Surroundings
from ddhcp.core.policy import Policy
from ddhcp.core.state.ledger_encoding import read_ledger
from ddhcp.core.state.terms import LONGEST
from ddhcp.daemon.alerts import known_devices, saved_state
from ddhcp.daemon.health.findings import FINDINGS
from ddhcp.daemon.history.registered_addresses import RegisteredAddresses
from ddhcp.daemon.http.openapi import description
from ddhcp.daemon.kept_defaults import KeptDefaults
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.daemon.logs.catalogue import BY_NAME
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.first_use import FirstUseTimes
from ddhcp.daemon.process.former_key import FormerKey
from ddhcp.daemon.shared_config.labels import label_of
from ddhcp.settings import parse
from ddhcp.setup import backup_file
from ddhcp.store.database import SqliteStore
from ddhcp.store.history import HistoryQuery, read_periods
from ddhcp.store.history_pages import FIRST, read_page
from support import public_names, releases
from support.dhcp6 import SUBNET
from support.managed_lan6 import ManagedLan6
from support.shared_config import unstarted_manager

PROMISES = Path(__file__).parent / "promises"


def releases_since(version: str) -> list[str]:
    """Return the directories of a release and of all later ones."""
    return [releases.COMMITS[each] for each in releases.VERSIONS[releases.VERSIONS.index(version) :]]


def promised(kind: str) -> Iterator[tuple[str, list[str]]]:
    """Yield each released name of one kind with its arguments, fields or labels."""
    for line in (PROMISES / "names.txt").read_text().splitlines():
        first, name, *rest = line.split()
        if first == kind:
            yield name, rest


def test_commands_take_the_same_flags() -> None:
    current = {(command, flag) for command, spellings in public_names.flags() for flag in spellings}
    for program, rest in promised("command"):
        command = " ".join([program, *(word for word in rest if word[0] != "-")])
        assert {(command, word) for word in rest if word[0] == "-"} <= current


@pytest.mark.parametrize("name", sorted(str(path.relative_to(PROMISES)) for path in PROMISES.glob("*/settings*.toml")))
def test_every_setting_is_read(name: str) -> None:
    parse((PROMISES / name).read_bytes(), name)


def test_settings_keep_their_keys() -> None:
    assert {name for name, _ in promised("setting")} <= public_names.setting_keys()


def test_http_routes_and_their_answers_have_the_same_fields() -> None:
    api = description()
    for method, (path, *parameters) in promised("route"):
        current = api["paths"][path][method].get("parameters", ())
        assert set(parameters) <= {each["name"] for each in current}, path
    for name, fields in promised("schema"):
        assert set(fields) <= set(api["components"]["schemas"][name]["properties"]), name


def test_the_control_socket_takes_the_same_commands() -> None:
    assert {name for name, _ in promised("control")} <= public_names.control_commands()


def test_findings_keep_their_names() -> None:
    """Metrics, the hook and the stored alerts carry these names."""
    assert {name for name, _ in promised("finding")} <= set(FINDINGS)


def test_logged_events_have_the_same_fields() -> None:
    for name, fields in promised("event"):
        assert set(fields) <= set(BY_NAME[name].fields), name


def test_metrics_have_the_same_labels() -> None:
    current = public_names.metric_labels()
    for name, labels in promised("metric"):
        assert set(labels) <= set(current[name]), name


def restore(dump: str, directory: Path) -> Path:
    """Create a database from an SQL dump."""
    path = directory / "leases.sqlite"
    with sqlite3.connect(path) as db:
        db.executescript((PROMISES / dump).read_text())
    db.close()
    return path


def test_a_database_of_the_first_release_loads_completely(tmp_path: Path) -> None:
    store = SqliteStore(restore("9f28d78/store.sql", tmp_path))
    found = store.load()
    store.close()
    assert [each.index for each in found.blocks] == [124]
    assert [(each.address, each.state) for each in found.leases] == [(0x0A000F8C, "released"), (0x0A000F9A, "leased")]
    assert [each.index for each in found.claims] == [44]
    assert [each.node_id.hex() for each in found.peers] == ["02ddc00200010000"]
    assert found.skipped == 0


@pytest.mark.parametrize("dump", ["7812f38/store-format-5.sql", "7812f38/store.sql"])
def test_a_database_of_the_second_release_loads_completely(dump: str, tmp_path: Path) -> None:
    path = restore(dump, tmp_path)
    for _ in ("migrate", "reopen"):
        store = SqliteStore(path, Pool(0x0A000000, 16, 32))
        found = store.load()
        store.close()
        assert [each.index for each in found.blocks] == [124, 125]
        states = ("leased", "released", "expired", "kept", "declined")
        assert [(each.address, each.state) for each in found.leases] == list(enumerate(states, 0x0A000F81))
        lease = found.leases[0]
        assert (lease.identity.hex(), lease.chaddr[:6].hex()) == ("0101020000000001", "020000000001")
        assert (lease.hostname, lease.granted_s) == (b"laptop", 300)
        assert lease.held_until - lease.expires_at == pytest.approx(3600)
        assert found.blocks[0].promised_until - lease.expires_at == pytest.approx(300)
        assert [(each.index, each.owner_id.hex()) for each in found.claims] == [(44, "02ddc00200010000")]
        assert [each.node_id.hex() for each in found.peers] == ["02ddc00200010000"]
        assert [(each.mac.hex(), each.address, each.name, each.version, each.is_removed) for each in found.hosts] == [
            ("020000000011", 0x0A000011, b"printer", 1, False),
            ("020000000012", None, b"phone", 2, False),
            ("020000000013", None, b"", 3, True),
        ]
        periods = read_periods(path, HistoryQuery(0x0A000F81))
        assert [(each.mac.hex(), each.began_at, each.ended_at) for each in periods] == [
            (
                "020000000001",
                1798160000,
                pytest.approx(1798168767, abs=1),
            ),  # an open period gets its lease's latest end
            ("020000000009", 1798100000, 1798100300),
        ]
        assert found.skipped == 0


def test_a_database_of_the_third_release_loads_completely(tmp_path: Path) -> None:
    path = restore("f7edac8/store.sql", tmp_path)
    own, partner = (bytes.fromhex(f"fe8000000000000000ddc0fffe02000{n}") for n in (0, 1))
    for _ in ("migrate", "reopen"):
        store = SqliteStore(path, Pool(0x0A000000, 16, 32))
        found = store.load().start_event()
        store.close()
        assert (found.node.address, found.node.sequence, found.node.has_partner) == (own, 41, True)
        assert [(x.address, x.name, x.partner_address, x.is_down) for x in found.peers] == [
            (partner, "garage", 0x0A000003, True)
        ]
        assert [(x.index, x.epoch, x.founder) for x in found.replica_sets] == [(124, 7, own)]
        members = found.replica_sets[0].members
        assert [(x.node, x.rank, x.state, x.is_covered) for x in members] == [(b"", 0, 1, False), (partner, 1, 2, True)]
        assert [(x.state, x.generation, x.allocator, x.is_pending, x.has_agreed) for x in found.leases] == [
            ("leased", 4, partner, True, False),
            ("expired", 2, b"", False, True),
        ]
        lease = found.leases[0]
        assert (lease.term_s, lease.relay_info, lease.fqdn_flags) == (300, b"\1\2p7", 1)
        assert lease.expires_at - members[1].lost_at == pytest.approx(310)
        assert ([x.index for x in found.blocks], [x.index for x in found.claims]) == ([124], [44])


@pytest.mark.parametrize(("dump", "own", "partner"), [("store.sql", 1, 2), ("store-stopped.sql", 2, 1)])
def test_a_database_of_the_fourth_release_loads_completely(dump: str, own: int, partner: int, tmp_path: Path) -> None:
    """The stores of a dual-stack pair. The second server was shut down cleanly, and then the first one was killed."""
    path = restore(f"2b0f748/{dump}", tmp_path)
    identities = {n: bytes.fromhex(f"fe8000000000000000aa00fffe00000{n}") for n in (1, 2)}
    policy = Policy(subnets6=(SUBNET,))
    pool = Pool(0x0A0000C0, 26, 32).including(policy.slot_spans())
    for _ in ("migrate", "reopen"):
        store = SqliteStore(path, pool)
        contents = store.load()
        store.close()
        found = contents.start_event()
        assert (found.node.address, found.node.has_resigned) == (identities[own], own == 2)
        assert [(x.address, x.has_resigned) for x in found.peers] == [(identities[partner], partner == 2)]
        leased = [x for x in found.leases if x.state == "leased"]
        assert [x.address for x in leased[:3]] == [0x0A0000DB, 0x0A0000E0, 0x0A0000E3]
        assert [x.identity.hex() for x in leased[3:]] == [f"05{ia}5e1000090003000102005e100009" for ia in ("03", "19")]
        assert (len(found.replica_sets), contents.skipped) == (6, 0)
        assert [(x.binding6.address, x.binding6.length) for x in leased[3:]] == [
            policy.slots.leased_at(x.address) for x in leased[3:]
        ]
        assert all(x.address in pool for x in found.leases)
        assert all(pool.has_block(x.index) for x in (*found.blocks, *found.claims, *found.replica_sets))
        assert all(len(x.members) == 2 for x in found.replica_sets)
        assert len(found.leases) == (PROMISES / "2b0f748" / dump).read_text().count('INSERT INTO "lease"')


@pytest.mark.parametrize(("dump", "has_resigned"), [("store.sql", False), ("store-stopped.sql", True)])
def test_a_database_of_the_fifth_release_loads_completely(dump: str, has_resigned: bool, tmp_path: Path) -> None:
    """A keyed pair with wide slots, each kind of client key, and a release. It ended like the fourth release's."""
    path = restore(f"e2968623/{dump}", tmp_path)
    policy = Policy(subnets6=(SUBNET,))
    pool = Pool(0x0A090000, 26, 32).including(policy.slot_spans())
    for _ in ("migrate", "reopen"):
        store = SqliteStore(path, pool)
        contents = store.load()
        store.close()
        found = contents.start_event()
        assert (found.node.has_resigned, [x.has_resigned for x in found.peers]) == (has_resigned, [not has_resigned])
        used = [x for x in found.leases if x.state != "free"]
        assert [(x.address, x.identity.hex(), x.state == "leased") for x in used[:4]] == [
            (0x0A090003, "040102005e100002", True),
            (0x0A090006, "040102005e100004", False),
            (0x0A09001E, "00ff000000010003000102005e100003", True),
            (0x0A09001F, "010102005e100001", True),
        ]
        assert [x.binding6.text for x in used[4:]] == ["2001:db8:1098:e300::/56", "2001:db8:1:0:6316:51d7:4a56:22a"]
        assert all((x.binding6.address, x.binding6.length) == policy.slots.leased_at(x.address) for x in used[4:])
        assert [len(x.members) for x in found.replica_sets] == [2] * 6
        assert (len(found.leases), contents.skipped) == (75, 0)
        assert [x.hostname for x in read_periods(path, HistoryQuery(0x0A090006))] == [b"visitor"]


@pytest.mark.parametrize("dump", ["store.sql", "store-stopped.sql", "store-partner-down.sql"])
def test_a_database_of_the_sixth_release_loads_completely(dump: str, tmp_path: Path) -> None:
    """The lived-in pair: cellar after a crash and after a clean stop, and attic while its takeover is pending."""
    path = restore(f"32aa08c1/{dump}", tmp_path)
    with closing(sqlite3.connect(path)) as db:
        rows = db.execute("select address, identity, hostname, stamp, peer_stamps from lease").fetchall()
    is_survivor = dump == "store-partner-down.sql"
    for _ in ("migrate", "reopen"):
        store = SqliteStore(path, Pool(0xC0A80100, 24, 32))
        contents = store.load()
        store.close()
        found = contents.start_event()
        assert {(x.address, x.identity, x.hostname, x.stamp, x.peer_stamps) for x in found.leases} == set(rows)
        assert sum(x.state == "leased" for x in found.leases) == (52 if is_survivor else 51)
        assert found.node.has_resigned == (dump == "store-stopped.sql")
        (partner,) = found.peers
        assert (partner.name, partner.is_down) == ("cellar" if is_survivor else "attic", is_survivor)
        ledger = read_ledger(found.node.ledger, found.node.address, found.node.ledger_at)
        assert (ledger is not None) == is_survivor
        lost_at = {x.lost_at for each in found.replica_sets for x in each.members if x.node == partner.address}
        assert list(lost_at) == [pytest.approx(ledger.present(partner.address).loss.at, abs=0.01) if ledger else None]
        assert contents.skipped == 0


@pytest.mark.parametrize("dump", ["store.sql", "store-stopped.sql", "store-partner-down.sql"])
@pytest.mark.parametrize("release", releases_since("0.7.0"))
def test_a_database_of_format_11_loads_with_its_ledger(release: str, dump: str, tmp_path: Path) -> None:
    path = restore(f"{release}/{dump}", tmp_path)
    with closing(sqlite3.connect(path)) as db:
        rows = db.execute("select address, identity, hostname, stamp, peer_stamps from lease").fetchall()
    for _ in ("migrate", "reopen"):
        with closing(SqliteStore(path, Pool(0xC0A80100, 24, 32))) as store:
            contents = store.load()
        found = contents.start_event()
        assert {(x.address, x.identity, x.hostname, x.stamp, x.peer_stamps) for x in found.leases} == set(rows)
        assert contents.skipped == 0
        ledger = read_ledger(found.node.ledger, found.node.address, found.node.ledger_at)
        partner = ledger.present(found.peers[0].address)
        assert partner.terms.longest_s(LONGEST, found.node.ledger_at) >= 7 * 86400
        assert (partner.loss is not None) == (dump == "store-partner-down.sql")


@pytest.mark.parametrize("release", releases_since("0.7.0"))
def test_a_backup_of_format_1_unpacks_completely(release: str, tmp_path: Path) -> None:
    """The backup was made after a rotation, whose former key is recorded too."""
    assert backup_file.unpack(PROMISES / release / "backup.tar.gz", tmp_path).server == "attic"
    assert {path.suffix for path in tmp_path.glob("secret.*")} == {".key", ".notify", ".replaced-keys", ".token"}
    with closing(SqliteStore(tmp_path / "leases.sqlite", Pool(0xC0A80100, 24, 32))) as store:
        assert sum(x.state == "leased" for x in store.load().leases) == 51
    former, signs = FormerKey(PROMISES / release / "store").read()
    assert signs
    assert (tmp_path / "secret.replaced-keys").read_text().split() == [former.key_id.hex()]


def test_the_file_of_known_devices_loads_completely() -> None:
    sightings, waiting = known_devices.load(PROMISES / "4ae3c7fc/store.devices")
    assert len(sightings) + len(waiting) == 92
    assert (waiting[0].id, waiting[0].address) == ("4E:33:09:D8:0C:FE", "192.168.1.132")


@pytest.mark.parametrize("release", releases_since("0.8.0"))
def test_the_small_files_load_completely(release: str) -> None:
    devices, names, alerts = (PROMISES / f"{release}/store.{kind}" for kind in ("devices", "names", "alerts"))
    assert sum(map(len, known_devices.load(devices))) == len(devices.read_text().splitlines())
    assert len(FirstUseTimes(names.read_text())) == len(
        {tuple(x.split(" ")[:3]) for x in names.read_text().splitlines() if not x.startswith("#")}
    )
    stored = json.loads(alerts.read_text())
    assert sum(map(len, saved_state.load(alerts).values())) == sum(map(len, stored.values())) > 0


def test_appended_name_holders_load_completely() -> None:
    text = (PROMISES / "4ae3c7fc/store.names").read_text()
    holders = FirstUseTimes(text)
    assert len(holders) == len({tuple(line.split(" ")[:3]) for line in text.splitlines()})
    assert holders.record("laptop", ("02005e100002", ""), 1799000000000) == 1798635822619


@pytest.mark.parametrize("release", releases_since("0.6.0"))
def test_the_shared_configuration_of_the_lived_in_pair_loads_completely(release: str, tmp_path: Path) -> None:
    shutil.copy(PROMISES / release / "store.config", tmp_path)
    effective = unstarted_manager(store=tmp_path / "store").effective
    policy = effective.config.policy
    assert (effective.rejected, effective.config.lease_time_s) == ({}, 7 * 86400)
    assert {each.name for each in policy.subnets} >= {"home", "guests", "annex", "annex-overflow"}
    assert ([each.name for each in policy.classes], len(policy.reservations)) == (["phones"], 6)
    assert label_of(effective.shared, bytes.fromhex("02005e100001")) == "Living room TV"


def test_the_state_of_alerts_loads_completely() -> None:
    state = saved_state.load(PROMISES / "32aa08c1/store.alerts")
    undelivered = [("no-router-advertisement", "eth0"), ("peer-missing", "cellar")]
    assert {key: [each.key for each in alerts] for key, alerts in state.items()} == {
        "59f2d73c215be3ba": undelivered,
        saved_state.SENT: [*undelivered, ("alerts-failing", "URL 1 (json)")],
        saved_state.UNSENT: [("leases-unreplicated", "")],
    }


def test_the_name_files_of_the_sixth_release_load_completely(tmp_path: Path) -> None:
    text = (PROMISES / "32aa08c1/store.names").read_text()
    holders = FirstUseTimes(text)
    assert len(holders) == len(text.splitlines())
    assert holders.record("terminal", ("02005e100008", ""), 1799000000000) == 1798572583575
    journal = Journal(restore("32aa08c1/dns-journal.sql", tmp_path))
    assert [str(each.ip) for each in journal.load()] == ["10.0.0.129", "2001:db8::81"]


def test_the_file_of_registered_addresses_loads_completely(tmp_path: Path) -> None:
    shutil.copy(PROMISES / "e2968623/store.registered", tmp_path)
    (row,) = RegisteredAddresses(cast(Node, None), tmp_path / "store", pytest.fail, pytest.fail).load(0.0).rows
    assert (row.binding6.text, row.binding6.duid) == ("2001:db8:1:0:a:b:c:d", b"\0\2phone-1")
    assert (row.binding6.mac.hex(), row.hostname, row.granted_s) == ("020000000002", b"phone", 86400)


def test_a_history_of_version_0_15_gives_the_answers_that_it_gave_there(tmp_path: Path) -> None:
    """The store has periods, a journal with end marks, and registered addresses."""
    path = restore("85f285f1/store-history.sql", tmp_path)
    answers = json.loads((PROMISES / "85f285f1/history-answers.json").read_text())
    for _ in ("migrate", "settle the journal"):
        with closing(SqliteStore(path)) as store:
            for mac, expected in answers.items():
                rows = read_periods(path, HistoryQuery(bytes.fromhex(mac)))
                rounded = [row.with_times(lambda at: round(at, 2)) for row in rows]
                found = [[x.address, x.mac.hex(), *x[2:5], x.hostname.decode(), x.node.decode()] for x in rounded]
                assert found == expected
            store.commit([])


def test_a_history_of_version_0_16_keeps_its_running_and_its_former_periods(tmp_path: Path) -> None:
    path = restore("72f5fc1a/store.sql", tmp_path)
    with closing(sqlite3.connect(path)) as db:
        without_marks = "select address, mac, heard_at from {} where ended_at >= began_at"
        heard = [row for table in ("past", "running") for row in db.execute(without_marks.format(table))]
    with closing(SqliteStore(path)) as store:
        store.commit([])
    periods, _ = read_page(path, FIRST, 1000)
    assert len(heard) > 51  # the running ones
    for address, mac, at in heard:
        assert any(row[:2] == (address, mac) and row.began_at <= at <= row.until for row in periods)


def test_the_registered_addresses_of_version_0_15_load_without_the_ended_one(tmp_path: Path) -> None:
    shutil.copy(PROMISES / "85f285f1/store.registered", tmp_path)
    (row,) = RegisteredAddresses(cast(Node, None), tmp_path / "store", pytest.fail, pytest.fail).load(0.0).rows
    assert (row.binding6.text, row.granted_s) == ("2001:db8:1::a:0:1", 86400)


def test_the_name_holders_file_loads_completely() -> None:
    holders = FirstUseTimes((PROMISES / "7812f38/name-holders.txt").read_text())
    assert holders.record("laptop", ("020000000001", ""), 1) == 0
    assert holders.record("laptop", ("0200000000ff", "01020000000001"), 1) == 0
    assert holders.record("printer", ("020000000011", ""), 1) == 0
    assert holders.record("printer", ("020000000001", ""), 1) == 1


@pytest.mark.parametrize("release", ["7769a99d", "9d68fe54"])
def test_the_file_of_defaults_loads_completely(release: str, tmp_path: Path) -> None:
    """The host is still booting, and shows neither a router nor a resolver."""
    file = Path(shutil.copy(PROMISES / release / "store.defaults", tmp_path))
    defaults = KeptDefaults(file, lambda _: Surroundings(), dict)
    router, host = (defaults(Interface("eth0", 2, bytes(6), 1500, True, (x, 24), None)) for x in (0xA000002, 0xA000102))
    assert (router.forwards, router.gateway, router.answers_at) == (True, 0, (0xA000002,))
    assert (host.forwards, host.gateway, host.name_servers) == (False, 0xA000101, (0xA000135,))


def test_the_filters_of_devices_list_the_same_ones(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    reservations = """reservation = [
        { mac = "02:00:00:00:00:01", hostname = "fixed", address = "10.0.0.140" },
        { mac = "02:00:00:00:00:02", hostname = "named" },
        { mac = "02:00:00:00:00:03", hostname = "blocked", deny = true },
    ]"""
    lines = (PROMISES / "device-filters.txt").read_text().splitlines()
    with ExitStack() as resources:
        (server,) = ManagedLan6(tmp_path, monkeypatch, resources, ["attic"]).servers
        server.ask("config-apply", toml=reservations)
        for show, *names in (line.split() for line in [*lines, "fixed fixed"] if not line.startswith("#")):
            listed = json.loads(server.http(f"/api/v1/devices?show={show}"))["devices"]
            assert {row["hostname"] for row in listed} == set(names), show
