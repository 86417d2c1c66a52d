"""The ddhcp-import command: output files, errors and the lease store."""

import json
import os
import time
import tomllib
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp.dhcp import hardware_identity
from ddhcp.migrate import main as command
from ddhcp.migrate.dnsmasq.config import Dnsmasq
from ddhcp.migrate.files import Files
from ddhcp.migrate.host_network import HostNetwork
from ddhcp.migrate.isc.documents import Isc
from ddhcp.migrate.kea.documents import Kea
from ddhcp.migrate.model import ImportFailed, ImportModel
from ddhcp.migrate.writer import Overrides, write
from ddhcp.settings import parse
from ddhcp.store.database import SqliteStore
from ddhcp.system.clock import wall_minus_boot

CONFIGURATION = "dhcp-range=192.168.1.50,192.168.1.150,12h\ndhcp-host=02:00:5e:00:00:07,192.168.1.9\n"


@pytest.fixture(autouse=True)
def one_lan(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Give the importer one fixed interface, independent of the test machine."""
    lan = [("eth0", IPv4Interface("192.168.1.1/24"))]
    monkeypatch.setattr(command, "local_host_network", lambda: HostNetwork(lan))
    monkeypatch.chdir(tmp_path)


def leases(*rows: tuple[int, str, str]) -> str:
    return "".join(f"{int(time.time()) + left} {mac} {address} * *\n" for left, mac, address in rows)


def run(*arguments: str) -> int:
    return command.main([*arguments, "--store", "leases.sqlite"])


def test_configuration_and_leases(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("dnsmasq.leases").write_text(
        leases((600, "02:00:5e:00:00:01", "192.168.1.50"), (-600, "02:00:5e:00:00:02", "192.168.1.51"),
               (600, "02:00:5e:00:00:03", "10.0.0.1"))
    )  # fmt: skip
    assert run("dnsmasq.conf", "dnsmasq.leases", "--json") == 0
    result = json.loads(capsys.readouterr().out)
    assert result["leases"] == {"running": 1, "remembered": 1, "kept": 0, "elsewhere": 1}
    assert (result["network"], result["reservations"], result["notes"]) == ("192.168.1.0/24", 1, [])
    parse(Path("ddhcp.toml").read_bytes(), "ddhcp.toml")
    store = SqliteStore(tmp_path / "leases.sqlite")
    remembered = store.load()
    store.close()
    running = remembered.leases[0]
    assert running.address == int(IPv4Address("192.168.1.50"))
    assert running.identity == hardware_identity(1, bytes.fromhex("02005e000001"))
    assert abs(running.expires_at + wall_minus_boot() - time.time() - 600) < 60
    assert [lease.state for lease in remembered.leases] == ["leased", "expired"]
    (block,) = remembered.blocks
    assert block.index == 1
    assert block.promised_until > running.expires_at


def test_a_lease_import_uses_the_existing_configuration(capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("one.leases").write_text(leases((600, "02:00:5e:00:00:01", "192.168.1.50")))
    assert run("one.leases") == 2
    assert "pass the configuration too" in capsys.readouterr().err
    assert run("dnsmasq.conf") == 0
    assert "dnsmasq.leases" in capsys.readouterr().out, "it says where the leases are"
    assert run("dnsmasq.conf", "one.leases") == 2
    assert "--force" in capsys.readouterr().err
    assert run("one.leases") == 0
    Path("two.leases").write_text(
        leases((60, "02:00:5e:00:00:02", "192.168.1.50"), (60, "02:00:5e:00:00:03", "192.168.1.51"))
    )
    assert run("two.leases", "--json") == 0
    result = json.loads(capsys.readouterr().out.splitlines()[-1])
    assert result["leases"] == {"running": 1, "remembered": 0, "kept": 1, "elsewhere": 0}


def test_leases_go_to_the_store_of_the_systemd_instance(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(command, "SERVICE_CONFIGURATIONS", tmp_path)
    monkeypatch.setattr(command, "service_store", lambda name: tmp_path / "stores" / name / "leases.sqlite")
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("dnsmasq.leases").write_text(leases((600, "02:00:5e:00:00:01", "192.168.1.50")))
    assert command.main(["-o", "lan.toml", "dnsmasq.conf", "dnsmasq.leases"]) == 0
    assert f"ddhcp@lan; otherwise use --store {tmp_path}/stores/lan/" in capsys.readouterr().out


def test_the_directory_of_the_service_is_created(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(command, "SERVICE_CONFIGURATIONS", tmp_path / "ddhcp")
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    assert run("-o", "ddhcp/lan.toml", "dnsmasq.conf") == 0
    assert run("-o", "mistyped/lan.toml", "dnsmasq.conf") == 2


def test_leases_are_imported_for_a_configuration_that_is_kept(capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("dnsmasq.leases").write_text(leases((600, "02:00:5e:00:00:01", "192.168.1.50")))
    assert run("dnsmasq.conf") == 0
    Path("dnsmasq.conf").write_text("domain=lan\n")  # its DHCP is switched off
    assert run("--keep-config", "dnsmasq.conf", "dnsmasq.leases") == 0
    assert "1 active lease" in capsys.readouterr().out


def test_a_dry_run_writes_nothing(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("dnsmasq.leases").write_text(leases((600, "02:00:5e:00:00:01", "192.168.1.50")))
    before = sorted(tmp_path.iterdir())
    assert run("-n", "dnsmasq.conf", "dnsmasq.leases") == 0
    assert 'network = "192.168.1.0/24"' in capsys.readouterr().out
    assert sorted(tmp_path.iterdir()) == before


def test_a_store_in_use_is_left_alone(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("dnsmasq.leases").write_text(leases((600, "02:00:5e:00:00:01", "192.168.1.50")))
    store = SqliteStore(tmp_path / "leases.sqlite")
    try:
        assert run("dnsmasq.conf", "dnsmasq.leases") == 2
    finally:
        store.close()
    assert "in use" in capsys.readouterr().err


@pytest.mark.parametrize(
    "data", [b"\x7fELF\0\1\2\3", b"\x1f\x8b\x08", b"root:x:0:0:root:/root:/bin/bash\n", b"DHCP_START=1\n"]
)
def test_an_unsupported_file_gets_a_one_line_error(data: bytes, capsys: pytest.CaptureFixture[str]) -> None:
    Path("file").write_bytes(data)
    assert run("file") == 2
    assert len(capsys.readouterr().err.splitlines()) == 1


# --- arbitrary input yields a valid configuration ---


def words(text: str) -> list[str]:
    return text.split()


DNSMASQ_KEYS = words(
    "dhcp-range dhcp-host dhcp-option dhcp-boot domain dhcp-vendorclass dhcp-ignore dhcp-mac dhcp-match port tag-if "
    "dhcp-name-match dhcp-broadcast host-record no-hosts no-dhcp-interface"
)
ISC_WORDS = words(
    "option routers host subnet netmask range hardware ethernet fixed-address class match if group filename "
    'domain-name default-lease-time max-lease-time ; ; ; { } " = , pool allow deny members of known-clients subclass '
    "space code text vendor-option-space site-option-space dhcp-parameter-request-list always-broadcast on a.b"
)
KEA_KEYS = words(
    "option-data name data code subnet4 subnet pools pool reservations hw-address ip-address hostname client-classes "
    "test valid-lifetime next-server option-def space interfaces-config relay shared-networks client-id boot-file-name "
    "always-send only-if-required arguments"
)
VALUES = [
    *words(
        "192.168.1.7 192.168.1.60 255.255.255.0 0.0.0.0 02:00:5e:00:00:01 set:a tag:a tag:!a id:* id:1 3 6 42 121 66"
    ),
    *words("option:mtu static 12h infinite 0 -1 99999999999 x * 175 option:client-arch 7 \\"),
    *("ü y", "\x01", "", "a" * 300),
]


def is_valid(read: Callable[[ImportModel], None]) -> None:
    model = ImportModel()
    try:
        read(model)
        text = write(model, HostNetwork(), Overrides()).configuration
    except ImportFailed:
        return
    command._config(parse(text.encode(), "ddhcp.toml"))


@pytest.mark.slow
@settings(max_examples=150)
@given(st.lists(st.tuples(st.sampled_from(DNSMASQ_KEYS), st.lists(st.sampled_from(VALUES), max_size=5)), max_size=12))
def test_any_settings_of_dnsmasq_make_a_valid_file(lines: list[tuple[str, list[str]]]) -> None:
    def read(model: ImportModel) -> None:
        dnsmasq = Dnsmasq(model, HostNetwork(), Files())
        dnsmasq.read(CONFIGURATION + "".join(f"{key}={','.join(values)}\n" for key, values in lines), "x")
        dnsmasq.finish()

    is_valid(read)


@pytest.mark.slow
@settings(max_examples=150)
@given(st.lists(st.sampled_from([*ISC_WORDS, *VALUES]), max_size=60))
def test_any_words_of_isc_dhcpd_make_a_valid_file(words: list[str]) -> None:
    def read(model: ImportModel) -> None:
        isc = Isc(model, HostNetwork(), Files(), 0.0)
        isc.read("subnet 192.168.1.0 netmask 255.255.255.0 { range 192.168.1.9 192.168.1.20; } " + " ".join(words), "x")
        isc.finish()

    is_valid(read)


json_values = st.recursive(
    st.sampled_from([*VALUES, "192.168.1.0/24", "192.168.1.9-192.168.1.10", 7, -1, 1 << 40, True, None, 0.5]),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.sampled_from(KEA_KEYS), inner, max_size=5),
    max_leaves=25,
)


@pytest.mark.slow
@settings(max_examples=150)
@given(st.dictionaries(st.sampled_from(KEA_KEYS), json_values, max_size=8))
def test_any_settings_of_kea_make_a_valid_file(document: dict[str, object]) -> None:
    subnet = {"subnet": "192.168.1.0/24", "pools": [{"pool": "192.168.1.9-192.168.1.20"}], **document}
    text = json.dumps({"Dhcp4": {**document, "subnet4": [subnet]}})
    is_valid(lambda model: Kea(model, Files()).read(text, "x"))


def test_a_long_import_shows_progress(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr("ddhcp.console.output.LOGGED_PROGRESS_S", 0.0)
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("leases").write_text(leases((60, "02:00:5e:00:00:01", "192.168.1.51")) * 1000)
    assert command.main(["dnsmasq.conf", "leases", "--store", "store.sqlite"]) == 0
    progress = capsys.readouterr().err
    assert all(each in progress for each in ("leases: line 1000\n", "configuration: ", "writing 1 leases: "))


@pytest.mark.parametrize("text", ["", "address,hwaddr,client_id,valid_lifetime,expire\n", "authoring-byte-order x;\n"])
def test_an_empty_lease_file_is_reported(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("leases").write_text(text)
    for files in (["dnsmasq.conf", "leases"], ["leases"]):
        assert run(*files) == 0
        assert "the file adds no leases" in capsys.readouterr().out


def test_the_tsig_key_goes_to_a_private_file(capsys: pytest.CaptureFixture[str]) -> None:
    Path("dhcpd.conf").write_text("""ddns-update-style standard; ignore client-updates; option domain-name "lan";
key k { algorithm HMAC-MD5.SIG-ALG.REG.INT; secret c2VjcmV0cw==; };
zone lan. { primary 192.168.1.2; key k; } zone 1.168.192.in-addr.arpa. { primary 192.168.1.3; key k; }
subnet 192.168.1.0 netmask 255.255.255.0 { range 192.168.1.9 192.168.1.20; }""")
    assert run("dhcpd.conf") == 0
    key, text = Path("ddhcp.tsig").absolute(), Path("ddhcp.toml").read_text()
    servers = ["192.168.1.2", "192.168.1.3"]
    assert tomllib.loads(text)["ddns"] == {"servers": servers, "override-client-update": True, "key-file": str(key)}
    assert (key.read_text(), key.stat().st_mode & 0o777) == ("hmac-md5:k:c2VjcmV0cw==\n", 0o600)
    assert "c2Vj" not in text + capsys.readouterr().out


DNSMASQ_LEASES = "0 02:00:5e:00:00:01 192.168.1.50 * *\n%s 192.168.1.51 * *\n"
ISC_LEASES = "lease 192.168.1.50 { ends never; hardware ethernet 2:0:5e:0:0:1; }\nlease 192.168.1.51 { %s; }\n"


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(DNSMASQ_LEASES % "0 02-00-5e-00-00-02", id="dashes"),
        pytest.param(DNSMASQ_LEASES % "0 0100-02:00", id="hardware type"),
        pytest.param(DNSMASQ_LEASES % f"{'9' * 400} 02:00:5e:00:00:02", id="huge expiry"),
        pytest.param(ISC_LEASES % "ends epoch nan", id="expiry not a number"),
        pytest.param(ISC_LEASES % f"ends epoch {'9' * 400}", id="huge epoch"),
    ],
)
def test_a_malformed_lease_is_reported_and_skipped(text: str, capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("leases").write_text(text)
    assert run("dnsmasq.conf", "leases", "--json") == 0
    result = json.loads(capsys.readouterr().out)
    assert result["leases"]["running"] == 1
    assert [(note["place"], note["text"]) for note in result["notes"]] == [("leases:2", "malformed lease, skipped")]


@pytest.mark.slow  # needs root
def test_changing_the_store_owner_does_not_follow_symlinks(tmp_path: Path) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("leases").write_text(leases((600, "02:00:5e:00:00:01", "192.168.1.50")))
    Path("state").mkdir()
    os.chown("state", 1234, 1234)
    Path("state/leases.sqlite.old").symlink_to(tmp_path / "dnsmasq.conf")
    assert command.main(["dnsmasq.conf", "leases", "--store", "state/leases.sqlite"]) == 0
    assert Path("state/leases.sqlite").stat().st_uid == 1234
    assert Path("dnsmasq.conf").stat().st_uid == 0


def test_each_client_interface_is_kept() -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    assert run("-c", "eth0", "-c", "eth1", "-c", "eth0", "dnsmasq.conf") == 0
    assert tomllib.loads(Path("ddhcp.toml").read_text())["client-interfaces"] == ["eth0", "eth1"]


def test_a_subnet_with_only_options_keeps_them_for_static_devices() -> None:
    bodies = ("option ntp-servers 10.0.0.123;", "range 10.0.1.9 10.0.1.99;")
    Path("old").write_text("".join(f"subnet 10.0.{n}.0 netmask 255.255.255.0 {{{x}}}\n" for n, x in enumerate(bodies)))
    assert run("old") == 0
    subnet = tomllib.loads(Path("ddhcp.toml").read_text())["subnet"][0]
    assert (subnet["reservations-only"], subnet["options"]) == (True, {"ntp-servers": ["10.0.0.123"]})
