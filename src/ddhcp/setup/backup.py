"""``ddhcp backup``: writes all that a server has into one file, while the server runs."""

from __future__ import annotations

import argparse
import json
import shutil
import sys
import tempfile
import time
from ipaddress import IPv4Interface
from pathlib import Path

from ..console.errors import StartError
from ..daemon.core_config import node_name
from ..daemon.process.swarm_keys import signing_secret
from ..daemon.shared_config.storage import ConfigFile
from ..settings import Settings, schema
from ..store import stored_files
from ..store.backup import copy_database
from ..system.durable_files import replacing
from . import backup_file
from .backup_file import Manifest
from .dialogue import Dialogue
from .host import candidate_interfaces
from .instance import Instance


def back_up(options: argparse.Namespace) -> int:
    """Run the command. Raises :class:`StartError` or OSError."""
    instance = Instance(options.instance)
    settings = instance.settings()
    if not settings[schema.WAIT_FOR_POLICY] or settings[schema.KEY_FILE] is None:
        raise StartError("this server was set up by hand; convert it with `ddhcp init`, or stop it and copy its files")
    if options.file == "-" and (options.json or sys.stdout.isatty()):
        raise StartError("- writes the backup to standard output; redirect that, and leave out --json")
    dialogue = Dialogue(is_interactive=False)
    addresses = {each.name: IPv4Interface(each.ipv4) for each in candidate_interfaces()}
    manifest = Manifest(node_name(settings), int(time.time()), addresses)
    with tempfile.TemporaryDirectory() as name:
        _copy_settings(instance, settings, Path(name))
        _copy_store(instance.store, Path(name, backup_file.STORE))
        if settings[schema.HOOK] is not None:
            dialogue.warn("the program of hook.command is not in the backup; save it yourself.")
        if options.file == "-":
            backup_file.pack(Path(name), manifest, sys.stdout.buffer)
            sys.stdout.buffer.flush()
            return 0
        path = Path(options.file).absolute()
        _write(Path(name), manifest, path)
    if path.stat().st_mode & 0o077:
        dialogue.warn(f"the file system of {path} ignores permissions, so other users can read the key.")
    if options.json:
        print(json.dumps({"file": str(path), "bytes": path.stat().st_size, "warnings": dialogue.warnings}, indent=2))
    else:
        print(f"Wrote the settings, shared configuration, leases and secrets to\n{path}")
        print("Keep the file secret, on another machine. To restore it: ddhcp init --from FILE")
    return 0


def _copy_settings(instance: Instance, settings: Settings, directory: Path) -> None:
    shutil.copyfile(instance.config, directory / backup_file.SETTINGS)
    for suffix, setting in backup_file.SECRETS.items():
        if (path := settings[setting]) is not None:
            content = signing_secret(Path(path)) + b"\n" if setting is schema.KEY_FILE else Path(path).read_bytes()
            (directory / f"secret.{suffix}").write_bytes(content)
    if (replaced := instance.file(backup_file.REPLACED_KEYS)).exists():
        shutil.copyfile(replaced, directory / f"secret.{backup_file.REPLACED_KEYS}")


def _copy_store(store: Path, copy: Path) -> None:
    for each in stored_files.ALL:
        source = each.beside(store)
        is_present = source.is_file() and not source.is_symlink()
        if each.backup is not None and (is_present or each is stored_files.LEASES):
            copy_file = copy_database if each.backup == "sqlite" else shutil.copyfile
            copy_file(source, each.beside(copy))
    if not ConfigFile(copy).load().values:  # or a nightly run would replace a good backup with a useless one
        raise StartError("this server has no shared configuration, so nothing was written; back up another server")


def _write(directory: Path, manifest: Manifest, path: Path) -> None:
    """Replace ``path`` only by a whole backup, and only if it is a backup itself."""
    if not path.parent.is_dir():
        raise StartError(f"there is no directory {path.parent}; create it, or name another file")
    if path.exists() and not (path.is_file() and (backup_file.is_backup(path) or not path.stat().st_size)):
        raise StartError(f"{path} exists, and is not a backup; name another file")
    with replacing(path) as file:
        backup_file.pack(directory, manifest, file)
