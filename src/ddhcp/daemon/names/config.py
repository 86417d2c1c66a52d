"""Build the hosts file writer and the DNS update client from the ``[names]`` and ``[ddns]`` settings."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from ...console.errors import StartError
from ...settings import Settings, names, with_error_source
from ..process.secret_files import creation_hint, read_secret
from .ddns.reconciler import Updates
from .ddns.tsig_key import TsigKey, parse_key
from .hosts_file import HostsFile

MAX_KEY_FILE_BYTES = 16384
_MAKE_KEY = "tsig-keygen ddhcp"


@dataclass(frozen=True, slots=True)
class NamesConfig:
    """Where host names are published, and the default domain."""

    domain: str | None = None
    hosts_file: HostsFile | None = None
    dns_updates: Updates | None = None


def names_config(settings: Settings) -> NamesConfig:
    """Read the TSIG key and import dnspython, before the daemon drops its privileges. Raises :class:`StartError`."""
    path = settings[names.FILE]
    return NamesConfig(
        settings[names.DOMAIN],
        HostsFile(Path(path), settings[names.FORMAT]) if path is not None else None,
        _dns_updates(settings) if settings[names.DDNS_SERVERS] else None,
    )


def _dns_updates(settings: Settings) -> Updates:
    try:
        from .ddns.client import DnsClient
        from .ddns.updates import DnsUpdates
    except ModuleNotFoundError:
        cure = "install it with `pip install dnspython` or `apt install python3-dnspython`"
        raise StartError(f"ddns.servers needs the Python package dnspython; {cure}") from None
    path = settings[names.DDNS_KEY_FILE]
    key = with_error_source(settings, names.DDNS_KEY_FILE, lambda: _read_key(path)) if path is not None else None
    servers = [DnsClient(*names.parse_server(text), key) for text in settings[names.DDNS_SERVERS]]
    return DnsUpdates(servers, settings[names.DDNS_TTL])


def _read_key(path: str) -> TsigKey:
    content, _ = read_secret(Path(path), "TSIG key file", _MAKE_KEY, MAX_KEY_FILE_BYTES)
    try:
        return parse_key(content.decode("utf-8-sig", "replace"))
    except ValueError as error:
        raise StartError(f"TSIG key file {path}: {error}; {creation_hint(_MAKE_KEY, path)}") from None
