"""DHCPLEASEQUERY (RFC 4388): access control and replies."""

from dataclasses import replace

from ddhcp.core.policy import Network, Policy
from ddhcp.dhcp import constants as c
from support.segment import POOL, Segment, address, chaddr_of, mac, option, say

RELAY = address("10.9.0.1")
QUERIES = Policy(leasequery_sources=(Network(RELAY),))


def query(**fields: object) -> object:
    return say(c.LEASEQUERY, bytes(6), **({"giaddr": RELAY, "hlen": 0, "htype": 0} | fields))


def test_f8_a_bound_client_yields_leaseactive() -> None:
    """RFC 4388 6.4.3, by address, client identifier and hardware address."""
    segment = Segment(QUERIES)
    bound = segment.lease(1, o61=b"\0id")
    plain = segment.lease(2)
    segment.pass_time(99)
    for fields, address_, client in (
        ({"ciaddr": bound, "o55": b"\x33"}, bound, 1),
        ({"o61": b"\0id", "o55": b"\x33"}, bound, 1),
        ({"chaddr": chaddr_of(2), "hlen": 6, "htype": 1, "o55": b"\x33"}, plain, 2),
        ({"o61": b"\1" + mac(2), "o55": b"\x33"}, plain, 2),
    ):
        reply = segment.ask(query(**fields))  # type: ignore[arg-type]
        assert (reply.kind, reply.message.ciaddr, reply.message.chaddr) == (c.LEASEACTIVE, address_, chaddr_of(client))
        assert reply.message.lease_time_s == 201
        assert (reply.effect.address, reply.effect.port) == (RELAY, 67)
        assert (92 in reply.message.options) is ("ciaddr" not in fields)


def test_f8_other_queries_yield_leaseunassigned_or_leaseunknown() -> None:
    """RFC 4388 6.4.2."""
    segment = Segment(QUERIES)
    bound = segment.lease(1)
    foreign = POOL.first_address((POOL.index_of(bound) + 1) % POOL.block_count)
    segment.send(say(c.RELEASE, 1, ciaddr=bound))
    assert segment.ask(query(ciaddr=bound)).kind == c.LEASEUNASSIGNED  # type: ignore[arg-type]
    assert segment.ask(query(ciaddr=foreign)).kind == c.LEASEUNKNOWN  # type: ignore[arg-type]
    assert segment.ask(query(o61=b"\0nobody")).kind == c.LEASEUNKNOWN  # type: ignore[arg-type]


def test_f8_only_configured_sources_may_query() -> None:
    segment = Segment(QUERIES)
    assert segment.send(query(giaddr=RELAY + 1)) == []  # type: ignore[arg-type]
    assert segment.send(query(giaddr=0)) == []  # type: ignore[arg-type]
    assert segment.count("dhcp.drop.leasequery-source") == 2
    off = Segment()
    assert off.send(query()) == []  # type: ignore[arg-type]
    assert off.count("dhcp.drop.message-type") == 1


def test_f8_the_reply_has_the_remaining_lease_time_t1_and_t2() -> None:
    """RFC 4388 6.4.3: elapsed timers are omitted."""
    segment = Segment(QUERIES)
    bound = segment.lease(1)
    t1, t2 = (int.from_bytes(segment.replies[-1].message.options[code], "big") for code in (58, 59))
    steps = ((100, {51: 200, 58: t1 - 100, 59: t2 - 100}), (100, {51: 100, 59: t2 - 200}), (70, {51: 30}))
    for passed_s, expected in steps:
        segment.pass_time(passed_s)
        options = segment.ask(query(ciaddr=bound, o55=b"\x33\x3a\x3b")).message.options  # type: ignore[arg-type]
        found = {code: int.from_bytes(options[code], "big") for code in (51, 58, 59) if code in options}
        assert found.keys() == expected.keys()
        assert all(abs(found[code] - seconds) <= 1 for code, seconds in expected.items())


def test_f8_the_reply_has_the_client_last_transaction_time() -> None:
    """RFC 4388 6.1: the requestor uses option 91 to choose between servers."""
    segment = Segment(QUERIES)
    bound = segment.lease(1)
    segment.pass_time(20)
    assert segment.ask(query(ciaddr=bound, o55=b"\x5b")).message.options[91] == bytes((0, 0, 0, 20))  # type: ignore[arg-type]


def test_f8_the_reply_has_the_clients_option_82_not_the_requestors() -> None:
    segment = Segment(replace(QUERIES, relays=(Network(RELAY),)))
    its, other = option(1, b"port 7"), option(1, b"the asker")
    bound = segment.lease(1, giaddr=RELAY, o82=its)
    direct = segment.lease(2)
    assert segment.ask(query(ciaddr=bound, o55=b"\x52", o82=other)).message.options[82] == its  # type: ignore[arg-type]
    assert 82 not in segment.ask(query(ciaddr=direct, o55=b"\x52", o82=other)).message.options  # type: ignore[arg-type]


def test_f8_associated_ip_lists_all_leases_of_a_mac() -> None:
    """ciaddr is the most recent address."""
    segment = Segment(QUERIES)
    first = segment.lease(1, o61=b"\0one")
    segment.pass_time(1)
    second = segment.lease(1, o61=b"\0two")
    message = segment.ask(query(chaddr=chaddr_of(1), hlen=6, htype=1)).message  # type: ignore[arg-type]
    assert message.ciaddr == second
    assert message.options[92] == second.to_bytes(4, "big") + first.to_bytes(4, "big")


def test_f8_leaseunknown_carries_no_lease_options() -> None:
    segment = Segment(QUERIES)
    fields = {"o61": b"\0nobody", "o55": b"\x33\x52", "o82": option(1, b"a")}
    assert segment.ask(query(**fields)).message.options.keys() == {53, 54, 61}  # type: ignore[arg-type]
