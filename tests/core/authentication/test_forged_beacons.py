"""Beacons are not authenticated, so they count only while the server link is down."""

from support.virtual_lan import FIRST_SERVER, LEASE_S, VirtualLan


def test_the_beacons_of_a_takeover_change_nothing_while_the_partner_is_heard() -> None:
    split = VirtualLan()
    recorded = []
    split._on_beacon = recorded.append
    split.partition()
    split.run_for(100)
    split.declare_down(0, at=1)
    split.run_for(100)
    beacon = [each for each in recorded if each.address == FIRST_SERVER][-1]

    def is_served(*, is_heard: bool) -> bool:
        lan = VirtualLan()
        lan.arrive(1, at=0)
        if not is_heard:
            lan.kill(1)
        for _ in range(5):
            lan._on_beacon(beacon)
            lan.run_for(20)
        return bool(lan.arrive(1, at=0)) and lan.renew([1], at=0) == {LEASE_S}

    assert is_served(is_heard=True)
    assert not is_served(is_heard=False)
