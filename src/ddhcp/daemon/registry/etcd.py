"""Requests to etcd, by the library that OpenStack keeps for its JSON gateway: https://docs.openstack.org/etcd3gw/."""

from __future__ import annotations

import io
import re
import ssl
from base64 import b64decode, b64encode
from dataclasses import dataclass
from typing import Any, Final
from urllib.parse import urlsplit

from ...errors import StartError
from ...missing import how_to_get

try:
    from etcd3gw import Etcd3Client
    from requests import PreparedRequest, Response, Session
    from requests.adapters import HTTPAdapter
except ModuleNotFoundError as error:
    raise StartError(f"for a registry {how_to_get(error)}") from None

TIMEOUT_S: Final = 3.0  # of one member; then the next one is asked
_MOST_BYTES: Final = 64 << 20  # of an answer: the addresses of hundreds of thousands of nodes
_REASON: Final = re.compile(r'"message": *"((?:[^"\\]|\\.)+)"')


class EtcdError(Exception):
    """No member did what it was asked. The text says why, in one line."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A key and its value. ``revision``: of its last change; 0 if there is no such key. ``lease``: with which it
    ends."""

    key: str
    value: str = ""
    revision: int = 0
    lease: int = 0


def _read(entry: dict[str, str]) -> Entry:
    key, value = (b64decode(entry.get(part, "")).decode(errors="replace") for part in ("key", "value"))
    return Entry(key, value, int(entry["mod_revision"]), int(entry.get("lease", 0)))


def _text(text: str) -> str:
    return b64encode(text.encode()).decode()


def _after(prefix: str) -> str:
    """The end of the range of all keys that begin so."""
    return prefix[:-1] + chr(ord(prefix[-1]) + 1)


class _Transport(HTTPAdapter):
    """What holds for every request."""

    def cert_verify(self, conn: Any, *_: Any) -> None:
        """Trust those of the context alone; others would be added to them."""
        conn.ca_certs = None

    def send(self, request: PreparedRequest, *_: Any, **options: Any) -> Response:
        """Send a request; the answer."""
        response = super().send(request, **options | {"timeout": TIMEOUT_S})
        response.raw = io.BytesIO(response.raw.read(_MOST_BYTES, decode_content=True))
        return response


class Etcd:
    """The members at ``endpoints`` (URLs), one after the other as they fail. ``context``: for TLS. ``user``: name and
    password, None if none is asked for. Every method raises :class:`EtcdError`."""

    def __init__(
        self, endpoints: tuple[str, ...], context: ssl.SSLContext | None = None, user: tuple[str, str] | None = None
    ) -> None:
        self._user = user
        self._session = Session()
        self._session.trust_env = False  # no proxy, and nobody's .netrc
        self._session.max_redirects = 0
        if context is not None:
            context.check_hostname = False  # then urllib3 does it. Before 2.0 it fails for addresses otherwise
        transport = _Transport()
        transport.init_poolmanager(len(endpoints), 1, ssl_context=context)
        self._members: list[Etcd3Client] = []
        for endpoint in endpoints:
            url = urlsplit(endpoint)
            self._session.mount(f"{url.scheme}://", transport)
            member = Etcd3Client(url.hostname or "", url.port or 0, url.scheme, api_path="/v3/")
            member.session = self._session
            self._members.append(member)

    # --- leases ---------------------------------------------------------------------------------

    def grant(self, ttl_s: int) -> tuple[int, int]:
        """A new lease: its number, and for how long it runs."""
        answer = self._ask("lease/grant", {"TTL": ttl_s})
        return int(answer["ID"]), int(answer["TTL"])

    def keep_alive(self, lease: int) -> int:
        """Have a lease begin anew. For how long it runs, 0 if it has ended."""
        answer = self._ask("lease/keepalive", {"ID": lease})
        return int(answer.get("result", {}).get("TTL", 0))

    def keys_of(self, lease: int) -> list[str]:
        """The keys that end with a lease."""
        answer = self._ask("lease/timetolive", {"ID": lease, "keys": True})
        return [b64decode(key).decode(errors="replace") for key in answer.get("keys", ())]

    # --- keys -----------------------------------------------------------------------------------

    def get(self, key: str) -> Entry:
        """What stands there."""
        entries = self._ask("kv/range", {"key": _text(key)}).get("kvs", ())
        return _read(entries[0]) if entries else Entry(key)

    def below(self, prefix: str, since: int = 0) -> tuple[list[Entry], int, int]:
        """The entries whose keys begin so and that were changed after the revision ``since``, how many there are in
        all, and the revision of this answer."""
        question = {"key": _text(prefix), "range_end": _text(_after(prefix)), "min_mod_revision": since + 1}
        answer = self._ask("kv/range", question)
        return [*map(_read, answer.get("kvs", ()))], int(answer.get("count", 0)), int(answer["header"]["revision"])

    def swap(self, before: Entry, value: str | None, lease: int = 0) -> bool:
        """Put another value in the place of ``before``, or (None) none. False if that does not stand there."""
        key = _text(before.key)
        unchanged = {"key": key, "target": "MOD", "result": "EQUAL", "mod_revision": before.revision}
        if value is None:
            change: dict[str, Any] = {"request_delete_range": {"key": key}}
        else:
            change = {"request_put": {"key": key, "value": _text(value), "lease": lease}}
        return bool(self._ask("kv/txn", {"compare": [unchanged], "success": [change]}).get("succeeded"))

    # --- members --------------------------------------------------------------------------------

    def close(self) -> None:
        """Give the connections back."""
        self._session.close()

    def _ask(self, what: str, question: dict[str, Any]) -> Any:
        problem = ""
        for _ in range(len(self._members) + 1):  # the connection may have been closed while it was idle
            member = self._members[0]
            try:
                if self._user is not None and "Authorization" not in self._session.headers:
                    login = dict(zip(("name", "password"), self._user, strict=True))
                    self._session.headers["Authorization"] = _post(member, "auth/authenticate", login)["token"]
                return _post(member, what, question)
            except Exception as error:  # of the library, or of any below it
                problem = f"{member.get_url('').removesuffix('/v3/')}: {_why(error)}"
                self.close()
                self._session.headers.pop("Authorization", None)
                self._members.append(self._members.pop(0))
        raise EtcdError(problem)


def _post(member: Etcd3Client, what: str, question: dict[str, Any]) -> Any:
    return member.post(member.get_url(what), json=question)


def _why(error: BaseException) -> str:
    """In one line what etcd says, or what went wrong below all layers of the library."""
    if reason := _REASON.search(getattr(error, "detail_text", None) or ""):
        return reason[1]
    while error.__context__ is not None:
        error = error.__context__
    return getattr(error, "strerror", None) or str(error) or type(error).__name__
