"""Whom to believe when the swarm has a key: sealing what is sent, opening what comes, and telling a message from its
recording.

Every run of a node is an epoch, within which it numbers its messages. A number that a receiver has accepted of an epoch
it does not accept again. An epoch that it does not know may be a recording as a whole, so its sender is challenged:
only who lives now can seal the nonce of the challenge. The answer also says which numbers are a few seconds old at
most, so that what made the receiver ask need not be sent again.

A message that was kept from its receiver has a number that was not accepted yet. But its stamp tells when it was
sealed, on its sender's clock, and the answer to the challenge told what that clock showed. Who is late is challenged
anew. So nobody's wall clock matters, and what clocks drift apart costs a challenge now and then.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field

from ...swarm import (
    CHALLENGE,
    MAX_STAMP,
    MULTICAST_GROUP,
    NONCE_SIZE,
    Challenge,
    DecodeError,
    Extension,
    KeyRing,
    Opened,
    Sealer,
    command_of,
    is_sealed,
    read_extension,
)
from .limits import remember
from .peers import MAX_PEERS

WINDOW = 1024  # numbers looked back at: all that a busy node sends to all others while one message is under way
CHALLENGE_INTERVAL_S = 0.5  # one peer is challenged at most this often
ANSWER_WITHIN_S = 3.0  # an answer that takes longer may have been held back; a message waits for it as long
FLOOR_S = 1.0  # numbers given out within one to two of these are told to be fresh
FRESH_S = 5.0  # a message may be on its way for so long: time for a slow disk, and for a busy mesh
MAX_HELD = 8  # messages of one sender that wait for its proof
PROOF_LASTS_S = 8 * 3600.0  # less than half a cycle of the stamps; clocks drift apart by less than FRESH_S meanwhile
UNSTAMPED_PROOF_LASTS_S = 600.0  # the same of a sender that does not say when it sealed
NO_NONCE = bytes(NONCE_SIZE)
_ALL_SEEN = (1 << WINDOW) - 1


@dataclass(slots=True)
class _Held:
    """A message that waits for its sender's proof."""

    opened: Opened
    is_multicast: bool
    until: float


@dataclass(slots=True)
class _Session:
    """What is known of one sender. ``epoch``: the one that it proved, b"" while it has not. ``highest``, ``seen``: the
    highest number accepted and a bit for each of the WINDOW before it. ``proved_at``: when it last proved that it
    lives. ``ahead_s``: how far this node's clock is ahead of its stamps. ``nonce``: what its answer must hold."""

    epoch: bytes = b""
    highest: int = 0
    seen: int = 0
    proved_at: float = -math.inf
    ahead_s: float = 0.0
    nonce: bytes = NO_NONCE
    challenged_at: float = -CHALLENGE_INTERVAL_S
    held: list[_Held] = field(default_factory=list)

    def accept(self, number: int) -> bool:
        """Whether that number was not accepted before; notes it if so."""
        ahead = number - self.highest
        if ahead > 0:
            self.seen = (self.seen << ahead | 1 << (ahead - 1)) & _ALL_SEEN if ahead <= WINDOW else 0
            self.highest = number
            return True
        bit = 1 << (-ahead - 1) if 0 < -ahead <= WINDOW else 0
        if not bit or self.seen & bit:
            return False
        self.seen |= bit
        return True

    def begin(self, epoch: bytes, number: int, floor: int) -> None:
        """The sender proved its epoch with its message ``number``; from ``floor`` on its messages are fresh."""
        if epoch != self.epoch:
            self.epoch, self.highest, self.seen = epoch, number, 0
        fresh = max(0, min(WINDOW, self.highest - floor))
        self.seen |= _ALL_SEEN >> fresh << fresh

    def is_recent(self, stamp: int, now: float) -> bool:
        """Whether a message of the proved epoch, which was not accepted before, had been sealed just before it came."""
        if now >= self.proved_at + _lasts_s(stamp):
            return False
        if not stamp:
            return True
        late_s = (now - stamp - self.ahead_s + MAX_STAMP / 2) % MAX_STAMP - MAX_STAMP / 2
        self.ahead_s += min(0.0, late_s)  # it was quicker than the one by which the clocks were compared
        return late_s <= FRESH_S


