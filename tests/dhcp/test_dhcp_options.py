"""Options by name and as text; names, routes and nested options on the wire."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from scapy.layers.dhcp import BOOTP, DHCP

from ddhcp.dhcp import (
    OPTIONS,
    Fqdn,
    Kind,
    Message,
    OptionSet,
    build_reply,
    encode_fqdn_reply,
    encode_option,
    format_option,
    option_aliases,
    option_code,
    option_name,
    option_text,
    pack_option,
    printable,
    suboptions,
    vendor_identifying,
)
from ddhcp.dhcp import constants as c


@pytest.mark.parametrize(
    ("name", "value", "code", "wire"),
    [
        ("dns-servers", ["10.0.0.1", "10.0.0.2"], 6, "0a0000010a000002"),
        ("dns-servers", "10.0.0.1, 10.0.0.2", 6, "0a0000010a000002"),
        ("dns-servers", "10.0.0.1 10.0.0.2", 6, "0a0000010a000002"),
        ("router", "10.0.0.1", 3, "0a000001"),
        ("tftp-server", ["10.0.0.5"], 66, "31302e302e302e35"),
        ("subnet-mask", "255.255.0.0", 1, "ffff0000"),
        ("time-offset", -3600, 2, "fffff1f0"),
        ("mtu", 1400, 26, "0578"),
        ("mtu", "1400", 26, "0578"),
        ("ip-forwarding", False, 19, "00"),
        ("domain-name", "mesh.example", 15, "6d6573682e6578616d706c65"),
        ("captive-portal", "https://x/", 114, "68747470733a2f2f782f"),
        ("domain-search", ["a.example", "b"], 119, "0161076578616d706c65000162 00"),
        ("domain-search", "a.example;b", 119, "0161076578616d706c65000162 00"),
        ("domain-search", "a.example; b;", 119, "0161076578616d706c65000162 00"),
        ("domain-search", ["a.example ; b"], 119, "0161076578616d706c65000162 00"),
        ("routes", ["10.0.0.0/8 via 10.1.0.1", "0.0.0.0/0 10.1.0.2"], 121, "080a0a010001 000a010002"),
        ("routes", "192.168.1.128/25 via 10.1.0.1", 121, "19c0a801800a010001"),
        ("static-routes", "10.0.0.0 10.0.0.1", 33, "0a0000000a000001"),
        ("vendor-specific", ["6=08", "10=0a0b"], 43, "060108 0a020a0b"),
        ("vendor-identifying-data", "3561=0102", 125, "00000de9020102"),
        ("rapid-commit", True, 80, ""),
        ("224", "0a:0b", 224, "0a0b"),
        ("client-architecture", [0, 7], 93, "00000007"),
    ],
)
def test_option_values_encode_from_configuration_syntax(name: str, value: object, code: int, wire: str) -> None:
    # tests/rules.md: W9
    assert option_code(name) == code
    assert encode_option(name, value).hex() == wire.replace(" ", "")


@pytest.mark.parametrize(
    ("names", "code"),
    [
        ("gateway default-gateway router Routers", 3),
        ("dns dns-server domain_name_servers nameserver nameservers", 6),
        ("domain domain-name DOMAIN-NAME", 15),
        ("ntp ntp-server option:ntp-server", 42),
        ("vendor-encapsulated-options vendor-encap 43 option-43", 43),
        ("tftp-server tftp-server-name", 66),
        ("dhcp-lease-time lease-time", 51),
        ("T1 dhcp-renewal-time", 58),
        ("option-224 224", 224),
    ],
)
def test_option_names_of_other_servers_are_accepted(names: str, code: int) -> None:
    assert {option_code(name) for name in names.split()} == {code}


def test_no_name_means_two_options() -> None:
    names = [name for code, info in OPTIONS.items() for name in (info.name, *option_aliases(code))]
    assert len(names) == len(set(names))
    assert all(option_code(name) == code for code in OPTIONS for name in option_aliases(code))


@pytest.mark.parametrize(
    ("name", "meant"), [("dns-servres", "dns-servers"), ("ntp-srv", "ntp-servers"), ("gatway", "routers")]
)
def test_a_misspelt_option_name_gets_a_suggestion(name: str, meant: str) -> None:
    with pytest.raises(ValueError, match=f"unknown option '{name}'; did you mean {meant}"):
        option_code(name)


@pytest.mark.parametrize("option", [43, 242, "routers", "domain-name", "client-fqdn", "ip-forwarding"])
def test_any_option_takes_text_and_bytes_as_they_are(option: int | str) -> None:
    """Access points want plain text in option 43, phones in unnamed ones."""
    # tests/rules.md: W9
    assert encode_option(option, "text:MCIPADD=10.0.0.5,MCPORT=1719") == b"MCIPADD=10.0.0.5,MCPORT=1719"
    assert encode_option(option, "hex:00:ff-01 02") == b"\0\xff\1\2"
    for nothing in ("text:", "hex:"):
        with pytest.raises(ValueError, match="a value is missing"):
            encode_option(option, nothing)


def test_option_43_in_three_ways() -> None:
    wire = bytes.fromhex("0104c0a8030a")
    for text in ("1=c0a8030a", "01:04:c0:a8:03:0a", "0104c0a8030a", "0x0104C0A8030A", "1=hex:c0a8030a"):
        assert encode_option(43, text) == wire


@given(st.sampled_from([*OPTIONS, 224]), st.binary(min_size=1, max_size=60))
def test_the_text_of_an_option_gives_the_same_bytes(code: int, value: bytes) -> None:
    text = option_text(code, value)
    assert text.isprintable()
    assert encode_option(code, text) == value


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("dns-server-s", "1.2.3.4", "unknown option 'dns-server-s'"),
        pytest.param("dhcp-" * 5000, "00", "unknown option", id="repeated prefix"),
        ("255", "00", "option code 255"),
        ("dns-servers", "1.2.3", "option dns-servers (6) takes a list of IPv4 addresses: '1.2.3' is not an IPv4"),
        ("dns-servers", [], "a value is missing"),
        ("dns-servers", "1.2.3.4,", "a value is missing"),
        ("mtu", 70000, "70000 is out of range"),
        ("mtu", True, "True is not a number"),
        ("mtu", "9" * 5000, "is not a number"),
        ("routes", "10.0.0.1/8 via 10.1.0.1", "has bits set beyond its length"),
        ("routes", "10.0.0.0/8", "is not a prefix and a gateway"),
        ("domain-search", ";", "a value is missing"),
        ("domain-search", "a..b", "needs labels"),
        ("domain-search", "a" * 64, "needs labels"),
        ("domain-search", "ä.example", "is not ASCII"),
        ("domain-name", "", "the text is empty"),
        ("domain-name", 5, "5 is not text"),
        ("ip-forwarding", "maybe", "'maybe' is not a boolean"),
        ("rapid-commit", False, "leave the option out"),
        ("vendor-specific", "6", "is not a number, = and up to 255 bytes"),
        ("224", "xyz", "is not hexadecimal"),
    ],
)
def test_invalid_values_get_a_one_line_error(name: str, value: object, words: str) -> None:
    with pytest.raises(ValueError, match="option") as error:
        encode_option(name, value)
    assert words in str(error.value)
    assert "\n" not in str(error.value)


def test_option_names_and_codes_round_trip() -> None:
    assert all(option_code(info.name) == code and option_name(code) == info.name for code, info in OPTIONS.items())
    assert option_name(224) == "option-224"


@given(st.sampled_from(sorted(OPTIONS)), st.binary(max_size=80))
def test_any_bytes_show_as_one_printable_line(code: int, value: bytes) -> None:
    # tests/rules.md: I11, I12
    assert format_option(code, value).isprintable()


@given(st.sampled_from(sorted(OPTIONS)), st.binary(max_size=60))
def test_formatted_values_round_trip(code: int, value: bytes) -> None:
    """A formatted value encodes to an equivalent value, or is rejected."""
    kind, text = OPTIONS[code].kind, format_option(code, value)
    if text == value.hex(":") and kind is not Kind.BYTES:
        return  # not well-formed
    try:
        again = encode_option(code, text)
    except ValueError:
        return
    if kind in (Kind.DOMAIN, Kind.DOMAINS, Kind.ROUTES, Kind.STRING):  # several wire forms, or escapes
        assert format_option(code, again) == text or not printable(value).isprintable()
    else:
        assert again == value


@given(st.binary(max_size=400))
def test_nested_options_take_any_bytes(data: bytes) -> None:
    # tests/rules.md: I22, Q24
    assert sum(len(value) + 2 for value in suboptions(data).values()) <= len(data)
    assert sum(map(len, vendor_identifying(data).values())) <= len(data)
    suboptions(data, has_pad_and_end=True)


def test_truncated_suboptions_are_ignored() -> None:
    # tests/rules.md: I22
    assert suboptions(b"\1\xff\0\0\0\0") == {}
    assert vendor_identifying(b"\0\0\0\1\xff\0") == {}


@pytest.mark.parametrize(
    ("data", "labels"),
    [
        (b"\4\0\0\3foo\7example\0", (b"foo", b"example")),
        (b"\4\0\0\3foo", (b"foo",)),
        (b"\0\0\0foo.example", (b"foo", b"example")),
        (b"\0\0\0foo.\0", (b"foo",)),
        (b"\4\0\0", ()),
    ],
)
def test_client_fqdn_encodings_are_decoded(data: bytes, labels: tuple[bytes, ...]) -> None:
    # tests/rules.md: C18
    fqdn = Message(options={81: data}).fqdn
    assert fqdn is not None
    assert fqdn.labels == labels


@pytest.mark.parametrize(
    "data",
    [
        b"", b"\4\0", b"\4\0\0\x40" + b"a" * 64 + b"\0", b"\4\0\0\5foo", b"\4\0\0\xc0\x03", b"\4\0\0\xc0\x00",
        b"\4\0\0\3foo\0\3bar\0", b"\0\0\0foo..bar", b"\0\0\0" + b"a" * 64, b"\0\0\0fo\no", b"\4\0\0" + b"\1a" * 130,
    ],
)  # fmt: skip
def test_a_malformed_fqdn_counts_as_absent(data: bytes) -> None:
    """Overlong and empty labels, no end, compression pointers, cycles, control characters."""
    # tests/rules.md: I7, I8
    assert Message(options={81: data}).fqdn is None


@pytest.mark.parametrize("wire", [b"\xc0\x00", b"\1a\xc0\x02", b"\1a\xc0\x00", b"\xc0", b"\x40" + b"a" * 64])
def test_pointers_never_loop(wire: bytes) -> None:
    # tests/rules.md: I7
    assert format_option(119, wire) == wire.hex(":") or format_option(119, wire).isprintable()


@pytest.mark.parametrize(
    ("flags", "updates", "answer"),
    [(4, {}, 4 | 8), (4 | 1, {}, 4 | 8 | 2), (5, {"updates_a": True}, 5), (4, {"updates_ptr": True}, 4)],
)
def test_fqdn_reply_flags(flags: int, updates: dict[str, bool], answer: int) -> None:
    """RFC 4702 4: S and O by what the server does, N when it does nothing, response codes 255, the client's E."""
    # tests/rules.md: C18
    value = encode_fqdn_reply(Fqdn(flags, (b"foo",), False), domain="mesh.example", **updates)
    assert value == bytes((answer, 255, 255)) + b"\3foo\4mesh\7example\0"


