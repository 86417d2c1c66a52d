"""The settings of DHCPv6: what they become, how they are spelled, and what is refused."""

import re
from dataclasses import replace
from ipaddress import IPv6Address

import pytest

from ddhcp.console.errors import SettingsError
from ddhcp.core import NodeConfig
from ddhcp.core.ipv6.prefix import address_text
from ddhcp.daemon import config_check
from ddhcp.daemon.core_config import node_config, pool_network
from ddhcp.daemon.links.families import is_ipv6_only
from ddhcp.settings import Setting, dhcp
from ddhcp.settings.render import effective
from ddhcp.settings.value_types import toml
from support.ipv6_settings import DUAL_STACK, HOST, LAN, OTHER, POOLS, SUBNET, policy_of, settings_of


def config_of(text: str) -> NodeConfig:
    settings = settings_of(text)
    return node_config(settings, pool_network(settings, [LAN]), [LAN])


def packed(text: str) -> bytes:
    return IPv6Address(text).packed


def test_each_family_gets_its_part() -> None:
    config = config_of(DUAL_STACK)
    policy = config.policy
    assert config.options.keys() == {6, 119}
    assert config.options[6] == bytes((10, 0, 0, 1))
    assert policy.everyone.options6 == {
        23: packed("2001:db8:1::53"),
        24: b"\1a\7example\3org\0\1b\7example\3org\0",
        31: packed("2001:db8:1::123"),
        56: b"\0\1\0\x10" + packed("2001:db8:1::123"),
        59: b"tftp://[2001:db8:1::9]/boot.efi",
        82: (3600).to_bytes(4, "big"),
        65001: b"\1\2",
    }
    assert (policy.everyone.forced6, policy.everyone.preferred_lifetime_s) == ({82}, 100)
    assert [str(each) for each in (*policy.relays, *policy.relays6)] == ["10.0.5.1/32", "2001:db8:5::1"]
    (subnet,), (routers, unwanted), (host, _) = policy.subnets6, policy.classes, policy.reservations
    assert (unwanted.subnets, unwanted.subnets6) == ((), (subnet.network,))
    assert [str(each) for each in subnet.ranges] == ["2001:db8:1::100-2001:db8:1::1ff"]
    assert [(str(x.prefix), x.length, x.only) for x in subnet.prefix_pools] == [
        ("2001:db8:1000::/40", 56, ("routers",))
    ]
    assert (subnet.profile.options6, subnet.profile.forced6) == ({31: packed("2001:db8:1::31")}, {31})
    assert (routers.profile.options, routers.profile.options6) == ({}, {23: packed("2001:db8:1::54"), 64: b"\4aftr\0"})
    assert (len(routers.ranges), len(routers.ranges6)) == (1, 1)
    assert (host.address, host.address6) == (0x0A000007, int(IPv6Address("2001:db8:1::7")))
    assert str(host.prefix6) == "2001:db8:1000:100::/56"


SUBNET_KEYS = (*dhcp.SUBNET.settings, *dhcp.SUBNET.profile)
VALUES = {
    **dhcp.SUBNET.example, "reservations-only": True, "only": "known", "interface": "eth1", "interface-id": "01:02",
    "options": {"domain-search": "example.org"}, "options6": {"sol-max-rt": 3600},
    "prefix-pools": [{"prefix": "2001:db8:1000::/40", "length": 56}],
}  # fmt: skip
VALUES6 = {**VALUES, "ranges": ["2001:db8:1::10-2001:db8:1::20"], "relays": ["2001:db8:1::1"]}


@pytest.mark.parametrize("family", [4, 6])
@pytest.mark.parametrize("setting", [x for x in SUBNET_KEYS if x is not dhcp.SUBNET_NETWORK], ids=lambda x: x.key)
def test_a_subnet_uses_each_key_or_refuses_it(setting: Setting[object], family: int) -> None:
    subnet, values = (SUBNET, VALUES6) if family == 6 else ('[[subnet]]\nnetwork = "10.0.5.0/24"\n', VALUES)
    value = values.get(setting.name, setting.example)
    assert value is not None, "give the setting an example"
    text = f"{subnet}{setting.name} = {toml(value)}\n"
    if setting.family in (None, family):
        assert policy_of(text) != policy_of(subnet), "read it in settings/policy.py, or declare its family"
    else:
        with pytest.raises(SettingsError, match=f"{setting.name} has no meaning in an IPv{family} subnet"):
            policy_of(text)


def test_printed_settings_read_back_the_same() -> None:
    assert policy_of(effective(settings_of(DUAL_STACK))) == policy_of(DUAL_STACK)
    assert config_of(effective(settings_of(DUAL_STACK))).options == config_of(DUAL_STACK).options


