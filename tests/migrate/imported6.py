"""Import DHCPv6 configurations and leases, and let clients talk to a node that runs the result in virtual time."""

import random
import time
from ipaddress import IPv6Interface
from itertools import count
from pathlib import Path

from imported import Imported

from ddhcp.core import effects, events
from ddhcp.core.membership.failure_detection import BEACON
from ddhcp.dhcp6 import Message, Relay
from ddhcp.dhcp6 import constants as c
from ddhcp.dhcp6.options import format_option, option_name
from ddhcp.migrate.ipv6.following import with_leased_prefixes
from ddhcp.migrate.ipv6.leases import report
from ddhcp.migrate.lease_import import import_leases
from ddhcp.store.database import SqliteStore
from ddhcp.system.clock import boot_time
from support.dhcp6 import NA, Client6, address

NOW = int(time.time())  # the store compares leases with the real clock
TOMORROW = NOW + 86400
LAN, LAN6 = "eth0 10.1.0.1/24", "eth0 2001:db8:1::1/64"
REQUESTED = b"".join(
    code.to_bytes(2, "big") for code in (16, 17, *range(21, 25), *range(27, 35), 41, 56, 59, 60, 64, 900)
)


def strings(*texts: bytes) -> bytes:
    """Encode a user class, or the data of a vendor class."""
    return b"".join(len(text).to_bytes(2, "big") + text for text in texts)


def relayed(link_address: str, options: dict[int, bytes] | None = None) -> list[Relay]:
    return [Relay(0, address(link_address), address("fe80::99"), options or {})]


class Imported6(Imported):
    """An import whose node serves DHCPv6 on eth0, with the imported leases in its store."""

    imported_at = NOW

    def __init__(self, directory: Path, files: dict[str, str | bytes], *addresses: str, network: str | None = None):
        super().__init__(directory, files, *addresses, network=network)
        self.rng, self._numbers = random.Random(0), count(0x100)
        own = [IPv6Interface(each.split()[1]) for each in addresses if each.startswith("eth0 ") and ":" in each]
        self._own = tuple((int(each.ip), each.network.prefixlen) for each in own if not each.is_link_local)
        if leases := self.model.dhcp6.leases:
            config = with_leased_prefixes(self.config, leases.values())
            report(self.model, config, NOW)
            self.notes = [note.text for note in self.model.notes]
            _, self.counts = import_leases(self.model.leases.values(), leases.values(), config, directory / "db")
            store = SqliteStore(directory / "db", self.config.pool)
            self._stored, self._now = store.load().start_event(), boot_time()
            store.close()

    def _start(self) -> None:
        # With a name server, so that ddhcp's default shows wherever the import fails to override it.
        link = events.ClientLink6("eth0", b"\2\0\0\0\0\1", address("fe80::1"), self._own, (address("2001:db8::bad"),))
        self._node.handle(events.ClientLink6Up(link), self._now)
        super()._start()

    def send6(self, request: Message, at: None, *, source: str, sender_mac: bytes) -> list[Message]:
        """Deliver a client's message, and return the answers."""
        if not self._xid:
            self._start()
        self._xid += 1
        port, is_multicast = (547, False) if request.relays else (546, True)
        done = self._run(
            events.Dhcp6Received("eth0", request.encode(), address(source), port, is_multicast, sender_mac), 5
        )
        sent = [each.payload for each in done if isinstance(each, effects.SendDhcp6)]
        return [Message.decode(each) for each in sent if not each.startswith(BEACON)]

    def client(
        self, options: dict[int, bytes] | None = None, *, mac: str = "", duid: str = "", **more: object
    ) -> Client6:
        """Return a client that asks for an address, unless ``kinds`` says otherwise."""
        settings = {"kinds": (NA,), "duid": bytes.fromhex(duid.replace(":", ""))} | more
        client = Client6(self, next(self._numbers), options={c.OPT_ORO: REQUESTED} | (options or {}), **settings)
        client.mac = bytes.fromhex(mac.replace(":", "")) or client.mac
        return client

    def gets(self, options: dict[int, bytes] | None = None, **settings: object) -> dict[str, object]:
        """Boot a client, and describe its Reply; empty if it gets nothing."""
        client = self.client(options, **settings)  # type: ignore[arg-type]
        return described(client.reply) | {"held": client.held} if client.boot() else {}

    def information(self, **settings: object) -> dict[str, object]:
        """Describe the Reply to an Information-request."""
        return described(self.client(**settings).send(c.INFORMATION_REQUEST, []))  # type: ignore[arg-type]

    def noted(self, text: str) -> list[str]:
        return [note for note in self.notes if text in note]


def described(reply: Message) -> dict[str, object]:
    """Return a reply's options by name, and as "times" the T1, T2, preferred and valid lifetime of its first lease."""
    own = (c.OPT_CLIENT_ID, c.OPT_SERVER_ID, c.OPT_PREFERENCE, c.OPT_STATUS_CODE, c.OPT_RAPID_COMMIT)
    found: dict[str, object] = {
        option_name(x): format_option(x, data) for x, data in reply.options.items() if x not in own
    }
    times = [(ia.t1_s, ia.t2_s, lease.preferred_s, lease.valid_s) for ia in reply.ias for lease in ia.leases]
    return found | ({"times": times[0]} if times else {})
