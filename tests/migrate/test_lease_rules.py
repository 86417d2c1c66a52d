"""Which lease of an old server's files counts, whose it is, and when it ends."""

import os
import sys
import time
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Network
from pathlib import Path

import pytest
from imported import NOW, read_model

from ddhcp.core import NodeConfig, Pool
from ddhcp.core.policy import Policy
from ddhcp.dhcp import keys
from ddhcp.migrate.dnsmasq import leases as dnsmasq
from ddhcp.migrate.ipv6.leases import report
from ddhcp.migrate.isc import leases as isc
from ddhcp.migrate.kea import leases as kea
from ddhcp.migrate.lease_import import LeaseCounts, import_leases, start_with
from ddhcp.migrate.model import NO_TEMPORARY, ImportModel, Lease, Lease6
from ddhcp.migrate.report import Location, Severity
from ddhcp.system.clock import boot_time
from support.dhcp6 import SUBNET, addresses
from support.stores import load_store

KEA_HEADER = "address,hwaddr,client_id,valid_lifetime,expire,subnet_id,fqdn_fwd,fqdn_rev,hostname,state\n"
END = int(NOW) + 600  # 2027-01-15 08:10:00 UTC
MAC = "02:00:5e:00:00:01"
LEASE = Lease(IPv4Address("10.1.0.10"), 1, bytes.fromhex("02005e000001"), b"", END)
LEASE6 = Lease6(Location(""), IPv6Network("2001:db8::9"), b"\0\3\7", 1, END)
PREFIX = IPv6Network("2001:db8:100::/56")
CONFIG = NodeConfig(Pool(0x0A010000, 24, 32))
GONE = "gone"  # in place of the expected changes: the lease no longer exists
MALFORMED = "malformed"  # the entry is reported, and the earlier one stays


def check(reader, text: str, earlier: Lease | Lease6, changes: dict | str) -> None:
    """Read an entry that follows another for the same address, and compare the result with the expected changes."""
    model = ImportModel()
    stale = replace(earlier, hostname=b"stale")
    if isinstance(stale, Lease):
        model.leases[stale.address] = stale
    else:
        model.dhcp6.leases[stale.leased] = stale
    reader.read(text, "leases", model, NOW)
    expected = [] if changes == GONE else [stale] if changes == MALFORMED else [replace(earlier, **changes)]
    assert [*model.leases.values(), *model.dhcp6.leases.values()][-1:] == expected
    assert len(model.notes) == (changes == MALFORMED)


def test_the_times_of_isc_dhcpd_are_utc(tmp_path: Path) -> None:
    assert time.timezone, "tests/conftest.py sets another zone"
    text = "lease 10.1.0.10 {\n ends 5 2027/01/15 08:10:00;\n hardware ethernet 02:00:5e:00:00:01;\n}\n"
    model, _, _ = read_model(tmp_path, {"dhcpd.leases": text})
    assert [lease.ends_at for lease in model.leases.values()] == [END]


@pytest.mark.parametrize("ends", [(".2", ".1"), (".1", ""), (".2", ""), (".1", ".completed"), (".completed", "")])
def test_the_newer_of_keas_files_wins(tmp_path: Path, ends: tuple[str, str]) -> None:
    current = tmp_path / "leases.csv"
    current.write_text(KEA_HEADER)
    for end, name in zip(ends, ("older", "newer"), strict=True):
        Path(f"{current}{end}").write_text(f"{KEA_HEADER}10.1.0.10,02:00:5e:00:00:01,,3600,{END},1,0,0,{name},0\n")
    model, _, _ = read_model(tmp_path, {current.name: current.read_text()})
    assert [lease.hostname for lease in model.leases.values()] == [b"newer"]
    assert not model.notes


@pytest.mark.parametrize("ends", [("",), ("", ".2"), (".2", "")])
def test_a_copy_of_keas_file_without_the_file_of_its_cleanup_is_reported(tmp_path: Path, ends: tuple[str, ...]) -> None:
    files = {
        f"kea-leases4.csv{end}": f"{KEA_HEADER}10.1.0.1{n},02:00:5e:00:00:0{n},,3600,{END},1,0,0,,0\n"
        for n, end in enumerate(ends)
    }
    model, _, _ = read_model(tmp_path, files)
    assert len(model.leases) == len(ends)
    notes = [(note.severity, "kea-leases4.csv.2" in note.text) for note in model.notes]
    assert notes == ([] if ".2" in ends else [(Severity.SERVICE, True)])


