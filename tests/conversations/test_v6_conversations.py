"""ddhcp answers a DHCPv6 conversation as Kea does, alone and as a pair, except where the manual says otherwise.

DDHCP_CONVERSATION_SEEDS sets the seeds: a count, or FIRST-LAST.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from conversations.comparison import agreed, differences, seeds
from conversations.v6.deliberate import DELIBERATE
from conversations.v6.player import play
from conversations.v6.script import STEPS, draw
from conversations.v6.servers import Ddhcp, make_lab, real_kea
from support.repetitions import repeated_after
from support.server_lab import ServerLab


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[ServerLab]:
    made = make_lab()
    yield made
    made.close()


@pytest.mark.slow
@pytest.mark.parametrize("seed", repeated_after(1, seeds(default=4)))
def test_ddhcp_does_what_kea_does(lab: ServerLab, tmp_path: Path, seed: int) -> None:
    script = draw(seed)
    with real_kea(lab, tmp_path) as kea:
        references = [play(script, kea)]
    for count in (1, 2):
        ours = play(script, Ddhcp(count, seed))
        assert len({number for number, _, _ in agreed(references, ours)}) > STEPS / 2, "too little was compared"
        found = differences(references, ours, DELIBERATE)
        assert not found, "\n".join((f"with {count} server(s):", *map(str, found)))


def test_each_deliberate_difference_is_documented() -> None:
    assert [each.documented for each in DELIBERATE if not each.is_documented()] == []
