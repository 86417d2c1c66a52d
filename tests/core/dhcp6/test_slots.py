"""IPv6 addresses and prefixes have slots on which all nodes agree."""

import ipaddress
import random
from itertools import pairwise

import pytest

from ddhcp.core.ipv6.binding import MAX_PORT_ID, Binding6, read_binding
from ddhcp.core.ipv6.prefix import Prefix, address_text
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.policy import Policy, PrefixPool, Reservation, Subnet6
from ddhcp.core.records import StoredLease
from ddhcp.dhcp.keys import ia_identity
from support.dhcp6 import SUBNET, address, addresses, prefix


def dynamic(policy):
    slots = policy.slots
    return [
        slots.leased_at(slot) for spans in slots.dynamic for first, last in spans for slot in range(first, last + 1)
    ]


def test_addresses_are_written_as_the_standard_library_does():
    rng = random.Random(1)
    for _ in range(3000):
        value = sum(rng.choice([0, 0, 1, 0x10, rng.getrandbits(16)]) << shift for shift in range(0, 128, 16))
        assert address_text(value) == str(ipaddress.IPv6Address(value))


@pytest.mark.slow
def test_4000_subnets_have_full_pools_whose_slots_map_back_to_their_addresses():
    rng, subnets, expected = random.Random(2), [], [0]
    for number in range(4000):
        network = prefix(f"2001:db8:{number + 1:x}::/64")
        ranges = (addresses(f"2001:db8:{number + 1:x}::100", f"2001:db8:{number + 1:x}::1ff"),) if number % 2 else ()
        pool = PrefixPool(Prefix(address("2001:db9::") + (number << 80), 48), rng.choice([56, 60, 64, 64]))
        subnets.append(Subnet6(network, ranges=ranges, prefix_pools=(pool,)))
        expected.append(256 if ranges else 1 << 18)
    expected += [1 << (each.prefix_pools[0].length - 48) for each in subnets]
    slots = Policy(subnets6=tuple(subnets)).slots
    for run in slots.runs:
        for slot in (run.first, run.last, rng.randint(run.first, run.last)):
            assert slot_of(*slots.leased_at(slot)) == slot
    sizes = [sum(last - first + 1 for first, last in spans) for spans in slots.dynamic]
    assert sizes == expected
    assert not slots.collisions


def test_default_addresses_are_far_apart_and_in_the_subnet():
    slots = Policy(subnets6=(SUBNET,)).slots
    first = slots.dynamic[1][0][0]
    found = sorted(slots.leased_at(first + offset)[0] for offset in range(1000))
    assert all(each in SUBNET.network for each in found)
    assert min(later - earlier for earlier, later in pairwise(found)) > 1 << 32


@pytest.mark.parametrize(
    ("first", "last", "left"),
    [
        ("::", "::2", ["::1", "::2"]),
        ("::200:5eff:fdff:ffff", "::200:5eff:fe00:1", ["::200:5eff:fdff:ffff"]),
        ("::fdff:ffff:ffff:ff7f", "::fe00:0:0:0", ["::fdff:ffff:ffff:ff7f", "::fe00:0:0:0"]),
    ],
)
def test_reserved_interface_identifiers_are_never_dynamic(first, last, left):
    subnet = Subnet6(SUBNET.network, ranges=(addresses("2001:db8:1" + first, "2001:db8:1" + last),))
    assert sorted(dynamic(Policy(subnets6=(subnet,)))) == [(address("2001:db8:1" + each), 128) for each in left]


def test_no_delegated_prefix_overlaps_a_subnet_or_a_reserved_prefix():
    subnet = Subnet6(SUBNET.network, prefix_pools=(PrefixPool(prefix("2001:db8:1::/52"), 56),), is_dynamic=False)
    host = Reservation(duids=(b"duid",), prefix6=prefix("2001:db8:1:400::/54"))
    found = [Prefix(*each) for each in dynamic(Policy(subnets6=(subnet,), reservations=(host,)))]
    assert len(found) == 16 - 1 - 4
    assert not any(each.overlaps(subnet.network) or each.overlaps(host.prefix6) for each in found)


def test_the_longest_location_fits_into_a_replicated_record():
    highest = (1 << 128) - 1
    port = b"p" * MAX_PORT_ID
    record = Binding6(highest, 128, b"", 0, b"m" * 6, highest, True, port, port, highest).encoded()
    assert len(record) <= 255
    assert read_binding(b"", record).network == highest


def test_a_row_takes_a_binding_in_the_encoding_of_version_0_4():
    leased, hop = address("2001:db8:f100::"), address("2001:db8:2::1")
    encoded = bytes.fromhex(f"fa11{leased:032x}38 fb06020000000001 fd10{hop:032x} 010170 020172 fe0620010db80002")
    identity, mac = ia_identity(25, 7, b"duid"), bytes.fromhex("020000000001")

    def row(key, field):
        found = StoredLease(key, identity, bytes(16), "leased", 0.0, relay_info=field)
        return found.relay_info, found.ipv6

    binding = Binding6(leased, 56, b"duid", 7, mac, hop, True, b"p", b"r", address("2001:db8:2::"))
    assert binding.encoded() == encoded
    assert row(slot_of(leased, 56), encoded) == (encoded, binding)
    assert StoredLease(slot_of(leased, 56), identity, bytes(16), "leased", 0.0, ipv6=binding).relay_info == encoded
    assert row(slot_of(leased, 56), encoded[:30]) == (encoded[:30], Binding6(leased, 56, b"duid", 7, mac))
    assert row(0x0A000001, encoded) == (encoded, None)