def test_the_backup_of_dhcpds_leases_does_not_replace_the_current_ones(tmp_path: Path) -> None:
    """A shell expands dhcpd.leases* in this order."""
    text = f"lease 10.1.0.10 {{\n ends epoch %d;\n hardware ethernet {MAC};\n}}\n"
    model, _, _ = read_model(tmp_path, {"dhcpd.leases": text % END, "dhcpd.leases~": text % (END - 3600)})
    assert [lease.ends_at for lease in model.leases.values()] == [END]


ISC_ENDS = [
    ("", {}),
    ("ends never;", {"ends_at": None}),
    ("next binding state free; rewind binding state free;", {}),
    ("binding state abandoned;", {"is_declined": True}),
    *((f"binding state {state};", {"ends_at": NOW}) for state in ("free", "backup", "expired", "released", "reset")),
    ("ends epoch 5; binding state free;", {"ends_at": 5}),
    ("ends never; binding state free;", {"ends_at": 0}),
    ("ends soon;", MALFORMED),
]


@pytest.mark.parametrize(
    ("statements", "changes"),
    [
        *ISC_ENDS,
        (r'uid "\001a"; client-hostname "tv";', {"client_id": b"\1a", "hostname": b"tv"}),
        ("uid 01:61;", {"client_id": b"\1a"}),
        (f"hardware token-ring {MAC};", {"hardware_type": 6}),
    ],
)
def test_a_lease_of_isc_dhcpd(statements: str, changes: dict | str) -> None:
    check(isc, f"lease 10.1.0.10 {{ ends epoch {END}; hardware ethernet {MAC}; {statements} }}", LEASE, changes)


@pytest.mark.parametrize(("order", "iaid"), [("little", "01:00:00:00"), ("big", "00:00:00:01")])
@pytest.mark.parametrize(("statements", "changes"), [*ISC_ENDS, ('set ddns-fwd-name = "tv.a.b";', {"hostname": b"tv"})])
def test_a_dhcpv6_lease_of_isc_dhcpd(order: str, iaid: str, statements: str, changes: dict | str) -> None:
    binding = f"iaaddr 2001:db8::9 {{ binding state active; ends epoch {END}; {statements} }}"
    text = f"authoring-byte-order {order}-endian; ia-na {iaid}:00:03:07 {{ cltt epoch 1; {binding} }}"
    check(isc, text, LEASE6, changes)


KEA_ENDS = [
    ({}, {}),
    ({"valid_lifetime": 0}, GONE),
    ({"valid_lifetime": 0xFFFFFFFF}, {"ends_at": None}),
    ({"state": 1}, {"is_declined": True}),
    *(({"state": state}, {"ends_at": NOW}) for state in (2, 3, "expired-reclaimed", "released")),
    ({"state": 2, "expire": 5}, {"ends_at": 5}),
    ({"expire": "1.800.000.600"}, {}),
    ({"expire": time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(END))}, {}),
    ({"hostname": "a&#x2cb.lan.example."}, {"hostname": b"a,b"}),
    ({"hwaddr": "no"}, MALFORMED),
]


def kea_file(**columns: object) -> str:
    columns = {"valid_lifetime": 3600, "expire": END} | columns
    return f"{','.join(columns)}\n\n{','.join(map(str, columns.values()))}\n"


@pytest.mark.parametrize(
    ("columns", "changes"),
    [
        *KEA_ENDS,
        ({"client_id": "01:61"}, {"client_id": b"\1a"}),
        ({"hwaddr": "00" * 16}, {"hardware": bytes(16)}),
        ({"hwaddr": "00" * 17}, MALFORMED),
    ],
)
def test_a_lease_of_kea(columns: dict, changes: dict | str) -> None:
    check(kea, kea_file(**{"address": LEASE.address, "hwaddr": MAC, "client_id": ""} | columns), LEASE, changes)


@pytest.mark.parametrize(
    ("columns", "changes"),
    [
        *KEA_ENDS,
        ({"state": 4}, GONE),
        ({"hwaddr": MAC}, {"mac": LEASE.hardware}),
        ({"hwaddr": f"{MAC}:00"}, {}),
        ({"iaid": -1}, {"iaid": 0xFFFFFFFF}),
        ({"lease_type": 2, "address": PREFIX[0]}, {"leased": PREFIX}),
        ({"lease_type": 1}, MALFORMED),
        ({"lease_type": 3}, MALFORMED),
    ],
)
def test_a_dhcpv6_lease_of_kea(columns: dict, changes: dict | str) -> None:
    usual = {"address": "2001:db8::9", "duid": "00:03:07", "lease_type": 0, "iaid": 1, "prefix_len": 56}
    check(kea, kea_file(**usual | columns), LEASE6, changes)


