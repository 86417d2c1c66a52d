"""Real clients are served despite their quirks."""

import pytest
from scapy.layers.dhcp import BOOTP, DHCP

from ddhcp.core import Pool
from ddhcp.core.policy import ClientClass, Conflicts, Policy, Probe, Profile, Reservation
from ddhcp.dhcp import Message, parse_udp_frame, suboptions, udp_frame, vendor_identifying
from ddhcp.dhcp import constants as c
from support.segment import EVERYBODY, POOL, SERVER, Segment, address, chaddr_of, discover, mac, request, say

ELSEWHERE = address("192.168.178.1")


def test_networkmanager_sends_discover_with_its_old_address_in_ciaddr() -> None:
    """It gets an offer, and not at that address (E3)."""
    # tests/rules.md: Q1, A13
    segment = Segment()
    offer = segment.ask(discover(ciaddr=address("192.168.1.23"), o61=b"\1" + mac(1), o55=bytes((1, 3, 6))))
    assert (offer.kind, offer.message.ciaddr) == (c.OFFER, 0)
    assert (offer.effect.address, offer.effect.mac) == (offer.address, mac(1)), "not to the bogus ciaddr (E3)"


def test_n_dhcp4_compares_xid_chaddr_and_client_id() -> None:
    # tests/rules.md: Q2
    segment = Segment()
    asked = discover(xid=0xDEADBEEF, o61=b"\xff\1\2\3\4\0\4" + bytes(16))
    offer = segment.ask(asked).message
    assert (offer.xid, offer.hlen, offer.chaddr, offer.options[61]) == (0xDEADBEEF, 6, asked.chaddr, asked.options[61])


def test_n_dhcp4_is_offered_its_old_address_after_expiry() -> None:
    # tests/rules.md: Q2
    segment = Segment()
    bound = segment.lease()
    segment.pass_time(301)
    assert segment.ask(discover(o50=bound)).address == bound


@pytest.mark.parametrize("known", [True, False])
def test_no_nak_for_a_client_that_selected_another_server(known: bool) -> None:
    """iPXE, n-dhcp4, Zephyr start over at any NAK and never bind."""
    # tests/rules.md: Q3
    segment = Segment()
    if known:
        segment.ask(discover())
    assert segment.send(request(o50=address("10.0.0.9"), o54=ELSEWHERE)) == []
    assert segment.send(request(o50=address("192.168.178.20"), o54=ELSEWHERE)) == []


def test_a_nak_is_sent_immediately_from_the_server_identifier() -> None:
    """Zephyr looks at a NAK's source; without a NAK a client loses half a minute."""
    # tests/rules.md: Q4
    segment = Segment()
    nak = segment.ask(request(o50=address("192.168.178.20")), wait_s=0)
    assert (nak.kind, nak.message.server_identifier, nak.effect.source) == (c.NAK, SERVER, SERVER)


def test_an_offered_address_is_acknowledged() -> None:
    """systemd-networkd looped DISCOVER, OFFER, REQUEST, NAK without a pause."""
    # tests/rules.md: Q5
    segment = Segment(Policy(reservations=(Reservation((mac(3),), address=address("10.0.0.77")),)))
    for client in range(1, 30):
        for reply in segment.send(discover(client, o50=address("10.0.0.77"))):
            assert segment.ask(request(client, o50=reply.address, o54=SERVER)).kind == c.ACK


def test_no_reply_is_shorter_than_300_bytes() -> None:
    # tests/rules.md: Q6
    segment = Segment()
    bound = segment.lease()
    segment.send(request(2, o50=bound, o54=SERVER))
    segment.send(say(c.INFORM, ciaddr=bound))
    assert {r.kind for r in segment.replies} == {c.OFFER, c.ACK, c.NAK}
    assert min(len(r.effect.payload) for r in segment.replies) >= 300


def test_padding_only_follows_the_end_option() -> None:
    # tests/rules.md: Q7
    segment = Segment()
    area = segment.ask(discover()).effect.payload[240:]
    position = 0
    while area[position] != 255:
        assert area[position] != 0, "a Pad before End upsets old U-Boot"
        position += 2 + area[position + 1]
    assert not any(area[position + 1 :])


def test_option_108_is_not_sent_unless_configured() -> None:
    """Android rightly gives up IPv4 at a value of 0."""
    # tests/rules.md: Q8
    asked = discover(o55=bytes((1, 3, 6, 15, 26, 28, 51, 58, 59, 43, 114, 108)))
    assert 108 not in Segment().ask(asked).message.options


@pytest.mark.parametrize(("flags", "mac_to"), [(0x8000, b"\xff" * 6), (0, mac(1))])
def test_the_broadcast_flag_is_obeyed_and_copied_back(flags: int, mac_to: bytes) -> None:
    # tests/rules.md: Q9
    segment = Segment()
    offer = segment.ask(discover(flags=flags))
    assert (offer.effect.mac, offer.message.flags) == (mac_to, flags)


