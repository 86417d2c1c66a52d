"""Client classes, and subnets and ranges restricted to them, in the configuration file."""

from __future__ import annotations

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.policy import AddressRange, Policy, Sent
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
        ("sends = 60", "class[1].sends: 60 is not a table of options; write it as { vendor-class"),
    ],
)
def test_invalid_classes_are_rejected(wrong: str, output: str) -> None:
    with pytest.raises(StartError) as found:
        combine(parse(f'[[class]]\nname = "a"\n{wrong}\n'.encode(), "f.toml"), Settings())
    assert output in str(found.value)