@pytest.mark.parametrize(
    "ipv4", ["", 'network = "10.0.0.0/16"\n', 'dhcp.ranges = "10.0.0.9-99"\n', '[[subnet]]\nnetwork = "10.0.5.0/24"\n']
)
def test_an_ipv6_subnet_changes_nothing_for_ipv4(ipv4: str) -> None:
    before, after = config_of(ipv4), config_of(f'{ipv4}{SUBNET}{POOLS}relays = ["2001:db8:1::1"]\n')
    assert replace(after.policy, subnets6=()) == before.policy
    assert (after.options, after.pool.prefix, after.pool.prefix_len) == (
        before.options, before.pool.prefix, before.pool.prefix_len,
    )  # fmt: skip


@pytest.mark.parametrize(
    ("text", "code", "value"),
    [
        ('names.domain = "lan"', 24, b"\3lan\0"),
        ('options = { domain-name = "lan", domain-search = "x" }', 24, b"\1x\0"),
        ('options.domain-search = "x"\noptions6.domain-search = ""', 24, b""),
    ],
)
def test_default_options(text: str, code: int, value: bytes | None) -> None:
    assert policy_of(f"{text}\n{SUBNET}").everyone.options6.get(code) == value


@pytest.mark.parametrize(
    "written",
    [
        '"2001:DB8:1::A:7"', '"2001:0db8:0001:0000:0000:0000:000a:0007"', '" [2001:db8:1::a:7] "',
        '"2001:db8:1::0.10.0.7"', '["2001:db8:1::a:7"]', '"10.0.0.7, 2001:db8:1::a:7"', '"2001:db8:1::a:7 10.0.0.7"',
    ],
)  # fmt: skip
def test_spellings_of_an_address(written: str) -> None:
    (host,) = policy_of(f"{SUBNET}{HOST}address = {written}").reservations
    assert address_text(host.address6 or 0) == "2001:db8:1::a:7"


@pytest.mark.parametrize(
    "rest", ["-2001:db8:1::1FF", " - 2001:db8:1::1ff", " 2001:db8:1::1ff", ",2001:db8:1::1ff", "-1ff", "/120"]
)
def test_spellings_of_a_range(rest: str) -> None:
    (subnet,) = policy_of(f'{SUBNET}ranges = "2001:db8:1::100{rest}"').subnets6
    assert [str(each) for each in subnet.ranges] == ["2001:db8:1::100-2001:db8:1::1ff"]


