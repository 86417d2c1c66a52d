"""Common spellings of values and file encodings are accepted, or rejected with the correct form."""

from ipaddress import IPv4Address, IPv4Network

import pytest

from ddhcp.console.errors import SettingsError
from ddhcp.core import policy as core
from ddhcp.daemon.rows import parse_mac
from ddhcp.settings import Settings, dhcp, parse, schema
from ddhcp.settings.policy import make_policy

MAC = bytes.fromhex("001122aabbcc")


def read(text: str) -> Settings:
    return parse(text.encode(), "f.toml")


def refusal(text: str | bytes) -> str:
    with pytest.raises(SettingsError) as refused:
        parse(text.encode() if isinstance(text, str) else text, "f.toml")
    (line,) = refused.value.lines
    return line


# -- values ---------------------------------------------------------------------------------------------------

MACS = [
    "00:11:22:aa:bb:cc", "00-11-22-AA-BB-CC", "0011.22aa.bbcc", "001122AABBCC", "001122-aabbcc", "00 11 22 aa bb cc",
    "0:11:22:aa:bb:cc", " 00:11:22:aa:bb:cc ",
]  # fmt: skip


@pytest.mark.parametrize("text", MACS)
def test_hardware_addresses(text):
    assert read(f'[dhcp]\ndeny = ["{text}"]')[dhcp.DENY] == (MAC,)
    assert parse_mac(text) == MAC.ljust(16, b"\0"), "the control tool reads them alike"


@pytest.mark.parametrize(
    "text", ["0011.22aa.bb", "00:11:22:aa:bb", "00:11:22:aa:bb:cg", "printer", "", "001122aabbccdd"]
)
def test_invalid_hardware_addresses_are_rejected(text):
    assert "write it as 02:00:5e:10:00:01" in refusal(f'[dhcp]\ndeny = ["{text}"]')
    assert parse_mac(text) is None


@pytest.mark.parametrize("text", ["00:15:65", "0015.65", "001565", "00:15:65:*:*:*", "00-15-65", "0x001565", "0:15:65"])
def test_mac_prefixes(text):
    policy = make_policy(read(f'[[class]]\nname = "a"\nmac-prefix = "{text}"'))
    assert policy.classes[0].mac_prefixes == (bytes.fromhex("001565"),)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("30min", 1800), ("1 hour", 3600), ("1 h 30 min", 5400), ("2 hours, 5 minutes", 7500), ("1.5h", 5400),
        ("1d12h", 129600), ("1 day and 2 hours", 93600), ("90 sec", 90), ("0090", 90), ("12H", 43200), (" 90s ", 90),
        ("2 weeks", 1209600),
    ],
)  # fmt: skip
def test_durations(text, seconds):
    assert read(f'[dhcp]\nlease-time = "{text}"')[dhcp.GLOBAL_LEASE_TIME] == seconds


@pytest.mark.parametrize("text", ["5M", "1:30", "h", "5 parsecs", "1.0001s", "5m x", "-5m", "5 5m", ""])
def test_invalid_durations_are_rejected(text):
    assert 'give a whole number of seconds, or text such as "5m"' in refusal(f'[dhcp]\nlease-time = "{text}"')


def test_only_lease_times_may_be_infinite():
    assert parse(b'[dhcp]\nlease-time = "Infinite"', "f.toml").given["dhcp.lease-time"] == 0xFFFFFFFF
    assert "the longest time is 86400 seconds" in refusal('[conflicts]\nprobation = "infinite"')


