"""Client classes, and subnets and ranges restricted to them, in the configuration file."""

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.clients.classification.client_classes import Classifier
from ddhcp.core.policy import AddressRange, Policy, Sent
from ddhcp.dhcp import Message
from ddhcp.settings import Settings, combine, parse
from ddhcp.settings.policy import make_policy
from ddhcp.settings.render import effective

FILE = """
network = "10.0.0.0/16"

[[reservation]]
mac = "02:00:5e:10:00:01"

[[class]]
name = "phones"
vendor-class = "yealink"
ranges = "10.0.1.0-10.0.1.63"

[[class]]
name = "pxe"
sends = { client-arch = [7, 9], hostname = "pc-*", 43 = "*", 224 = "text:ab", user-class = "hex:0102*" }
any-of = ["phones", "known"]

[[class]]
name = "guests"
none-of = "known"

[[subnet]]
network = "10.0.1.0/24"
only = ["phones", "known"]
interface = "eth1"
"""


def policy(text: str) -> Policy:
    return make_policy(parse(text.encode(), "f.toml"))


def test_classes_are_parsed() -> None:
    phones, pxe, guests = policy(FILE).classes
    assert phones.ranges == (AddressRange(0x0A000100, 0x0A00013F),)
    assert pxe.sent == (
        Sent(93, (b"\0\7", b"\0\x09")), Sent(12, beginnings=(b"pc-",)), Sent(43, beginnings=(b"",)),
        Sent(224, (b"ab",)), Sent(77, beginnings=(b"\1\2",)),
    )  # fmt: skip
    assert (pxe.any_of, guests.none_of) == (("phones", "known"), ("known",))
    (subnet,) = policy(FILE).subnets
    assert (subnet.only, subnet.interface) == (("phones", "known"), "eth1")


def test_printed_classes_round_trip() -> None:
    settings = parse(FILE.encode(), "f.toml")
    assert make_policy(parse(effective(settings).encode(), "again.toml")) == make_policy(settings)


@pytest.mark.parametrize(
    ("wrong", "output"),
    [
        ('any-of = "phone"', "class[1].any-of: no class phone is defined before this; there are known"),
        ('none-of = "knwon"', "class[1].none-of: no class knwon is defined before this; did you mean known?"),
        ('sends = { vendorclass = "x" }', "class[1].sends.vendorclass: "),
        ('sends = { hostname = "" }', 'class[1].sends.hostname: has an empty value; "*" stands for any'),
        ('sends = { client-arch = "x86" }', "class[1].sends.client-arch: "),
        ('sends = { "175.http" = "*" }', "is not a sub-option; write up to 3 numbers"),
        ('sends = { "175.256" = "*" }', "sub-option codes range from 0 to 255"),
        ('sends = { "175.1" = 256 }', "is neither text nor one byte"),
        ('circuit-id = "hex:??:0g*"', "class[1].circuit-id"),
        ("sends = 60", "class[1].sends: 60 is not a table of options; write it as { vendor-class"),
    ],
)
def test_invalid_classes_are_rejected(wrong: str, output: str) -> None:
    with pytest.raises(StartError) as found:
        combine(parse(f'[[class]]\nname = "a"\n{wrong}\n'.encode(), "f.toml"), Settings())
    assert output in str(found.value)


def is_member(criterion: str, options: dict[int, bytes], relay: dict[int, bytes]) -> bool:
    settings = parse(f'[[class]]\nname = "a"\n{criterion}\n'.encode(), "f.toml")
    classes = make_policy(settings).classes
    assert policy(effective(settings)).classes == classes
    assert classes[0].tests_relay == bool(relay)
    return bool(Classifier(classes).memberships(Message(options=options), None, relay))


ONIE = (42623).to_bytes(4, "big")


@pytest.mark.parametrize(
    ("criterion", "code", "member", "other"),
    [
        ('hostname = "*-cam"', 12, b"hall-cam", b"hall-cam2"),
        ('hostname = "text:*.cam"', 12, b"\n.cam", b"a-cam"),
        ('hostname = "hex:2a:61"', 12, b"*a", b"ba"),
        ('224 = "hex:??:0a*"', 224, b"\n\n\0", b"\n\0\n"),
        ('224 = "hex:01????04"', 224, b"\1\2\3\4", b"\1\2\3\4\5"),
        ('"175.19" = "*"', 175, b"\0\x12\1\1\x13\1\1", b"\x12\1\x13"),
        ("etherboot.19 = 1", 175, b"\x13\1\1", b"\x13\2\1"),
        ('125.42623.4 = ["arm", "power*"]', 125, ONIE + b"\x09\4\7powerpc", bytes(4) + b"\x09\4\7powerpc"),
        ('"124.42623" = "*"', 124, ONIE + b"\0", ONIE),
    ],
)
def test_wildcards_and_suboptions(criterion: str, code: int, member: bytes, other: bytes) -> None:
    found = [is_member(f"sends = {{ {criterion} }}", each, {}) for each in ({code: member}, {code: other}, {})]
    assert found == [True, False, False]


@pytest.mark.parametrize(
    ("criterion", "code", "member", "other"),
    [
        ('circuit-id = "Gi1/0/*"', 1, b"Gi1/0/7", b"Gi2/0/7"),
        ('circuit-id = ["text:Gi1/0/*", "01:2a"]', 1, b"\1*", b"\1\2"),
        ('circuit-id = "hex:??:??:00:0a*"', 1, b"\0\4\0\x0a\1\7", b"\0\4\0\x0b\0\x0a"),
        ('remote-id = "*.east"', 2, b"switch4.east", b"switch4.west"),
        ('remote-id = "*"', 2, b"x", b""),
        ('sends = { circuit-id = "*/7" }', 1, b"Gi1/0/7", b"Gi1/0/17"),
        ('sends = { "82.6" = "ann" }', 6, b"ann", b"anne"),
    ],
)
def test_relay_ports_match_by_wildcard_only_if_trusted(criterion: str, code: int, member: bytes, other: bytes) -> None:
    assert is_member(criterion, {}, {code: member})
    assert not is_member(criterion, {82: bytes((code, len(member))) + member}, {code: other})
