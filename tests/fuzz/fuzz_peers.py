"""Generate peer messages from fuzzer input."""

from collections.abc import Callable

from fuzz_memos import memo_payload
from fuzz_source import Source

from ddhcp import swarm
from ddhcp.core import Pool
from ddhcp.core.membership.subnet_list import SubnetList
from ddhcp.core.policy import network_of
from ddhcp.swarm import identity, sync
from support.segment import NODE_ADDRESS

KEYS = swarm.KeyRing(key := swarm.Key.derive(b"a key for fuzzing"), (key,))
MIXED_KEYS = swarm.KeyRing(key, (key,), is_mixed=True)
NO_NONCE = bytes(swarm.NONCE_SIZE)
LEASE_COMMANDS = (swarm.RENEWLEASE, swarm.LEASEACK, swarm.LEASENAK, swarm.RELEASE)
TIMES_S = (0, 1, 5, 60, 300, 700, 65535)
ALL_CAPABILITIES = 0xFFFFFFFF


class Known:
    """The clients and transaction IDs seen so far, which generated messages can refer to."""

    def __init__(self, pool: Pool) -> None:
        self.pool = pool
        self.clients: list[tuple[bytes, bytes]] = [(bytes(16), b"\1\1")]  # chaddr, identity
        self.xids: list[int] = [0]
        self.incarnation = self.subnets_digest = bytes(8)  # of the fuzzed node
        self.sections: list[sync.BlockSection] = []  # from its SYNC messages
        self.segment_in = self.segment_out = 0  # the latest SYNC segment numbers to and from it

    def address(self, source: Source) -> int:
        """Draw an address in the pool or just outside it."""
        return (self.pool.prefix + source.number(1) % (self.pool.address_count + 4) - 2) & 0xFFFFFFFF

    def index(self, source: Source) -> int:
        """Draw a block index, possibly one past the end."""
        return source.below(self.pool.block_count + 1)

    def xid(self, source: Source) -> int:
        """Draw a known or arbitrary transaction ID."""
        return self.xids[-1 - source.below(len(self.xids))] if source.flag() else source.number(4)


def _hearsay(s: Source, k: Known) -> swarm.Hearsay:
    return swarm.Hearsay(
        tuple(
            swarm.HeardClaim(k.index(s), s.pick(TIMES_S), s.fixed(8), s.pick((bytes(16), *PEER_ADDRESSES)))
            for _ in range(s.below(4))
        ),
        s.flag(),
    )


def _locate(s: Source, k: Known) -> swarm.Locate:
    return swarm.Locate(tuple(swarm.WantedClient(k.xid(s), *s.pick(k.clients)) for _ in range(s.below(3))))


