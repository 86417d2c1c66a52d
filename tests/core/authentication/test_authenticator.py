"""Each rule of peer authentication, between two authenticators whose datagrams the test delivers."""

import pytest

from ddhcp.core.state.peer_authentication import NO_NONCE, Authenticator
from ddhcp.swarm import MAX_STAMP, SEAL_OVERHEAD, Challenge, DecodeError, Key, KeyRing, Sealer, SwarmCodec, key_id_of

OLD = Key.derive(b"the key before the rotation")
NEW = Key.derive(b"the key after the rotation")
STRICT = KeyRing(OLD, (OLD,))
MIXED = KeyRing(OLD, (OLD,), is_mixed=True)
CODEC = SwarmCodec(b"12345678", 0x0A008000, 17, 4)
CLAIM = CODEC.update_claim([(7, 60)])
START = 1000.0


class Side:
    """One node's authenticator. ``sent``: its challenges and responses that are not delivered yet."""

    def __init__(self, name: bytes, ring: KeyRing | None = STRICT, epoch: bytes = b"") -> None:
        self.address = name * 16
        self.sent: list[bytes] = []
        self.locators: list[bytes] = []
        self.drops: list[str] = []
        self.authenticator = Authenticator(
            ring,
            (epoch or name) * 8,
            own_address=lambda: self.address,
            write=CODEC.write,
            send=self._send,
            count=self.drops.append,
        )

    def _send(self, data: bytes, locator: bytes) -> None:
        self.sent.append(data)
        self.locators.append(locator)

    def seal(self, receiver: Side, now: float = START, data: bytes = CLAIM) -> bytes:
        self.authenticator.catch_up(now)
        return self.authenticator.wrap_unicast(data, receiver.address)

    def receive(self, sender: Side, data: bytes, now: float = START, waited_s: float = 0.0) -> list[bytes]:
        """Return the messages that are accepted."""
        self.authenticator.catch_up(now)
        return [message for message, _ in self.authenticator.incoming(data, sender.address, False, now, b"", waited_s)]


def converse(sender: Side, receiver: Side, now: float = START) -> list[bytes]:
    """Deliver all challenges and responses, and return the messages that the receiver accepts."""
    accepted = []
    for _ in range(8):
        if receiver.sent:
            sender.receive(receiver, receiver.sent.pop(0), now)
        if sender.sent:
            accepted += receiver.receive(sender, sender.sent.pop(0), now)
    assert sender.sent == receiver.sent == [], "the exchange does not end"
    return accepted


def acquainted(ring: KeyRing = STRICT, now: float = START) -> tuple[Side, Side]:
    """Return a sender, and a receiver with ``ring`` that has verified the sender."""
    sender = Side(b"a")
    receiver = Side(b"b", ring)
    assert receiver.receive(sender, sender.seal(receiver, now), now) == []
    assert converse(sender, receiver, now) == [CLAIM]
    return sender, receiver


def test_a_removed_key_is_refused_after_the_reload() -> None:
    sender, receiver = acquainted(KeyRing(OLD, (OLD, NEW)))
    receiver.authenticator.renew(KeyRing(NEW, (NEW,)))
    assert receiver.receive(sender, sender.seal(receiver)) == []
    assert receiver.drops == ["swarm.drop.unknown-key"]
    sender.authenticator.renew(KeyRing(NEW, (OLD, NEW)))
    assert receiver.receive(sender, sender.seal(receiver)) == [CLAIM]


def test_a_reload_changes_whether_plain_messages_are_accepted() -> None:
    sender, receiver = acquainted(MIXED)
    receiver.authenticator.renew(STRICT)
    assert receiver.receive(sender, CLAIM) == []
    receiver.authenticator.renew(MIXED)
    assert receiver.receive(sender, CLAIM) == [CLAIM]


def test_an_empty_answer_proves_nothing() -> None:
    """Every recorded challenge has one, and no nonce is outstanding just after a proof."""
    _, receiver = acquainted()
    recorded = Side(b"a", epoch=b"r")
    receiver.receive(recorded, recorded.seal(receiver, data=CODEC.write(Challenge(NO_NONCE, NO_NONCE, 0))))
    assert receiver.receive(recorded, recorded.seal(receiver)) == []


@pytest.mark.parametrize(("delay_s", "accepted"), [(3.0, [CLAIM]), (3.1, [])])
def test_a_response_counts_for_three_seconds(delay_s: float, accepted: list[bytes]) -> None:
    sender = Side(b"a")
    receiver = Side(b"b")
    receiver.receive(sender, sender.seal(receiver))
    sender.receive(receiver, receiver.sent.pop())
    assert not receiver.authenticator.is_trusted(sender.address)
    assert receiver.receive(sender, sender.sent.pop(), START + delay_s) == [], "the buffered message is too old"
    assert receiver.receive(sender, sender.seal(receiver, START + delay_s), START + delay_s) == accepted


