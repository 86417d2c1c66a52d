"""DHCPv6 option names, and values as text."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from scapy.layers import dhcp6 as s

from ddhcp.dhcp6.options import MAX_OPTION, OPTIONS, encode_option, format_option, option_code, option_text

ADDRESSES = ["2001:db8::53", "fe80::1"]
URL = "tftp://[2001:db8::9]/a,b.efi"


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("dns-servers", "2001:db8::53, fe80::1", s.DHCP6OptDNSServers(dnsservers=ADDRESSES)),
        ("sntp-servers", "2001:db8::53, fe80::1", s.DHCP6OptSNTPServers(sntpservers=ADDRESSES)),
        ("sip-servers", "2001:db8::53, fe80::1", s.DHCP6OptSIPServers(sipservers=ADDRESSES)),
        ("nis-servers", "2001:db8::53, fe80::1", s.DHCP6OptNISServers(nisservers=ADDRESSES)),
        ("domain-search", "a.example, example", s.DHCP6OptDNSDomains(dnsdomains=["a.example", "example"])),
        ("nis-domain", "nis.example", s.DHCP6OptNISDomain(nisdomain="nis.example")),
        ("preference", "200", s.DHCP6OptPref(prefval=200)),
        ("information-refresh-time", "7200", s.DHCP6OptInfoRefreshTime(reftime=7200)),
        ("boot-url", URL, s.DHCP6OptBootFileUrl(optdata=URL)),
        ("posix-timezone", "CET-1CEST,M3.5.0", s.DHCP6OptNewPOSIXTimeZone(optdata="CET-1CEST,M3.5.0")),
        ("timezone-name", "Europe/Berlin", s.DHCP6OptNewTZDBTimeZone(optdata="Europe/Berlin")),
        ("captive-portal", "https://portal.example/", s.DHCP6OptCaptivePortal(URI="https://portal.example/")),
        ("client-architecture", "7, 16", s.DHCP6OptClientArchType(archtypes=[7, 16])),
        (
            "vendor-specific",
            "4491, 300=0a0b",
            s.DHCP6OptVendorSpecificInfo(
                enterprisenum=4491, vso=[s.VENDOR_SPECIFIC_OPTION(optcode=300, optdata=b"\x0a\x0b")]
            ),
        ),
        ("boot-parameters", "quiet, ro", s.DHCP6OptUnknown(optcode=60, data=b"\0\5quiet\0\2ro")),
        ("sol-max-rt", "3600", s.DHCP6OptUnknown(optcode=82, data=b"\0\0\x0e\x10")),
        ("65001", "text:hello", s.DHCP6OptUnknown(optcode=65001, data=b"hello")),
        ("65001", "01:02", s.DHCP6OptUnknown(optcode=65001, data=b"\1\2")),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_value_is_encoded_as_by_scapy_and_shown_as_written(name: str, text: str, expected) -> None:
    code, value = option_code(name), encode_option(name, text)
    assert (code, value) == (expected.optcode, bytes(expected)[4:])
    assert option_text(code, value) == text


@pytest.mark.parametrize(
    "name", [23, "23", "option-23", "DNS_Servers", "dns-server", "option6:dns-server", "dhcp6.name-servers"]
)
@pytest.mark.parametrize("value", [ADDRESSES, "2001:DB8:0::0053 fe80::1", "[2001:db8::53],[fe80::1]"])
def test_all_spellings_are_equal(name: int | str, value: object) -> None:
    assert format_option(23, encode_option(name, value)) == "2001:db8::53, fe80::1"


def test_each_name_means_one_option() -> None:
    names = [(name, code) for code, info in OPTIONS.items() for name in (info.name, *info.aliases)]
    assert [(name, option_code(name)) for name, _ in names] == names


@pytest.mark.parametrize(
    ("name", "value", "message"),
    [
        ("dns-servrs", "::1", "did you mean dns-servers"),
        ("routers", "fe80::1", "router advertisements"),
        ("x" * 500, "", "use a name like"),
        (0, "00", "not between 1 and 65535"),
        ("65536", "00", "not between 1 and 65535"),
        ("dns-servers", "10.0.0.1", r"dns-servers \(23\) takes a list of IPv6 addresses: '10.0.0.1' is not"),
        ("dns-servers", "fe80::1%eth0", "remove %eth0"),
        ("dns-servers", [], "a value is missing"),
        ("dns-servers", 1, "is not text"),
        ("ntp-servers", "10.0.0.1", "is not an IPv6 address"),
        ("sol-max-rt", 59, "60 to 86400: 59 is out of range"),
        ("boot-parameters", ["x" * 70000], "the limit is 4096"),
        ("vendor-specific", "9, 1", "is not a number, = and a value"),
        ("vendor-specific", "9, 1=text:" + "x" * 70000, "the limit is 4096"),
        (999, bytes(MAX_OPTION + 1), "the limit is 4096"),
        (999, "hello", "write text:"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_a_mistake_is_explained(name: int | str, value: object, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        encode_option(name, value)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("code", {info.kind: code for code, info in OPTIONS.items()}.values())
@settings(deadline=None, max_examples=40)
@given(st.binary(min_size=1, max_size=40) | st.lists(st.sampled_from(b"\0\1\3a,"), min_size=1).map(bytes))
def test_any_value_is_shown_as_text_that_restores_it(code: int, value: bytes) -> None:
    assert format_option(code, value).isprintable()
    assert encode_option(code, option_text(code, value)) == value
