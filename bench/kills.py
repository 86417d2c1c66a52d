"""Kill the daemon at random times under load, and check that every acknowledged lease was persisted.

After each SIGKILL, a copy of the lease store is checked and the daemon restarts on the original. It must resume its
blocks without waiting for the learning phase. This tests process crashes only; tests/emulated/test_power_cut.py
cuts the power.

Usage: python -m bench.kills [--kills 1000] [--seed 1]
"""

import argparse
import json
import random
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.testbed.mesh import GRANTED

from bench.network import CLIENTS_END, inside, realms
from bench.servers import ADDRESS, INTERFACE, SWARM_INTERFACE
from ddhcp.dhcp import DecodeError, Message, parse_udp_frame
from ddhcp.dhcp_client import ClientState
from ddhcp.store.database import SqliteStore
from ddhcp.system.clock import boot_time
from ddhcp.testbed import kernel
from ddhcp.testbed.dhcpclient import DhcpClient, ServerReply

CLIENTS = 300
LEASE_S = 120
SLACKS_S = (0, 0, 60, 3600)  # store.renewal-slack, chosen per start; 0 persists every renewal
IN_FLIGHT = 48
RETRY_S = 0.3
PATIENCE_S = 1.0  # per exchange, since the client may be waiting for a free address
LIFE_S = (0.02, 1.2)  # range of the time from the daemon's first reply to the kill
TOLERANCE_S = 0.1  # the daemon reads the clock once for a batch of datagrams, perhaps before the last of them was sent
EARLY_SHARE = 0.1  # fraction of the kills that do not wait for a first reply
EARLY_S = 0.6
BLOCK_TIMEOUT_S = 600
ANSWER_WITHIN_S = 100.0  # allows for a busy machine, but not for the learning phase (0.4 block timeouts)
RELEASE_SHARE, DISCOVER_SHARE = 0.05, 0.15  # probabilities of a bound client's next action; otherwise it renews
_ETH_P_IP = 0x0800


class Client(DhcpClient):
    """A DHCP client that retransmits quickly and counts its lease time from its first request."""

    def __init__(self, mac: bytes, rng: random.Random) -> None:
        super().__init__(mac, rng, broadcast=True)
        self.first_asked_at = 0.0
        self.was_served = False

    def ask(self, now: float) -> None:
        if self.attempts == 0:
            self.first_asked_at = now
        super().ask(now)

    def retry_delay_s(self, now: float) -> float:
        return RETRY_S

    def bound(self, was: ClientState, now: float, source: ServerReply) -> None:
        super().bound(was, now, source)
        self.lease_ends_at = self.first_asked_at + self.changes[-1].lease_s
        self.was_served = True


