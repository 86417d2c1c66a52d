"""Measure the CPU time per packet of peer authentication: signing, verification and replay protection.

Usage: python -m bench.authentication [--json]. Each value is the best of several runs.
"""

import argparse
import json
import time
from collections.abc import Callable

from ddhcp.core.state.peer_authentication import Authenticator
from ddhcp.swarm import LEASEACK, Challenge, Key, KeyRing, Sealer, SwarmCodec

SENDER, RECEIVER = b"\xfe\x80" + bytes(13) + b"\x01", b"\xfe\x80" + bytes(13) + b"\x02"
RUNS = 5
PACKETS = 5000


def packets() -> dict[str, bytes]:
    """Return typical peer messages by name, from the smallest to the largest."""
    codec = SwarmCodec(b"12345678", 0x0A000000, 16, 32)
    return {
        "LEASEACK": codec.lease_message(LEASEACK, bytes(4), 1, 300, bytes(16)),
        "UPDATECLAIM, 1 block": codec.update_claim([(1, 700)]),
        "UPDATECLAIM, 32 blocks": codec.update_claim([(index, 700) for index in range(32)]),
        "UPDATECLAIM, 199 blocks": codec.update_claim([(index, 700) for index in range(199)]),
    }


def microseconds(run: Callable[[], None], packet_count: int) -> float:
    """Return the CPU microseconds per packet of the fastest of several runs."""
    best = float("inf")
    for _ in range(RUNS):
        started = time.process_time_ns()
        run()
        best = min(best, time.process_time_ns() - started)
    return best / packet_count / 1000


def authenticated_pair(ring: KeyRing) -> tuple[Authenticator, Authenticator]:
    """Return two peer authenticators that have completed their challenge and response."""
    ends: dict[bytes, Authenticator] = {}
    in_flight: list[tuple[bytes, bytes, bytes]] = []
    codec = SwarmCodec(b"12345678", 0x0A000000, 16, 32)

    def make(own: bytes, epoch: bytes) -> Authenticator:
        def write(challenge: Challenge) -> bytes:
            return codec.write(challenge)

        return Authenticator(
            ring, epoch, own_address=lambda: own, write=write,
            send=lambda data, destination: in_flight.append((data, own, destination)), count=lambda name: None,
        )  # fmt: skip

    ends[SENDER], ends[RECEIVER] = make(SENDER, b"epoch001"), make(RECEIVER, b"epoch002")
    for end in ends.values():
        end.catch_up(10.0)
    first = ends[SENDER].wrap_multicast(codec.inquire([]))[0]
    ends[RECEIVER].incoming(first, SENDER, True, 10.0)
    while in_flight:
        data, source, destination = in_flight.pop(0)
        ends[destination].incoming(data, source, False, 10.0)
    return ends[SENDER], ends[RECEIVER]


def measure() -> list[dict[str, float | int | str]]:
    """Return the signing and verification times for each sample peer message."""
    key = Key.derive(b"a key for the benchmark")
    ring = KeyRing(key, (key,))
    rows: list[dict[str, float | int | str]] = []
    for name, packet in packets().items():
        sealer = Sealer(ring, b"epoch001")
        opener = Sealer(ring, b"epoch002")
        sealed = sealer.seal(packet, SENDER, RECEIVER)
        sender, receiver = authenticated_pair(ring)

        def round_trip(
            sender: Authenticator = sender, receiver: Authenticator = receiver, packet: bytes = packet
        ) -> None:
            for _ in range(PACKETS):
                assert receiver.incoming(sender.wrap_unicast(packet, RECEIVER), SENDER, False, 11.0)

        def seal(sealer: Sealer = sealer, packet: bytes = packet) -> None:
            for _ in range(PACKETS):
                sealer.seal(packet, SENDER, RECEIVER)

        def verify(opener: Sealer = opener, sealed: bytes = sealed) -> None:
            for _ in range(PACKETS):
                opener.open(sealed, SENDER, RECEIVER)

        rows.append(
            {
                "message": name,
                "bytes": len(packet),
                "seal_us": round(microseconds(seal, PACKETS), 2),
                "open_us": round(microseconds(verify, PACKETS), 2),
                "both_with_replay_check_us": round(microseconds(round_trip, PACKETS), 2),
            }
        )
    return rows


def main() -> None:
    """Run the benchmark and print a table or JSON."""
    parser = argparse.ArgumentParser(prog="python -m bench.authentication", description=__doc__)
    parser.add_argument("--json", action="store_true", help="print JSON")
    options = parser.parse_args()
    rows = measure()
    if options.json:
        print(json.dumps(rows))
        return
    print(f"{'message':<26}{'bytes':>6}{'sign':>10}{'verify':>10}{'both ends':>12}   (microseconds of CPU time)")
    for row in rows:
        print(
            f"{row['message']:<26}{row['bytes']:>6}{row['seal_us']:>10}{row['open_us']:>10}"
            f"{row['both_with_replay_check_us']:>12}"
        )


if __name__ == "__main__":
    main()