def test_an_ascii_fqdn_gets_an_ascii_reply() -> None:
    # tests/rules.md: C18
    assert encode_fqdn_reply(Fqdn(0, (b"foo",), False), domain="x") == bytes((8, 255, 255)) + b"foo.x."


@pytest.mark.parametrize("sent", [b"\0\0\0pc.Mesh.example", b"\0\0\0pc.mesh.example."])
def test_a_domain_is_not_appended_twice(sent: bytes) -> None:
    """Windows sends the whole name, without a dot at its end."""
    # tests/rules.md: C18
    fqdn = Message(options={81: sent}).fqdn
    assert fqdn is not None
    assert encode_fqdn_reply(fqdn, domain="mesh.example")[3:].lower() == b"pc.mesh.example."


# -- the reply's options -------------------------------------------------------------------------------------


def ask(wanted: bytes = b"", kind: int = c.DISCOVER, **options: bytes) -> Message:
    given_ = {int(name[1:]): value for name, value in options.items()}
    return Message(chaddr=b"\2".ljust(16, b"\0"), options={53: bytes((kind,)), 55: wanted} | given_)


def answered(request: Message, kind: int = c.OFFER, **arguments: object) -> Message:
    arguments.setdefault("options", OptionSet({}))
    packet = build_reply(request, kind, server_identifier=1, your_address=2, lease_time_s=60, **arguments)  # type: ignore[arg-type]
    return Message.decode(packet)