def test_lwip_sends_its_client_id_only_until_it_is_bound() -> None:
    # tests/rules.md: Q10
    segment = Segment()
    bound = segment.lease(1, o61=b"\1" + mac(1), o12=b"esp32")
    other = segment.lease(2, o61=b"\0esp", o12=b"esp32")
    for client, held in ((1, bound), (2, other)):
        ack = segment.ask(request(client, ciaddr=held), source=held, to=SERVER)
        assert (ack.kind, ack.address) == (c.ACK, held)
    assert segment.ask(discover(2, o61=b"\0esp")).address == other, "it is still the client that it was"


def test_a_renewal_updates_the_host_name() -> None:
    # tests/rules.md: Q10
    segment = Segment()
    bound = segment.lease()
    segment.send(request(ciaddr=bound, o12=b"late"))
    assert [lease.hostname for lease in segment.node.leases()] == [b"late"]


def test_a_stored_lease_of_another_network() -> None:
    """The client keeps its old address unless the NAK is broadcast."""
    # tests/rules.md: Q10
    segment = Segment()
    nak = segment.ask(request(ciaddr=address("192.168.4.2")), source=address("192.168.4.2"))
    assert (nak.kind, nak.effect.address) == (c.NAK, EVERYBODY)


def test_rom_loader_and_system_under_one_mac() -> None:
    """Each identifier has a lease, also one that repeats the MAC; with ignore-client-id one."""
    # tests/rules.md: Q11
    identifiers = [b"\0" + bytes(16), b"\1" + mac(1), b"\xff" + bytes(4) + b"\0\1duid"]
    apart, together = Segment(), Segment(Policy(ignore_client_id=True))
    assert len({apart.lease(1, o61=i) for i in identifiers}) == 3
    assert len({together.lease(1, o61=i) for i in identifiers}) == 1


def test_a_mac_reservation_matches_with_any_client_identifier() -> None:
    # tests/rules.md: Q11
    segment = Segment(Policy(reservations=(Reservation((mac(1),), hostname=b"box"),)))
    assert segment.ask(discover(1, o61=b"\xff\0\0\0\1\0\4" + bytes(16))).message.options[12] == b"box"


@pytest.mark.parametrize(("sent", "expected"), [(b"PC\0", b"mesh\0"), (b"PC", b"mesh")])
def test_strings_are_nul_terminated_if_the_clients_are(sent: bytes, expected: bytes) -> None:
    # tests/rules.md: Q12
    segment = Segment(options={15: b"mesh"})
    assert segment.ask(discover(o12=sent, o55=b"\x0f")).message.options[15] == expected
    segment.send(request(o50=segment.replies[-1].address, o54=SERVER, o12=sent))
    assert [lease.hostname for lease in segment.node.leases()] == [b"PC"]


def test_boot_file_and_server_name_end_in_nul() -> None:
    """UEFI firmware reads on and asks TFTP for "name\\xff"."""
    # tests/rules.md: Q12
    segment = Segment(Policy(everyone=Profile(boot_file=b"ipxe.efi", server_name=b"boot", next_server=5)))
    message = segment.ask(discover(o55=bytes((66, 67)))).message
    assert (message.options[67], message.options[66]) == (b"ipxe.efi\0", b"boot\0")


def test_pxe_fields_in_offer_and_ack_without_a_vendor_class() -> None:
    """The ACK says what the OFFER said (C7)."""
    # tests/rules.md: Q13
    pxe = ClientClass("pxe", vendor_prefixes=(b"PXEClient",), profile=Profile(boot_file=b"pxe.0", next_server=5))
    segment = Segment(Policy(classes=(pxe,)))
    asked = {"o60": b"PXEClient:Arch:00000:UNDI:002001", "o55": bytes((1, 3, 60, 66, 67))}
    offer = segment.ask(discover(**asked))
    ack = segment.ask(request(o50=offer.address, o54=SERVER, **asked))
    for message in (offer.message, ack.message):
        assert (message.siaddr, message.file.rstrip(b"\0"), message.options[67]) == (5, b"pxe.0", b"pxe.0\0")
        assert 60 not in message.options
    assert segment.ask(discover(2)).message.file == bytes(128)


def test_checksums_are_sent_but_not_verified() -> None:
    # tests/rules.md: Q14, A15, E9
    frame = udp_frame(mac(1), mac(2), SERVER, POOL.prefix + 9, 67, 68, b"payload")
    assert int.from_bytes(frame[40:42], "big") != 0
    partial = frame[:40] + b"\x12\x34" + frame[42:]
    read = parse_udp_frame(partial)
    assert read is not None
    assert read.payload == b"payload"


def test_repeated_declines_of_apple_clients_are_limited() -> None:
    # tests/rules.md: Q15
    segment = Segment(Policy(conflicts=Conflicts(probe=Probe.NEVER)))
    for _ in range(30):
        segment.send(say(c.DECLINE, o50=segment.lease(), o54=SERVER))
        segment.pass_time(1)
    assert segment.count("dhcp.declined") <= 3
    assert segment.lease(2)


