"""Who may read over HTTP, and who may change something: the tokens, and what a request has to bear."""

from __future__ import annotations

import base64
import binascii
import hmac
import ipaddress
from dataclasses import dataclass
from pathlib import Path

from ...errors import StartError
from ...settings.listen_address import ListenAddress
from ..process.secret_files import read_secret

MIN_TOKEN = 16  # characters: too many to guess
MAX_TOKEN = 512
HOW_TO_READ = "give a token with --http-read-token-file, or let everybody read with --http-open"


@dataclass(frozen=True, slots=True)
class Access:
    """``token``: what a request has to bear that changes something; None: nothing may be changed. ``read_token``: what
    one has to bear that reads, if it does not have the other. ``is_open``: whoever reaches the address may read."""

    token: str | None = None
    read_token: str | None = None
    is_open: bool = True

    @property
    def has_readers(self) -> bool:
        """Whether anybody may read."""
        return self.is_open or self.token is not None or self.read_token is not None

    def may_read(self, authorization: str) -> bool:
        """Whether that Authorization header allows to read. As a password (RFC 7617) a browser sends the token by
        itself once its user has typed it, whichever page asks: so such a request may only read."""
        given = _credentials(authorization)
        return self.is_open or any(_is_same(given, token) for token in (self.token, self.read_token))

    def may_change(self, authorization: str) -> bool:
        """Whether that Authorization header allows to change something."""
        scheme, _, given = authorization.partition(" ")
        return scheme == "Bearer" and _is_same(given, self.token)


def _is_same(given: str, token: str | None) -> bool:
    return token is not None and hmac.compare_digest(given.encode("utf-8", "replace"), token.encode())


def _credentials(authorization: str) -> str:
    """The token in an Authorization header: behind Bearer, or as the password of Basic, with whatever name."""
    scheme, _, given = authorization.partition(" ")
    match scheme.lower():
        case "bearer":
            return given
        case "basic":
            try:
                return base64.b64decode(given, validate=True).decode().partition(":")[2]
            except (binascii.Error, UnicodeDecodeError):
                return ""
        case _:
            return ""


def is_private(listen: ListenAddress) -> bool:
    """Whether only users of this machine reach that place."""
    return listen.host is None or ipaddress.ip_address(listen.host).is_loopback


def read_token(path: str) -> str:
    """The token in a file that others cannot read. Raises :class:`StartError`."""
    content, _ = read_secret(Path(path), "token file", "openssl rand -hex 24", MAX_TOKEN + 1)
    try:
        token = content.decode("ascii").strip()
    except UnicodeDecodeError:
        raise StartError(f"token file {path} holds something that is not plain text") from None
    if not MIN_TOKEN <= len(token) <= MAX_TOKEN or not token.isprintable() or " " in token:
        raise StartError(f"token file {path} has to hold one word of {MIN_TOKEN} to {MAX_TOKEN} characters")
    return token
