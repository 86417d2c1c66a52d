"""Each rule of peer authentication, between two authenticators whose datagrams the test delivers."""

from __future__ import annotations

from ddhcp.core.state.peer_authentication import NO_NONCE, Authenticator
from ddhcp.swarm import Challenge, Key, KeyRing, SwarmCodec

OLD = Key.derive(b"the key before the rotation")
NEW = Key.derive(b"the key after the rotation")
STRICT = KeyRing(OLD, (OLD,))
MIXED = KeyRing(OLD, (OLD,), is_mixed=True)
CODEC = SwarmCodec(b"12345678", 0x0A008000, 17, 4)
CLAIM = CODEC.update_claim([(7, 60)])
START = 1000.0


class Side:
    """One node's authenticator. ``sent``: its challenges and responses that are not delivered yet."""

    def __init__(self, name: bytes, ring: KeyRing = STRICT, epoch: bytes = b"") -> None:
        self.address = name * 16
        self.sent: list[bytes] = []
        self.drops: list[str] = []
        self.authenticator = Authenticator(
            ring,
            (epoch or name) * 8,
            own_address=lambda: self.address,
            write=CODEC.write,
            send=lambda data, locator: self.sent.append(data),
            count=self.drops.append,
        )

    def seal(self, receiver: Side, now: float = START, data: bytes = CLAIM) -> bytes:
        self.authenticator.catch_up(now)
        return self.authenticator.wrap_unicast(data, receiver.address)

    def receive(self, sender: Side, data: bytes, now: float = START) -> list[bytes]:
        """Return the messages that are accepted."""
        self.authenticator.catch_up(now)
        return [message for message, _ in self.authenticator.incoming(data, sender.address, False, now)]


def converse(sender: Side, receiver: Side, now: float = START) -> list[bytes]:
    """Deliver all challenges and responses, and return the messages that the receiver accepts."""
    accepted = []
    while sender.sent or receiver.sent:
        if receiver.sent:
            sender.receive(receiver, receiver.sent.pop(0), now)
        if sender.sent:
            accepted += receiver.receive(sender, sender.sent.pop(0), now)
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