def test_a_default_route_goes_into_121_and_249() -> None:
    """RFC 3442: clients that know option 121 ignore option 3."""
    # tests/rules.md: C15
    routes = encode_option("routes", "10.0.0.0/8 via 10.1.0.1")
    options = OptionSet({3: b"\x0a\1\0\2", 121: routes})
    reply = answered(ask(bytes((121, 249, 3))), options=options)
    assert format_option(121, reply.options[121]) == "10.0.0.0/8 via 10.1.0.1, 0.0.0.0/0 via 10.1.0.2"
    assert reply.options[249] == reply.options[121]


def test_a_configured_default_route_stays() -> None:
    # tests/rules.md: C15
    routes = encode_option("routes", "0.0.0.0/0 via 10.1.0.1")
    assert answered(ask(b"\x79"), options=OptionSet({3: b"\x0a\1\0\2", 121: routes})).options[121] == routes


def test_option_108_is_sent_only_on_request() -> None:
    # tests/rules.md: C16
    options = OptionSet({108: bytes(4)}, forced=(108,))
    assert 108 not in answered(ask(b"\1"), options=options).options
    assert answered(ask(b"\x6c"), options=options).options[108] == bytes(4)


@pytest.mark.parametrize(("code", "value"), [(80, b""), (116, b"\1"), (118, b"\x0a\0\0\0")])
def test_negotiated_options_are_sent_only_if_the_client_sent_them(code: int, value: bytes) -> None:
    # tests/rules.md: C17, C19
    options = OptionSet({code: value}, forced=(code,))
    assert code not in answered(ask(bytes((code,))), options=options).options
    assert answered(ask(o0=b"", **{f"o{code}": value}), options=options).options[code] == value
    assert code not in answered(ask(**{f"o{code}": value + b"x"}), options=options).options, "A7"


