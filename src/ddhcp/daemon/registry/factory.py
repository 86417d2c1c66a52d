"""From settings to the client of the registry."""

from __future__ import annotations

import socket
import ssl
from pathlib import Path
from urllib.parse import urlsplit

from ...core.pool import Pool
from ...errors import StartError
from ...settings import Settings, schema
from ..process.secret_files import read_secret
from .client import RegistryClient, read_address
from .etcd import Etcd

_MOST_PASSWORD_BYTES = 4096


def open_registry(settings: Settings, pool: Pool) -> RegistryClient:
    """What the settings say. Raises :class:`StartError`."""
    address = settings[schema.REGISTRY_ADDRESS] or _address_towards(settings[schema.REGISTRY_ENDPOINTS][0])
    return RegistryClient(etcd(settings), pool, read_address(address))


def etcd(settings: Settings) -> Etcd:
    """Its members, not asked yet, with keys and password read already. Raises :class:`StartError`."""
    return Etcd(settings[schema.REGISTRY_ENDPOINTS], _tls(settings), _user(settings))


def _address_towards(endpoint: str) -> str:
    """This machine's address on the way to a member."""
    url = urlsplit(endpoint)
    try:
        family, kind, _, _, name = socket.getaddrinfo(url.hostname, url.port, type=socket.SOCK_DGRAM)[0]
        with socket.socket(family, kind) as sock:
            sock.connect(name)  # sends nothing
            return str(sock.getsockname()[0])
    except OSError as error:
        why = error.strerror or str(error)
        raise StartError(
            f"no way to {endpoint}: {why}; say with registry.address where other nodes reach this one"
        ) from None


def _tls(settings: Settings) -> ssl.SSLContext | None:
    if not any(endpoint.startswith("https:") for endpoint in settings[schema.REGISTRY_ENDPOINTS]):
        return None
    ca, certificate, key = (settings[each] for each in (schema.REGISTRY_CA, schema.REGISTRY_CERT, schema.REGISTRY_KEY))
    try:
        context = ssl.create_default_context(cafile=ca)
        if certificate is not None:
            context.load_cert_chain(certificate, key)
    except OSError as error:  # ssl.SSLError is one
        files = ", ".join(file for file in (ca, certificate, key) if file is not None)
        raise StartError(
            f"registry: {files}: {error.strerror or error}; ca-file, cert-file and key-file hold PEM"
        ) from None
    return context


def _user(settings: Settings) -> tuple[str, str] | None:
    name, file = settings[schema.REGISTRY_USER], settings[schema.REGISTRY_PASSWORD_FILE]
    if name is None or file is None:
        return None
    password, _ = read_secret(Path(file), "password file", "cat", _MOST_PASSWORD_BYTES)
    return name, password.decode(errors="replace").strip()