@pytest.mark.parametrize(
    ("line", "changes"),
    [
        (f"{END} {MAC} 10.1.0.10 * *", {}),
        (f"600 {MAC} 10.1.0.10 *", {}),
        (f"0 {MAC} 10.1.0.10 * *", {"ends_at": None}),
        (f"4294967295 {MAC} 10.1.0.10 * *", {"ends_at": None}),
        (f"{END} {MAC} 10.1.0.10 tv 01:61", {"hostname": b"tv", "client_id": b"\1a"}),
        (f"{END} 20- 10.1.0.10 * 01:61", {"hardware_type": 32, "hardware": b"", "client_id": b"\1a"}),
        (f"{END} {'00' * 16} 10.1.0.10 * *", {"hardware": bytes(16)}),
        (f"{END} {'00' * 17} 10.1.0.10 * *", MALFORMED),
        (f"{END} no-{MAC} 10.1.0.10 * *", MALFORMED),
        (f"{END} {MAC} 10.1.0.10 * no", MALFORMED),
        (f"{END} {MAC} 10.1.0.10 * * *", MALFORMED),
        (f"soon {MAC} 10.1.0.10 * *", MALFORMED),
        (f"{END} 1 2001:db8::9 * 00:03:07", {}),
        ("0 1 2001:db8::9 tv 00:03:07", {"ends_at": None, "hostname": b"tv"}),
        (f"{END} T1 2001:db8::9 * 00:03:07", MALFORMED),
    ],
)
def test_a_lease_of_dnsmasq(line: str, changes: dict | str) -> None:
    check(dnsmasq, f"duid 00:01\n\n{line}\n", LEASE6 if "::" in line else LEASE, changes)


def ending_in(seconds: float | None, host: int = 10, **changes: object) -> Lease:
    ends_at = None if seconds is None else time.time() + seconds
    return replace(LEASE, address=IPv4Address("10.1.0.0") + host, ends_at=ends_at, **changes)


def stored_after(path: Path, *leases: Lease, config: NodeConfig = CONFIG):
    counts, _ = import_leases(leases, (), config, path)
    return counts, load_store(path)


def test_imported_leases_keep_their_state_and_end_and_a_claim_outlasts_them(tmp_path: Path) -> None:
    leases = [ending_in(9000, 1), ending_in(6000, 2), ending_in(-600, 3), ending_in(20000, 4, is_declined=True)]
    others = [ending_in(None, 40), ending_in(-600, 80), ending_in(600, 256)]
    counts, stored = stored_after(tmp_path / "store", *leases, *others)
    assert counts == LeaseCounts(running=3, remembered=2, elsewhere=1)
    assert [row.state for row in stored.leases] == ["leased", "leased", "expired", "declined", "leased"]
    ends_at = [row.expires_at - boot_time() + time.time() for row in stored.leases]
    assert ends_at == pytest.approx([*(lease.ends_at for lease in leases), time.time() + 0xFFFFFFFF], abs=60)
    longest = (stored.leases[0], stored.leases[-1])
    claims = [block.promised_until for block in stored.blocks]
    assert claims == pytest.approx([row.expires_at + 5 for row in longest], abs=0.01)


@pytest.mark.parametrize(("seconds", "client_id", "kept"), [(3000, b"other", 1), (9000, b"other", 0), (3000, b"", 0)])
def test_an_import_leaves_another_clients_longer_lease(
    tmp_path: Path, seconds: int, client_id: bytes, kept: int
) -> None:
    stored_after(tmp_path / "store", ending_in(6000, hostname=b"stored"))
    counts, stored = stored_after(tmp_path / "store", ending_in(seconds, client_id=client_id, hostname=b"imported"))
    assert counts.kept == kept
    assert [row.hostname for row in stored.leases] == [b"stored" if kept else b"imported"]


@pytest.mark.parametrize("ignore_client_id", [False, True])
def test_an_imported_lease_has_the_key_that_its_client_will_have(tmp_path: Path, ignore_client_id: bool) -> None:
    config = replace(CONFIG, policy=Policy(ignore_client_id=ignore_client_id))
    _, stored = stored_after(tmp_path / "store", ending_in(6000, client_id=b"tv", hardware_type=6), config=config)
    key = keys.hardware_identity(6, LEASE.hardware) if ignore_client_id else keys.for_client_id(b"tv")
    assert [(row.identity, row.chaddr) for row in stored.leases] == [(key, LEASE.hardware + bytes(10))]


