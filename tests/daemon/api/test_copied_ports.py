"""A port can be copied from where it is shown into a reservation, a class, a search and a spreadsheet."""

import csv
import io
import json
import random
from ipaddress import IPv4Address

import pytest

from ddhcp.console.errors import SettingsError
from ddhcp.control_protocol.client_search import MAX_SEARCH_TEXT, matcher
from ddhcp.control_protocol.ports import ids_of
from ddhcp.core.clients.classification.client_classes import Classifier
from ddhcp.core.clients.classification.reservations import ReservationIndex
from ddhcp.core.policy import Policy
from ddhcp.ctl.spreadsheet_cells import from_cell
from ddhcp.ctl.spreadsheet_export import write_history, write_leases
from ddhcp.daemon.rows import fields_of_ports
from ddhcp.dhcp import Message
from ddhcp.settings import loader
from ddhcp.settings.policy import make_policy
from support.lived_in.network import ANNEX, Device
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]

PIECES = (
    "Gi1/0/7", "eth", "1", "07", "0x0a", "ab", "cafe", "00:11:22:33:44:55", "0011.2233.4455", "1/1/7", "Büro", "any",
    "of", " of ", "text:", "hex:", "??", "true", *"    *,:-./\"'\\=\0\n\u00a0\u0301",
)  # fmt: skip


def typed(text: bytes) -> bytes:
    """Return text behind its type and length."""
    return bytes((1, len(text))) + text


def random_id(rng: random.Random) -> bytes:
    text = "".join(rng.choices(PIECES, k=rng.randint(1, 4))).encode()
    return rng.choice((text, text, typed(text), rng.randbytes(rng.choice((1, 2, 6, 125)))))


def random_port(rng: random.Random) -> tuple[bytes, bytes]:
    circuit_id, remote_id = random_id(rng), random_id(rng)
    return rng.choice(((circuit_id, remote_id), (circuit_id, remote_id), (circuit_id, b""), (b"", remote_id)))


def lease_at(circuit_id: bytes, remote_id: bytes = b"") -> dict[str, object]:
    return {"address": "10.48.1.5", "state": "leased", "expires_in_s": 9} | fields_of_ports([circuit_id], [remote_id])


def keys_of(port: str) -> str:
    """Return the lines that an operator writes for a port."""
    given = zip(("circuit-id", "remote-id"), ids_of(port), strict=True)
    return "".join(f"{key} = {json.dumps(text, ensure_ascii=False)}\n" for key, text in given if text)


def policy_of(toml: str) -> Policy:
    return make_policy(loader.parse(toml.encode(), "test"))


def reserved(policy: Policy, circuit_id: bytes, remote_id: bytes = b"") -> str | None:
    host = ReservationIndex(policy.hosts).of(Message(), relay={1: circuit_id, 2: remote_id})
    return host and host.name


def is_member(policy: Policy, circuit_id: bytes, remote_id: bytes = b"") -> bool:
    return bool(Classifier(policy.classes).memberships(Message(), None, {1: circuit_id, 2: remote_id}))


def exported(*leases: dict[str, object]) -> str:
    file = io.StringIO()
    write_leases(file, leases)
    return file.getvalue()


@pytest.mark.parametrize(("seed", "count"), [(0, 40), pytest.param(1, 1000, marks=pytest.mark.slow)])
def test_the_shown_form_matches_its_port_and_no_neighbour(seed: int, count: int) -> None:
    rng = random.Random(seed)
    for ids in (random_port(rng) for _ in range(count)):
        lease = lease_at(*ids)
        port = str(lease["port"])
        assert port.split(" ") == port.split(), "a page would drop spaces"
        policy = policy_of(f'[[reservation]]\nname = "r"\n{keys_of(port)}[[class]]\nname = "c"\n{keys_of(port)}')
        assert (reserved(policy, *ids), is_member(policy, *ids), matcher(port)(lease)) == ("r", True, True), ids
        assert len(port) <= MAX_SEARCH_TEXT
        for other in ([each + b"1" for each in ids], [b"1" + each for each in ids]):
            assert (reserved(policy, *other), is_member(policy, *other)) == (None, False), ids
        _, (*_, circuit_id, remote_id) = csv.reader(io.StringIO(exported(lease)))
        assert (from_cell(circuit_id, "circuit-id"), from_cell(remote_id, "remote-id")) == ids_of(port)


@pytest.mark.parametrize(
    ("sent", "shown", "in_json"),
    [
        (b"Gi1/0/7", "Gi1/0/7", "Gi1/0/7"),
        (b"eth 0/1:10", "eth 0/1:10", "eth 0/1:10"),
        (typed(b"Gi1"), "Gi1", "01:03:47:69:31"),
        (b"00:07", "text:00:07", "00:07"),
        (b"a*", "61:2a", "a*"),  # a class would take a wildcard
        (b"\0\7", "00:07", "00:07"),
        (b"\0\3Gi1", "00:03:47:69:31", "00:03:47:69:31"),  # type 0 has numbers
        (b"\1\2Gi1", "01:02:47:69:31", "01:02:47:69:31"),
    ],
)
def test_text_is_shown_as_text(sent: bytes, shown: str, in_json: str) -> None:
    assert fields_of_ports([sent], []) == {"circuit_id": in_json, "remote_id": None, "port": shown}


