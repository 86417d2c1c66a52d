"""DNS answers: the zones, the responses, and the server's sockets and limits."""

import socket
import threading
from collections.abc import Iterator
from functools import partial

import dns.flags
import dns.message
import dns.query
import dns.rcode
import dns.update
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.console.errors import StartError
from ddhcp.daemon.names.answers import server as limits
from ddhcp.daemon.names.answers.responder import NEGATIVE_TTL_S, respond
from ddhcp.daemon.names.answers.server import DnsServer
from ddhcp.daemon.names.answers.zones import Zones
from support.dns_queries import PRINTER, QUERY, TIMEOUT_S, ZONES, ask, listen, make_zones, values


@pytest.mark.parametrize(
    ("name", "kind", "expected"),
    [
        ("PrInTeR.Home.example", "A", ["10.0.3.9"]),
        ("9.3.0.10.IN-ADDR.arpa", "PTR", ["printer.home.example."]),
        ("129.8.0.10.in-addr.arpa", "ANY", ["lamp.iot.lab.home.example."]),
        ("attic.home.example", "ANY", ["10.0.0.2", "fd00::2"]),
        ("attic.iot.lab.home.example", "A", ["10.0.8.130"]),
        ("1.2.0.10.in-addr.arpa", "PTR", ["garage.home.example."]),
        ("home.example", "NS", ["attic.home.example."]),
        ("3.0.10.in-addr.arpa", "NS", ["attic.home.example."]),
        ("home.example", "SOA", ["attic.home.example. hostmaster.home.example. 1 3600 600 86400 10"]),
    ],
)
def test_records(name: str, kind: str, expected: list[str]) -> None:
    response = ask(dns.message.make_query(name, kind))
    assert values(response) == expected
    assert response.flags & dns.flags.AA
    assert str(response.question[0].name) == str(response.answer[0].name) == f"{name}."


@pytest.mark.parametrize(
    ("name", "kind", "rcode", "zone"),
    [
        ("printer.home.example", "AAAA", "NOERROR", "home.example."),
        ("printer.home.example", "SOA", "NOERROR", "home.example."),
        ("home.example", "A", "NOERROR", "home.example."),
        ("lab.home.example", "A", "NOERROR", "home.example."),
        ("nobody.home.example", "A", "NXDOMAIN", "home.example."),
        ("x.printer.home.example", "A", "NXDOMAIN", "home.example."),
        ("lamp\\.iot.lab.home.example", "A", "NXDOMAIN", "home.example."),
        ("printer.iot.lab.home.example", "A", "NXDOMAIN", "iot.lab.home.example."),
        ("7.1.0.10.in-addr.arpa", "PTR", "NXDOMAIN", "1.0.10.in-addr.arpa."),
        ("lb._dns-sd._udp.0.0.0.10.in-addr.arpa", "PTR", "NXDOMAIN", "0.0.10.in-addr.arpa."),
        ("200.8.0.10.in-addr.arpa", "PTR", "NXDOMAIN", "8.0.10.in-addr.arpa."),
    ],
)
def test_negative_answers_carry_the_soa(name: str, kind: str, rcode: str, zone: str) -> None:
    response = ask(dns.message.make_query(name, kind))
    (soa,) = response.authority
    assert (dns.rcode.to_text(response.rcode()), response.answer) == (rcode, [])
    assert (str(soa.name), soa.ttl) == (zone, NEGATIVE_TTL_S)


@pytest.mark.parametrize(
    ("query", "rcode"),
    [
        *((dns.message.make_query(name, "A"), "REFUSED") for name in (".", "example", "printer", "myhome.example")),
        (dns.message.make_query("1.4.0.10.in-addr.arpa", "PTR"), "REFUSED"),
        (dns.message.make_query("1.8.0.10.in-addr.arpa", "PTR"), "REFUSED"),
        (dns.message.make_query("home.example", "AXFR"), "REFUSED"),
        (dns.message.make_query("home.example", "TXT", "CH"), "REFUSED"),
        (dns.message.make_query("home.example", "A", use_edns=1), "BADVERS"),
        (dns.update.UpdateMessage("home.example"), "NOTIMP"),
        (dns.message.Message(), "FORMERR"),
    ],
)
def test_other_requests_are_turned_down(query: dns.message.Message, rcode: str) -> None:
    response = ask(query)
    assert (dns.rcode.to_text(response.rcode()), response.answer) == (rcode, [])


