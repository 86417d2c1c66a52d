"""Runs one of the project's commands from a checkout that has no .venv yet (see ``launch``).

If the command needs a library that this Python lacks, .venv is built first.
"""

import fcntl
import importlib
import os
import subprocess
import sys
import tomllib
from collections.abc import Sequence
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT / "src"))

from ddhcp.console.optional_dependencies import FOR_HTTP, FOR_TESTBED, install_hint, why_unusable  # noqa: E402


def libraries(name: str, words: Sequence[str]) -> Sequence[str]:
    """Return the libraries that a command line needs. All other commands run at once, also without a network."""
    if not words or {"-h", "--help"} & set(words[:2]):
        return ()
    if name == "network-test":
        return (*FOR_TESTBED, *FOR_HTTP)  # a node could not fetch the latter from within its namespace
    if name == "ddhcp" and (words[0] in ("init", "join") or any(word.startswith("--http") for word in words)):
        return FOR_HTTP
    if name == "ddhcpctl" and "top" in words:
        return ("rich",)
    if name == "ddhcp-import" and any(word.endswith(("cap", ".pcapng")) for word in words):
        return ("dpkt",)
    return ()


def build_venv(program: Path) -> bool:
    """Build .venv, and return whether it has ``program``. Standard input and output belong to the command."""
    script = ROOT / "tools" / "venv"
    with script.open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # a launcher in another terminal may be building
        if not program.exists():
            subprocess.run([script], cwd=ROOT, stdin=subprocess.DEVNULL, stdout=sys.stderr, check=False)
    return program.exists()


def main() -> int:
    """Run the command named by the first argument, and return its exit status."""
    name, *words = sys.argv[1:]
    if cause := next(filter(None, map(why_unusable, libraries(name, words))), None):
        print(f"{name}: {cause}, so {ROOT}/.venv is built first", file=sys.stderr)
        program = ROOT / ".venv" / "bin" / name
        if build_venv(program):
            os.execv(program, [program, *words])
        print(f"{name}: cannot build .venv; mend the cause above, and run `tools/venv` in {ROOT}", file=sys.stderr)

    scripts = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["scripts"]
    scripts["ddhcp-sim"] = "ddhcp.sim.main:main"  # only a checkout has the simulator
    module, _, function = scripts[name].partition(":")
    sys.argv = [name, *words]
    try:
        # Even after a failed build, since some commands can do without: `ddhcp init` leaves out the dashboard.
        status: int = getattr(importlib.import_module(module), function)()
    except ModuleNotFoundError as error:
        print(f"{name}: {install_hint(error)}", file=sys.stderr)
        return 2
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