def test_the_response_to_another_challenge_proves_nothing() -> None:
    sender = Side(b"a")
    receiver = Side(b"b")
    message = sender.seal(receiver)
    receiver.receive(sender, message)
    sender.receive(receiver, receiver.sent.pop())
    restarted = Side(b"b", epoch=b"r")
    assert restarted.receive(sender, message) == restarted.receive(sender, sender.sent[0]) == []
    receiver.receive(sender, message, START + 2.9)  # a second challenge does not prolong the first
    assert receiver.receive(sender, sender.sent[0], START + 3.1) == []
    assert not receiver.authenticator.is_trusted(sender.address)


@pytest.mark.parametrize(("delay_s", "is_trusted"), [(0.5, True), (1.5, True), (2.0, False)])
def test_slow_nodes_do_not_multiply_their_challenges(delay_s: float, is_trusted: bool) -> None:
    """Both nodes send a message in each round, and read the other's datagrams one round later."""
    one = Side(b"a")
    other = Side(b"b")
    for number in range(40):
        now = START + number * delay_s
        under_way = [(one, other, one.sent), (other, one, other.sent)]
        one.sent = []
        other.sent = []
        for sender, receiver, datagrams in under_way:
            for data in datagrams:
                receiver.receive(sender, data, now)
            assert len(receiver.sent) <= 3
            receiver.sent.insert(0, receiver.seal(sender, now))
    assert one.authenticator.is_trusted(other.address) == other.authenticator.is_trusted(one.address) == is_trusted


def test_a_nonce_serves_one_proof() -> None:
    receiver = Side(b"b")
    runs = [Side(b"a"), Side(b"a", epoch=b"r")]
    receiver.receive(runs[0], runs[0].seal(receiver))
    for run in runs:
        run.receive(receiver, receiver.sent[0])
        receiver.receive(run, run.sent.pop())
    assert [receiver.receive(run, run.seal(receiver)) for run in runs] == [[CLAIM], []]


@pytest.mark.parametrize("step", [1, 2, 1023, 1024, 1025])
def test_each_message_is_accepted_once_within_a_window_of_1024(step: int) -> None:
    sender, receiver = acquainted()
    skipped, first, *between, last = (sender.seal(receiver) for _ in range(step + 2))
    order = [first, last, *between[:1], *between[1:][-1:]]
    assert [receiver.receive(sender, each) for each in order] == [[CLAIM]] * len(order)
    assert [receiver.receive(sender, each) for each in order] == [[]] * len(order)
    assert receiver.receive(sender, skipped) == ([CLAIM] if step < 1024 else [])


@pytest.mark.parametrize("start", [START, 65530.0, 65534.0])  # timestamps wrap at 65535
@pytest.mark.parametrize(("delay_s", "accepted"), [(5.0, [CLAIM]), (5.1, []), (30000.0, []), (65535.0, [])])
def test_a_message_may_be_five_seconds_late(start: float, delay_s: float, accepted: list[bytes]) -> None:
    sender, receiver = acquainted(now=start)
    message = sender.seal(receiver, start + 1)
    now = start + 1 + delay_s
    assert receiver.receive(sender, message, now) + converse(sender, receiver, now) == accepted


def test_only_a_faster_message_moves_the_estimate_of_the_senders_clock() -> None:
    sender, receiver = acquainted()
    now = START + 20
    accepted = [receiver.receive(sender, sender.seal(receiver, now - late_s), now) for late_s in (5, 6, -2, 3, 4)]
    assert accepted == [[CLAIM], [], [CLAIM], [CLAIM], []]


@pytest.mark.parametrize(("hours", "challenges", "accepted"), [(3.9, 0, [CLAIM]), (4, 1, [CLAIM]), (8, 1, [])])
def test_a_proof_lasts_eight_hours_and_is_renewed_after_four(hours: float, challenges: int, accepted: list) -> None:
    sender, receiver = acquainted()
    now = START + 3600 * hours
    assert receiver.receive(sender, sender.seal(receiver, now), now) == accepted
    assert len(receiver.sent) == challenges
    assert accepted + converse(sender, receiver, now) == [CLAIM]


