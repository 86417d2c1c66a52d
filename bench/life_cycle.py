"""Count the life cycle packets of a batman-adv mesh as frames on the air, and print them as JSON.

Three equal meshes run side by side under the emulated kernel: without a DHCP server, with ddhcpd's timers, with ddhcp.
"""

import argparse
import json
import sys
import time
from contextlib import closing
from pathlib import Path

from tests.support.emulated.machine import Machine
from tests.support.emulated.radio import NEXT_NODE, Air, Router

from ddhcp.swarm import MULTICAST_PORT
from ddhcp.testbed.lifecycle import CLASSIC_PERIODS_IN_T

BLOCK_TIMEOUT_S = 300  # this and the flags are the defaults of the OpenWrt package
FLAGS = f"-c br-client -i br-client -N 10.0.0.0/16 -b 2 -B {BLOCK_TIMEOUT_S} -t 15 -s 2 -o 54={NEXT_NODE} -L"
ANNOUNCEMENT_BYTES = 23  # an UPDATECLAIM for one block
SETTLE_S = 90
ANNOUNCE = f"""
import socket, time
index, group = socket.if_nametoindex("br-client"), "ff02::1234"
link = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
member = socket.inet_pton(socket.AF_INET6, group) + index.to_bytes(4, "{sys.byteorder}")
link.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, member)
while True:
    time.sleep({BLOCK_TIMEOUT_S / CLASSIC_PERIODS_IN_T})
    link.sendto(bytes({ANNOUNCEMENT_BYTES}), (group, {MULTICAST_PORT}, 0, index))
"""
KINDS = {"routing": "0", "broadcast": "1", "unicast": "> 1"}  # by the first byte of batman-adv's header


def build(machine: Machine, name: str, side: int) -> tuple[Air, list[Router]]:
    """Return a square of routers, each in range of the four next to it."""
    places = [(x, y) for x in range(side) for y in range(side)]
    pairs = [(f"{name}{x}{y}", f"{name}{x + dx}{y + dy}") for x, y in places for dx, dy in ((0, 1), (1, 0))]
    air = Air(machine, name, pairs)
    routers = [Router(air, f"{name}{x}{y}", originator_interval_ms=5000) for x, y in places]
    for router in routers:
        router.bridge_clients()
    return air, routers


def start_counting(air: Air) -> None:
    """Count each frame once, when a radio sends it."""
    rules = " ".join(f'ether type 0x4305 @nh,0,8 {first} counter comment "{kind}";' for kind, first in KINDS.items())
    air.run(f"nft 'table bridge count {{ chain sent {{ type filter hook prerouting priority 0; {rules} }}; }}'")


def counted(air: Air) -> dict[str, int]:
    """Return the frames so far, by kind."""
    rules = [x["rule"] for x in json.loads(air.run("nft -j list table bridge count"))["nftables"] if "rule" in x]
    return {rule["comment"]: rule["expr"][-1]["counter"]["packets"] for rule in rules}


def measure(machine: Machine, side: int, seconds: float) -> dict[str, dict[str, float]]:
    """Return the frames per node and hour, by mesh and kind."""
    meshes = {name: build(machine, name, side) for name in ("none", "classic", "ddhcp")}
    for _, routers in meshes.values():
        for router in routers:
            router.wait_for_routes(len(routers) - 1)
    for router in meshes["classic"][1]:
        router.spawn(f"'{sys.executable}' -IS {router.write('announce.py', ANNOUNCE)}")
    for router in meshes["ddhcp"][1]:
        router.start(*FLAGS.split())
        router.ask("status")
    machine.eventually(
        lambda: all(x.ask("status")["blocks"]["ours"] for x in meshes["ddhcp"][1]), "a block for each node"
    )
    time.sleep(SETTLE_S)
    for air, _ in meshes.values():
        start_counting(air)
    time.sleep(seconds)
    scale = 3600 / seconds / side**2
    return {name: {kind: round(n * scale, 1) for kind, n in counted(air).items()} for name, (air, _) in meshes.items()}


def main() -> int:
    """Run the benchmark and return the exit status."""
    parser = argparse.ArgumentParser(prog="life_cycle", description=__doc__)
    parser.add_argument("--side", type=int, default=3, choices=range(2, 5), help="routers along a side of the square")
    parser.add_argument("--seconds", type=float, default=1200.0, metavar="S", help="how long to count")
    options = parser.parse_args()
    with closing(Machine(Path(__file__).resolve().parents[1] / "tools" / "vm", skips_waits=False)) as machine:
        print(json.dumps(measure(machine, options.side, options.seconds)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