@pytest.mark.parametrize(
    ("line", "is_lease"),
    [
        (f"0 {MAC} 10.1.0.10 *", True),
        ("0 1 ::9 * 00:03", True),
        (f"0 {MAC} 10.1.0.10 * * *", False),
        (f"host {MAC} 10.1.0.10 *", False),
        ("0 1 12:30 *", False),
    ],
)
def test_a_lease_file_of_dnsmasq_is_recognised(line: str, is_lease: bool) -> None:
    assert dnsmasq.is_lease(line) == is_lease


@pytest.mark.parametrize(
    ("reader", "text", "line"),
    [
        (dnsmasq, "\n0 T1 2001:db8::9 * 0003", 2),
        (isc, "\nia-ta 01:00:00:00:07 { iaaddr 2001:db8::9 { binding state active; ends never; } }", 2),
        (kea, "\n" + kea_file(address="2001:db8::9", duid="07", lease_type=1, iaid=1, prefix_len=128), 4),
    ],
)
def test_a_temporary_address_is_reported_with_its_line(reader, text: str, line: int) -> None:
    model = ImportModel()
    expected = ImportModel()
    expected.note(Location("leases", line), "2001:db8::9", NO_TEMPORARY, Severity.SERVICE)
    reader.read(text, "leases", model, NOW)
    assert (model.notes, model.dhcp6.leases) == (expected.notes, {})


def test_a_file_of_isc_dhcpd_is_read_beyond_a_malformed_lease() -> None:
    iaid = (1).to_bytes(4, sys.byteorder).hex(":")
    text = f"""
        lease 10.1.0 {{ }}
        host gone {{ dynamic; }} host kept {{ dynamic; }} host gone {{ dynamic; deleted; }} group other {{ }}
        ia-na {iaid}:00:03:07 {{ iaaddr 2001:db8::9 {{ binding state active; ends epoch {END}; }} }}
    """
    model = ImportModel()
    assert [host.words[1] for host in isc.read(text, "leases", model, NOW)] == ["kept"]
    assert list(model.dhcp6.leases.values()) == [LEASE6]


CONFIG6 = replace(
    CONFIG,
    policy=Policy(subnets6=(replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::1ff"),)),)),
    server_duid=b"\0\3\1",
)


@pytest.mark.parametrize(
    ("leased", "kinds", "cause"),
    [
        ("2001:db8:1::100", [keys.IA_NA], ""),
        ("2001:db8:1000::/56", [keys.IA_PD], ""),
        ("2001:db8:1000::/60", [keys.IA_PD], "another length"),
        ("2001:db8:2000::/60", [], "outside"),
        ("2001:db8:1000::1", [], "outside"),
        ("2001:db8:1::100 2001:db8:1::101", [keys.IA_NA] * 2, "one address or prefix"),
    ],
)
def test_a_dhcpv6_lease_is_stored_under_its_ia_or_reported(
    tmp_path: Path, leased: str, kinds: list, cause: str
) -> None:
    model = ImportModel()
    for network in map(IPv6Network, leased.split()):
        model.dhcp6.leases[network] = replace(LEASE6, leased=network, ends_at=None)
    model.dhcp6.leases[PREFIX] = replace(LEASE6, leased=PREFIX, ends_at=NOW)
    import_leases((), model.dhcp6.leases.values(), CONFIG6, tmp_path / "store")
    identities = [row.identity for row in load_store(tmp_path / "store").leases]
    assert identities == [keys.ia_identity(kind, 1, LEASE6.duid) for kind in kinds]
    report(model, CONFIG6, NOW)
    assert [cause in repr(note) for note in model.notes] == [True] * bool(cause)
    assert not model.next_steps


def test_root_gives_the_store_to_the_owner_of_its_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """That user could have put a link there."""
    calls = {}
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(os, "chown", lambda path, uid, gid, **options: calls.update({path.name: (uid, options)}))
    import_leases((), (), CONFIG, tmp_path / "store")
    assert calls == dict.fromkeys(("store", "store.lock"), (tmp_path.stat().st_uid, {"follow_symlinks": False}))


def test_a_comparison_starts_from_the_leases_that_an_import_would_store() -> None:
    start = start_with([LEASE, ending_in(600, 256)], CONFIG, 50.0)
    assert [(row.address, row.expires_at) for row in start.leases] == [(int(LEASE.address), 50.0)]
