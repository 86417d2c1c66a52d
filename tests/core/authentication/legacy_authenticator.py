"""The strict-mode authenticator of older releases, whose messages carry no timestamp."""

from __future__ import annotations

import math

from ddhcp.core.state.peer_authentication import WINDOW, Authenticator
from ddhcp.swarm import CHALLENGE, MULTICAST_GROUP, Challenge, DecodeError, Extension, command_of, read_extension

NO_NONCE = bytes(16)
ALL_SEEN = (1 << WINDOW) - 1


class Session:
    def __init__(self):
        self.epoch, self.highest, self.seen, self.held = b"", 0, 0, []
        self.nonce, self.challenged_at = NO_NONCE, -math.inf

    def accept(self, number):
        ahead = number - self.highest
        if ahead > 0:
            self.seen = (self.seen << ahead | 1 << (ahead - 1)) & ALL_SEEN if ahead <= WINDOW else 0
            self.highest = number
            return True
        bit = 1 << (-ahead - 1) if ahead else 0  # unbounded shift, as in those releases
        if not bit or -ahead > WINDOW or self.seen & bit:
            return False
        self.seen |= bit
        return True


class LegacyAuthenticator(Authenticator):
    def catch_up(self, now):
        if now - self._floor_at >= 1.0:
            former = self._floors[1] if now - self._floor_at < 2.0 else self._sealer.number + 1
            self._floors, self._floor_at = (former, self._sealer.number + 1), now

    def incoming(self, data, source, is_multicast, now, locator=b"", waited_s=0.0):
        try:
            opened = self._sealer.open(data, source, MULTICAST_GROUP if is_multicast else self._own_address())
        except DecodeError as error:
            self._count(f"swarm.drop.{error.reason}")
            return []
        session = self._sessions.setdefault(source, Session())
        challenge = None
        if command_of(opened.data) == CHALLENGE:
            challenge = read_extension(Extension(CHALLENGE, opened.data[15], opened.data[16:]))
        if session.epoch == opened.epoch:
            if not session.accept(opened.number):
                self._count("swarm.drop.replayed")
            elif challenge is None:
                return [(opened.data, is_multicast)]
            elif challenge.nonce != NO_NONCE:
                self._answer(NO_NONCE, challenge.nonce, source)
            return []
        if challenge is None:
            session.held = [*session.held[-7:], (opened, is_multicast, now + 3.0)]
            if now - session.challenged_at >= 0.5:
                self._answer(self._current_nonce(session, now), NO_NONCE, source)
            return []
        if session.nonce == NO_NONCE or challenge.answer != session.nonce:
            if challenge.nonce != NO_NONCE:
                self._answer(self._current_nonce(session, now), challenge.nonce, source)
            return []
        session.epoch, session.highest, session.nonce = opened.epoch, opened.number, NO_NONCE
        fresh = max(0, min(WINDOW, opened.number - challenge.floor))
        session.seen = ALL_SEEN >> fresh << fresh
        if challenge.nonce != NO_NONCE:
            self._answer(NO_NONCE, challenge.nonce, source)
        held, session.held = session.held, []
        return [
            (each.data, is_multicast)
            for each, is_multicast, until in held
            if each.epoch == opened.epoch and until > now and session.accept(each.number)
        ]

    def _current_nonce(self, session, now):
        if session.nonce == NO_NONCE or now - session.challenged_at >= 0.5:
            session.nonce, session.challenged_at = self._sealer.nonce(), now
        return session.nonce

    def _answer(self, nonce, answer, destination):
        data = self._write(Challenge(nonce, answer, self._floors[0]))
        self._send(self._sealer.seal(data, self._own_address(), destination), destination)
