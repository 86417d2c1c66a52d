"""Measure the usual rushes once each, side by side as far as their quotas allow, and print JSON."""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from threading import Semaphore
from typing import Any

from bench.network import ROOT
from bench.rush import add_sizes, arguments, sized
from bench.scenarios import RUSHES, Rush

FOR_SERVERS = 0.5  # of the machine; the rest is for the devices, and for the servers that are starting


def _run(rush: Rush) -> Any:
    found = json.loads(subprocess.check_output([sys.executable, "-m", "bench.rush", *arguments(rush)], cwd=ROOT))
    print(*arguments(rush), json.dumps(found), file=sys.stderr)
    return found


def measure(rushes: Mapping[str, Rush], most_servers: int, run: Callable[[Rush], Any] = _run) -> dict[str, Any]:
    """Return the result of each rush. They begin in order, whenever there is room for their servers."""
    room = Semaphore(max(most_servers, *(rush.servers for rush in rushes.values())))

    def run_in_room(rush: Rush) -> Any:
        try:
            return run(rush)
        finally:
            room.release(rush.servers)

    begun = {}
    with ThreadPoolExecutor(len(rushes)) as threads:
        for name, rush in rushes.items():
            for _ in range(rush.servers):
                room.acquire()
            begun[name] = threads.submit(run_in_room, rush)
    return {name: each.result() for name, each in begun.items()}


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="python -m bench.rushes", description=__doc__)
    parser.add_argument("--only", action="append", choices=RUSHES, metavar="NAME", help="of %(choices)s; repeatable")
    add_sizes(parser)
    options = parser.parse_args()
    rushes = {name: sized(RUSHES[name], options) for name in options.only or RUSHES}
    print(json.dumps(measure(rushes, int(FOR_SERVERS * (os.process_cpu_count() or 1) / options.share))))
    return 0


if __name__ == "__main__":
    sys.exit(main())
