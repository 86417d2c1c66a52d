"""Run Kea 3.0 from Debian 14, which `make bench` unpacks. All benchmarks use this one version."""

import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1] / "build/roots/kea"
_DIRECTORIES = [f"KEA_{kind}_DIR" for kind in ("PIDFILE", "LOCKFILE", "DHCP_DATA", "LOG_FILE", "CONTROL_SOCKET")]


def _libraries() -> Path:
    if not ROOT.exists():
        raise FileNotFoundError(f"{ROOT} is missing; `make build/kea.stamp` unpacks it")
    return next(ROOT.glob("usr/lib/*-linux-gnu*"))


def command(name: str) -> list[str]:
    """Return the command that runs a program of Kea with its own C library. Raises FileNotFoundError."""
    libraries = _libraries()
    loader = next(libraries.glob("ld-linux*.so.*"))
    return [str(loader), "--library-path", str(libraries), str(ROOT / "usr/sbin" / name)]


def environment(home: Path) -> dict[str, str]:
    """Return the variables that make Kea keep its files in ``home``, and find its hook libraries."""
    return {**dict.fromkeys(_DIRECTORIES, str(home)), "KEA_HOOKS_PATH": str(_libraries() / "kea/hooks")}


def version() -> str:
    """Return Kea's version, or "" if it is not unpacked."""
    return subprocess.check_output([*command("kea-dhcp4"), "-v"], text=True).strip() if ROOT.exists() else ""


def ha_hooks(mode: str, own: int, hosts: Sequence[object], more: Mapping[str, object] = {}) -> list[dict[str, object]]:
    """Return the hook libraries of server ``own`` (0 or 1) of a high-availability pair at the addresses ``hosts``."""
    roles = ("primary", "standby" if mode == "hot-standby" else "secondary")
    peers = [
        {"name": f"server{number}", "url": f"http://{host}:8000/", "role": role}
        for number, (host, role) in enumerate(zip(hosts, roles, strict=True), 1)
    ]
    threads = {"enable-multi-threading": True, "http-dedicated-listener": True}
    pair = {"this-server-name": f"server{own + 1}", "mode": mode, "multi-threading": threads, "peers": peers}
    return [
        {"library": "libdhcp_lease_cmds.so"},
        {"library": "libdhcp_ha.so", "parameters": {"high-availability": [{**pair, **more}]}},
    ]
