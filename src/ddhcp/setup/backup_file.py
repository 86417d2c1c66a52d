"""The format of a backup: a tar archive of plain files, compressed by gzip, whose checksum covers all of them.

| member | content |
| manifest.json | :class:`Manifest` |
| settings.toml | the server's own file |
| secret.SUFFIX | the file that a setting of ``SECRETS`` names |
| leases.sqlite, leases.sqlite.SUFFIX | the lease store, and the files beside it |

A backup names no path to write to. It is recognised by the file name in its gzip header (RFC 1952 2.3).
"""

from __future__ import annotations

import gzip
import json
import re
import shutil
import tarfile
import zlib
from ipaddress import IPv4Interface
from pathlib import Path
from typing import IO, NamedTuple

from .. import __version__
from ..console.errors import StartError
from ..settings import names, schema

FORMAT = 1
MAX_BYTES = 8 << 30  # unpacked; bounds what a restore writes to the temporary directory
MAX_MEMBERS = 64
SETTINGS = "settings.toml"
STORE = "leases.sqlite"
# By the suffix that a restored file gets in /etc/ddhcp.
SECRETS = {
    "key": schema.KEY_FILE,
    "token": schema.HTTP_TOKEN_FILE,
    "read-token": schema.HTTP_READ_TOKEN_FILE,
    "crt": schema.HTTP_CERT_FILE,
    "crt-key": schema.HTTP_KEY_FILE,
    "notify": schema.ALERT_URL_FILE,
    "tsig": names.DDNS_KEY_FILE,
}
REPLACED_KEYS = "replaced-keys"  # the IDs of the keys that rotations have replaced, one on each line
FILES = (*SECRETS, REPLACED_KEYS)
_MANIFEST = "manifest.json"
_MEMBER = r"manifest\.json|settings\.toml|secret\.[a-z-]+|leases\.sqlite(\.[a-z]+)?"
_MAGIC = "ddhcp-backup.tar"
_MAGIC_AT = 10


class Manifest(NamedTuple):
    """Where and when a backup was made. ``addresses``: the IPv4 address of each of that machine's interfaces."""

    server: str
    created_at: int
    addresses: dict[str, IPv4Interface]


def is_backup(path: Path) -> bool:
    """Return whether a file begins as a backup does. Raises OSError."""
    with path.open("rb") as file:
        return file.read(_MAGIC_AT + len(_MAGIC))[_MAGIC_AT:] == _MAGIC.encode()


def pack(directory: Path, manifest: Manifest, target: IO[bytes]) -> None:
    """Write the files in ``directory`` as a backup. Raises :class:`StartError` or OSError."""
    members = sorted(directory.iterdir())
    fields = {"format": FORMAT, "version": __version__, **manifest._asdict()}
    (directory / _MANIFEST).write_text(json.dumps(fields, default=str))
    members.insert(0, directory / _MANIFEST)  # first, so that a newer format is recognised before its members
    _require_within_limits([each.stat().st_size for each in members])
    with gzip.GzipFile(_MAGIC, "wb", 6, target) as stream, tarfile.open(fileobj=stream, mode="w|") as archive:
        for each in members:
            each.chmod(0o600)
            archive.add(each, each.name)


def unpack(path: Path, directory: Path) -> Manifest:
    """Verify a backup, and write its files into the empty ``directory``. Raises :class:`StartError` or OSError."""
    manifest = None
    sizes: list[int] = []
    try:
        with gzip.open(path) as stream, tarfile.open(fileobj=stream, mode="r|") as archive:
            for member in archive:
                sizes.append(member.size)
                _require_within_limits(sizes)
                content = archive.extractfile(member)
                if content is None or not re.fullmatch(_MEMBER, member.name):
                    raise ValueError("unknown member")
                (directory / member.name).touch(0o600)
                with (directory / member.name).open("wb") as file:
                    shutil.copyfileobj(content, file)
                if member.name == _MANIFEST:
                    manifest = _read_manifest(directory / _MANIFEST)
            while stream.read(1 << 20):  # the checksum is at the end
                pass
        if manifest is None or not all((directory / x).exists() for x in (SETTINGS, STORE, "secret.key")):
            raise ValueError("missing member")
    except (gzip.BadGzipFile, EOFError, zlib.error, tarfile.TarError, ValueError):
        raise StartError(f"{path} is damaged or incomplete, so nothing was changed; use another backup") from None
    return manifest


def _require_within_limits(sizes: list[int]) -> None:
    if sum(sizes) > MAX_BYTES or len(sizes) > MAX_MEMBERS:
        raise StartError(f"a backup holds at most {MAX_BYTES >> 30} GiB in {MAX_MEMBERS} files; shorten store.history")


def _read_manifest(path: Path) -> Manifest:
    match json.loads(path.read_bytes()):
        case {"format": int(number)} if number > FORMAT:
            raise StartError("this backup was written by a newer ddhcp; upgrade this one first")
        case {"server": str(server), "created_at": int(created_at), "addresses": dict(addresses)}:
            return Manifest(server, created_at, {name: IPv4Interface(str(x)) for name, x in addresses.items()})
    raise ValueError("invalid manifest")
