"""SIP servers and voice VLANs are written without hexadecimal, and a value that may be misread gets a warning."""

import pytest

from ddhcp.dhcp import encode_option, option_text
from ddhcp.migrate.toml_values import option_value
from ddhcp.settings import parse
from ddhcp.settings.config_warnings import config_warnings
from ddhcp.settings.value_types import toml


def warnings(text: str) -> str:
    return "\n".join(map(str, config_warnings(parse(text.encode(), "f.toml"))))


@pytest.mark.parametrize(
    ("code", "value", "sent"),
    [
        (120, "10.0.0.5", b"\1\x0a\0\0\5"),
        (120, ["10.0.0.5", "10.0.0.6"], b"\1\x0a\0\0\5\x0a\0\0\6"),
        (120, "a.example, pbx", b"\0\1a\7example\0\3pbx\0"),
        (120, "01 0a 00 00 05", b"\1\x0a\0\0\5"),
        (132, "text:20", b"20"),
        (132, "hex:20", b"\x20"),
        (132, "uint8:20", b"\x14"),
        (132, "uint32:20", b"\0\0\0\x14"),
        (128, "ip:10.0.0.5", b"\x0a\0\0\5"),
        (43, ["10=uint16:20", "2=uint8:20"], b"\x0a\2\0\x14\2\1\x14"),
        (242, "text:L2Q=1,L2QVLAN=20", b"L2Q=1,L2QVLAN=20"),
        (23, "20", b"\x14"),
        (17, "ip:20", b"ip:20"),
    ],
)
def test_a_value_is_sent_shown_and_imported_without_a_warning(code: int, value: object, sent: bytes) -> None:
    for written in (value, option_text(code, sent), option_value(code, sent)):
        assert encode_option(code, written) == sent
        assert not warnings(f"options.{code} = {toml(written)}")


@pytest.mark.parametrize(
    ("code", "value", "cure"),
    [
        (120, "10.0.0.5, pbx.example", "cannot be mixed"),
        (120, "pbx.example:5060", "port"),
        (120, "10.0.0.256", "not an IPv4 address"),
        (132, 20, "text:20"),
        (132, "100", "text:100"),
        (132, "uint8:300", "out of range"),
        (128, "10.0.0.5", "ip:10.0.0.5"),
    ],
)
def test_a_refusal_names_the_cure(code: int, value: object, cure: str) -> None:
    with pytest.raises(ValueError, match=cure):
        encode_option(code, value)


@pytest.mark.parametrize(
    ("text", "cure"),
    [
        ('options.132 = "20"', '"hex:20"'),
        ('options6.1000 = "20"', '"hex:20"'),
        ('[[subnet]]\nnetwork = "10.0.0.0/24"\noptions.43 = ["1=0a", "10=1020"]', '"1=0a, 10=hex:1020"'),
        ('options.sip-servers = "text:pbx.example"', "encoding byte"),
    ],
)
def test_a_doubtful_value_gets_a_warning(text: str, cure: str) -> None:
    assert cure in warnings(text)


PHONES = '[[class]]\nname = "phones"\nvendor-class = "snom"\n'
PXE = '[[class]]\nname = "pxe"\nvendor-class = "PXE"\nboot-file = "boot.efi"\n'


@pytest.mark.parametrize(
    ("text", "is_warned"),
    [
        ('options = { 66 = "tftp.example", 67 = "boot.efi" }', True),
        (f'options.66 = "tftp.example"\n{PXE}', True),
        (f'options.66 = "tftp.example"\n{PXE}next-server = "10.0.0.9"', False),
        (f'options.66 = "tftp.example"\ndhcp.next-server = "10.0.0.9"\n{PXE}', False),
        (f'{PHONES}options.66 = "pbx.example"\n{PXE}', False),
        ('options = { 66 = "10.0.0.9", 67 = "boot.efi" }', False),
        ('options = { 66 = "https://pbx.example", 67 = "phone.cfg" }', False),
    ],
)
def test_a_name_in_option_66_gets_a_warning_where_firmware_needs_the_address(text: str, is_warned: bool) -> None:
    assert ("set next-server" in warnings(text)) == is_warned