def _incarnation(s: Source) -> bytes:
    """Draw a peer's incarnation, which rarely signals a restart."""
    return bytes((s.below(8) // 7,)) * swarm.INCARNATION_SIZE


def _address_record(s: Source, k: Known, first: int) -> sync.AddressRecord:
    record = sync.AddressRecord(first + s.below(k.pool.block_size + 1), s.edge(4), s.pick(NODES))
    record.state, record.flags, record.fqdn_flags = s.below(4), s.number(1), s.number(1) - 1
    record.remaining_s, record.term_s, record.age_s, record.granted_ago_ms = (s.edge(4) for _ in range(4))
    record.chaddr, record.identity = s.pick(k.clients)
    record.hostname, record.relay_info = s.short(), s.short()
    return record


def _block_section(s: Source, k: Known) -> sync.BlockSection:
    """Draw a reply to a SYNC section of the fuzzed node, or a section with an arbitrary replica set."""
    if s.flag() and k.sections:
        sent = s.pick(k.sections[-8:])
        section = sync.BlockSection(sent.first, sent.epoch, sent.founder, sent.members)
        section.answers = sent.asks
    else:
        members = [
            (node, s.edge(4), s.below(3), sync.NOT_LOST if s.flag() else s.edge(4)) for node in NODES if s.below(4)
        ]
        section = sync.BlockSection(k.pool.first_address(k.index(s)), s.edge(4), s.pick(NODES), members)
    section.flags = sync.IS_USED if s.flag() else s.number(1)
    section.claim_s, section.asks = s.pick(TIMES_S), s.edge(2)
    section.records = [_address_record(s, k, section.first) for _ in range(s.below(3))]
    return section


def _sync(s: Source, k: Known) -> sync.Sync:
    """Draw a SYNC segment, usually one that is in sequence so that its section is applied."""
    k.segment_in += 1
    if s.below(8) == 7:
        numbers = (s.edge(8), s.edge(8), s.edge(8), s.edge(4), s.edge(4))
    else:
        numbers = (k.segment_in, k.segment_in, k.segment_out * s.flag(), 0, 0)
    return sync.Sync(_incarnation(s), k.incarnation, *numbers, [_block_section(s, k)] if s.below(8) else [])


def _subnet_entry(s: Source, k: Known) -> swarm.SubnetEntry:
    network = network_of(k.address(s), s.pick((0, 24, 26, 27, 30, 32)))
    return swarm.SubnetEntry(
        network.prefix, network.prefix_len, s.flag(), s.flag(), s.flag(), *(s.edge(4) for _ in range(6))
    )


def _subnets(s: Source, k: Known) -> swarm.Subnets:
    """Draw a complete subnet list with its correct digest, or an arbitrary request, page or usage report."""
    entries = [_subnet_entry(s, k) for _ in range(s.below(3))]
    if s.flag():
        digest = SubnetList(entries, k.pool.block_size).digest
        return swarm.Subnets(digest, k.subnets_digest, total=len(entries), entries=tuple(entries))
    usage = tuple((k.address(s), s.edge(4)) for _ in range(s.below(3)))
    digests = (k.subnets_digest, bytes(8))
    return swarm.Subnets(s.pick(digests), s.pick(digests), s.flag(), s.edge(4), s.edge(4), tuple(entries), usage)


def peer_address(number: int) -> bytes:
    """The link-local address of a peer."""
    return b"\xfe\x80" + bytes(13) + bytes((0x10 + number,))


PEER_ADDRESSES = tuple(peer_address(number) for number in range(4))
NODES = (NODE_ADDRESS, *PEER_ADDRESSES, bytes(16))

EXTENSIONS: tuple[Callable[[Source, Known], swarm.ExtensionMessage], ...] = (
    lambda s, k: swarm.Hello(
        s.flag(),
        ALL_CAPABILITIES if s.flag() else s.number(4),
        _incarnation(s),
        "fuzz",
        blocks=tuple(s.number(1) for _ in range(s.number(1) % 4)),
        subnets=k.subnets_digest if s.flag() else b"",
    ),
    lambda s, k: swarm.LookupMessage(k.address(s), k.xid(s), *s.pick(k.clients)),
    lambda s, k: swarm.Found(s.flag(), k.address(s), k.xid(s), s.pick(k.clients)[0], s.pick(TIMES_S)),
    _locate,
    lambda s, k: swarm.Redirect(k.address(s), k.xid(s), s.pick(k.clients)[0], s.pick(PEER_ADDRESSES)),
    lambda s, k: swarm.Surrender(k.address(s), k.xid(s), *s.pick(k.clients), s.flag()),
    lambda s, k: swarm.SurrenderAck(k.address(s), k.xid(s), s.pick(k.clients)[0]),
    lambda s, k: swarm.Challenge(s.fixed(16) if s.flag() else NO_NONCE, s.fixed(16) if s.flag() else NO_NONCE, 0),
    _hearsay,
    lambda s, k: swarm.Memo(memo_payload(s, k.address(s), s.pick(k.clients)[0][:6])),
    _sync,
    _subnets,
    lambda s, k: identity.Roster(
        tuple(identity.RosterEntry(s.pick(NODES), s.pick(NODES), s.below(4), s.edge(4)) for _ in range(s.below(4))),
        tuple(identity.RosterBeacon(s.pick(NODES), s.below(6), s.below(4)) for _ in range(s.below(2))),
    ),
    lambda s, k: identity.CloneCheck(s.pick(NODES), _incarnation(s), k.incarnation, s.edge(4), s.pick(NODES), s.flag()),
    lambda s, k: swarm.Hello(False, ALL_CAPABILITIES, _incarnation(s), "fuzz", is_leaving=True, hands_over=s.flag()),
    lambda s, k: swarm.NamedRenewal(
        k.address(s),
        k.xid(s),
        s.pick(k.clients)[0],
        s.pick(TIMES_S),
        s.below(17) - 1,
        s.fixed(s.below(8)),
        s.pick((b"", s.pick(k.clients)[1])),
        s.fixed(s.below(8)),
        s.flag(),
        s.flag(),
        s.flag(),
    ),
)


class Peer:
    """A fake peer of the fuzzed node. ``sealer`` authenticates its messages; None without a swarm key."""

    def __init__(self, number: int, pool: Pool, keys: swarm.KeyRing | None) -> None:
        self.address = peer_address(number)
        # Node IDs above and below the fuzzed node's cover both outcomes of a claim dispute.
        node_id = bytes((0x02, 0, 0, 0, number * 2, 0, 0, 0))
        self.codec = swarm.SwarmCodec(node_id, pool.prefix, pool.prefix_len, pool.block_size)
        self.sealer = swarm.Sealer(keys, b"epoch  " + bytes((number,))) if keys is not None else None

    def message(self, source: Source, known: Known) -> bytes:
        """Generate a well-formed peer message."""
        kind = source.below(4 + 2 * len(EXTENSIONS))
        if kind == 0:
            claims = [(known.index(source), source.pick(TIMES_S)) for _ in range(source.below(5))]
            return self.codec.update_claim(claims)
        if kind == 1:
            return self.codec.inquire([known.index(source) for _ in range(source.below(5))])
        if kind in (2, 3):
            address = known.address(source).to_bytes(4, "big")
            field = address[::-1] if source.flag() else address
            command = source.pick(LEASE_COMMANDS)
            return self.codec.lease_message(
                command, field, known.xid(source), source.pick(TIMES_S), source.pick(known.clients)[0]
            )
        return self.codec.write(EXTENSIONS[(kind - 4) % len(EXTENSIONS)](source, known))

    def sealed(self, data: bytes, destination: bytes) -> bytes:
        """Add an authentication tag to ``data`` if the swarm has a key."""
        return data if self.sealer is None else self.sealer.seal(data, self.address, destination)

    def opened(self, data: bytes, sender: bytes, destination: bytes) -> bytes:
        """Verify and remove the authentication envelope of a datagram, if it has one."""
        if self.sealer is None or not swarm.is_sealed(data):
            return data
        return self.sealer.open(data, sender, destination).data

    def answer_to(self, data: bytes, sender: bytes) -> bytes | None:
        """Return the response if ``data`` is an authentication challenge, else None."""
        _, message = self.codec.decode(data)
        if not isinstance(message, swarm.Extension) or message.command != swarm.CHALLENGE:
            return None
        challenge = swarm.read_extension(message)
        assert isinstance(challenge, swarm.Challenge)
        if challenge.nonce == NO_NONCE:
            return None
        return self.sealed(self.codec.write(swarm.Challenge(NO_NONCE, challenge.nonce, 0)), sender)


def learn(known: Known, data: bytes) -> None:
    """Record the IDs, digests and replica sets in a message that the fuzzed node sent."""
    _, message = swarm.decode(data)
    if isinstance(message, swarm.LeaseMessage):
        known.xids.append(message.xid)
        return
    if not isinstance(message, swarm.Extension):
        return
    value = swarm.read_extension(message)
    if isinstance(value, swarm.LookupMessage | swarm.Surrender):
        known.xids.append(value.xid)
    elif isinstance(value, swarm.Locate):
        known.xids += [client.xid for client in value.clients]
    elif isinstance(value, swarm.Hello):
        known.incarnation, known.subnets_digest = value.incarnation, value.subnets or known.subnets_digest
    elif isinstance(value, sync.Sync):
        known.segment_out = value.number or known.segment_out
        known.sections += value.sections