# Found by a search among two million pools.
COLLIDING = "".join(
    f'[[subnet]]\nnetwork = "2001:db8:{n}::/64"\nprefix-pools = {{ prefix = "{pool}::/48", length = 64 }}\n'
    for n, pool in ((1, "3fff:6:5995"), (2, "3fff:1b:9603"))
)


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ('[[subnet]]\nnetwork = "fe80::/64"', 2, "link-local; use a global prefix"),
        ('[[subnet]]\nnetwork = "ff02::/64"', 2, "multicast; use a global prefix"),
        ('[[subnet]]\nnetwork = "2001:db8:1::2/64"', 2, "host bits set; write 2001:db8:1::/64"),
        ('[[subnet]]\nnetwork = "2001:db8:1::"', 2, "with its length, as 2001:db8:1::/64"),
        ('network = "2001:db8:1::/64"', 1, "an IPv6 network is a [[subnet]]"),
        (f'{SUBNET}[[subnet]]\nnetwork = "2001:db8::/32"', 4, "overlaps 2001:db8:1::/64 of subnet[1]"),
        (f'{SUBNET}{POOLS}[[subnet]]\nnetwork = "fd00::/64"\n{POOLS}', 6, "already used by subnet[1]"),
        (f'{SUBNET}prefix-pools = {{ prefix = "2001:db8:1::/80", length = 96 }}', 3, "outside all subnets"),
        (f"{SUBNET}{POOLS.replace('56', '32')}", 3, "length: 32 is out of range; give 40 to 127"),
        (f"{SUBNET}{POOLS.replace('length', 'lenght')}", 3, "did you mean length?"),
        (SUBNET + POOLS.replace("56", '56, only = "cpe"'), 3, "no class cpe"),
        (f'{SUBNET}ranges = "2001:db8:2::1-ff"', 1, "is not inside 2001:db8:1::/64"),
        (f'{SUBNET}ranges = "10.0.0.1-9"', 3, "move it to an IPv4 [[subnet]]"),
        (f'{SUBNET}routers = "10.0.0.1"', 3, "router advertisements"),
        (f'{SUBNET}routers = "2001:db8:1::1"', 3, "router advertisements"),
        (f'{SUBNET}options.routers = "2001:db8:1::1"', 3, "router advertisements"),
        (f'{SUBNET}boot-file = "x"', 3, "use boot-url"),
        (f'{SUBNET}options.server-id = "01"', 3, "set by the server itself"),
        (f'[[subnet]]\nnetwork = "10.0.0.0/24"\n{POOLS}', 3, "move it to an IPv6 [[subnet]]"),
        ('options.nis-servers = "2001:db8::1"', 1, "use options6"),
        ('dhcp.ranges = "2001:db8:1::1-ff"', 1, "in no subnet"),
        (f'{HOST}address = "2001:db8:1::7"', 3, "in no subnet; correct it or add a [[subnet]]"),
        (f'{HOST}prefix = "2001:db8:7::/48"', 3, "needs an IPv6 [[subnet]]"),
        (f'{SUBNET}{HOST}address = "2001:db8:1::7/64"', 5, "write 2001:db8:1::7 alone"),
        (f'{SUBNET}{HOST}address = "2001:db8:1::"', 5, "anycast"),
        (f'{SUBNET}{HOST}address = ["2001:db8:1::7", "2001:db8:1::8"]', 5, "one address of each family"),
        (f'{SUBNET}{HOST}address = "2001:db8:1::7"\n{OTHER}address = "2001:DB8:1::07"', 8, "used by reservation[1]"),
        (f'{SUBNET}{HOST}address = "2001:db8:1::7"\n{HOST}address = "2001:db8:1::8"', 7, "used by reservation[1]"),
        (f'{SUBNET}{HOST}prefix = "fd00::/48"\n{OTHER}prefix = "fd00:0:0:100::/56"', 8, "overlaps fd00::/48"),
        (f'{SUBNET}{HOST}prefix = "2001:db8:1::/48"', 5, "overlaps subnet 2001:db8:1::/64"),
        (COLLIDING, 6, "3fff:1b:9603::/48 happens to need the same places in the lease table as 3fff:6:5995::/48"),
        ('ipv6-only-interfaces = "lab"', 1, "add it to client-interfaces"),
    ],
)
def test_errors_name_line_cause_and_cure(text: str, line: int, message: str) -> None:
    with pytest.raises(SettingsError, match=rf"^f:{line}: .*{re.escape(message)}.*$"):
        settings_of(text)


@pytest.mark.parametrize(
    ("text", "ipv4", "warned"),
    [
        (SUBNET, None, False),
        (f'ipv6-only-interfaces = "client0"\n{SUBNET}', LAN.ipv4, False),
        (f'network = "10.0.0.0/24"\nipv6-only-interfaces = "client0"\n{SUBNET}', None, False),
        (f'network = "10.0.0.0/24"\n{SUBNET}', None, True),
    ],
)
def test_an_ipv6_only_interface_causes_no_warning(
    monkeypatch: pytest.MonkeyPatch, text: str, ipv4: tuple[int, int] | None, warned: bool
) -> None:
    monkeypatch.setattr(config_check, "get_interface", lambda name: replace(LAN, ipv4=ipv4))
    warnings = config_check.check(settings_of(text))
    assert ["ipv6-only-interfaces" in each for each in warnings] == [True] * warned


@pytest.mark.parametrize(
    ("clients", "ipv4_on", "network6", "is_meant"),
    [
        (["eth0", "eth3"], "eth0", "::/64", True),
        (["eth0", "eth3"], "eth0", "2001:db8:1::/64", True),
        (["eth0", "eth3"], "eth3", "::/64", False),
        (["eth3"], "", "::/64", False),
    ],
)
def test_an_interface_that_only_ipv6_subnets_name_needs_no_ipv4_address(
    monkeypatch: pytest.MonkeyPatch, clients: list[str], ipv4_on: str, network6: str, is_meant: bool
) -> None:
    settings = settings_of(
        f'client-interfaces = {clients}\n[[subnet]]\nnetwork = "{network6}"\ninterface = "eth3"\n'
        '[[subnet]]\nnetwork = "10.0.0.0/24"\n' + (f'interface = "{ipv4_on}"' if ipv4_on else "")
    )
    assert is_ipv6_only(settings, "eth3", has_ipv4=False) == is_meant
    assert not is_ipv6_only(settings, "eth3", has_ipv4=True)
    assert not is_ipv6_only(settings, "eth0", has_ipv4=False)
    monkeypatch.setattr(config_check, "get_interface", lambda name: replace(LAN, name=name, ipv4=None))
    assert any("eth3 has no IPv4" in each for each in config_check.check(settings)) != is_meant


