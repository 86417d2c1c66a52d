"""Dynamic DNS without a network: DHCID, keys, settings, option 81 and the reconciler."""

import base64
from pathlib import Path

import pytest

from ddhcp.daemon.names.ddns import reconciler as module
from ddhcp.daemon.names.ddns.journal import Journal
from ddhcp.daemon.names.ddns.reconciler import DdnsStatus, Reconciler
from ddhcp.daemon.names.ddns.records import Conflict, NoZone, Registration, Unreachable, UpdateError
from ddhcp.daemon.names.ddns.tsig_key import TsigKey, parse_key
from ddhcp.daemon.names.table import Name
from ddhcp.dhcp import Fqdn, FqdnPolicy
from ddhcp.settings.names import parse_server
from ddhcp.settings.value_types import BadValue

ON = FqdnPolicy(forward=True, reverse=True)


@pytest.mark.parametrize(
    ("label", "client_id", "dhcid"),
    [
        ("chi6", "ff0000000100010006412df166010203040506", "AAIBY2/AuCccgoJbsaxcQc9TUapptP69lOjxfNuVAA2kjEA="),
        ("chi", "010708090a0b0c", "AAEBOSD+XR3Os/0LozeXVqcNc7FwCfQdWL3b/NaiUDlW2No="),
        ("client", "", "AAABxLmlskllE0MVjd57zHcWmEH3pCQ6VytcKD//7es/deY="),
    ],
)
def test_dhcid_matches_the_examples_of_rfc_4701(label: str, client_id: str, dhcid: str) -> None:
    registration = Registration(f"{label}.example.com", 1, bytes(range(1, 7)), bytes.fromhex(client_id))
    assert registration.dhcids()[0] == base64.b64decode(dhcid)


@pytest.mark.parametrize(
    "text",
    [
        'key "dhcp-key" {\n\talgorithm hmac-sha256;\n\tsecret "////";\n};\n',
        "// the key for DHCP\r\nkey dhcp-key { secret ////; /* key x */ algorithm HMAC-SHA256; }; // key y",
        "# hmac-sha256:dhcp-key:////\nkey:\n  - id: dhcp-key\n    algorithm: hmac-sha256\n    secret: ////\n",
        "hmac-sha256:dhcp-key:////\n",
        "dhcp-key:////",
    ],
)
def test_key_formats(text: str) -> None:
    assert parse_key(text) == TsigKey("dhcp-key", "hmac-sha256", b"\xff\xff\xff")


@pytest.mark.parametrize(
    "text", ["", "c2VjcmV0", "rot13:k:c2VjcmV0", "k:c2VjcmV0!", "k..:c2VjcmV0", "key k { secret c2VjcmV0; };"]
)
def test_a_bad_key_is_refused_without_quoting_it(text: str) -> None:
    with pytest.raises(ValueError, match=r"^(?!.*c2Vj)"):
        parse_key(text)


def test_server_addresses() -> None:
    assert [parse_server(text) for text in ("fd00::53", "[fd00::1]:54", "NS.example:54", "10.0.0.1#54")] == [
        ("fd00::53", 53), ("fd00::1", 54), ("NS.example", 54), ("10.0.0.1", 54),
    ]  # fmt: skip
    for text in ("10.0.0.256", "ns:0", "ns:70000", "dns://ns", "a b"):
        with pytest.raises(BadValue):
            parse_server(text)


@pytest.mark.parametrize(
    ("policy", "flags", "reserved", "reply"),
    [
        (ON, 1, b"", b"\x01\xff\xffmy-pc.lan."),
        (ON, 5, b"", b"\x05\xff\xff\x05my-pc\x03lan\0"),
        (ON, 0, b"", b"\x00\xff\xffmy-pc.lan."),
        (ON, 8, b"", b"\x08\xff\xffMy_PC.corp."),
        (ON, 8, b"desk", b"\x03\xff\xffdesk.lan."),
        (FqdnPolicy(True, True, override_client_update=True), 0, b"", b"\x03\xff\xffmy-pc.lan."),
        (FqdnPolicy(True, True, override_no_update=True), 8, b"", b"\x03\xff\xffmy-pc.lan."),
        (FqdnPolicy(), 1, b"", b"\x0a\xff\xffMy_PC.corp."),
    ],
)
def test_option_81_reports_what_is_updated(policy: FqdnPolicy, flags: int, reserved: bytes, reply: bytes) -> None:
    assert policy.reply(Fqdn(flags, (b"My_PC", b"corp"), True), "lan", b"My_PC", reserved) == reply


@pytest.mark.parametrize(
    ("policy", "flags", "name", "reply"),
    [
        (ON, 0, b"DESKTOP-1", b"\x03\xff\xffdesktop-1.lan."),
        (ON, 8, b"DESKTOP-1", b"\x08\xff\xffDESKTOP-1.lan."),
        (ON, 1, b"wpad", b"\x0a\xff\xffwpad.lan."),
        (FqdnPolicy(publishes=True), 0, b"Ann's PC", b"\x08\xff\xffanns-pc.lan."),
    ],
)
def test_option_81_for_a_name_without_a_domain(policy: FqdnPolicy, flags: int, name: bytes, reply: bytes) -> None:
    assert policy.reply(Fqdn(flags, (name,), False), "lan", name) == reply


