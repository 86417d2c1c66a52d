"""Who has its turn when more messages come than can be answered."""

from ddhcp.core.events import DhcpReceived
from ddhcp.daemon.links.receive_queue import AT_ONCE, FLOOD_BATCH, KNOWN_AT_ONCE, MAX_WAITING, SHARE, ReceiveQueue


def message(client: int) -> DhcpReceived:
    return DhcpReceived("client0", bytes(28) + client.to_bytes(16, "big") + bytes(200), 0, 0)


def clients(events: list[DhcpReceived]) -> list[int]:
    return [int.from_bytes(event.data[28:44], "big") for event in events]


def is_known(event: DhcpReceived) -> bool:
    return clients([event]) < [10]


def test_known_clients_go_first_and_all_at_once() -> None:
    intake = ReceiveQueue(is_known)
    intake.put(map(message, range(1000, 1200)), 0.0)
    intake.put(map(message, range(9)), 0.0)
    first = intake.take(0.5)
    assert clients(first) == [*range(9), *range(1000, 1000 + AT_ONCE - 9)]
    assert {event.waited_s for event in first} == {0.5}
    assert clients(intake.take(1.0)) == list(range(1055, 1055 + AT_ONCE))


def test_a_crowd_of_known_clients_does_not_hold_up_everything_else() -> None:
    intake = ReceiveQueue(lambda event: True)
    intake.put(map(message, range(1000)), 0.0)
    assert [len(intake.take(0.0)) for _ in range(4)] == [KNOWN_AT_ONCE] * 3 + [1000 - 3 * KNOWN_AT_ONCE]


def test_rivals_wait_while_more_comes_than_can_be_read() -> None:
    intake = ReceiveQueue(is_known)
    intake.put(map(message, range(1000, 1100)), 0.0)
    assert len(intake.take(0.0, is_flooded=True)) == FLOOD_BATCH


def test_who_sends_much_waits_behind_the_others() -> None:
    """Also in the name of a client that is there."""
    for noisy in (1, 1000):
        intake = ReceiveQueue(is_known)
        intake.put([message(noisy)] * 500, 0.0)
        intake.put([message(2000)], 0.0)
        assert clients(intake.take(0.0))[: SHARE + 2] == [noisy] * SHARE + [2000, noisy]


def test_what_waits_is_bounded() -> None:
    intake = ReceiveQueue(is_known)
    intake.put(map(message, range(1000, 1000 + MAX_WAITING + 5)), 0.0)
    assert (len(intake), intake.dropped) == (MAX_WAITING, 5)
    intake.put([message(1)], 0.0)
    assert clients(intake.take(0.0))[0] == 1
