"""Count the disk writes of mesh nodes whose devices renew, with names, HTTP and alerts. Run as root."""

import argparse
import tempfile
from pathlib import Path

from bench.machine import VERSION
from bench.mesh_features import WRITTEN, measure
from bench.sections import paragraph, publish
from ddhcp.core.config import DEFAULT_RENEWAL_SLACK_S
from ddhcp.core.state.absent_clients import MAX_IN_MESH
from ddhcp.testbed import kernel


def main() -> None:
    """Print the figures. By default, they cover one period after which each renewed lease is written again."""
    parser = argparse.ArgumentParser(prog="python -m bench.mesh_writes", description=__doc__)
    parser.add_argument("--nodes", type=int, default=10, help="default: %(default)s")
    parser.add_argument("--seconds", type=int, default=DEFAULT_RENEWAL_SLACK_S, help="to count (default %(default)s)")
    parser.add_argument("--aged", action="store_true", help=f"let {MAX_IN_MESH} visitors leave each node first")
    parser.add_argument("--write", action="store_true", help="also write the figures into bench/RESULTS.md")
    options = parser.parse_args()
    if min(options.nodes, options.seconds) < 1:
        parser.error("--nodes and --seconds must be above 0")
    visitors = MAX_IN_MESH if options.aged else 0
    kernel.isolate()
    with tempfile.TemporaryDirectory(prefix="ddhcp-mesh-") as name:
        figures = measure(options.nodes, True, options.seconds, Path(name), visitors)
    if not figures[WRITTEN]:
        parser.error("no write was counted; set TMPDIR to a directory on a disk, or raise --seconds")
    node = "An aged node" if options.aged else "A new node"
    text = (
        f"{node} of ddhcp {VERSION} writes {figures[WRITTEN]:,.1f} MB a day. That is the mean of "
        f"{options.nodes} nodes with {figures['leases']:.0f} leases in all, scaled from {options.seconds:,} s."
    )
    section = "aged mesh writes" if options.aged else "mesh writes"
    publish(section, paragraph(text), writes=options.write)


if __name__ == "__main__":
    main()
