"""Decide who may read and who may make changes over HTTP, and whether connections are encrypted."""

import base64
import contextlib
import ipaddress
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from ...console.errors import StartError
from ...settings import Setting, Settings, schema
from ...settings.listen_address import ListenAddress, parse_listen
from .tokens import UNNAMED, Tokens, name_of, read_tokens
from .watched_files import Watched
lazy from .tls import certificate_names, server_context

if TYPE_CHECKING:
    from ssl import SSLContext

READ_ACCESS_HINT = "set a token with --http-read-token-file, or allow anonymous reads with --http-open"


@dataclass(frozen=True, slots=True)
class Caller:
    """What the credentials of an HTTP request permit.

    ``name``: the name of the request's token; None without a valid token. ``has_write_token``: the request has a write
    token, as Bearer or as the Basic password. ``may_change``: it has that token as Bearer, as the JSON API requires.
    ``person``: who the request claims to come from. ``address``: its source IP address.
    """

    name: str | None
    may_read: bool
    may_change: bool
    has_write_token: bool = False
    person: str = ""
    address: str = ""

    @property
    def is_named(self) -> bool:
        """Whether the token file gives the caller's token a name."""
        return self.name not in (None, UNNAMED)

    @property
    def signature(self) -> str:
        """Who makes a change, for the change log. The person is not verified, so the token is always mentioned."""
        token = f"token {self.name}" if self.is_named else "unnamed token"
        if self.person and self.person != self.name:
            return f"{self.person} ({token})"
        return token if self.is_named or not self.address else f"{token} from {self.address}"


CALLER: ContextVar[Caller] = ContextVar("caller")  # of the request that is being handled


@dataclass(frozen=True, slots=True)
class Access:
    """Access rules of the HTTP server.

    ``writers`` may read and make changes; without them the API is read-only. ``readers`` may only read.
    With ``is_open``, reading needs no token. With ``tls``, the server speaks only HTTPS.
    """

    writers: Watched[Tokens] | None = None
    readers: Watched[Tokens] | None = None
    is_open: bool = True
    tls: Watched[SSLContext] | None = None
    certificate_names: Watched[list[str]] | None = None

    @property
    def has_readers(self) -> bool:
        """Whether any HTTP client can get read access."""
        return self.is_open or self.writers is not None or self.readers is not None

    def caller(self, authorization: str) -> Caller:
        """Authenticate an Authorization header.

        Basic credentials (RFC 7617) alone permit no change: browsers also attach them to cross-site requests.
        """
        user, token = _credentials(authorization)
        writer = None if self.writers is None else name_of(token, self.writers.get())
        reader = None if self.readers is None else name_of(token, self.readers.get())
        name = writer or reader
        is_bearer = authorization.lower().startswith("bearer ")
        return Caller(
            name,
            may_read=self.is_open or name is not None,
            may_change=writer is not None and is_bearer,
            has_write_token=writer is not None,
            person="" if user == token else user,  # some clients also send the token as the user name
        )

    def tokens(self) -> dict[Setting[object], Tokens]:
        """Return the tokens in force, by the setting that names their file."""
        files = {schema.HTTP_TOKEN_FILE: self.writers, schema.HTTP_READ_TOKEN_FILE: self.readers}
        return {setting: each.get() for setting, each in files.items() if each is not None}

    def file_errors(self) -> tuple[str, ...]:
        """Return why token or certificate files are ignored."""
        return tuple(filter(None, (files.error() for files in (self.writers, self.readers, self.tls) if files)))

    def report_errors(self, on_error: Callable[[StartError], None]) -> None:
        """Call ``on_error`` whenever an edited token or certificate file is ignored."""
        for files in (self.writers, self.readers, self.tls):
            if files is not None:
                files.on_error = on_error


def load_access(settings: Settings) -> Access:
    """Read the token and certificate files of an HTTP server. Raises :class:`StartError`."""
    writers = _tokens_in(settings[schema.HTTP_TOKEN_FILE])
    readers = _tokens_in(settings[schema.HTTP_READ_TOKEN_FILE])
    is_local = is_private(parse_listen(settings[schema.HTTP_LISTEN] or ""))
    is_open = settings[schema.HTTP_OPEN] or (readers is None and is_local)
    return Access(writers, readers, is_open, load_tls(settings), _names_in(settings[schema.HTTP_CERT_FILE]))


def _tokens_in(path: str | None) -> Watched[Tokens] | None:
    return None if path is None else Watched(partial(read_tokens, path), [path])


def _names_in(cert_file: str | None) -> Watched[list[str]] | None:
    return None if cert_file is None else Watched(partial(certificate_names, cert_file), [cert_file])


def load_tls(settings: Settings) -> Watched[SSLContext] | None:
    """Read the HTTP server's certificate, if it has one. Raises :class:`StartError`."""
    cert_file = settings[schema.HTTP_CERT_FILE]
    if cert_file is None:
        return None
    key_file = settings[schema.HTTP_KEY_FILE] or cert_file
    return Watched(partial(server_context, cert_file, key_file), [cert_file, key_file])


def _credentials(authorization: str) -> tuple[str, str]:
    """Extract the user name, if any, and the Bearer token or Basic password from an Authorization header."""
    scheme, _, given = authorization.partition(" ")
    if scheme.lower() == "bearer":
        return "", given
    if scheme.lower() == "basic":
        with contextlib.suppress(ValueError):
            user, _, password = base64.b64decode(given, validate=True).decode(errors="replace").partition(":")
            return user, password
    return "", ""


def is_private(listen: ListenAddress) -> bool:
    """Return whether only local users can reach the HTTP listen address."""
    return listen.host is None or ipaddress.ip_address(listen.host).is_loopback
