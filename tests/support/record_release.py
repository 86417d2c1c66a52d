"""Record this checkout's public names in ``tests/promises``, and its stored files in a new directory there.

As root: ``PYTHONPATH=tests unshare --net python -m support.record_release tests/promises/COMMIT``
"""

import contextlib
import shutil
import sqlite3
import sys
import tempfile
from pathlib import Path

from ddhcp.testbed.waiting import wait_until
from support import public_names
from support.hosts import TIMEOUT_S, Host
from support.lived_in.daemons import LivedInSite
from support.lived_in.network import newcomer
from support.lived_in.programs import PROGRAMS, RealClient


def store_of(server: Host) -> Path:
    return next(Path(f"/proc/{server.pid}/root/var/lib/ddhcp").rglob("*.sqlite"))


def dump(server: Host, target: Path) -> None:
    """Write the database of a stopped server as SQL."""
    store = store_of(server)
    with tempfile.TemporaryDirectory() as scratch:
        for path in store.parent.glob(f"{store.name}*"):
            shutil.copy(path, scratch)
        with contextlib.closing(sqlite3.connect(Path(scratch, store.name))) as database:
            lines = list(database.iterdump())
            for name in ("application_id", "user_version"):
                (value,) = database.execute(f"pragma {name}").fetchone()
                lines.append(f"PRAGMA {name} = {value};")
    target.write_text("\n".join(lines) + "\n")


def record_stores(site: LivedInSite, target: Path) -> None:
    attic, cellar = site.servers
    attic.run("ddhcp init --notify json://127.0.0.1:9/")  # nothing listens there, so the alerts stay in the outbox
    attic.run("ddhcpctl config set new-devices=true")
    programs = [RealClient(site.home, name) for name in PROGRAMS]
    site.residents.move_in()
    wait_until(site.residents.renew_short_leases, TIMEOUT_S, "full lease times", 1)
    for each in programs:
        each.wait_for_leases()
    site.residents.release(site.residents.devices["sensor0"])
    site.wait_for_partners()
    rotation = attic.json("ddhcp rotate-key")
    shutil.copyfile(f"{store_of(attic)}.former-key", target / "store.former-key")
    cellar.run(f"ddhcp rotate-key {rotation['join_token']}; ddhcp rotate-key --finish")
    attic.run("ddhcp backup /var/lib/ddhcp/backup")
    shutil.copyfile(f"/proc/{attic.pid}/root/var/lib/ddhcp/backup", target / "backup.tar.gz")

    site.stop(cellar)
    dump(cellar, target / "store-stopped.sql")
    site.start(cellar)
    site.wait_for_partners()
    site.stop(cellar, "KILL")
    dump(cellar, target / "store.sql")

    store = store_of(attic)
    alerts = Path(f"{store}.alerts")
    wait_until(lambda: alerts.exists() and "cellar" in alerts.read_text(), TIMEOUT_S, "an alert", 1)
    wait_until(
        lambda: attic.json("ddhcpctl status")["redundancy"]["peers"][0]["state"] != "up", TIMEOUT_S, "silence", 1
    )
    attic.run("ddhcpctl peer-down cellar")
    site.residents.move_in([newcomer(0)])
    print(attic.run("ddhcpctl status").stdout)
    site.stop(attic, "KILL")
    dump(attic, target / "store-partner-down.sql")
    for path in store.parent.glob(f"{store.name}.*"):
        if path.suffix != ".lock":
            shutil.copyfile(path, target / f"store{path.suffix}")
    (target / "settings-init.toml").write_text(attic.run("cat /etc/ddhcp/lan.toml").stdout)


def main(target: Path) -> None:
    target.mkdir()
    (target.parent / "names.txt").write_text("".join(f"{line}\n" for line in public_names.lines()))
    with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as resources:
        record_stores(LivedInSite(Path(scratch), resources), target)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