def test_forced_options_are_sent_unrequested() -> None:
    assert answered(ask(b"\1"), options=OptionSet({66: b"tftp"}, forced=(66,))).options[66] == b"tftp"


def test_the_option_cache_is_keyed_by_request_list() -> None:
    options = OptionSet({6: b"\1\2\3\4", 15: b"x", 1: b"\xff\xff\0\0"})
    for wanted in (bytes((6, 15)), bytes((15,)), b"", bytes((6, 15))):
        plain = answered(ask(wanted), options=OptionSet(dict(options)))
        assert answered(ask(wanted), options=options) == plain


def test_boot_file_is_sent_in_header_and_option() -> None:
    # tests/rules.md: Q13
    reply = answered(ask(b"\x43\x42"), boot_file=b"pxe.0", server_name=b"boot", next_server=9)
    assert (reply.file[:6], reply.sname[:5], reply.siaddr) == (b"pxe.0\0", b"boot\0", 9)
    assert (reply.options[67], reply.options[66]) == (b"pxe.0\0", b"boot\0")
    assert 67 not in answered(ask(b"\1"), boot_file=b"pxe.0").options


def test_a_long_boot_file_goes_into_the_option() -> None:
    # tests/rules.md: Q13
    reply = answered(ask(b"\1"), boot_file=b"x" * 200)
    assert reply.options[67] == b"x" * 200 + b"\0"
    assert reply.file == bytes(128)


def test_boot_data_keeps_its_fields() -> None:
    """RFC 2131 4.1: file and sname take options only when they are free."""
    # tests/rules.md: C11
    filler = {code: bytes(50) for code in range(180, 190)}
    reply = build_reply(ask(bytes(filler)), c.OFFER, server_identifier=1, options=OptionSet(filler), boot_file=b"pxe.0")
    assert reply[108:114] == b"pxe.0\0"
    assert dict(o for o in BOOTP(reply)[DHCP].options if len(o) == 2)["dhcp-option-overload"] == 2


def test_omitted_options_are_reported() -> None:
    # tests/rules.md: C14
    omitted: list[int] = []
    answered(ask(b"\x2b", o82=b"\1" * 255), options=OptionSet({43: b"x" * 250}), omitted=omitted)
    assert omitted == [43]


def test_long_values_are_split() -> None:
    """Long options are split (RFC 3396 6, C12)."""
    assert pack_option(119, b"a" * 300) == b"\x77\xff" + b"a" * 255 + b"\x77\x2d" + b"a" * 45


def test_link_selection_and_relay_options() -> None:
    relay = b"\1\4port\5\4\x0a\1\0\0\x0b\4\x0a\1\0\1\x13\0"
    message = Message(giaddr=7, options={82: relay, 118: b"\x0a\2\0\0"})
    assert (message.link_selection, message.server_identifier_override) == (0x0A010000, 0x0A010001)
    assert message.subnet_selection == 0x0A020000
    assert Message(options={82: b"\5\3abc\x0b\0"}).link_selection is None, "A7"


@pytest.mark.parametrize(
    ("value", "classes"),
    [
        (b"", ()),
        (b"iPXE", (b"iPXE",)),
        (b"\4iPXE\3lab", (b"\4iPXE\3lab", b"iPXE", b"lab")),
        (b"\0\0", (b"\0\0",)),
        (b"\xff", (b"\xff",)),
        (b"\1a\5b", (b"\1a\5b", b"a")),
    ],
)
def test_user_classes_with_lengths_and_without(value: bytes, classes: tuple[bytes, ...]) -> None:
    assert Message(options={77: value}).user_classes == classes