@pytest.mark.parametrize(
    "text", ["10.30.0.0/16", "010.030.000.000/16", "10.30.0.0/255.255.0.0", "10.30.0.0 255.255.0.0", "10.30.0.0 / 16"]
)
def test_networks(text):
    assert read(f'network = "{text}"')[schema.NETWORK_SETTING] == IPv4Network("10.30.0.0/16")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.30.0.1/16", "write 10.30.0.0/16"),
        ("10.30.7.9/255.255.255.0", "write 10.30.7.0/24"),
        ("10.30.0.0", "with its length, as 10.30.0.0/16"),
        ("192.168.1.0", "with its length, as 192.168.1.0/24"),
        ("10.30.0.0/33", "as in 10.30.0.0/16"),
        ("10.30.0.0/255.0.255.0", "as in 10.30.0.0/16"),
    ],
)
def test_an_invalid_network_is_reported_with_a_correction(text, expected):
    assert expected in refusal(f'network = "{text}"')
    assert expected in refusal(f'[[subnet]]\nnetwork = "{text}"')


@pytest.mark.parametrize(
    "text",
    [
        "10.0.0.10-10.0.0.99", "10.0.0.10 - 10.0.0.99", "10.0.0.10–10.0.0.99", "10.0.0.10-99", "10.0.0.10,10.0.0.99",
        "10.0.0.10 10.0.0.99", "10.0.0.10 to 10.0.0.99", "10.0.0.010-10.0.0.099",
    ],
)  # fmt: skip
def test_ranges(text):
    policy = make_policy(read(f'[[subnet]]\nnetwork = "10.0.0.0/24"\nranges = "{text}"'))
    first = int(IPv4Address("10.0.0.10"))
    assert policy.subnets[0].ranges == (core.AddressRange(first, first + 89),)


def test_a_list_may_be_one_value_or_one_text():
    for text in ('"br0"', '["br0"]'):
        assert read(f"client-interfaces = {text}")[schema.CLIENT_INTERFACES] == ("br0",)
    for text in ('["br0", "br1"]', '"br0, br1"', '"br0 br1"', '"br0,br1"'):
        assert read(f"client-interfaces = {text}")[schema.CLIENT_INTERFACES] == ("br0", "br1")
    ranges = read('[[subnet]]\nnetwork = "10.0.0.0/24"\nranges = "10.0.0.1-9, 10.0.0.20-29"').all_of(dhcp.SUBNET)
    assert [str(each) for each in ranges[0].get(dhcp.SUBNET_RANGES)] == ["10.0.0.1-10.0.0.9", "10.0.0.20-10.0.0.29"]


def test_numbers_booleans_and_keywords():
    settings = read(
        'block-bits = "03"\n[claiming]\nspare-leases = 4.0\nlearning-phase = "off"\nprefer-availability = 1\n'
        '[limits]\nnak-per-second = "2.5"\n[log]\nformat = "JSON"\n[http]\nlisten = 8067\n'
    )
    assert (settings[schema.BLOCK_BITS], settings[schema.SPARE_LEASES]) == (3, 4)
    assert (settings[schema.LEARNING_PHASE], settings[schema.PREFER_AVAILABILITY]) == (False, True)
    assert settings[dhcp.LIMITS["nak_per_s"]] == 2.5
    assert (settings[schema.LOG_FORMAT], settings[schema.HTTP_LISTEN]) == ("json", "8067")


@pytest.mark.parametrize("empty", ['""', "[]", "false"])
def test_an_empty_value_leaves_an_option_out(empty):
    settings = read(
        f'[options]\nrouters = {empty}\nip-forwarding = false\n[[class]]\nname = "a"\noptions = {{ 3 = {empty} }}'
    )
    assert settings[dhcp.GLOBAL_OPTIONS] == {3: b"", 19: b"\0"}, "false is a value where an option is a switch"
    assert settings.all_of(dhcp.CLASS)[0].get(dhcp.OWN_OPTIONS) == {3: b""}


# -- files ----------------------------------------------------------------------------------------------------

FILE = 'server-interface = "bat0"\nblock-bits = 3\n'


