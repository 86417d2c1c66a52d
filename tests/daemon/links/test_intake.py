"""Who has its turn when more messages come than can be answered."""

from collections import Counter

import pytest

from ddhcp.core.events import DhcpReceived
from ddhcp.core.priorities import ELSEWHERE, NEW, PARTNERS, RENEWING, RETURNING, SELECTING
from ddhcp.daemon.links.client_link import BATCH
from ddhcp.daemon.links.intake import (
    FLOOD_ROUNDS,
    HANDLE_FOR_S,
    READ_FOR_S,
    ROUND,
    ROUNDS,
    SEND_EVERY_S,
    Intake,
    Intakes,
)
from ddhcp.daemon.links.receive_queue import MANY_NEW, MAX_FURTHER, MAX_MACHINES, MAX_OF_MACHINE, ReceiveQueue


def message(priority, machine, exchange=0, text=b""):
    return DhcpReceived("client0", bytes((priority,)) + machine.to_bytes(2) + exchange.to_bytes(2) + text, 0, 0)


def place_of(event, now):
    return event.data[0], event.data[1:3], event.data[3:5]


def machines(events):
    return [int.from_bytes(event.data[1:3]) for event in events]


def queue_of(*events):
    queue = ReceiveQueue(place_of)
    assert queue.put(list(events), 0.0) == 0
    return queue


def take(queue, count=100):
    return queue.take(count, only_renewals=False)


def test_priorities_are_served_in_order():
    priorities = [PARTNERS, NEW, ELSEWHERE, RETURNING, SELECTING, RENEWING]
    assert machines(take(queue_of(*[message(each, each) for each in priorities]))) == sorted(priorities)


def test_only_the_latest_message_of_an_exchange_waits_whatever_its_priority():
    queue = queue_of(message(NEW, 1, text=b"a"), message(NEW, 1, text=b"b"), message(PARTNERS, 2), message(NEW, 2))
    assert [event.data for event in take(queue)] == [message(NEW, 2).data, message(NEW, 1, text=b"b").data]
    assert len(queue) == 0


def test_a_known_client_keeps_its_position_and_a_new_one_goes_first_when_it_repeats_itself():
    for priority, order in ((RETURNING, [1, 2, 3]), (NEW, [1, 3, 2])):
        assert machines(take(queue_of(*[message(priority, machine) for machine in (1, 2, 3, 1)]))) == order


@pytest.mark.parametrize("priority", [RENEWING, NEW])
def test_a_machine_with_many_identities_is_served_but_delays_nobody(priority):
    shared = [message(priority, 1, identity) for identity in range(64)]
    served = machines(take(queue_of(*shared[:32], message(priority, 2), *shared[32:])))
    assert (served.index(2), served.count(1)) == (1, 64)


@pytest.mark.parametrize("flooded", [RENEWING, SELECTING, RETURNING, ELSEWHERE])
def test_a_flood_with_leases_starves_no_former_client_and_no_new_one(flooded):
    others = [message(each, 1000 + each) for each in (RENEWING, SELECTING, RETURNING, NEW) if each != flooded]
    queue = queue_of(*[message(flooded, machine) for machine in range(20)], *others)
    assert set(machines(others)) <= set(machines(take(queue, 8)))


def test_a_partners_clients_wait_until_nobody_else_does():
    queue = queue_of(message(PARTNERS, 100), *[message(NEW, machine) for machine in range(20)])
    assert machines(take(queue))[20:] == [100]


@pytest.mark.parametrize(("priority", "lost"), [(RETURNING, MAX_MACHINES), (NEW, 0)])
def test_the_waiting_machines_are_bounded(priority, lost):
    queue = ReceiveQueue(place_of)
    assert queue.put([message(priority, machine) for machine in range(MAX_MACHINES + 1)], 0.0) == 1
    assert len(queue) == MAX_MACHINES
    assert set(range(MAX_MACHINES + 1)) - set(machines(take(queue, MAX_MACHINES))) == {lost}


def test_further_messages_of_machines_are_bounded_and_crowd_out_no_machine():
    queue = ReceiveQueue(place_of)
    assert queue.put([message(RENEWING, 0, each) for each in range(MAX_OF_MACHINE + 1)], 0.0) == 1
    queue.put([message(RENEWING, machine, each) for machine in range(1, 9) for each in range(MAX_OF_MACHINE)], 0.0)
    assert len(queue) == 9 + MAX_FURTHER


