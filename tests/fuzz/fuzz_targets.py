"""Fuzz targets: one for each parser of external input.

A target takes bytes. It fails by raising AssertionError for a violated invariant, or by letting an exception escape.
Log events are formatted as with debug logging.
"""

import contextlib
import json
import logging
import random
from collections.abc import Callable
from ipaddress import IPv4Network
from types import SimpleNamespace

import fuzz_dhcp6
from fuzz_peers import KEYS
from fuzz_session import fuzz_session
from fuzz_source import Source

from ddhcp import dhcp, swarm
from ddhcp.console.errors import SettingsError, StartError
from ddhcp.control_protocol import protocol
from ddhcp.core import Node
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.control_socket.handler import ControlHandler
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.effect_runner import EffectRunner
from ddhcp.daemon.health.daemon_checks import DaemonState
from ddhcp.daemon.hooks.runner import Hooks
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.logs.setup import EventFormatter
from ddhcp.daemon.wiring import build_api
from ddhcp.settings import Settings, loader, schema
from ddhcp.store.committer import Committer
from ddhcp.store.database import MemoryStore
from ddhcp.system.clock import boot_time
from support.segment import POOL, Segment
from support.shared_config import config_manager

SOURCE = b"\xfe\x80" + bytes(13) + b"\x09"
RECEIVED = ("dhcp.recv_pkg", "mcast.recv_pkg", "direct.recv_pkg")
FORMATTER = EventFormatter(with_time=False)
MAX_COUNTERS = 300  # far more than there are names of counters
SEAL_REASONS = {"unsealed", "bad-seal", "unknown-key"}


def fuzz_dhcp(data: bytes) -> None:
    """Check that DHCP messages round-trip, and that each rejection has a known reason."""
    try:
        message = dhcp.Message.decode(data)
    except dhcp.DecodeError:
        return
    message.options.pop(0, None)
    assert dhcp.Message.decode(message.encode()) == message
    assert all(dhcp.format_option(code, value).isprintable() for code, value in message.options.items())
    for leasequery in (False, True):
        reason = None
        try:
            dhcp.parse_request(data, leasequery=leasequery)
        except dhcp.DecodeError as error:
            reason = error.reason
        assert reason is None or reason in dhcp.REASONS
    with contextlib.suppress(dhcp.DecodeError):
        reply = dhcp.build_bootp_reply(dhcp.parse_bootp(data), your_address=1, options={1: bytes(4)})
        assert len(reply) == dhcp.MIN_REPLY


def fuzz_swarm(data: bytes) -> None:
    """Check that peer messages and their extension payloads round-trip."""
    try:
        header, message = swarm.decode(data)
    except swarm.DecodeError:
        return
    again = swarm.encode(header, message)
    assert swarm.decode(again) == (header, message)
    if not isinstance(message, swarm.Extension):
        return
    try:
        value = swarm.read_extension(message)
    except swarm.DecodeError:
        return
    command, count, payload = swarm.write_extension(value)
    assert swarm.read_extension(swarm.Extension(command, count, payload)) == value


def fuzz_seal(data: bytes) -> None:
    """Check that authenticated messages round-trip, and that modified or reflected ones are rejected."""
    source = Source(data)
    sealer = swarm.Sealer(KEYS, source.fixed(swarm.INCARNATION_SIZE))
    sender, receiver = source.fixed(16), source.fixed(16)
    at, change = source.number(2), source.number(1)
    message = source.bytes(len(data))
    assert _refusal(sealer, message, sender, receiver) in SEAL_REASONS | {None}
    if len(message) < swarm.HEADER_SIZE or swarm.is_sealed(message):
        return
    sealed = sealer.seal(message, sender, receiver)
    if len(sealed) > swarm.MAX_DATAGRAM:
        return
    opened = sealer.open(sealed, sender, receiver)
    assert (opened.data, opened.epoch, opened.number) == (message, sealer.epoch, sealer.number)
    if sender != receiver:
        assert _refusal(sealer, sealed, receiver, sender) == "bad-seal"
    if change:
        at %= len(sealed)
        forged = sealed[:at] + bytes((sealed[at] ^ change,)) + sealed[at + 1 :]
        assert _refusal(sealer, forged, sender, receiver) in SEAL_REASONS


def _refusal(sealer: swarm.Sealer, data: bytes, sender: bytes, receiver: bytes) -> str | None:
    """Return the reason why a datagram fails authentication, or None if it passes."""
    try:
        sealer.open(data, sender, receiver)
    except swarm.DecodeError as error:
        return error.reason
    return None