class Authenticator:
    """The seal of one node. Without a key ring everything goes through as it is.

    ``has_key``: whether messages are sealed; ``is_mixed``: whether others are heard as well. ``own_address()``: this
    node's on the server link. ``send(data, destination)`` sends a datagram to one peer as it is. ``write(challenge)``
    gives the bytes of a challenge. ``on_trusted(address, now)`` is called when the node at ``address`` has proved that
    it holds the key and lives.
    """

    def __init__(
        self,
        ring: KeyRing | None,
        epoch: bytes,
        *,
        own_address: Callable[[], bytes],
        write: Callable[[Challenge], bytes],
        send: Callable[[bytes, bytes], None],
        count: Callable[[str], None],
    ) -> None:
        self._sealer = Sealer(ring, epoch) if ring is not None else None
        self.has_key = ring is not None
        self.is_mixed = ring is not None and ring.is_mixed
        self._own_address = own_address
        self._write = write
        self._send = send
        self._count = count
        self.on_trusted: Callable[[bytes, float], None] = lambda address, now: None
        self._sessions: OrderedDict[bytes, _Session] = OrderedDict()
        self._floors = (1, 1)
        self._floor_at = 0.0

    def renew(self, ring: KeyRing) -> None:
        """Go on with other keys. A node that was started without any does not begin to seal."""
        if self._sealer is not None:
            self._sealer.renew(ring)
            self.is_mixed = ring.is_mixed

    def is_trusted(self, address: bytes) -> bool:
        """Whether the node at ``address`` has proved that it holds the key."""
        session = self._sessions.get(address)
        return session is not None and bool(session.epoch)

    def is_outsider(self, address: bytes) -> bool:
        """Whether, in mixed mode, the node at ``address`` is heard though it has not proved that it holds the key."""
        return self.is_mixed and not self.is_trusted(address)

    def forget(self, address: bytes) -> None:
        """The node at ``address`` has given the key up."""
        self._sessions.pop(address, None)

    def catch_up(self, now: float) -> None:
        """Note the time. To be called before anything is sealed or opened at this instant."""
        if self._sealer is None:
            return
        self._sealer.stamp = int(now) % MAX_STAMP + 1
        if now - self._floor_at >= FLOOR_S:
            former = self._floors[1] if now - self._floor_at < 2 * FLOOR_S else self._sealer.number + 1
            self._floors = (former, self._sealer.number + 1)
            self._floor_at = now

    def doubt_time(self) -> None:
        """This node's clock stood still: who is late cannot be told before each peer has proved itself anew."""
        for session in self._sessions.values():
            session.proved_at = -math.inf

    # --- sending --------------------------------------------------------------------------------

    def for_all(self, data: bytes) -> list[bytes]:
        """The datagrams to send for one multicast message. In mixed mode the sealed one goes first, so that who can
        read it knows better than to believe the other."""
        if self._sealer is None:
            return [data]
        sealed = self._sealer.seal(data, self._own_address(), MULTICAST_GROUP)
        return [sealed, data] if self.is_mixed else [sealed]

    def for_one(self, data: bytes, destination: bytes) -> bytes:
        """The datagram to send to one peer."""
        if self._sealer is None or self.is_outsider(destination):
            return data
        return self._sealer.seal(data, self._own_address(), destination)

    # --- receiving ------------------------------------------------------------------------------

    def incoming(self, data: bytes, source: bytes, is_multicast: bool, now: float) -> list[tuple[bytes, bool]]:
        """The messages to handle now, each with whether it came by multicast. Why there is none has been counted."""
        if self._sealer is None:
            return [(data, is_multicast)]
        if not is_sealed(data):
            if self.is_mixed:
                return [(data, is_multicast)]
            self._count("swarm.drop.unsealed")
            return []
        try:
            opened = self._sealer.open(data, source, MULTICAST_GROUP if is_multicast else self._own_address())
        except DecodeError as error:
            self._count(f"swarm.drop.{error.reason}")
            return []
        session = self._session(source)
        is_known = session.epoch == opened.epoch
        if is_known and not session.accept(opened.number):
            self._count("swarm.drop.replayed")
            return []
        is_recent = is_known and session.is_recent(opened.stamp, now)
        if command_of(opened.data) == CHALLENGE:
            return self._on_challenge(session, source, opened, is_recent, now)
        if not is_recent or now >= session.proved_at + _lasts_s(opened.stamp) / 2:
            self._challenge(session, source, now)
        if is_recent:
            return [(opened.data, is_multicast)]
        self._hold(session, _Held(opened, is_multicast, now + ANSWER_WITHIN_S))
        return []

    def _session(self, source: bytes) -> _Session:
        """Only who holds the key, or recordings of who does, get this far, so that nobody else fills the table."""
        session = self._sessions.get(source)
        if session is None:
            session = _Session()
            remember(self._sessions, source, session, MAX_PEERS)
        return session

    def _hold(self, session: _Session, message: _Held) -> None:
        if len(session.held) >= MAX_HELD:
            self._count("swarm.drop.unproved-epoch")
            del session.held[0]
        session.held.append(message)

    def _challenge(self, session: _Session, source: bytes, now: float) -> None:
        if now - session.challenged_at >= CHALLENGE_INTERVAL_S:
            self._tell(Challenge(self._nonce(session, now), NO_NONCE, 0), source)

    def _on_challenge(
        self, session: _Session, source: bytes, opened: Opened, is_recent: bool, now: float
    ) -> list[tuple[bytes, bool]]:
        """A challenge, the answer to ours, or both. Who asks, and may be a recording, is asked in return."""
        challenge = _read_challenge(opened.data)
        if challenge is None:
            return []
        is_proof = challenge.answer == session.nonce != NO_NONCE and now <= session.challenged_at + ANSWER_WITHIN_S
        if challenge.nonce != NO_NONCE:
            nonce = NO_NONCE if is_recent or is_proof else self._nonce(session, now)
            self._tell(Challenge(nonce, challenge.nonce, self._floors[0]), source)
        return self._on_proof(session, source, opened, challenge.floor, now) if is_proof else []

    def _on_proof(
        self, session: _Session, source: bytes, opened: Opened, floor: int, now: float
    ) -> list[tuple[bytes, bool]]:
        """A node proved that it lives. What was held of it is heard if it is fresh."""
        is_new = session.epoch != opened.epoch
        session.begin(opened.epoch, opened.number, floor)
        session.proved_at, session.ahead_s, session.nonce = now, now - opened.stamp, NO_NONCE
        held, session.held = session.held, []
        heard = [
            (message.opened.data, message.is_multicast)
            for message in held
            if message.opened.epoch == opened.epoch
            and message.opened.number >= floor
            and message.until > now
            and (not is_new or session.accept(message.opened.number))
        ]
        if len(held) > len(heard):
            self._count("swarm.drop.replayed")
        if is_new:
            self.on_trusted(source, now)
        return heard

    def _nonce(self, session: _Session, now: float) -> bytes:
        assert self._sealer is not None
        if session.nonce == NO_NONCE or now - session.challenged_at >= CHALLENGE_INTERVAL_S:
            session.nonce, session.challenged_at = self._sealer.nonce(), now
        return session.nonce

    def _tell(self, challenge: Challenge, destination: bytes) -> None:
        assert self._sealer is not None
        data = self._write(challenge)
        self._send(self._sealer.seal(data, self._own_address(), destination), destination)


def _lasts_s(stamp: int) -> float:
    """For how long a sender that seals such stamps, 0 if none, need not prove itself again."""
    return PROOF_LASTS_S if stamp else UNSTAMPED_PROOF_LASTS_S


def _read_challenge(data: bytes) -> Challenge | None:
    if command_of(data) != CHALLENGE:
        return None
    try:
        message = read_extension(Extension(CHALLENGE, data[15], data[16:]))
    except DecodeError:
        return None
    return message if isinstance(message, Challenge) else None