@pytest.mark.parametrize(("events_s", "count"), [((1,), 1), ((1, 1.9), 1), ((1, 2), 0), ((2,), 0)])
@pytest.mark.parametrize("is_buffered", [False, True])
def test_a_proof_admits_only_the_messages_of_the_last_two_seconds(
    events_s: tuple, count: int, is_buffered: bool
) -> None:
    sender = Side(b"a")
    receiver = Side(b"b")
    earlier = sender.seal(receiver)
    later = [sender.seal(receiver, START + each) for each in events_s]
    now = START + events_s[-1]
    for message in [earlier] * is_buffered + later * 2:
        assert receiver.receive(sender, message, now) == []
    assert converse(sender, receiver, now) + receiver.receive(sender, earlier, now) == [CLAIM] * (len(later) + count)


def test_a_proof_admits_no_message_of_another_epoch() -> None:
    former, receiver = acquainted()
    recording = former.seal(receiver)
    restarted = Side(b"a", epoch=b"r")
    other_run = Side(b"a", epoch=b"o")
    assert receiver.receive(other_run, other_run.seal(receiver), START + 1) == []
    restarted.seal(receiver, START + 1)
    assert converse(restarted, receiver, START + 1) == []
    assert receiver.drops == ["swarm.drop.replayed"]
    assert receiver.receive(former, recording, START + 1) == []


def test_an_unproved_sender_gets_two_challenges_a_second_and_eight_buffers() -> None:
    sender = Side(b"a")
    receiver = Side(b"b")
    messages = [CODEC.update_claim([(index, 60)]) for index in range(9)]
    for number, message in enumerate(messages):
        receiver.receive(sender, sender.seal(receiver, data=message), START + number / 16)
    assert len(receiver.sent) == 2
    assert converse(sender, receiver, START + 0.5) == messages[1:]
    assert receiver.drops == ["swarm.drop.unproved-epoch"]


def test_replays_get_two_reports_a_second_and_change_nothing() -> None:
    sender, receiver = acquainted()
    first, second = (sender.seal(receiver) for _ in range(2))
    for message in (first, second, second):
        receiver.receive(sender, message)
    assert receiver.sent == []
    for delay_s in (0, 0.25, 0.5):
        receiver.receive(sender, first, START + delay_s)
    assert len(receiver.sent) == 2
    converse(sender, receiver)
    assert sender.seal(receiver)[22:30] == b"a" * 8, "the epoch stays"


@pytest.mark.parametrize("restarts", [0, 1, 8])
def test_a_reverted_sender_begins_a_new_epoch(restarts: int) -> None:
    sender, receiver = acquainted()
    recordings = [sender.seal(receiver) for _ in range(9)]
    receiver.receive(sender, recordings[-1])
    for number in range(1, restarts + 1):
        run = Side(b"a", epoch=b"%d" % number)
        receiver.receive(run, run.seal(receiver, START + number), START + number)
        assert converse(run, receiver, START + number) == [CLAIM]
    reverted = Side(b"a")
    now = START + restarts + 1
    receiver.receive(reverted, reverted.seal(receiver, now), now)
    assert converse(reverted, receiver, now) == []
    assert receiver.receive(reverted, reverted.seal(receiver, now), now) == [CLAIM]
    assert receiver.receive(sender, recordings[-2], now) == []


@pytest.mark.parametrize(("paused_s", "accepted"), [(5, [CLAIM]), (6, [])])
def test_a_receiver_whose_clock_has_stopped_asks_for_a_new_proof(paused_s: int, accepted: list[bytes]) -> None:
    sender, receiver = acquainted()
    assert receiver.receive(sender, sender.seal(receiver, START + paused_s)) == accepted
    assert len(receiver.sent) == 1 - len(accepted)


def test_only_mixed_mode_sends_plain_messages_and_never_to_a_proved_peer() -> None:
    strict, mixed = acquainted(MIXED)
    assert CLAIM not in strict.authenticator.wrap_multicast(CLAIM)
    assert strict.seal(Side(b"c")) != CLAIM
    assert mixed.authenticator.wrap_multicast(CLAIM)[1:] == [CLAIM]
    assert mixed.seal(strict) != CLAIM
    mixed.authenticator.forget(strict.address)
    assert mixed.seal(strict) == CLAIM
    assert strict.receive(mixed, CLAIM) == []


def test_a_multicast_is_verified_as_such() -> None:
    sender, receiver = acquainted()
    (multicast,) = sender.authenticator.wrap_multicast(CLAIM)
    assert receiver.receive(sender, multicast) == []
    assert receiver.authenticator.incoming(multicast, sender.address, True, START) == [(CLAIM, True)]
    assert receiver.authenticator.open_without_session(multicast, sender.address) == CLAIM
    with pytest.raises(DecodeError):
        receiver.authenticator.open_without_session(CLAIM, sender.address)


