"""Messages carry slots of more than 32 bits, in a form of which version 0.4 reads the low halves."""

from dataclasses import fields

import pytest

from ddhcp import swarm as s
from ddhcp.primitives.identifiers import LOW_HALF
from ddhcp.swarm.identity import ENVELOPE_OVERHEAD
from ddhcp.swarm.sync import (
    MAX_IDENTITY,
    MAX_MEMBERS,
    AddressRecord,
    BlockSection,
    Sync,
    read_block_section,
    write_block_section,
)
from ddhcp.swarm.wide import per_message

CODEC = s.SwarmCodec(bytes(8), 0x0A000000, 24, 32)
SLOT, IPV4, NODE = 1 << 61 | 0xE1234560, 0x0A000020, b"n" * 16


def section(first):
    found = BlockSection(first, 7, NODE, [(NODE, 1, 1, 2)], 1)
    found.claim_s, found.asks, found.answers, found.digest = 3, 4, 5, 6
    found.suspects = ((b"s" * 16, 8), (b"t" * 16, 9))
    record = AddressRecord(first + 3, 9, NODE)
    record.state, record.flags, record.remaining_s, record.term_s, record.age_s, record.granted_ago_ms = range(1, 7)
    record.stamp, record.shortened_s, record.shortened_ago_ms = 7, 8, 9
    record.fqdn_flags, record.chaddr, record.identity, record.hostname, record.relay_info = 1, NODE, b"id", b"h", b"r"
    found.records.append(record)
    return found


def messages(slot):
    return [
        Sync(b"a" * 8, b"b" * 8, 2, 1, 3, 4, 5, [section(IPV4), section(slot)], is_stopping=True, page=b"page"),
        s.Hello(True, 0, bytes(8), blocks=(1, slot), served=(s.ServedLink(slot, 32, bytes(8)),)),
        s.LookupMessage(slot, 1, NODE, b"id"),
        s.Found(True, slot, 1, NODE, 60),
        s.Locate((s.WantedClient(1, NODE, b"id"),), True, slot),
        s.Redirect(slot, 1, NODE, NODE),
        s.Surrender(slot, 1, NODE, b"id"),
        s.SurrenderAck(slot, 1, NODE),
        s.Hearsay((s.HeardClaim(slot, 60, bytes(8), NODE), s.HeardClaim(1, 60, bytes(8), NODE))),
        s.Subnets(bytes(8), entries=(s.SubnetEntry(slot & LOW_HALF, 32, True, first=slot, last=slot + 31),)),
        s.Subnets(bytes(8), usage=((IPV4, 1), (slot, 2))),
    ]


@pytest.mark.parametrize(("wide", "narrow"), list(zip(messages(SLOT), messages(SLOT & LOW_HALF), strict=True)))
def test_an_extension_is_its_narrow_form_and_one_more_field(wide, narrow):
    data = CODEC.write(wide)
    assert s.read_extension(CODEC.decode(data)[1]) == wide
    assert data[18:].startswith(CODEC.write(narrow)[18:])


def test_claims_inquiries_and_renewals_have_a_wide_form():
    claims, inquiry = CODEC.update_claim([(SLOT, 60), (SLOT + 1, 0)]), CODEC.inquire([SLOT, SLOT + 1])
    assert CODEC.decode(claims)[1] == s.UpdateClaim((s.Claim(SLOT, 60), s.Claim(SLOT + 1, 0)))
    assert CODEC.decode(inquiry)[1] == s.Inquire((SLOT, SLOT + 1))
    fields = s.RENEWLEASE, SLOT.to_bytes(8, "little"), 1, 60, NODE
    assert CODEC.decode(CODEC.lease_message(*fields))[1] == s.LeaseMessage(*fields)
    assert s.encode(*s.decode(claims)) == claims


def test_missing_surplus_and_excessive_high_halves_are_refused():
    found, claim = CODEC.write(s.Found(True, SLOT, 1, NODE, 60)), CODEC.update_claim([(SLOT, 60)])
    for data in (found[:-6] + bytes(2), found[:-6] + b"\0\x08" + bytes(8), found[:-4] + b"\xff" * 4):
        with pytest.raises(s.DecodeError):
            s.read_extension(CODEC.decode(data)[1])
    for data in (claim[:-4], claim + bytes(4), claim[:-4] + b"\xff" * 4):
        with pytest.raises(s.DecodeError):
            CODEC.decode(data)


def test_suspects_follow_all_that_older_versions_read_and_have_a_limit():
    full, plain = section(IPV4), section(IPV4)
    plain.suspects = ()
    full.records[0].shortened_s = plain.records[0].shortened_s = 0
    assert write_block_section(full).startswith(write_block_section(plain))
    assert len(write_block_section(full)) - len(write_block_section(plain)) == full.head_size() - plain.head_size()
    assert read_block_section(write_block_section(full)[:-1]).suspects == full.suspects[:1]
    full.suspects *= MAX_MEMBERS
    assert len(read_block_section(write_block_section(full)).suspects) == MAX_MEMBERS - 1


def test_a_shortened_lease_follows_the_suspects_and_names_its_record():
    full, plain = section(IPV4), section(IPV4)
    plain.records[0].shortened_s = plain.records[0].shortened_ago_ms = 0
    data, head = write_block_section(full), write_block_section(plain)
    assert data.startswith(head)
    assert len(data) - len(head) == full.records[0].size() - plain.records[0].size()
    unknown_kind = b"\3" + bytes(40)
    assert read_block_section(data + unknown_kind) == full
    assert read_block_section(data[:-1]) == read_block_section(head + unknown_kind) == plain
    with pytest.raises(s.DecodeError):
        read_block_section(head + b"\2\1" + bytes(8))
    full.records[:0] = plain.records
    assert read_block_section(write_block_section(full)) == full


@pytest.mark.parametrize("suspects", [0, 2])
def test_the_largest_record_of_the_largest_replica_set_fits_into_a_datagram(suspects):
    longest = {"allocator": 16, "chaddr": 16, "identity": MAX_IDENTITY, "hostname": 255, "relay_info": 255}
    largest = section(SLOT)
    texts = {x.name for x in fields(AddressRecord) if isinstance(getattr(largest.records[0], x.name), bytes)}
    assert set(longest) == texts
    largest.members *= MAX_MEMBERS - suspects
    largest.suspects = largest.suspects[:suspects]
    for name, size in longest.items():
        setattr(largest.records[0], name, b"x" * size)
    data = CODEC.write(Sync(bytes(8), bytes(8), 1, 1, 0, 0, 0, [largest]))
    assert s.read_extension(CODEC.decode(data)[1]).sections == [largest]
    assert len(data) + ENVELOPE_OVERHEAD + s.SEAL_OVERHEAD <= s.MAX_DATAGRAM


def test_a_message_for_one_entry_has_room_for_a_slot():
    assert per_message(1, [SLOT]) == 1


def test_the_longest_hello_with_slots_fits_into_a_datagram():
    served = (s.ServedLink(SLOT, 32, bytes(8)),) * 16
    blocks = (SLOT,) * per_message(255, [SLOT])
    hello = s.Hello(True, 0, bytes(8), "v" * 64, subnets=bytes(8), blocks=blocks, served=served, name="n" * 63)
    assert s.read_extension(CODEC.decode(CODEC.write(hello))[1]) == hello
