"""Run the fuzz targets on their seeds, and on mutations that Hypothesis draws and shrinks. `make fuzz` draws more."""

import os
import random

import fuzz_dhcp6
import pytest
from fuzz_seeds import seeds
from fuzz_session import Session
from fuzz_source import Source
from fuzz_targets import TARGETS
from hypothesis import given, settings
from hypothesis import strategies as st

from ddhcp import dhcp6, swarm
from ddhcp.control_protocol import protocol
from ddhcp.dhcp import parse_request
from ddhcp.settings import loader
from ddhcp.swarm.constants import ENVELOPE

INPUTS = {"session": 100, "settings": 200, "node": 2500, "node6": 1500, "session6": 2}  # mutations of all seeds
MOST_INPUTS = 5000
EXAMPLES = int(os.environ.get("DDHCP_FUZZ_EXAMPLES", "200"))  # of Hypothesis; costly targets get as much fewer


def mutated(data: bytes, rng: random.Random) -> bytes:
    """Apply one to four random byte replacements, deletions, insertions or repetitions."""
    value = bytearray(data)
    for _ in range(rng.randint(1, 4)):
        at = rng.randrange(len(value) + 1)
        match rng.randrange(4):
            case 0 if at < len(value):
                value[at] = rng.choice((0, 1, 0x7F, 0xFF, rng.randrange(256)))
            case 1:
                del value[at : at + rng.randint(1, 8)]
            case 2:
                value[at:at] = rng.randbytes(rng.randint(1, 8))
            case _:
                value[at:at] = value[at : at + rng.randint(1, 32)]
    return bytes(value)


@pytest.mark.slow
@pytest.mark.parametrize("name", TARGETS)
def test_seeds_and_mutations(name: str) -> None:
    """A property that breaks, or an exception, fails it."""
    # tests/rules.md: I36
    target = TARGETS[name]()
    rng = random.Random(name)
    corpus = seeds(name)
    for seed in corpus:
        target(seed)
    for _ in range(INPUTS.get(name, MOST_INPUTS)):
        target(mutated(rng.choice(corpus), rng))


@pytest.mark.slow
@pytest.mark.parametrize("name", TARGETS)
def test_drawn_edits_of_the_seeds(name: str) -> None:
    """Hypothesis prefers the edges of each range, and reduces a failing input to its fewest edits."""
    target = TARGETS[name]()
    corpus = seeds(name)
    edit = st.tuples(st.integers(0, max(map(len, corpus))), st.integers(0, 8), st.binary(max_size=8))

    @settings(max_examples=max(2, EXAMPLES * INPUTS.get(name, MOST_INPUTS) // MOST_INPUTS))
    @given(st.sampled_from(corpus), st.lists(edit, min_size=1, max_size=8))
    def check(seed: bytes, edits: list[tuple[int, int, bytes]]) -> None:
        data = bytearray(seed)
        for place, removed, inserted in edits:
            at = place % (len(data) + 1)
            data[at : at + removed] = inserted
        target(bytes(data))

    check()


@pytest.mark.parametrize("data", [b"", b"\0", b"\xff"])
@pytest.mark.parametrize("name", TARGETS)
def test_empty_and_one_byte_inputs(name: str, data: bytes) -> None:
    TARGETS[name]()(data)


def test_seeds_parse() -> None:
    for seed in seeds("dhcp"):
        message = parse_request(seed, leasequery=True) if seed[0] == 1 else None
        assert message is None or message.message_type
    for seed in seeds("dhcp6"):
        dhcp6.parse_request(seed)
    for seed in seeds("control"):
        protocol.parse_request(seed)
    for seed in seeds("settings"):
        loader.parse(seed, "ddhcp.toml")
    kinds = set()
    for seed in seeds("swarm"):
        header, message = swarm.decode(seed)
        assert swarm.encode(header, message) == seed
        kinds.add(header.command)
        if isinstance(message, swarm.Extension) and message.command not in (swarm.SEALED, ENVELOPE):
            swarm.read_extension(message)
    unassigned = {33, 34, 38, 39}
    assert kinds > set(range(swarm.FIRST_EXTENSION, swarm.LAST_EXTENSION + 1)) - {swarm.SEALED, *unassigned}, (
        "every kind of extension"
    )


@pytest.mark.slow
def test_event_sequence_seeds_reach_leases_and_peers() -> None:
    """A seed whose client gets no lease, or whose peer is ignored, would test nothing."""
    leased, with_peers = 0, 0
    for seed in seeds("session"):
        source = Source(seed)
        session = Session(source)
        session.play(source)
        leased += bool(session.disk.leases)
        with_peers += bool(session.node.inspect.peers(session.now))
    assert leased > 5
    assert with_peers > 5


@pytest.mark.slow
def test_a_dhcpv6_sequence_reaches_leases() -> None:
    source = Source(seeds("session6")[0])
    session = fuzz_dhcp6.Session(source)
    session.play(source)
    assert session.granted


def test_generated_sync_subnets_and_memo_messages_are_applied() -> None:
    source = Source(seeds("session")[0])
    session = Session(source)
    session.play(source)
    assert any(row.state == "leased" and row.chaddr == bytes(16) for row in session.disk.leases.values())
    assert session.node.subnets.differences()
    assert session.node.statistics()["direct.send_memo"]