def test_tags_and_nonces_depend_on_the_secret_which_the_key_id_does_not_show() -> None:
    sender, receiver = acquainted()
    assert key_id_of(sender.seal(receiver)) == OLD.key_id
    assert OLD.key_id not in OLD.secret
    guessed = Key(NEW.secret, OLD.key_id)
    ring = KeyRing(guessed, (guessed,))
    sender.authenticator.renew(ring)
    assert receiver.receive(sender, sender.seal(receiver)) == []
    assert Sealer(ring, b"a" * 8).nonce() != Sealer(STRICT, b"a" * 8).nonce()


@pytest.mark.interpreted
def test_the_whole_tag_is_compared_in_constant_time(monkeypatch: pytest.MonkeyPatch) -> None:
    sender, receiver = acquainted()
    sizes = []
    monkeypatch.setattr("ddhcp.swarm._authentication.compare_digest", lambda *tags: sizes.extend(map(len, tags)))
    assert receiver.receive(sender, sender.seal(receiver)) == []
    assert sizes == [16, 16]


def test_a_gap_in_the_window_admits_no_replay_from_outside_it() -> None:
    sender, receiver = acquainted()
    first, *_, last = (sender.seal(receiver) for _ in range(1030))
    assert [receiver.receive(sender, each) for each in (first, last, last, first)] == [[CLAIM], [CLAIM], [], []]


def test_only_a_new_authentic_message_redirects_challenges() -> None:
    sender, receiver = acquainted()
    first, second = (sender.seal(receiver) for _ in range(2))
    early = sender.seal(receiver, START + 60)
    receiver.locators.clear()
    for data, locator in ((first, b"moved"), (second, b"moved"), (first, b"replay"), (early, b"early")):
        receiver.authenticator.incoming(data, sender.address, False, START, locator)
    assert receiver.locators == [b"moved"] * 2


def test_a_key_has_sixteen_bytes_or_more() -> None:
    key = Key.derive(bytes(16))
    assert Side(b"a", KeyRing(key, (key,))).authenticator.has_key
    with pytest.raises(ValueError, match="too few"):
        Key.derive(bytes(15))


def test_without_a_key_messages_pass_unchanged() -> None:
    plain = Side(b"a", None)
    assert plain.receive(plain, plain.seal(plain)) == [CLAIM]
    assert plain.authenticator.open_without_session(CLAIM, plain.address) == CLAIM


@pytest.mark.parametrize(("size", "count"), [(1500, 1), (1501, 0)])
def test_a_datagram_has_at_most_1500_bytes(size: int, count: int) -> None:
    sender, receiver = acquainted()
    assert len(receiver.receive(sender, sender.seal(receiver, data=CLAIM.ljust(size - SEAL_OVERHEAD)))) == count


@pytest.mark.parametrize(
    ("under_way_s", "waited_s", "accepted"), [(5.0, 10.0, [CLAIM]), (5.1, 10.0, []), (0.0, 3600.0, [])]
)
def test_a_plausible_wait_in_the_receive_queue_does_not_age_a_message(
    under_way_s: float, waited_s: float, accepted: list[bytes]
) -> None:
    sender, receiver = acquainted()
    message = sender.seal(receiver)
    now = START + under_way_s + waited_s
    assert [receiver.receive(sender, message, now, waited_s) for _ in range(2)] == [accepted, []]


@pytest.mark.parametrize(("under_way_s", "is_trusted"), [(3.0, True), (3.1, False)])
def test_a_response_counts_if_it_has_arrived_in_time(under_way_s: float, is_trusted: bool) -> None:
    sender = Side(b"a")
    receiver = Side(b"b")
    receiver.receive(sender, sender.seal(receiver))
    sender.receive(receiver, receiver.sent.pop())
    receiver.receive(sender, sender.seal(receiver), START + 8, 8)  # leads to another challenge
    receiver.receive(sender, sender.sent.pop(), START + under_way_s + 6, 6)
    assert receiver.authenticator.is_trusted(sender.address) == is_trusted


def challenged_by_many() -> tuple[Side, list[Side]]:
    """Return a router that has read its peers' challenges too late, and those peers."""
    router = Side(b"r")
    peers = [Side(bytes([number])) for number in range(12)]
    for peer in peers:
        peer.receive(router, router.seal(peer, START - 4), START - 4)
        router.receive(peer, peer.sent.pop(), waited_s=4)
    router.sent.clear()
    router.locators.clear()
    return router, peers


