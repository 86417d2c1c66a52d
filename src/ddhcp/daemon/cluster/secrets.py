"""Pass a server's secrets to one that joins: the URLs for alerts, the key for dynamic DNS and the read tokens.

Peer messages are authenticated but not encrypted, so the secrets are encrypted here, with a key derived from the swarm
key. Each is a line of its file, and follows ``SETTING=`` unless it is a URL.
"""

import base64
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final
lazy from importlib.util import find_spec

lazy from cryptography.fernet import Fernet, InvalidToken

from ...primitives.digests import blake2b
from ...primitives.identifiers import NodeIdentity
from ...settings import Setting, names, schema
from ...swarm import Key
from ..runtime.deferred import deferring
from ..shared_config.manager import ConfigManager
from . import messages as m
from .requests import END, Requests, RoundTrips

MAX_ENCRYPTED_BYTES: Final = 1 << 18  # more than the largest files take
TIMEOUTS_S: Final = (1.0,) * 5  # a slow peer must first import the cryptography library
# The settings whose files are passed on beside the URLs, with the suffix of the copy in /etc/ddhcp.
FILES: Final[dict[Setting[object], str]] = {names.DDNS_KEY_FILE: "tsig", schema.HTTP_READ_TOKEN_FILE: "read-token"}


def labelled(setting: Setting[object], lines: Iterable[str]) -> list[str]:
    """Mark the lines of one of the ``FILES``."""
    return [f"{setting.key}={line}" for line in lines]


def lines_of(setting: Setting[object], secrets: Sequence[str]) -> list[str]:
    """Return the lines of one of the ``FILES``, or else the URLs."""
    if setting in FILES:
        return [line.partition("=")[2] for line in secrets if line.startswith(f"{setting.key}=")]
    return [line for line in secrets if not line.startswith(tuple(f"{each.key}=" for each in FILES))]


def encrypt(lines: Sequence[str], key: Key) -> bytes:
    """Return a Fernet token, or nothing on a 32-bit machine, for which the library has no build."""
    if find_spec("cryptography") is None:
        return b""
    token: bytes = Fernet(_fernet_key(key)).encrypt("\n".join(lines).encode())
    return token


def decrypt(token: str, key: Key) -> list[str]:
    """Return the lines; none if the library is missing, or the token is damaged or for another key."""
    if find_spec("cryptography") is None:
        return []
    try:
        content: bytes = Fernet(_fernet_key(key)).decrypt(token.encode())
    except InvalidToken:
        return []
    return content.decode(errors="replace").splitlines()


def _fernet_key(key: Key) -> bytes:
    return base64.urlsafe_b64encode(blake2b(key=key.secret, digest_size=32, person=b"ddhcp-alert-urls").digest())


class SecretExchange:
    """Fetches the secrets of peers, and answers their requests.

    The daemon sets ``lines``, a function that returns the secrets that a peer may have.
    """

    def __init__(self, config: ConfigManager, send: m.Send, round_trips: RoundTrips) -> None:
        self._config = config
        self._send = send
        self.lines: Callable[[NodeIdentity], list[str]] = lambda peer: []
        self.requests: Requests[m.SecretsReply] = Requests(round_trips, TIMEOUTS_S, measures=False)
        # Each encryption gives different bytes, so all pages and repeated requests use one cached ciphertext.
        self._source: tuple[list[str], Key] | None = None  # from which the ciphertext was made
        self._encrypted: bytes | None = b""  # None while it is being made

    @deferring
    async def fetch(self, peers: Sequence[NodeIdentity], now: float) -> dict[NodeIdentity, bytes]:
        """Return each peer's secrets, still encrypted; nothing from a peer that does not give them."""
        received = dict.fromkeys(peers, b"")

        def request(peer: NodeIdentity, number: int, offset: int) -> None:
            self._send(peer, m.SecretsRequest(number, offset))

        def accept(peer: NodeIdentity, reply: m.SecretsReply, offset: int, at: float) -> int:
            received[peer] += reply.data
            offset_reached = len(received[peer])
            has_more = len(reply.data) == m.CHUNK_BYTES and offset_reached < MAX_ENCRYPTED_BYTES
            return offset_reached if has_more else END  # the offset of the next page

        await self.requests.fetch_all(peers, request, accept, now)
        return received

    def handle_request(self, peer: NodeIdentity, request: m.SecretsRequest) -> None:
        """Send a page. A request that arrives during the encryption is dropped, and will be repeated."""

        def reply(data: bytes) -> None:
            self._send(peer, m.SecretsReply(request.number, data[request.offset :][: m.CHUNK_BYTES]))

        def on_encrypted(encrypted: bytes | Exception) -> None:
            self._encrypted = b"" if isinstance(encrypted, Exception) else encrypted
            reply(self._encrypted)

        keys = self._config.runtime.node.config.keys
        lines = self.lines(peer)
        if keys is None or not lines or not schema.shares_alert_urls(self._config.effective.local):
            reply(b"")
        elif self._encrypted and self._source == (lines, keys.signing):
            reply(self._encrypted)
        elif self._encrypted is not None:
            running = self._config.runtime.background(partial(encrypt, lines, keys.signing))
            self._source = (lines, keys.signing)
            self._encrypted = None
            running.then(on_encrypted)
