"""Generate the management messages that daemons exchange in MEMO from fuzzer input."""

import zlib
from collections.abc import Callable

from fuzz_source import Source

from ddhcp.daemon.cluster import messages as m
from ddhcp.daemon.names import messages as names
from ddhcp.daemon.shared_config.records import BUCKETS
from ddhcp.store.history import HistoryQuery
from ddhcp.store.periods import HistoryRow


def _client(s: Source, address: int, mac: bytes) -> m.Client:
    return m.Client(address, mac, s.pick(m.STATES), s.number(1) - 9, s.edge(4), s.edge(4), b"", s.short(), s.short())


def _chunk(data: bytes, offset: int) -> m.ConfigChunk:
    return m.ConfigChunk(zlib.crc32(data), len(data), offset, data)


_MESSAGES: tuple[Callable[[Source, int, bytes], m.Message], ...] = (
    lambda s, address, mac: m.ClientsRequest(s.edge(4), address if s.flag() else s.edge(4)),
    lambda s, address, mac: m.ClientsReply(s.edge(4), (_client(s, address, mac),), s.edge(4), s.flag()),
    lambda s, address, mac: m.LeaseRequest(s.edge(4), address, mac if s.flag() else b""),
    lambda s, address, mac: m.LeaseReply(s.edge(4), (_client(s, address, mac),), s.flag()),
    lambda s, address, mac: m.PeriodsRequest(s.edge(4), HistoryQuery(address if s.flag() else mac), s.edge(4)),
    lambda s, address, mac: m.periods_page(s.edge(4), [HistoryRow(address, mac, s.edge(8), s.edge(8), s.edge(8))]),
    lambda s, address, mac: m.ConfigSummary((s.edge(8),) * BUCKETS, s.flag(), s.pick(list(m.ConfigState)), "a\nnote"),
    lambda s, address, mac: m.ConfigRequest((s.edge(8),) * BUCKETS, s.edge(4)),
    lambda s, address, mac: _chunk(s.short(), s.edge(4)),
)


def memo_payload(s: Source, address: int, mac: bytes) -> bytes:
    """Generate a management message about this address and MAC, or a message type with an arbitrary body."""
    match s.below(8):
        case 6:
            return names.encode(names.NamesRequest(s.edge(4), address if s.flag() else s.edge(8)), 0.0)
        case 7:
            return (s.pick(names.KINDS) if s.flag() else bytes((s.below(16),))) + s.some()
    return m.write(s.pick(_MESSAGES)(s, address, mac))