@dataclass(slots=True)
class Tally:
    """The counters of the kill test.

    ``missing``, ``short``: acknowledged leases that the store lacked, or stored with too early an expiry. ``twice``:
    duplicate assignments. ``refused``: NAKs. ``set_aside``: corrupt stores.
    """

    kills: int = 0
    acks: int = 0
    checked: int = 0
    missing: int = 0
    short: int = 0
    twice: int = 0
    refused: int = 0
    set_aside: int = 0
    recovery_s: list[float] = field(default_factory=list)

    @property
    def failures(self) -> int:
        """The total of lost leases, duplicate assignments and corrupt stores."""
        return self.missing + self.short + self.twice + self.set_aside

    def summary(self) -> dict[str, object]:
        """Return the kill test's counters, and the median and maximum restart time."""
        times = sorted(self.recovery_s)
        figures = {name: getattr(self, name) for name in self.__slots__ if name != "recovery_s"}
        return figures | {
            "recovery_median_s": round(times[len(times) // 2], 3) if times else None,
            "recovery_max_s": round(times[-1], 3) if times else None,
        }


class Load:
    """Generates random DHCP traffic from ``count`` clients, numbered from ``first``, on one packet socket."""

    def __init__(
        self,
        interface: str,
        rng: random.Random,
        tally: Tally,
        *,
        first: int = 0,
        count: int = CLIENTS,
        release_share: float = RELEASE_SHARE,
    ) -> None:
        self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ETH_P_IP))
        self._socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
        self._socket.bind((interface, 0))
        self._socket.setblocking(False)
        self._rng = rng
        self._release_share = release_share
        self._tally = tally
        self.clients = {
            mac: Client(mac, rng)
            for mac in (b"\x02\xdd" + number.to_bytes(4, "big") for number in range(first, first + count))
        }
        self._idle = list(self.clients.values())
        self._busy: dict[bytes, Client] = {}
        self.answered_at = 0.0

    def run(self, until: float, *, until_answered: bool = False) -> None:
        """Run the clients until the boot clock reaches ``until``, or optionally until the first reply."""
        before = self.answered_at
        while (now := boot_time()) < until and not (until_answered and self.answered_at > before):
            while self._idle and len(self._busy) < IN_FLIGHT:
                self._begin(self._idle.pop(self._rng.randrange(len(self._idle))), now)
            for client in list(self._busy.values()):
                if now - client.first_asked_at > PATIENCE_S:
                    self._end(client)
                else:
                    client.poll(now)
                    self._send(client)
            select.select([self._socket], [], [], 0.01)
            self.drain()

    def serve_all(self, within_s: float) -> bool:
        """Run the clients until each has received a new ACK; return False on timeout."""
        give_up_at = boot_time() + within_s
        for client in self.clients.values():
            client.was_served = False
        while not all(client.was_served for client in self.clients.values()):
            if boot_time() > give_up_at:
                return False
            self.run(boot_time() + 0.1)
        return True

    def drain(self) -> None:
        """Process all pending DHCP replies."""
        while True:
            try:
                data, address = self._socket.recvfrom(2048)
            except BlockingIOError:
                return
            if address[2] == socket.PACKET_OUTGOING:
                continue
            frame = parse_udp_frame(data)
            if frame is None or frame.destination_port != 68:
                continue
            try:
                message = Message.decode(frame.payload)
            except DecodeError:
                continue
            client = self._busy.get(message.chaddr[:6])
            if client is not None and client.is_awaited(message.xid):
                self.answered_at = boot_time()
                client.handle(message, frame.source_mac, self.answered_at)
                self._process_events(client)

    def _begin(self, client: Client, now: float) -> None:
        self._busy[client.mac] = client
        draw = self._rng.random()
        if not client.address or client.lease_ends_at <= now or draw < DISCOVER_SHARE:
            client.discover(now)
        elif draw < DISCOVER_SHARE + self._release_share and client.is_served:
            client.release(now)
        else:
            client.renew(now)
        self._process_events(client)

    def _end(self, client: Client) -> None:
        del self._busy[client.mac]
        self._idle.append(client)

    def _process_events(self, client: Client) -> None:
        """Send a client's queued frames, and count its ACKs and NAKs."""
        self._send(client)
        for change in client.changes:
            if change.reason in GRANTED:
                self._tally.acks += 1
                self._tally.twice += self._is_duplicate(client)
            elif change.reason == "NAK":
                self._tally.refused += 1
        if any(change.reason != "EXPIRE" for change in client.changes):
            self._end(client)
        client.changes.clear()

    def _send(self, client: Client) -> None:
        for frame in client.outbox:
            with suppress(OSError):  # the queue is full: the client tries again
                self._socket.send(frame)
        client.outbox.clear()

    def _is_duplicate(self, client: Client) -> bool:
        """Return whether another client holds a lease on this client's address."""
        now = boot_time()
        return any(
            other is not client and other.address == client.address and other.lease_ends_at > now
            for other in self.clients.values()
        )


