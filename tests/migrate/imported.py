"""Import configurations, and probe a node that runs the result in virtual time."""

import random
import tomllib
from dataclasses import dataclass, field
from ipaddress import IPv4Address, IPv4Interface, IPv6Interface, ip_network
from pathlib import Path

from ddhcp.core import Node, effects, events
from ddhcp.dhcp import Message, format_option, option_name
from ddhcp.dhcp import constants as c
from ddhcp.migrate.host_network import HostNetwork
from ddhcp.migrate.main import _config
from ddhcp.migrate.model import ImportModel
from ddhcp.migrate.reader_dispatch import read_all
from ddhcp.migrate.writer import Overrides, write
from ddhcp.settings import parse

NOW = 1_800_000_000.0
NAMES = {"ns.school.example": ["10.2.0.5"], "printer": ["10.2.0.6"], "pool.ntp.example": ["192.0.2.1", "192.0.2.2"]}
REQUESTED = bytes(code for code in range(1, 255) if not 50 <= code <= 57 and code not in (61, 80, 81, 82, 108, 118))


def read_model(
    directory: Path, files: dict[str, str | bytes], *addresses: str, now: float = NOW
) -> tuple[ImportModel, HostNetwork, bool]:
    """Write the files and read those at the top level. ``addresses`` are the machine's, as "eth0 192.168.1.1/24"."""
    for name, text in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
    given = list(map(str.split, addresses))
    host_network = HostNetwork(
        [(name, IPv4Interface(address)) for name, address in given if ":" not in address],
        resolve=lambda name: list(map(IPv4Address, NAMES.get(name, ()))),
        addresses6=[(name, IPv6Interface(address)) for name, address in given if ":" in address],
    )
    model = ImportModel()
    tops = [directory / name for name in files if "/" not in name]
    return model, host_network, read_all(tops, model, host_network, now)


def imported(
    directory: Path, files: dict[str, str | bytes], *addresses: str, network: str | None = None
) -> tuple[dict, list[str]]:  # type: ignore[type-arg]
    """Return the validated configuration and the notes."""
    result = Imported(directory, files, *addresses, network=network)
    return result.document, result.notes


@dataclass
class Probe:
    """A client's DISCOVER, arriving on ``interface`` directly or through the relay agent ``relay``."""

    mac: str
    options: dict[int, bytes] = field(default_factory=dict)
    interface: str = "eth0"
    relay: str = "0.0.0.0"

    def message(self, xid: int) -> Message:
        options = {c.OPT_MESSAGE_TYPE: bytes((c.DISCOVER,)), c.OPT_PARAMETER_LIST: REQUESTED, 57: b"\5\xdc"}
        chaddr, giaddr = bytes.fromhex(self.mac.replace(":", "")).ljust(16, b"\0"), int(IPv4Address(self.relay))
        return Message(
            xid=xid,
            flags=c.FLAG_BROADCAST,
            chaddr=chaddr,
            giaddr=giaddr,
            hops=min(1, giaddr),
            options=options | self.options,
        )


class Imported:
    """The result of an import, and a node configured with it."""

    imported_at = NOW

    def __init__(self, directory: Path, files: dict[str, str | bytes], *addresses: str, network: str | None = None):
        self.model, host_network, has_settings = read_model(directory, files, *addresses, now=self.imported_at)
        assert has_settings
        self.text = write(
            self.model, host_network, Overrides(network=ip_network(network) if network else None)
        ).configuration
        self.document = tomllib.loads(self.text)
        self.notes = [note.text for note in self.model.notes]
        self.config = _config(parse(self.text.encode(), "ddhcp.toml"))
        self._node, self._stored = Node(self.config, random.Random(0)), events.Start()
        self._now, self._xid = 1000.0, 0
        self._links = {
            name: IPv4Interface(address) for name, address in map(str.split, addresses) if ":" not in address
        }

    def _start(self) -> None:
        for name, address in self._links.items():
            # A router with a resolver, so that ddhcp's defaults show wherever the import fails to override them.
            around = events.Surroundings(forwards=True, answers_at=(int(address.ip),))
            link = events.ClientLink(
                name, int(address.ip), address.network.prefixlen, b"\2\0\0\0\0\1", surroundings=around
            )
            if name in set(self.document.get("client-interfaces", ())) - set(
                self.document.get("ipv6-only-interfaces", ())
            ):
                self._node.handle(events.ClientLinkUp(link), self._now)
        self._node.handle(self._stored, self._now)
        self._run(events.ServerLinkUp(b"\2\0\0\0\1\0", b"\xfe\x80" + bytes(13) + b"\1"), 120)

    def _run(self, event: events.Event, seconds: float) -> list[effects.Effect]:
        found, until = list(self._node.handle(event, self._now)), self._now + seconds
        while (deadline := self._node.deadline()) is not None and deadline <= until:
            self._now = max(self._now, deadline)
            found += self._node.handle(events.Wake(), self._now)
        self._now = until
        return found

    def offer(self, probe: Probe) -> Message | None:
        """Return the node's OFFER. The client retries while the node claims a block."""
        if not self._xid:
            self._start()
        self._xid += 1
        request = probe.message(self._xid)
        destination = int(self._links[probe.interface].ip) if request.giaddr else 0xFFFFFFFF
        for _ in range(3):
            done = self._run(events.DhcpReceived(probe.interface, request.encode(), request.giaddr, destination), 20)
            if replies := [each for each in done if isinstance(each, effects.SendDhcp)]:
                return Message.decode(replies[0].payload)
        return None

    def offered_options(self, options: dict[int, bytes] | None = None, mac: str = "", **where: str) -> dict[str, str]:
        """Return the readable OFFER for a client (by default a new one); empty if it gets none."""
        return readable(self.offer(Probe(mac or f"02:99:00:00:00:{self._xid:02x}", options or {}, **where)))


def readable(offer: Message | None) -> dict[str, str]:
    """Describe an OFFER by option name, ignoring encodings that mean the same to a client."""
    if offer is None:
        return {}
    options = {66: offer.sname.partition(b"\0")[0], 67: offer.file.partition(b"\0")[0]} | offer.options
    found = {"address": str(IPv4Address(offer.yiaddr)), "next-server": str(IPv4Address(offer.siaddr))}
    for code, data in options.items():
        if data and code not in (52, 53, 54, 61, 82):
            value = data.rstrip(b"\0") if code in (66, 67) else data.removesuffix(b"\xff") if code == 175 else data
            text = format_option(code, value).strip('"')
            found[option_name(code)] = ", ".join(sorted(text.split(", "))) if code in (43, 175) else text
    return found
