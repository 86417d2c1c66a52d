"""Start PostgreSQL with Kea's empty tables, then run a command in place of this process.

Usage: python -m bench.postgres HOME COMMAND... The server listens at a socket in HOME/database. It runs from Kea's
root, with its default of syncing each commit.
"""

import os
import subprocess
import sys
import time
from pathlib import Path

from bench.kea import ROOT

USER = "kea"
_NOBODY = 65534  # PostgreSQL refuses to run as root
_INSIDE = "/mnt"  # where the database's directory appears in the root
_CLIENT = ("--host", _INSIDE, "--username", USER, "--dbname", "postgres", "--quiet")


def lease_database(home: Path) -> dict[str, object]:
    """Return Kea's settings for the database in ``home``."""
    return {"type": "postgresql", "host": str(home / "database"), "user": USER, "name": "postgres"}


def with_database(home: Path, command: list[str]) -> list[str]:
    """Wrap ``command`` so that it runs beside a new database, whose processes and mounts end with it."""
    namespaces = ["unshare", "--mount", "--ipc", "--pid", "--fork", "--kill-child"]
    return [*namespaces, sys.executable, "-m", "bench.postgres", str(home), *command]


def _in_root(name: str, *arguments: str) -> list[str]:
    program = next(ROOT.glob(f"usr/lib/postgresql/*/bin/{name}")).relative_to(ROOT)
    return ["chroot", f"--userspec={_NOBODY}:{_NOBODY}", str(ROOT), f"/{program}", *arguments]


def _start(directory: Path) -> None:
    directory.mkdir()
    os.chown(directory, _NOBODY, _NOBODY)
    (ROOT / "etc/passwd").write_text(f"nobody:x:{_NOBODY}:{_NOBODY}::/:/bin/sh\n")
    for source, target in ((directory, _INSIDE), ("/dev", "/dev")):
        subprocess.run(["mount", "--mkdir", "--rbind", source, f"{ROOT}{target}"], check=True)
    data = f"{_INSIDE}/data"
    subprocess.run(_in_root("initdb", "--no-locale", "--auth=trust", "--username", USER, data), check=True)
    # The default, POSIX shared memory, would stay behind in /dev/shm.
    options = ("-c", "listen_addresses=", "-c", "dynamic_shared_memory_type=sysv")
    server = subprocess.Popen(_in_root("postgres", "-D", data, "-k", _INSIDE, *options))
    while server.poll() is None and subprocess.run(_in_root("pg_isready", *_CLIENT), check=False).returncode:
        time.sleep(0.1)
    schema = "/usr/share/kea/scripts/pgsql/dhcpdb_create.pgsql"
    subprocess.run(_in_root("psql", *_CLIENT, "--set", "ON_ERROR_STOP=1", "--file", schema), check=True)


if __name__ == "__main__":
    _start(Path(sys.argv[1], "database"))
    os.execv(sys.argv[2], sys.argv[2:])