@pytest.mark.parametrize(
    "data",
    [
        FILE.encode("utf-8-sig"), FILE.encode("utf-16"), b"\xfe\xff" + FILE.encode("utf-16-be"),
        FILE.encode("utf-16-le"), FILE.encode("utf-32"), FILE.replace("\n", "\r\n").encode(),
        FILE.replace("\n", "\r").encode(),
    ],
    ids=["bom", "utf-16", "utf-16-be", "no-mark", "utf-32", "dos", "mac"],
)  # fmt: skip
def test_common_encodings_and_line_endings_are_accepted(data):
    settings = parse(data, "f.toml")
    assert (settings[schema.SERVER_INTERFACE], settings[schema.BLOCK_BITS]) == ("bat0", 3)
    assert settings.source(schema.BLOCK_BITS) == "f.toml:2"


@pytest.mark.parametrize("line", ["block-bits\u00a0=\u00a03", "\u200bblock-bits = 3", "block-bits = 3\u2003"])
def test_a_pasted_special_space_is_named(line):
    with pytest.raises(SettingsError, match=r":1: .*special space; type it anew"):
        read(line)


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("server-interface = bat0", 'put text in quotes: server-interface = "bat0"'),
        ("network = 10.0.0.0/16", 'put text in quotes: network = "10.0.0.0/16"'),
        ("network = “10.0.0.0/16”", "use plain quotes"),
        ("server-interface: bat0", "write KEY = VALUE"),
        ("; a remark", "a comment begins with #"),
        ("block-bits = 03", "remove the leading zeros"),
        ('server-interface = "bat0', "a quote is missing"),
        ("client-interfaces = ['a' 'b']", "a comma or ] is missing"),
        ("block-bits = 3;", "nothing may follow the value"),
        ("block-bits =", "the value is missing"),
        ("[claiming]\nlearning-phase = True", "write true or false, in lower case"),
        ("[class]\nname = 'a'\n[class]", "write [[class]] before each of them"),
        ("[log]\n[dhcp]\n[log]", "this is already defined"),
    ],
)
def test_toml_syntax_errors_include_a_remedy(line, expected):
    reported = refusal(f"\n{line}\n")
    assert reported.startswith(f"f.toml:{1 + len(line.splitlines())}: this is not TOML: ")
    assert expected in reported


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("lease-time = 5", "f.toml:1: lease-time: lease-time belongs in [dhcp]"),
        ("[claiming]\nclient-interfaces = 'a'", "belongs at the top of the file, before the first [table]"),
        ("[options]\nserver-interface = 'a'", "belongs at the top of the file, before the first [table]"),
        (
            "[options]\nboot_file = 'a'",
            "f.toml:2: options.boot_file: boot-file is not a DHCP option; it belongs in [dhcp]",
        ),
        ("mac = 'a'", "f.toml:1: mac: mac belongs in a [[reservation]]"),
        ("[[dhcp.reservation]]\nmac = 'a'", "reservation is a table of its own; write it [[reservation]]"),
        ("[[reservation]]\nhardware-address = 'a'", "unknown key; did you mean mac?"),
        (
            "[[reservation]]\nmac = '02:00:00:00:00:01'\naddress = 'küche\u202e'",
            '"küche\\U0000202e" is not an IPv4 address',
        ),
        ("[dhcp]\nsubnets = 'a'", "subnets belongs in a [[reservation]] or in a [[class]]"),
        ("[dhcp]\ndns-servers = '10.0.0.1'", "dns-servers is an option; write it in [options]"),
        (
            "[[subnet]]\nnetwork = '10.0.0.0/24'\ndns-servers = '10.0.0.1'",
            "f.toml:3: subnet[1].dns-servers: dns-servers is an option; write it as options = { NAME = VALUE } there",
        ),
        ("[[subnet]]\nnetwork = '10.0.0.0/24'\nrouter = '10.0.0.1'", "did you mean routers?"),
        ("[[reservation]]\nhw-address = '00:11:22:aa:bb:cc'", "did you mean mac?"),
        ("[claiming]\nspare_leases = 3", "did you mean spare-leases?"),
    ],
)
def test_a_misplaced_key_is_reported_with_its_correct_table(text, expected):
    assert expected in refusal(text)