@contextmanager
def daemon(directory: Path, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run ddhcp with its store, control socket and log in ``directory``, and kill it when the context exits."""
    command = [sys.executable, "-P", "-m", "ddhcp.daemon.main", "-D", "-t", "2", "-B", "60", "-b", "6"]
    command += ["-N", str(ADDRESS.network), "-i", SWARM_INTERFACE, "-c", INTERFACE, "-o", f"lease-time={LEASE_S}"]
    command += ["--store", str(directory / "leases.sqlite"), "-C", str(directory / "ctl"), *arguments]
    with (directory / "log").open("ab") as log:
        process = subprocess.Popen(inside(0, command), stdout=log, stderr=log, stdin=subprocess.DEVNULL)
        try:
            yield process
        finally:
            process.kill()
            process.wait()


def check(database: Path, clients: dict[bytes, Client], now: float, tally: Tally) -> None:
    """Check the clients' unexpired leases against a copy of the lease store."""
    with tempfile.TemporaryDirectory(prefix="ddhcp-kills-") as place:
        for suffix in ("", "-wal"):
            if Path(f"{database}{suffix}").exists():
                shutil.copy(f"{database}{suffix}", f"{place}/{database.name}{suffix}")
        Path(f"{place}/{database.name}.lock").touch()
        store = SqliteStore(Path(place) / database.name)
        remembered = store.load()
        store.close()
    tally.set_aside += remembered.set_aside is not None
    rows = {lease.address: lease for lease in remembered.leases}
    for client in clients.values():
        if not client.address or client.lease_ends_at <= now:
            continue
        tally.checked += 1
        row = rows.get(client.address)
        if row is None or row.state != "leased" or row.chaddr[:6] != client.mac:
            tally.missing += 1
        elif row.latest_end(now) < client.lease_ends_at - TOLERANCE_S:
            tally.short += 1


def run(kills: int, seed: int, show_progress: bool = True) -> Tally:
    """Kill and restart the daemon ``kills`` times. Raises RuntimeError if it does not reply after a start."""
    tally, rng = Tally(), random.Random(seed)
    with tempfile.TemporaryDirectory(prefix="ddhcp-kills-") as place, realms():
        directory = Path(place)
        load = Load(CLIENTS_END, rng, tally)
        is_first = True
        while tally.kills < kills:
            (directory / "ddhcp.toml").write_text(f"[store]\nrenewal-slack = {rng.choice(SLACKS_S)}\n")
            options = ["-F", str(directory / "ddhcp.toml"), "-s", str(CLIENTS), "-B", str(BLOCK_TIMEOUT_S)]
            options += ["-L"] if is_first else []
            with daemon(directory, *options) as process:
                started_at = boot_time()
                if is_first or rng.random() >= EARLY_SHARE:
                    load.run(started_at + ANSWER_WITHIN_S, until_answered=True)
                    if load.answered_at < started_at:
                        raise RuntimeError(
                            f"no answer within {ANSWER_WITHIN_S:.0f} s of start {tally.kills + 1}; its log ends:\n"
                            + "\n".join((directory / "log").read_text(errors="replace").splitlines()[-5:])
                        )
                    if not is_first:
                        tally.recovery_s.append(load.answered_at - started_at)
                    elif not load.serve_all(ANSWER_WITHIN_S):
                        raise RuntimeError(f"not every client had an address within {ANSWER_WITHIN_S:.0f} s")
                    load.run(boot_time() + rng.uniform(*LIFE_S))
                else:
                    load.run(boot_time() + rng.uniform(0, EARLY_S))
                process.send_signal(signal.SIGKILL)
                process.wait()
                killed_at = boot_time()
            is_first = False
            time.sleep(0.01)  # let the daemon's last replies arrive
            load.drain()
            tally.kills += 1
            check(directory / "leases.sqlite", load.clients, killed_at, tally)
            if show_progress and tally.kills % 50 == 0:
                print(json.dumps(tally.summary()), file=sys.stderr, flush=True)
    return tally


def main() -> int:
    """Run the kill test and print the results; return 1 if it failed."""
    parser = argparse.ArgumentParser(prog="python -m bench.kills", description=__doc__.splitlines()[0])
    parser.add_argument("--kills", type=int, default=1000, help="number of kills (default 1000)")
    parser.add_argument("--seed", type=int, default=1, help="random seed (default 1)")
    options = parser.parse_args()
    try:
        kernel.isolate()
        tally = run(options.kills, options.seed)
    except (RuntimeError, OSError, subprocess.CalledProcessError) as error:
        print(f"kill test: {error}", file=sys.stderr)
        return 2
    print(json.dumps(tally.summary()))
    return 1 if tally.failures else 0


if __name__ == "__main__":
    sys.exit(main())
