"""The wire format of DNS answers, judged by dnspython, and batches of datagrams."""

import socket
import subprocess
import sys
from contextlib import closing
from ipaddress import ip_address
from pathlib import Path

import dns.edns
import dns.flags
import dns.message
import dns.name
import dns.opcode
import dns.rcode
import dns.rrset
import dns.tsig
import dns.update
import pytest
from hypothesis import given
from hypothesis import strategies as st

import ddhcp
from ddhcp.daemon.names.answers.responder import NEGATIVE_TTL_S, TTL_S, respond
from ddhcp.daemon.names.answers.udp import BATCH, MAX_QUERY_BYTES
from ddhcp.daemon.names.table import Name
from support.dns_queries import QUERY, TIMEOUT_S, ZONES, ask, listen, make_zones, values
from support.prerequisites import IPV6

ADDRESSES = [ip_address(each) for each in ("10.0.0.10", "10.0.0.11", "10.0.1.0", "2001:db8::1")]
LABELS = ["pc", "lamp", "x" * 63]
OPTIONS = [
    dns.edns.GenericOption(dns.edns.COOKIE, b"A cookie"),
    dns.edns.ECSOption("192.0.2.0", 24),
    dns.edns.GenericOption(65001, b"\xc0\x0c"),
]
PLAIN = dns.message.make_query("printer.home.example", "A").to_wire()
OPT = QUERY.to_wire()[len(PLAIN) :]


@st.composite
def queries(draw: st.DrawFn, name: str, kind: str) -> dns.message.Message:
    """Draw one of the ways in which resolvers spell a question."""
    capitals = draw(st.integers(0, 2 ** len(name) - 1))
    name = "".join(letter.upper() if capitals >> at & 1 else letter for at, letter in enumerate(name))
    flags = sum(draw(st.sets(st.sampled_from([dns.flags.RD, dns.flags.AD, dns.flags.CD]))))
    query = dns.message.make_query(name, kind, id=draw(st.integers(0, 65535)), flags=flags)
    if draw(st.booleans()):
        options = draw(st.lists(st.sampled_from(OPTIONS), max_size=3))
        query.use_edns(0, draw(st.sampled_from([0, dns.flags.DO])), draw(st.integers(0, 65535)), options=options)
    return query


@pytest.mark.slow
@given(st.data())
def test_every_spelling_gets_the_current_answer(data: st.DataObject) -> None:
    zones, labels = make_zones(), {}
    for _ in range(4):
        changes = data.draw(st.dictionaries(st.sampled_from(ADDRESSES), st.sampled_from([*LABELS, None])))
        zones.publish({int(at): label and Name(label, "home.example", bytes(6)) for at, label in changes.items()})
        labels |= changes
        if (kind := data.draw(st.sampled_from(["A", "AAAA", "PTR"]))) == "PTR":
            address = data.draw(st.sampled_from(ADDRESSES[:3]))
            name, exists = address.reverse_pointer, bool(labels.get(address))
            expected = [f"{labels[address]}.home.example."] if exists else []
        else:
            label = data.draw(st.sampled_from(LABELS))
            name, exists = f"{label}.home.example", label in labels.values()
            expected = [str(at) for at in labels if labels[at] == label and (at.version == 4) == (kind == "A")]
        query = data.draw(queries(name, kind))
        response = ask(query, zones, is_tcp=data.draw(st.booleans()))
        assert values(response) == sorted(expected)
        assert response.rcode() == (dns.rcode.NOERROR if exists else dns.rcode.NXDOMAIN)
        assert response.flags & ~0xF == dns.flags.QR | dns.flags.AA | dns.flags.RA | query.flags & dns.flags.RD
        assert response.question[0].name.labels == query.question[0].name.labels
        assert (response.edns, response.ednsflags, len(response.options)) == (query.edns, query.ednsflags, 0)
        (rrset,) = response.answer + response.authority
        owner = dns.name.from_text(name)
        assert (rrset.name, rrset.ttl) == ((owner, TTL_S) if expected else (owner.parent(), NEGATIVE_TTL_S))


@given(st.lists(st.tuples(st.integers(0, len(PLAIN + OPT) - 1), st.integers(0, 255)), min_size=1, max_size=3))
def test_the_response_to_a_damaged_query_is_well_formed(damage: list[tuple[int, int]]) -> None:
    message = bytearray(QUERY.to_wire())
    for at, value in damage:
        message[at] = value
    if (response := respond(ZONES, bytes(message), is_tcp=False)) is not None:
        assert dns.message.from_wire(response).id == int.from_bytes(message[:2])


def with_records(answers: int, additional: int, records: bytes) -> bytes:
    return PLAIN[:6] + answers.to_bytes(2) + bytes(2) + additional.to_bytes(2) + PLAIN[12:] + records


