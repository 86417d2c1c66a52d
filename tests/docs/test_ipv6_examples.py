"""What clients get from the examples of docs/how-to/ipv6.md."""

from ipaddress import IPv6Address, IPv6Network

import docs_pages as pages

from ddhcp.core.policy import Policy
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6 import constants as c
from ddhcp.dhcp6.options import format_option
from ddhcp.settings import Settings, combine, dhcp, parse
from ddhcp.settings.policy import make_policy
from support.dhcp6 import NA, PD, Client6, FollowingLan, Lan6, address, withdrawn

FIRST, FOLLOWING, OPTIONS, PREFIXES, RELAYS, RESERVATIONS = (
    block.text for block in pages.blocks(pages.ROOT / "docs/how-to/ipv6.md") if block.language == "toml"
)
ASKS = {c.OPT_ORO: b"".join(code.to_bytes(2, "big") for code in (23, 24, 56, 59, 82))}


def policy_of(text: str) -> Policy:
    return make_policy(combine(parse(text.encode(), "example"), Settings()))


def lan_with(text: str) -> Lan6:
    return Lan6(policy=policy_of(text), lease_time_s=parse(text.encode(), "example")[dhcp.GLOBAL_LEASE_TIME])


def options_of(client: Client6) -> dict[int, str]:
    return {code: format_option(code, value) for code, value in client.reply.options.items() if code > 20}


def is_in(held: str, network: str) -> bool:
    return IPv6Network(held).subnet_of(IPv6Network(network))


def test_a_client_keeps_its_address_when_a_server_fails() -> None:
    lan = lan_with(FIRST)
    client = lan.client(kinds=(NA,), options=ASKS, at=0)
    (held,) = client.boot()
    assert is_in(held, "2001:db8:1::/64")
    assert options_of(client) == {23: "2001:db8:1::1"}
    lan.kill(0)
    client.at = None
    assert client.rebind() == [held]


def test_a_reserved_host_follows_the_prefix() -> None:
    policy = policy_of(FOLLOWING.replace("lan0", "client0"))
    lan = FollowingLan(2, followed6=policy.followed6, reservations=policy.reservations)
    printer = lan.client(kinds=(NA,))
    printer.mac = bytes.fromhex("02005e100001")
    assert printer.boot() == ["2001:db8:1::9"]
    lan.set_prefixes({"2001:db8:2::": (3600, 7200)})
    assert printer.renew() == ["2001:db8:2::9"]


def test_options_and_lifetimes() -> None:
    client = lan_with(OPTIONS).client(kinds=(NA,), options=ASKS)
    assert is_in(*client.boot(), "2001:db8:1::100/120")
    (lease,) = client.reply.ias[0].leases
    assert (lease.preferred_s, lease.valid_s) == (8 * 3600, 12 * 3600)
    assert options_of(client) == {
        24: "hall.example", 56: "2001:db8:1::123", 59: "tftp://[2001:db8:1::9]/boot.efi", 82: "3600",
    }  # fmt: skip


def test_prefixes_by_class_and_after_a_changed_prefix() -> None:
    lan = lan_with(PREFIXES)
    home = lan.client(kinds=(PD,))
    office = lan.client(kinds=(PD,), options={c.OPT_VENDOR_CLASS: bytes(4) + b"\0\x0doffice-router"})
    (old,), (large,) = home.boot(), office.boot()
    assert (is_in(old, "2001:db8:1000::/40"), old[-3:]) == (True, "/56")
    assert (is_in(large, "2001:db8:2000::/36"), large[-3:]) == (True, "/48")
    lan.edit(subnets6=policy_of(PREFIXES.replace("1000::", "3000::")).subnets6)
    assert is_in(*home.renew(), "2001:db8:3000::/40")
    assert withdrawn(home.reply) == [old]


def test_only_the_listed_relay_is_served() -> None:
    lan = lan_with(RELAYS)
    listed, other = (
        lan.client(kinds=(NA,), relays=[Relay(0, address(link), address("fe80::9"), {})])
        for link in ("2001:db8:5::1", "2001:db8:5::2")
    )
    assert IPv6Address(*listed.boot()) in IPv6Network("2001:db8:5::/64")
    assert other.boot() == []


def test_reservations() -> None:
    lan = lan_with(RESERVATIONS)
    printer, router = lan.client(kinds=(NA,)), lan.client(kinds=(PD,), duid=bytes.fromhex("0003000102005e100002"))
    printer.mac = bytes.fromhex("02005e100001")
    assert (printer.boot(), router.boot()) == (["2001:db8:1::17"], ["2001:db8:ff00:100::/56"])