def fuzz_settings(data: bytes) -> None:
    """Check that a configuration file yields a node or a printable error."""
    refusal = ""
    try:
        settings = loader.combine(loader.parse(data, "ddhcp.toml"), Settings())
        network = settings[schema.NETWORK_SETTING] or IPv4Network("10.0.0.0/24")
        Node(node_config(settings, network), random.Random(1))
    except (SettingsError, StartError) as error:
        refusal = str(error)
    assert all(line.isprintable() for line in refusal.splitlines())


def _raise(error: Exception) -> None:
    raise error


class _Lines(logging.Handler):
    """A log handler that asserts that each event is one printable line."""

    def emit(self, record: logging.LogRecord) -> None:
        assert FORMATTER.format(record).isprintable()


class ControlTarget:
    """Fuzzes the control socket's request handling, keeping state between inputs."""

    def __init__(self) -> None:
        segment = Segment()
        for client in range(1, 6):
            segment.lease(client, o12=b"host\n" + bytes((client,)))
        log = EventLog(_Lines(), logging.DEBUG)
        counters = {"daemon.exceptions": 0}
        store = MemoryStore()
        self._effect_runner = EffectRunner(
            segment.node,
            store,
            Committer(store),
            log,
            Hooks(None, log),
            counters,
            lambda effect, now: None,
            report=_raise,
        )
        host = SimpleNamespace(
            shared_config=config_manager(segment.node, segment.feed),
            feed_event=lambda event: self._effect_runner.feed(event, boot_time()),
            statistics=segment.node.statistics,
            daemon_state=lambda: DaemonState("server0", True, ("client0",), (), "memory", None, 1.0),
            history=lambda arguments: {},
            drain=lambda: None,
            reload=lambda dry_run: {},
        )
        api = build_api(segment.node, host, log.recent)
        self._operator = ControlHandler(segment.node, log, api, counters, serves_clients=lambda: True)

    def __call__(self, data: bytes) -> None:
        """Check that a control request round-trips, and gets a response or a one-line error."""
        protocol.request_is_complete(data)
        refusal, answer = "", ""
        with contextlib.suppress(BlockingIOError):
            try:
                request = protocol.parse_request(data)
                assert protocol.parse_request(request.encode()) == request
                answer = self._operator.answer(request)
                if request.command == protocol.Command.JSON:
                    json.loads(answer)
            except ValueError as error:
                refusal = str(error)
        assert refusal.isprintable()
        assert all(line.replace("\t", " ").isprintable() for line in answer.splitlines())


class NodeTarget:
    """Feeds each input to a node as a DHCP, multicast and unicast datagram, keeping state between inputs."""

    def __init__(self) -> None:
        self._segment = Segment()

    def __call__(self, data: bytes) -> None:
        segment = self._segment
        received = [segment.count(name) for name in RECEIVED]
        segment.feed(e.DhcpReceived(segment.link.name, data, 0, 0xFFFFFFFF))
        segment.feed(e.SwarmReceived(data, SOURCE, True))
        segment.feed(e.SwarmReceived(data, SOURCE, False))
        segment.pass_time(0.05)
        statistics = segment.node.statistics()
        assert [segment.count(name) for name in RECEIVED] == [number + 1 for number in received]
        assert all(value >= 0 for value in statistics.values())
        assert len(statistics) < MAX_COUNTERS
        assert len(segment.node.leases()) <= POOL.address_count
        for effect in segment.effects:
            if isinstance(effect, f.Log):
                record = logging.LogRecord("", effect.level, "", 0, effect.event, (), None)
                record.fields = effect.fields
                assert FORMATTER.format(record).isprintable()
        segment.effects.clear()
        segment.replies.clear()


TARGETS: dict[str, Callable[[], Callable[[bytes], None]]] = {
    "dhcp": lambda: fuzz_dhcp,
    "dhcp6": lambda: fuzz_dhcp6.fuzz_codec,
    "swarm": lambda: fuzz_swarm,
    "seal": lambda: fuzz_seal,
    "control": ControlTarget,
    "settings": lambda: fuzz_settings,
    "node": NodeTarget,
    "session": lambda: fuzz_session,
    "node6": fuzz_dhcp6.NodeTarget,
    "session6": lambda: fuzz_dhcp6.fuzz_session,
}
