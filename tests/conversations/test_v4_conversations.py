"""Where dnsmasq, Kea and ISC dhcpd agree about a conversation, ddhcp does the same, alone and as a pair.

DDHCP_CONVERSATION_SEEDS sets the seeds: a count, or FIRST-LAST.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from conversations.comparison import Outcome, agreed, differences, seeds
from conversations.v4.deliberate import DELIBERATE
from conversations.v4.identities import RESERVED_BY, changing_identities
from conversations.v4.player import play
from conversations.v4.script import Device, Script, Step, draw
from conversations.v4.servers import LAB_ADDRESSES, REFERENCES, Ddhcp, real_server
from conversations.v4.site import Site, Subnet
from support.repetitions import repeated_after
from support.server_lab import ServerLab


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[ServerLab]:
    made = ServerLab(*LAB_ADDRESSES)
    yield made
    made.close()


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(1, seeds(default=8)))
def test_ddhcp_does_what_the_other_servers_agree_on(lab: ServerLab, tmp_path: Path, seed: int) -> None:
    compare(draw(seed), lab, tmp_path, seed)


@pytest.mark.repetition
@pytest.mark.parametrize("seed", seeds(default=1))
@pytest.mark.parametrize("reserved_by", RESERVED_BY)
def test_changing_identities(lab: ServerLab, tmp_path: Path, reserved_by: str, seed: int) -> None:
    compare(changing_identities(reserved_by, seed), lab, tmp_path, seed)


def compare(script: Script, lab: ServerLab, tmp_path: Path, seed: int) -> None:
    references = []
    for name in REFERENCES:
        with real_server(lab, name, tmp_path / name) as server:
            references.append(play(script, server))
    for count in (1, 2):
        ours = play(script, Ddhcp(count, seed))
        assert len({number for number, _, _ in agreed(references, ours)}) > len(ours) / 4, "too little was compared"
        found = differences(references, ours, DELIBERATE)
        assert not found, "\n".join((f"with {count} server(s):", *map(str, found)))


@pytest.mark.parametrize(
    ("theirs", "situation", "is_found"),
    [(("ACK",) * 3, "bound", True), (("ACK", "ACK", "none"), "bound", False), (("ACK",) * 3, "new", False)],
)
def test_only_unanimous_servers_in_the_same_situation_count(theirs, situation, is_found) -> None:
    references = [[Outcome("renew", "bound", {"answer": each})] for each in theirs]
    assert bool(differences(references, [Outcome("renew", situation, {"answer": "NAK"})])) is is_found


def test_each_deliberate_difference_is_documented() -> None:
    assert [each.documented for each in DELIBERATE if not each.is_documented()] == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("seed", repeated_after(2, range(4)))
def test_a_pair_renews_a_relayed_address_of_the_previous_server_by_unicast(seed: int) -> None:
    """The renewal bypasses the relay, and waits both for the partner's answer and for a claim."""
    devices = [Device(f"02:00:00:00:00:0{number}", "MAC", 3) for number in range(5)]
    steps = [Step("boot", "", 0), *(Step("bring free", "renew", number, seed * 5 + number) for number in range(1, 5))]
    script = Script(Site({number: Subnet(number) for number in (1, 2, 3)}), devices, steps)
    assert [each.facts["answer"] for each in play(script, Ddhcp(2, seed))[1:]] == ["ACK"] * 4
