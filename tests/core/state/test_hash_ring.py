"""The consistent hash ring of nodes."""

from collections import Counter

from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core.state.hash_ring import RING, HashRing, points

PLACES = st.integers(0, RING - 1)


def address_of(number: int) -> bytes:
    return b"\xfe\x80" + bytes(12) + number.to_bytes(2, "big")


def ring(numbers: set[int]) -> HashRing:
    made = HashRing()
    for number in sorted(numbers):
        made.add(address_of(number))
    return made


@given(st.sets(st.integers(0, 99)), st.sets(st.integers(0, 99)), PLACES, st.integers(0, 5))
def test_lookup_returns_the_nearest_eligible_predecessors(
    numbers: set[int], refusing: set[int], place: int, count: int
) -> None:
    willing = set(map(address_of, numbers - refusing))
    nearest = sorted(willing, key=lambda address: min((place - point) % RING for point in points(address)))
    assert ring(numbers).before(place, count, willing.__contains__) == tuple(nearest[:count])


@given(st.sets(st.integers(0, 99), min_size=1), PLACES, st.data())
def test_adding_a_node_preserves_the_order_of_the_others(numbers: set[int], place: int, data: st.DataObject) -> None:
    one = data.draw(st.sampled_from(sorted(numbers)))
    made = ring(numbers - {one})
    others = made.before(place, len(numbers), lambda address: True)
    made.add(address_of(one))
    made.add(address_of(one))
    assert (len(made), address_of(one) in made) == (len(numbers), True)
    everyone = made.before(place, len(numbers), lambda address: True)
    assert others == tuple(each for each in everyone if each != address_of(one))


def test_positions_are_spread_evenly_over_the_nodes() -> None:
    made = ring(set(range(20)))
    firsts = Counter(made.before(place, 1, lambda address: True)[0] for place in range(0, RING, RING // 1000))
    assert len(firsts) == 20
    assert max(firsts.values()) < 150
