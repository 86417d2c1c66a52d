"""Validation of DHCP policies, and its error messages."""

from collections.abc import Callable

import pytest

from ddhcp.core import ConfigError, Pool
from ddhcp.core import policy as p

POOL = Pool(0x0A000000, 24, 32)
MAC = b"\x02\0\0\0\0\1"
HOST = p.Reservation((MAC,), address=0x0A000005)


@pytest.mark.parametrize(
    ("make", "words"),
    [
        (lambda: p.Network(0x0A000001, 24), "10.0.0.1/24 has bits set beyond its length"),
        (lambda: p.Network(0, 33), "/33"),
        (lambda: p.AddressRange(0x0A000009, 0x0A000001), "10.0.0.9-10.0.0.1 ends before it begins"),
        (lambda: p.Profile({54: b"1234"}), "option 54 is set by the server"),
        (lambda: p.Profile(forced=frozenset((51,))), "option 51"),
        (lambda: p.Profile(lease_time_s=0), "lease time 0 s"),
        (lambda: p.Profile(max_lease_s=1 << 32), "max lease 4294967296 s"),
        (lambda: p.Profile(min_lease_s=100, max_lease_s=60), "min-lease-time 100 s is longer"),
        (lambda: p.Profile(boot_file=b"x" * 255), "boot file"),
        (lambda: p.Profile(v6only_wait_s=-1), "IPv6-only"),
        (lambda: p.Reservation(address=1), "host 0.0.0.1: give a hardware address"),
        (lambda: p.Reservation((b"\1" * 6,)), "is no device's hardware address"),
        (lambda: p.Reservation((MAC,), hostname=b"a b"), "has spaces"),
        (lambda: p.Reservation((MAC,), client_ids=(b"",)), "client identifier"),
        (lambda: p.ClientClass("all", vendor_prefixes=(b"",)), "empty value"),
        (lambda: p.ClientClass("all", mac_prefixes=(bytes(7),)), "at most 6"),
        (lambda: p.Profile(renewal_time_s=60, rebinding_time_s=60), "not shorter than rebinding time"),
        (lambda: p.Subnet(p.Network(0x0A000000, 25), ranges=(p.AddressRange(1, 2),)), "range 0.0.0.1-0.0.0.2"),
        (lambda: p.Policy(denied=frozenset((b"\2",))), "denied hardware address 02"),
        (lambda: p.Policy(reservations=(HOST, p.Reservation((MAC,)))), "hardware address of two hosts, 02:00"),
        (lambda: p.Policy(reservations=(HOST, p.Reservation(hostnames=(b"x",), address=HOST.address))), "10.0.0.5"),
    ],
)  # fmt: skip
def test_an_invalid_policy_raises_a_one_line_error(make: Callable[[], object], words: str) -> None:
    with pytest.raises(ConfigError) as error:
        make()
    assert words in str(error.value)
    assert "\n" not in str(error.value)


@pytest.mark.parametrize(
    ("policy", "words"),
    [
        (p.Policy(reservations=(p.Reservation((MAC,), address=0x0B000001),)), "11.0.0.1 is in no subnet"),
        (p.Policy(reservations=(p.Reservation((MAC,), address=0x0A0000FF),)), "10.0.0.255"),
        (p.Policy(subnets=(p.Subnet(p.Network(0xE0000100, 25)),)), "224.0.1.0/25 has no addresses"),
        (p.Policy(subnets=(p.Subnet(p.Network(0x0A000000, 7)),)), "larger than a /8"),
        (
            p.Policy(subnets=(p.Subnet(p.Network(0x0A000000, 25)), p.Subnet(p.Network(0x0A000040, 26)))),
            "subnet 10.0.0.64/26 overlaps subnet 10.0.0.0/25",
        ),
    ],
)
def test_a_policy_must_fit_the_pool(policy: p.Policy, words: str) -> None:
    ((_, _, reason),) = policy.misfits(POOL, links=())
    assert words in reason


def test_network_and_range_membership() -> None:
    network = p.Network(0x0A000000, 25)
    assert network.last == 0x0A00007F
    assert 0x0A00007F in network
    assert 0x0A000080 not in network
    assert 0xC0000201 in p.Network(0, 0)
    assert 5 in p.AddressRange(5, 5)