def test_messages_tell_that_they_were_queued_and_whether_many_new_clients_wait():
    queue = queue_of(*[message(NEW, machine) for machine in range(MANY_NEW + 1)])
    events = take(queue, 1) + take(queue, 1)
    assert [(event.was_queued, event.is_overloaded) for event in events] == [(True, True), (True, False)]


class Sockets:
    """Client sockets on a machine that takes ``cost_s`` for a message, and ``read_s`` for a batch."""

    def __init__(self, count=1, cost_s=0.0, read_s=0.0):
        self.now = 100.0
        self.cost_s, self.read_s = cost_s, read_s
        self.handled = []
        self.sent_at = []
        self.intakes = Intakes(place_of, Counter(), lambda: self.now)
        self.sockets = [Socket(self) for _ in range(count)]

    def deliver(self, events, now):
        self.handled += events
        self.now += self.cost_s * len(events)

    def slice(self):
        self.handled = []
        self.intakes.handle(self.sent_at.append, self.now)
        return self.handled


class Socket:
    oversized = 0

    def __init__(self, machine):
        self.machine = machine
        self.unread = []
        self.intake = Intake(machine.intakes, self, machine.deliver)

    def receive(self):
        self.machine.now += self.machine.read_s
        events, self.unread = self.unread[:BATCH], self.unread[BATCH:]
        return events

    def hear(self, events):
        self.unread += events
        self.intake.read(self.machine.now)


def test_less_than_a_batch_is_handled_in_order_of_arrival():
    machine = Sockets()
    machine.sockets[0].hear([message(NEW, each) for each in range(BATCH - 2)] + [message(RENEWING, 1000)])
    machine.now += 0.5
    events = machine.slice()
    assert machines(events) == [*range(BATCH - 2), 1000]
    assert {(event.waited_s, event.was_queued) for event in events} == {(0.5, False)}
    assert not machine.intakes.pending


def test_a_renewal_overtakes_a_backlog_until_that_is_gone():
    machine = Sockets()
    (socket,) = machine.sockets
    socket.hear([message(NEW, each) for each in range(BATCH + ROUND)])
    assert len(machine.slice()) == ROUND * ROUNDS
    socket.hear([message(NEW, 999), message(RENEWING, 1000)])
    assert machines(machine.slice())[:2] == [1000, 999]
    socket.hear([message(NEW, 999), message(RENEWING, 1000)])
    assert machines(machine.slice()) == [999, 1000]


def test_a_slice_ends_in_time_however_many_links_are_busy_and_they_take_turns():
    machine = Sockets(count=10, cost_s=HANDLE_FOR_S / ROUND / 1.5)
    for number, socket in enumerate(machine.sockets):
        socket.hear([message(NEW, number) for _ in range(3 * ROUND)])
    assert [set(machines(machine.slice())) for _ in range(6)] == [{0, 1}, {2, 3}, {4, 5}, {6, 7}, {8, 9}, {0, 1}]


def test_probes_and_replies_leave_within_a_long_slice_but_not_after_each_round():
    for cost_s, sends in ((SEND_EVERY_S / ROUND * 1.1, 3), (0.0, 0)):
        machine = Sockets(cost_s=cost_s)
        machine.sockets[0].hear([message(NEW, each) for each in range(3 * ROUND)])
        machine.slice()
        assert len(machine.sent_at) == sends


def test_while_more_comes_than_can_be_read_few_but_renewals_are_handled():
    machine = Sockets(read_s=READ_FOR_S / 2.5)
    machine.sockets[0].hear([message(RENEWING if each < 40 else NEW, each) for each in range(10 * BATCH)])
    priorities = Counter(event.data[0] for event in machine.slice())
    assert priorities[RENEWING] == 40
    assert 0 < priorities[NEW] <= FLOOD_ROUNDS * ROUND


def test_the_messages_of_a_closed_socket_are_dropped():
    machine = Sockets()
    machine.sockets[0].hear([message(NEW, 1)])
    machine.sockets[0].intake.close()
    assert machine.slice() == []