def test_a_large_answer_needs_edns_or_tcp() -> None:
    plain, extended = (dns.message.make_query("garage.home.example", "A", use_edns=edns) for edns in (False, 0))
    assert ask(plain).flags & dns.flags.TC
    assert len(values(ask(plain, is_tcp=True))) == len(values(ask(extended))) == 40


def test_no_name_is_denied_while_names_are_loading() -> None:
    zones = make_zones()
    zones.is_complete = False
    assert values(ask(QUERY, zones)) == ["10.0.3.9"]
    assert ask(dns.message.make_query("late.home.example", "A"), zones).rcode() == dns.rcode.SERVFAIL
    assert ask(QUERY, Zones()).rcode() == dns.rcode.SERVFAIL


def test_answers_follow_changes() -> None:
    zones = make_zones()
    zones.publish({0x0A000001: PRINTER})
    assert values(ask(QUERY, zones)) == ["10.0.0.1", "10.0.3.9"]
    zones.publish({0x0A000309: None})
    assert values(ask(QUERY, zones)) == ["10.0.0.1"]
    assert ask(dns.message.make_query("9.3.0.10.in-addr.arpa", "PTR"), zones).rcode() == dns.rcode.NXDOMAIN


@given(st.integers(0, 50), st.binary(max_size=20), st.integers(0, 20))
def test_a_damaged_query_gets_a_response_or_none(at: int, inserted: bytes, removed: int) -> None:
    wire = QUERY.to_wire()
    response = respond(ZONES, wire[:at] + inserted + wire[at + removed :], is_tcp=False)
    assert response is None or respond(ZONES, response, is_tcp=False) is None


# -- sockets --------------------------------------------------------------------------------------------------


@pytest.fixture
def port() -> Iterator[int]:
    (server, port), stopping = listen("127.0.0.1"), threading.Event()

    def serve() -> None:
        while not stopping.is_set():
            server.serve()

    thread = threading.Thread(target=serve)
    thread.start()
    yield port
    stopping.set()
    server.wake()
    thread.join()
    server.close()


def test_udp_and_tcp_answer_and_a_taken_port_is_explained(port: int) -> None:
    for transport in (dns.query.udp, dns.query.tcp):
        assert values(transport(QUERY, "127.0.0.1", TIMEOUT_S, port)) == ["10.0.3.9"]
    with pytest.raises(StartError, match=f"127.0.0.1:{port}: .* choose another"):
        DnsServer([("127.0.0.1", port)], partial(respond, ZONES))


def test_tcp_queries_may_be_split_and_pipelined(port: int) -> None:
    stream = 2 * QUERY.to_wire(prepend_length=True)
    with socket.create_connection(("127.0.0.1", port), TIMEOUT_S) as connection:
        for part in (stream[:-9], stream[-9:]):
            connection.sendall(part)
            assert values(dns.query.receive_tcp(connection)[0]) == ["10.0.3.9"]
        connection.sendall(b"\xff\xff")
        assert connection.recv(1) == b""


def test_idle_connections_make_room(port: int) -> None:
    idle = [socket.create_connection(("127.0.0.1", port), TIMEOUT_S) for _ in range(limits.MAX_CONNECTIONS)]
    assert values(dns.query.tcp(QUERY, "127.0.0.1", TIMEOUT_S, port)) == ["10.0.3.9"]
    assert idle[0].recv(1) == b""
    for connection in idle:
        connection.close()


def test_a_busy_source_is_limited_and_others_are_not(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "MAX_QUERIES_PER_S", 5)
    monkeypatch.setattr(limits, "CPU_BURST_S", 0)
    server, port = listen("127.0.0.1")
    monkeypatch.setattr("time.monotonic", lambda: 100.0)
    pauses = []
    for source in (*["127.0.0.2"] * 20, "127.0.0.3"):
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.bind((source, 0))
            client.sendto(QUERY.to_wire(), ("127.0.0.1", port))
            pauses.append(server.serve())
    server.close()
    assert server.counts == {"answered": 6, "dropped": 15}
    assert 0 < pauses[0] < pauses[-1], "the CPU time is paid for with pauses"