def with_name(name: bytes) -> bytes:
    return PLAIN[:12] + name + PLAIN[-4:]


def signed() -> bytes:
    query = dns.message.make_query("printer.home.example", "A")
    query.use_tsig(dns.tsig.Key("key", b"secret"))
    return query.to_wire()


MALFORMED = {
    "trailing bytes": [PLAIN + b"\0", QUERY.to_wire() + b"\0"],
    "cut": [QUERY.to_wire()[:size] for size in range(12, len(PLAIN + OPT))],
    "pointer": [with_name(b"\xc0\x0c"), with_name(b"\x02pc\xc0\x0c")],
    "long label": [with_name(bytes([size]) + b"x" * size + b"\0") for size in (64, 65, 191)],
    "long name": [with_name(b"\x01x" * 126 + b"\x02xx\0")],
    "misplaced OPT": [with_records(0, 2, OPT + OPT), with_records(1, 0, OPT), with_records(0, 1, b"\x01x" + OPT)],
    "signed": [signed()],
}


@pytest.mark.parametrize("fault", MALFORMED)
def test_a_malformed_query_is_a_format_error(fault: str) -> None:
    for message in MALFORMED[fault]:
        assert dns.message.from_wire(respond(ZONES, message, is_tcp=False) or b"").rcode() == dns.rcode.FORMERR


def erroneous_requests():
    notify, update = dns.message.make_query("home.example", "SOA"), dns.update.UpdateMessage("home.example")
    notify.set_opcode(dns.opcode.NOTIFY)
    for label in LABELS:
        update.add(label, 60, "A", "10.0.0.10")
    with_signature, without_question = dns.message.make_query("pc.home.example", "A"), dns.message.QueryMessage()
    with_signature.use_tsig(dns.tsig.Key("key", b"secret"))
    yield from ((notify, "NOTIMP"), (update, "NOTIMP"), (with_signature, "FORMERR"), (without_question, "FORMERR"))
    yield dns.message.make_query("example.org", "A"), "REFUSED"


@pytest.mark.parametrize(("query", "rcode"), list(erroneous_requests()))
def test_an_error_keeps_the_question_and_edns(query, rcode):
    query.use_edns(0, dns.flags.DO)
    response = dns.message.from_wire(respond(ZONES, query.to_wire(), is_tcp=False))
    assert (dns.rcode.to_text(response.rcode()), response.opcode()) == (rcode, query.opcode())
    assert (response.question, response.edns, response.ednsflags) == (query.question, 0, dns.flags.DO)


def test_the_longest_name_and_any_byte_in_a_label_are_read() -> None:
    name = dns.name.Name([b"\xc0\0.A"] * 47 + [b"\xff" * 5, b"home", b"example", b""])
    assert len(name.to_wire() or b"") == 255
    response = ask(dns.message.make_query(name, "A"))
    assert (response.rcode(), str(response.authority[0].name)) == (dns.rcode.NXDOMAIN, "home.example.")


def test_a_compressed_record_before_the_opt_record_is_skipped() -> None:
    query = dns.message.make_query("home.example", "IXFR", use_edns=0)
    query.authority.append(dns.rrset.from_text("home.example.", 0, "IN", "SOA", ". . 1 0 0 0 0"))
    response = ask(query)
    assert (response.rcode(), response.edns) == (dns.rcode.REFUSED, 0)


@pytest.mark.slow
def test_answers_need_only_the_standard_library() -> None:
    program = "import ddhcp.daemon.names.answers.service"
    subprocess.run([sys.executable, "-S", "-c", program], cwd=Path(ddhcp.__file__).parents[1], check=True)


@pytest.mark.parametrize(
    ("host", "asked"),
    [("0.0.0.0", ["127.0.0.1", "127.0.0.7"]), pytest.param("::", ["::1"], marks=pytest.mark.needs(IPV6))],
)
def test_in_a_batch_each_client_hears_from_the_address_that_it_asked(host: str, asked: list[str]) -> None:
    server, port = listen(host)
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    clients = [socket.socket(family, socket.SOCK_DGRAM) for _ in range(BATCH + 3)]
    with closing(server):
        for number, client in enumerate(clients):
            client.settimeout(TIMEOUT_S)
            client.connect((asked[number % len(asked)], port))  # so that it receives from that address only
            if number % 10 == 1:
                client.send(PLAIN.ljust(2 * MAX_QUERY_BYTES))
                client.send(b"")
            client.send(number.to_bytes(2) + (QUERY.to_wire() if number % 3 else PLAIN)[2:])
        while sum(server.counts.values()) < len(clients) + 8:
            server.serve()
    assert server.counts == {"answered": len(clients), "dropped": 8}
    for number, client in enumerate(clients):
        with client:
            response = dns.message.from_wire(client.recv(512))
        assert (response.id, values(response)) == (number, ["10.0.3.9"])