class FakeDns:
    """Holds registrations, and raises ``errors`` for names with a given ending."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self.records: set[Registration] = set()
        self.errors: dict[str, Exception] = {}
        self.conflicts: list[str] = []
        self.calls = 0

    def add(self, registration: Registration, *, is_dynamic: bool, sibling: Registration | None) -> None:
        self.remove(registration)
        self.records.add(registration)

    def remove(self, registration: Registration, *, sibling: Registration | None = None) -> None:
        self.calls += 1
        for ending, error in self.errors.items():
            if registration.fqdn.endswith(ending):
                raise error
        self.records.discard(registration)

    def close(self) -> None:
        pass

    def names(self) -> set[str]:
        return {registration.fqdn for registration in self.records}

    def start(self, *names: Name, is_complete: bool = True) -> Reconciler:
        reconciler = Reconciler(
            self, Journal(self.path), ON, lambda name, _: self.conflicts.append(name), lambda _: True
        )
        reconciler.publish(dict(enumerate(names)), is_complete=is_complete)
        reconciler.step(0)
        return reconciler


@pytest.fixture
def dns(tmp_path: Path) -> FakeDns:
    return FakeDns(tmp_path / "journal")


def name(label: str, domain: str = "lan", flags: int = -1) -> Name:
    return Name(label, domain, bytes(6), fqdn_flags=flags)


def test_flags_and_domain_select_the_records(dns: FakeDns) -> None:
    dns.start(name("s", flags=1), name("self", flags=0), name("n", flags=8), name("bare", ""))
    assert {(r.fqdn, r.forward, r.reverse) for r in dns.records} == {("s.lan", True, True), ("self.lan", False, True)}


def test_after_a_restart_removals_wait_for_the_peers(dns: FakeDns) -> None:
    dns.start(name("renewed"), name("expired"))
    reconciler = dns.start(is_complete=False)
    assert len(dns.records) == 2
    reconciler.publish({0: name("renewed")}, is_complete=True)
    reconciler.step(1)
    assert dns.names() == {"renewed.lan"}
    assert len(Journal(dns.path).load()) == 1


def test_an_outage_has_a_bounded_backlog_and_loses_nothing(dns: FakeDns, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_REGISTRATIONS", 5)
    reconciler = dns.start(name("old"))
    dns.errors[""] = Unreachable("down")
    for now in range(100):
        reconciler.publish({0: name(f"pc{now}")}, is_complete=True)
        reconciler.step(now)
    assert reconciler.status == DdnsStatus(backlog=6, error="down")
    assert dns.calls < 20
    dns.errors.clear()
    reconciler.step(110)
    reconciler.step(111)
    assert dns.names() == {"pc99.lan"}
    assert reconciler.status == DdnsStatus(registered=1)


def test_a_failing_zone_and_a_conflict_do_not_block_other_updates(dns: FakeDns) -> None:
    dns.errors = {"bad": UpdateError("refused"), "www.lan": Conflict("www.lan")}
    reconciler = dns.start(name("pc", "bad"), name("www"), name("pc"))
    reconciler.step(5)
    assert reconciler.status == DdnsStatus(registered=1, backlog=1, conflicts=1, error="refused", taken=("www.lan",))
    failing, taken, registered, unnamed = map(reconciler.why_not_updated, range(4))
    assert (failing, registered, unnamed) == ("refused", None, None)
    assert str(taken).startswith("www.lan has a record that is static")
    assert dns.conflicts == ["www.lan"]
    dns.errors.clear()
    reconciler.step(10)
    assert reconciler.status == DdnsStatus(registered=3)


def test_a_corrected_domain_clears_the_error(dns: FakeDns) -> None:
    dns.errors["typo"] = NoZone("no zone")
    dns.start(name("pc", "typo"))
    reconciler = dns.start(name("pc"))
    for now in range(400):
        reconciler.step(now)
    assert reconciler.status == DdnsStatus(registered=1)


def test_a_new_client_does_not_wait_for_the_backlog(dns: FakeDns) -> None:
    reconciler = dns.start(*(name(f"pc{number}") for number in range(3 * module.BATCH_SIZE)))
    reconciler.publish({9999: name("new")}, is_complete=True)
    reconciler.step(1)
    assert "new.lan" in dns.names()


def test_lost_records_are_restored(dns: FakeDns) -> None:
    reconciler = dns.start(name("pc"))
    dns.records.clear()
    reconciler.step(module.MIN_VERIFY_INTERVAL_S)
    assert dns.names() == {"pc.lan"}


def test_nothing_is_sent_that_cannot_be_journalled(dns: FakeDns) -> None:
    dns.path.write_text("damaged" * 100)
    reconciler = dns.start(name("pc"))
    assert "delete the file" in str(reconciler.status.error)
    assert not dns.records
    dns.path.unlink()
    reconciler.step(1)
    assert dns.names() == {"pc.lan"}
