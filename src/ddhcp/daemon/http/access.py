"""Authorise HTTP requests with tokens."""

from __future__ import annotations

import base64
import hmac
import ipaddress
from dataclasses import dataclass
from pathlib import Path

from ...console.errors import StartError
from ...settings.listen_address import ListenAddress
from ..process.secret_files import read_secret

MIN_TOKEN = 16  # characters
MAX_TOKEN = 512
READ_ACCESS_HINT = "set a token with --http-read-token-file, or allow anonymous reads with --http-open"


@dataclass(frozen=True, slots=True)
class Access:
    """Access rules of the HTTP server.

    ``token`` permits changes and reading; without one the API is read-only. ``read_token`` permits only reading.
    With ``is_open``, reading needs no token.
    """

    token: str | None = None
    read_token: str | None = None
    is_open: bool = True

    @property
    def has_readers(self) -> bool:
        """Whether any HTTP client can get read access."""
        return self.is_open or self.token is not None or self.read_token is not None

    def may_read(self, authorization: str) -> bool:
        """Return whether an Authorization header permits reading."""
        given = _credentials(authorization)
        return self.is_open or any(_is_same(given, token) for token in (self.token, self.read_token))

    def may_change(self, authorization: str) -> bool:
        """Return whether an Authorization header permits changes.

        Basic credentials (RFC 7617) never do: browsers also attach them to cross-site requests.
        """
        scheme, _, given = authorization.partition(" ")
        return scheme == "Bearer" and _is_same(given, self.token)


def _is_same(given: str, token: str | None) -> bool:
    return token is not None and hmac.compare_digest(given.encode("utf-8", "replace"), token.encode())


def _credentials(authorization: str) -> str:
    """Extract the Bearer token or the Basic password from an Authorization header."""
    scheme, _, given = authorization.partition(" ")
    match scheme.lower():
        case "bearer":
            return given
        case "basic":
            try:
                return base64.b64decode(given, validate=True).decode().partition(":")[2]
            except ValueError:
                return ""
        case _:
            return ""


def is_private(listen: ListenAddress) -> bool:
    """Return whether only local users can reach the HTTP listen address."""
    return listen.host is None or ipaddress.ip_address(listen.host).is_loopback


def read_token(path: str) -> str:
    """Read an HTTP access token from a file that is not world-readable. Raises :class:`StartError`."""
    content, _ = read_secret(Path(path), "token file", "openssl rand -hex 24", MAX_TOKEN + 1)
    try:
        token = content.decode("ascii").strip()
    except UnicodeDecodeError:
        raise StartError(f"token file {path} is not plain text") from None
    if not MIN_TOKEN <= len(token) <= MAX_TOKEN or not token.isprintable() or " " in token:
        raise StartError(f"token file {path} must contain one word of {MIN_TOKEN} to {MAX_TOKEN} characters")
    return token