@pytest.mark.parametrize(
    ("text", "warned"),
    [
        (SUBNET, True),
        (f'options.dns-servers = "2001:db8:1::1"\n{SUBNET}', True),
        (f'options.dns-servers = "10.0.0.1"\n{SUBNET}', False),
        (f'{SUBNET}{HOST}address = "10.0.0.17"', False),
        (f'network = "10.0.0.0/24"\n{SUBNET}', False),
        ("", False),
    ],
)
def test_a_file_without_ipv4_settings_is_warned_that_dhcpv4_goes_on(
    monkeypatch: pytest.MonkeyPatch, text: str, warned: bool
) -> None:
    monkeypatch.setattr(config_check, "get_interface", lambda name: LAN)
    found = [each for each in config_check.check(settings_of(text)) if "ipv6-only-interfaces" in each]
    assert ["leases 10.0.0.0/24 on client0" in each for each in found] == [True] * warned


@pytest.mark.parametrize(
    "value", ['"HTTPClient"', '"343, HTTPClient"', '[343, "HTTPClient"]', '"00000157000a48545450436c69656e74"']
)
def test_a_vendor_class_is_text_or_hexadecimal(value: str) -> None:
    assert policy_of(f"options6.vendor-class = {value}").everyone.options6[16] == b"\0\0\1\x57\0\x0aHTTPClient"


def test_an_empty_option_suppresses_both_families() -> None:
    empty = 'options = { dns-servers = "", ntp-servers = [], domain-search = "" }\nboot-url = ""\n'
    assert policy_of(SUBNET + HOST + empty).reservations[0].profile.options6 == dict.fromkeys((23, 24, 31, 56, 59), b"")


def test_dhcpv6_options_are_served_without_a_subnet_but_those_of_both_families_are_not() -> None:
    assert policy_of('options6.dns-servers = "2001:db8::53"').has_dhcp6
    assert not policy_of('options.dns-servers = "2001:db8::53"').has_dhcp6


def test_a_subnet_takes_interface_ids() -> None:
    assert policy_of(SUBNET + 'interface-id = "text:vlan3"').subnets6[0].interface_ids == (b"vlan3",)


FOLLOWING = '[[subnet]]\nnetwork = "::/64"\n'
RELATIVE = FOLLOWING + 'interface = "client0"\nprefix-pools = '


def test_a_subnet_may_follow_its_interface_with_suffixes() -> None:
    text = FOLLOWING + 'interface = "lan0"\nranges = "::100-::1ff"\n' + POOLS + SUBNET + HOST + 'address = "::9"'
    policy = policy_of(text)
    assert [len(policy.followed6), len(policy.subnets6), policy.reservations[0].address6] == [1, 1, 9]
    assert (policy.follower("lan0"), policy.follower("lan1")) == (policy.followed6[0], None)
    assert policy_of(effective(settings_of(text))) == policy


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        (SUBNET + HOST + 'address = "::9"', 'add a [[subnet]] with network = "::/64"'),
        (FOLLOWING + HOST + 'address = "2001:db8:1::9"', "is in no subnet"),
        (FOLLOWING + HOST + 'address = "::ffff:10.0.0.1"', "reserved by the IETF"),
        (FOLLOWING + FOLLOWING, "give each its own interface"),
        (SUBNET + 'prefix-pools = { prefix = "::/56", length = 60 }', "is relative; write it out"),
        (RELATIVE + '{ prefix = "0:0:0:80::/57", length = 60 }', "as in within = 56"),
        (RELATIVE + '{ prefix = "0:0:0:180::/57", within = 56, length = 60 }', "give 32 to 55"),
        (RELATIVE + '{ prefix = "fd00::/56", within = 48, length = 60 }', "is written out"),
        (RELATIVE + '{ prefix = "::/64", length = 64 }', "is no relative pool"),
        (RELATIVE + '{ prefix = "::/56", length = 56 }', "contains the link itself"),
        (RELATIVE + '[{ prefix = "::/56", length = 60 }, { prefix = "::/57", within = 56, length = 64 }]', "overlaps"),
        (FOLLOWING + POOLS, "add the subnet's interface"),
        (FOLLOWING + 'relays = "2001:db8::1"', "write out the prefix"),
        (FOLLOWING.replace("64", "56"), "write ::/64"),
    ],
)
def test_what_cannot_follow_a_prefix_is_refused(text: str, advice: str) -> None:
    with pytest.raises(SettingsError, match=re.escape(advice)):
        policy_of(text)
