"""Turn a DNS query into the response of an authoritative-only name server (RFC 1034 4.3.2)."""

from __future__ import annotations

import importlib
import struct

import dns.exception
import dns.flags
import dns.message
import dns.rcode
import dns.rrset
from dns.rdataclass import IN
from dns.rdatatype import AAAA, ANY, AXFR, IXFR, NS, PTR, SOA, A

from .zones import Labels, Records, Zones

TTL_S = 30  # a name that moves is stale in caches for this long
NEGATIVE_TTL_S = 10  # a new client resolves this soon after a failed lookup
MAX_UDP_BYTES = 1232  # with EDNS; avoids fragmentation
MAX_TCP_BYTES = 65535
_PLAIN_UDP_BYTES = 512
_HEADER = struct.Struct("!6H")  # id, flags, and the sizes of the four sections
_OPCODE = 0x7800

# dnspython imports record types on first use, when the daemon's user may no longer be able to read them.
for _module in ("IN.A", "IN.AAAA", "ANY.PTR", "ANY.SOA", "ANY.NS", "ANY.OPT"):
    importlib.import_module(f"dns.rdtypes.{_module}")


def respond(zones: Zones, wire: bytes, *, is_tcp: bool) -> bytes | None:
    """Return the response to a DNS message, or None if it deserves none."""
    if len(wire) < _HEADER.size:
        return None
    number, flags, questions, answers, authorities, additional = _HEADER.unpack_from(wire)
    if flags & dns.flags.QR:  # answering a response could start a loop
        return None

    def bare(rcode: int) -> bytes:
        return _HEADER.pack(number, dns.flags.QR | flags & (_OPCODE | dns.flags.RD) | rcode, 0, 0, 0, 0)

    if flags & _OPCODE:
        return bare(dns.rcode.NOTIMP)
    if questions != 1 or answers + authorities + additional > 2:  # checked first, to bound the cost of parsing
        return bare(dns.rcode.FORMERR)
    try:
        query = dns.message.from_wire(wire)
    except dns.exception.DNSException:
        return bare(dns.rcode.FORMERR)
    response = dns.message.make_response(query, our_payload=MAX_UDP_BYTES)
    response.set_rcode(_answer(zones, query, response))
    limit = MAX_TCP_BYTES if is_tcp else max(_PLAIN_UDP_BYTES, min(MAX_UDP_BYTES, query.payload))
    try:
        return response.to_wire(max_size=limit)
    except dns.exception.TooBig:
        response.answer, response.authority = [], []
        response.flags |= dns.flags.TC
        return response.to_wire(max_size=limit)


def _answer(zones: Zones, query: dns.message.Message, response: dns.message.Message) -> dns.rcode.Rcode:
    question = query.question[0]
    if query.edns > 0:
        return dns.rcode.BADVERS
    if question.rdclass != IN or question.rdtype in (AXFR, IXFR):
        return dns.rcode.REFUSED
    # While names are loading, SERVFAIL sends a resolver on to the next server; it would cache NXDOMAIN.
    if (authority := zones.authority) is None:
        return dns.rcode.SERVFAIL
    name = tuple(label.lower() for label in question.name.labels[:-1])
    if (records := zones.lookup(name)) is None:
        return dns.rcode.REFUSED
    if not records.exists and not zones.is_complete:
        return dns.rcode.SERVFAIL
    response.flags |= dns.flags.AA
    for rdtype in (SOA, NS, A, AAAA, PTR) if question.rdtype == ANY else (question.rdtype,):
        if values := _values(name, rdtype, records, authority.name_server):
            response.answer.append(dns.rrset.from_text_list(question.name, TTL_S, IN, rdtype, values))
    if not response.answer:  # RFC 2308 3
        soa = _soa(records.zone, authority.name_server)
        response.authority.append(dns.rrset.from_text(_text(records.zone), NEGATIVE_TTL_S, IN, SOA, soa))
    return dns.rcode.NOERROR if records.exists else dns.rcode.NXDOMAIN


def _values(name: Labels, rdtype: int, records: Records, name_server: Labels) -> list[str]:
    if rdtype in (A, AAAA):
        return [str(address) for address in records.addresses if address.version == (4 if rdtype == A else 6)]
    if rdtype == PTR and records.pointer is not None:
        return [_text(records.pointer)]
    if rdtype == NS and name == records.zone:
        return [_text(name_server)]
    return [_soa(name, name_server)] if rdtype == SOA and name == records.zone else []


def _soa(zone: Labels, name_server: Labels) -> str:
    """Return an SOA record. There are no secondaries, so of its numbers only the negative TTL matters."""
    return f"{_text(name_server)} hostmaster.{_text(zone)} 1 3600 600 86400 {NEGATIVE_TTL_S}"


def _text(name: Labels) -> str:
    """Write one of the swarm's own names, none of which needs escaping."""
    return b".".join(name).decode() + "."