@pytest.mark.slow
def test_randomized_macs_do_not_exhaust_the_pool() -> None:
    """These clients never return, so their expired leases are reused, oldest first."""
    # tests/rules.md: Q16, G5
    segment = Segment(Policy(conflicts=Conflicts(probe=Probe.NEVER)), pool=Pool(POOL.prefix, 26, 32))
    for client in range(300):
        segment.lease(client)
        segment.pass_time(10)
    assert segment.count("ddhcp.blocks.ours") <= 2


def test_a_roamed_client_that_sends_nothing_but_its_renewal() -> None:
    """The renewal is unicast to a server identifier that is answered in every realm."""
    # tests/rules.md: Q17, M1, M2
    segment = Segment()
    bound = segment.lease()
    segment.pass_time(150)
    assert segment.ask(request(ciaddr=bound), source=bound, to=SERVER).kind == c.ACK


@pytest.mark.parametrize("fields", [{"o12": b""}, {"o12": b"\0"}, {"o81": b"\0\0\0"}, {"o81": b"\4\0\0\0"},
                                    {"o81": b"\4\0\0\1a\0\1b"}, {"o60": b""}, {"o81": b""}])  # fmt: skip
def test_empty_names_labels_and_classes(fields: dict[str, bytes]) -> None:
    # tests/rules.md: Q18
    segment = Segment()
    bound = segment.lease(1, **fields)
    segment.send(say(c.DECLINE, o50=bound, **fields))
    assert segment.count("dhcp.declined") == 1


def test_a_server_identifier_in_every_reply_and_none_in_siaddr() -> None:
    # tests/rules.md: Q19
    segment = Segment()
    bound = segment.lease()
    segment.send(request(2, o50=bound, o54=SERVER))
    assert all(r.message.server_identifier == SERVER and r.message.siaddr == 0 for r in segment.replies)


def test_client_identifier_echo_can_be_disabled() -> None:
    # tests/rules.md: Q20
    assert Segment().ask(discover(o61=b"\0id")).message.options[61] == b"\0id"
    assert 61 not in Segment(Policy(echo_client_id=False)).ask(discover(o61=b"\0id")).message.options


def test_windows_toggles_the_broadcast_flag_and_cannot_use_dot_zero() -> None:
    # tests/rules.md: Q21
    segment = Segment(pool=Pool(address("10.0.0.0"), 22, 128))
    first, second = segment.ask(discover(flags=0)), segment.ask(discover(flags=0x8000, xid=8))
    assert first.address == second.address
    assert first.address & 0xFF not in (0, 255)


def test_a_phone_from_another_network_gets_a_fast_nak_and_no_configuration_in_it() -> None:
    # tests/rules.md: Q22
    segment = Segment(options={3: b"\x0a\0\0\1"})
    nak = segment.ask(request(o50=address("192.168.1.77"), o55=bytes((1, 3, 6, 51))), wait_s=0)
    assert (nak.kind, sorted(nak.message.options)) == (c.NAK, [53, 54, 56])


def test_many_unknown_options_from_dhcpcd_are_ignored() -> None:
    # tests/rules.md: Q23
    unknown = {f"o{code}": bytes((code,)) * 20 for code in range(160, 224)}
    segment = Segment()
    offer = segment.ask(discover(o55=bytes(range(1, 120)), o145=b"\1", o57=(1500).to_bytes(2, "big"), **unknown))
    assert offer.kind == c.OFFER
    assert not set(range(160, 224)) & offer.message.options.keys()


def test_nested_options_are_read_on_demand_only() -> None:
    """iPXE's 175, vendor 43, CPEWAN's 124 and 125: whatever is in them, the client is served."""
    # tests/rules.md: Q24
    nested = {"o175": b"\xb1\x05\1\x80\x86", "o43": b"\1\xff\0\0\0\0", "o124": b"\0\0\x0d\xe9\xff", "o125": b"\0\0\0"}
    assert Segment().ask(discover(**nested)).kind == c.OFFER
    assert suboptions(nested["o175"], has_pad_and_end=True) == {}
    assert vendor_identifying(nested["o125"]) == {}


def test_scapy_reads_the_whole_conversation() -> None:
    segment = Segment(options={3: b"\x0a\0\0\1", 6: b"\x0a\0\0\1", 15: b"mesh"})
    segment.lease(1, o55=bytes((1, 3, 6, 15)), o12=b"host", o61=b"\1" + mac(1))
    kinds = []
    for reply in segment.replies:
        options = dict(x[:2] for x in BOOTP(reply.effect.payload)[DHCP].options if isinstance(x, tuple))
        kinds.append(options["message-type"])
        assert (options["router"], options["name_server"], options["domain"]) == ("10.0.0.1", "10.0.0.1", b"mesh")
    assert kinds == [c.OFFER, c.ACK]
    assert Message.decode(segment.replies[0].effect.payload).chaddr == chaddr_of(1)
