"""Find the directories in which another user could replace a server's settings, secrets or leases."""

from __future__ import annotations

import os
import stat
from pathlib import Path
from shlex import quote

from ...settings import Settings, schema


def open_directory_warnings(settings: Settings) -> list[str]:
    """Return a warning with its remedy for each such directory."""
    named = [settings.file, *(settings[each] for each in (*schema.INPUT_FILES, schema.STORE_PATH))]
    paths = [Path(each) for each in named if each and os.path.isabs(each)]
    # A setting may name a directory of keys, or a link into another directory.
    candidates = {each for path in paths for each in (path, path.parent, Path(os.path.realpath(path)).parent)}
    return [
        f"Other users can write to a directory with this server's files. Run: chmod go-w {quote(str(each))}"
        for each in sorted(filter(_is_open, candidates))
    ]


def _is_open(path: Path) -> bool:
    try:
        status = path.stat()
    except OSError:
        return False
    only_owners_replace = status.st_mode & stat.S_ISVTX  # as in /tmp, and in a Kubernetes secret
    if not stat.S_ISDIR(status.st_mode) or only_owners_replace:
        return False
    other_group_writes = status.st_mode & stat.S_IWGRP and status.st_gid not in (0, os.getegid())
    return bool(status.st_mode & stat.S_IWOTH or other_group_writes)