@pytest.mark.parametrize("is_asked", [False, True])
def test_a_slow_node_first_authenticates_the_peer_with_which_it_has_a_request(is_asked: bool) -> None:
    router, peers = challenged_by_many()
    peer = peers[9]
    if is_asked:
        router.receive(peer, peer.seal(router), waited_s=1)
    else:
        router.seal(peer)
    router.authenticator.handshakes.run(START)
    assert router.locators == [peer.address]
    assert converse(peer, router) == [CLAIM] * is_asked
    assert peer.authenticator.is_trusted(router.address)


def test_a_slow_node_gives_up_on_silent_peers() -> None:
    router, peers = challenged_by_many()
    for second in range(120):
        router.authenticator.handshakes.run(START + second)
    assert router.locators.count(peers[9].address) == 3
    assert not router.authenticator.handshakes.is_busy


def test_a_silent_peer_does_not_hold_up_the_other_handshakes() -> None:
    router, peers = challenged_by_many()
    handshakes = router.authenticator.handshakes
    while peers[-1].address not in router.locators:
        assert handshakes.deadline() < START + 60
        handshakes.run(max(START, handshakes.deadline()))


def test_a_peer_that_restarts_just_after_a_handshake_is_authenticated_again() -> None:
    _, receiver = acquainted()
    restarted = Side(b"a", epoch=b"r")
    restarted.receive(receiver, receiver.seal(restarted))
    assert converse(receiver, restarted) == [CLAIM]
    assert receiver.receive(restarted, restarted.seal(receiver)) == [CLAIM]


# --- peers that keep talking ------------------------------------------------------------------------


def talk(sender: Side, receiver: Side, since: float, until: float) -> None:
    """Deliver a message every ten minutes, of which none needs a challenge."""
    for now in range(int(since), int(until), 600):
        assert receiver.receive(sender, sender.seal(receiver, now), now) == [CLAIM]
    assert receiver.sent == []


def test_a_peer_that_keeps_talking_is_not_challenged_again() -> None:
    talk(*acquainted(), START + 1, START + 8 * 86400)


@pytest.mark.parametrize("talks_for_s", [0, 3 * 3600, MAX_STAMP - 3600, MAX_STAMP])
def test_a_withheld_message_is_refused_when_its_timestamp_comes_round_again(talks_for_s: int) -> None:
    sender, receiver = acquainted()
    sent_at = START + 86400
    talk(sender, receiver, START + 1, sent_at)
    withheld = sender.seal(receiver, sent_at)
    talk(sender, receiver, sent_at, sent_at + talks_for_s)
    assert receiver.receive(sender, withheld, sent_at + MAX_STAMP) == []
    assert converse(sender, receiver, sent_at + MAX_STAMP) == []


def test_a_message_that_renews_the_proof_may_overtake_another() -> None:
    sender, receiver = acquainted()
    for now in range(int(START), int(START) + 86400, 600):
        first, second = sender.seal(receiver, now), sender.seal(receiver, now)
        assert receiver.receive(sender, second, now) + receiver.receive(sender, first, now) == [CLAIM, CLAIM]


def test_late_messages_renew_no_proof() -> None:
    """Else a recording that is played with a steady delay would count once the timestamps have wrapped."""
    sender, receiver = acquainted()
    instants = range(int(START) + 600, int(START) + MAX_STAMP, 600)
    for now in instants:
        assert receiver.receive(sender, sender.seal(receiver, now), now + 60) == []
    sent_at = instants[-1] + 1
    assert receiver.receive(sender, sender.seal(receiver, sent_at), sent_at + 61) == []
    assert receiver.receive(sender, sender.seal(receiver, sent_at + 62), sent_at + 62) == []


def test_a_number_of_the_former_epoch_is_no_floor_in_the_next() -> None:
    sender, receiver = acquainted()
    now = START + 6000
    talk(sender, receiver, START + 1, now)
    restarted = Side(b"a", epoch=b"z")
    receiver.receive(restarted, restarted.seal(receiver, now), now)
    converse(restarted, receiver, now)
    now += 3600
    first, second = restarted.seal(receiver, now), restarted.seal(receiver, now)
    assert receiver.receive(restarted, second, now) + receiver.receive(restarted, first, now) == [CLAIM, CLAIM]


def test_a_proof_is_as_old_as_its_message() -> None:
    sender, receiver = acquainted()
    for now in (START + 1, START + 1 + 3 * 3600):
        assert receiver.receive(sender, sender.seal(receiver, now), now) == [CLAIM]
    now = START + 1 + 8 * 3600
    assert receiver.receive(sender, sender.seal(receiver, now), now) == []