@pytest.mark.parametrize(
    ("criterion", "matches"),
    [
        ('circuit-id = "01:03:47:69:31"', True),
        ('circuit-id = "0a 0103476931"', True),  # a list
        ('circuit-id = "Gi2, Gi1"', True),
        ('circuit-id = "text:Gi1"', True),
        ('circuit-id = "Gi*"', True),
        ('circuit-id = ["Gi1", "Te*"]', True),
        ('circuit-id = "hex:??:??:47*"', True),
        ('circuit-id = "hex:??:??:31*"', False),
        ('sends.circuit-id = "Gi1"', True),
        ('sends."82.6" = "Gi1"', False),
    ],
)
def test_spellings_in_a_class(criterion: str, matches: bool) -> None:
    classifier = Classifier(policy_of(f'[[class]]\nname = "c"\n{criterion}').classes)
    assert bool(classifier.memberships(Message(), None, {1: typed(b"Gi1"), 6: typed(b"Gi1")})) == matches


def test_bytes_behind_a_type_are_no_text() -> None:
    assert reserved(policy_of('[[reservation]]\ncircuit-id = "00:07"'), typed(b"\0\7")) is None


def test_the_reservation_that_says_most_wins() -> None:
    hosts = {"switch": 'remote-id = "01:01:73"', "text": keys_of("p of s"), "bytes": keys_of("01:01:71 of s")}
    hosts["other"] = keys_of("q of s")
    policy = policy_of("".join(f'[[reservation]]\nname = "{name}"\n{keys}\n' for name, keys in hosts.items()))
    assert [reserved(policy, typed(port), typed(b"s")) for port in (b"p", b"q", b"r")] == ["text", "bytes", "switch"]


@pytest.mark.parametrize("text", ["Gi1/0/7 of switch4", "any", "00:04:0g", "00:04:", "7", "'1/1/7", "Gi1/0/*"])
def test_what_would_never_match_is_refused(text: str) -> None:
    with pytest.raises(SettingsError, match="circuit-id"):
        policy_of(f'[[reservation]]\ncircuit-id = "{text}"')


@pytest.mark.parametrize("table", ["[[reservation]]", '[[class]]\nname = "c"'])
@pytest.mark.parametrize("port", ['"Gi1/0/9 of sw4"', '["Gi1/0/9 of sw4"]', '"00:07 of 0a:0b"', '"Gi1, Gi2 of sw4"'])
def test_a_whole_port_in_one_key_gets_the_advice_to_split_it(table: str, port: str) -> None:
    with pytest.raises(SettingsError, match='as circuit-id = "A" and remote-id = "B"'):
        policy_of(f"{table}\ncircuit-id = {port}")


def test_a_search_for_a_port_finds_no_longer_number() -> None:
    ports = [(b"Gi1", b"sw4"), (b"Gi12", b"sw4"), (b"Gi1", b"sw41"), (b"", b"sw4")]
    leases = [lease_at(*map(typed, ids)) | {"hostname": "office"} for ids in ports]
    assert list(filter(matcher("gi1 of sw4"), leases)) == leases[:1]
    assert list(filter(matcher("sw41"), leases)) == [leases[2]]
    assert matcher("dean of law")(leases[0] | {"label": "Law: Dean of Studies"})


@pytest.mark.parametrize(
    ("search", "is_found"),
    [
        ("10.48.0.0/22", True),
        ("10.48.0.0/24", False),
        ("10.48.1.5/22", True),
        ("10.48.1.6/22", False),
        ("10.48.0.0/33", False),
    ],
)
def test_a_search_takes_a_network(search: str, is_found: bool) -> None:
    others = ({"address": None}, {"address": "2001:db8::1", "duid": "00"})
    assert matcher(search)(*others, lease_at(b"")) == is_found


def test_ports_are_the_last_columns_and_stay_text() -> None:
    assert exported(lease_at(b"")).splitlines()[0].endswith(",precision,circuit-id,remote-id")
    assert exported(lease_at(b"1/1/7", b"\0\7")).endswith(",'1/1/7,'00:07\r\n")


@pytest.mark.parametrize(("port", "mark"), [("hall", ""), ("Büro", "\ufeff")])
def test_only_a_file_with_accents_has_a_byte_order_mark(port: str, mark: str) -> None:
    rows = [lease_at(b"a"), lease_at(port.encode())]
    history = io.StringIO()
    write_history(history, lambda: (row | dict.fromkeys(("began_at", "heard_at", "ended_at")) for row in rows))
    assert exported(*rows).startswith(f"{mark}address,")
    assert history.getvalue().startswith(f"{mark}address,")


@pytest.mark.slow
def test_a_port_is_copied_from_the_terminal_of_a_pair(lived_in: LivedInLan) -> None:
    ports = [(typed(b"Gi1/0/7"), typed(b"switch4")), (b"1:7", b"00:11:22:33:44:55"), (bytes(range(100)), bytes(80))]
    for number, ids in enumerate(ports):
        device = Device(f"plugged{number}", 0x200 + number, ANNEX, port=ids)
        address = lived_in.residents.boot(device)
        server = lived_in.servers[number % 2]
        heading, line = server.ctl("leases", address).splitlines()
        port = line[heading.index("port") :].rstrip()
        assert [row["address"] for row in server.json("leases", port)["clients"]] == [address]
        assert sum(address in each.ctl("leases", "--here", port) for each in lived_in.servers) == 1
        reservation = f'[[reservation]]\naddress = "{ANNEX}{50 + number}"\n{keys_of(port)}'
        server.ask(
            "config-merge",
            toml=f'{reservation}[[class]]\nname = "c{number}"\nnext-server = "{ANNEX}9"\n{keys_of(port)}',
        )
        lived_in.pass_time(10)
        assert lived_in.residents.boot(device) == f"{ANNEX}{50 + number}"
        assert lived_in.residents.acks[device.name].siaddr == int(IPv4Address(f"{ANNEX}9"))
