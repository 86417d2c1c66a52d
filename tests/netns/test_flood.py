"""A flood of malformed packets on both links of a real daemon with debug logging (I6, I11, I35, I36)."""

from pathlib import Path

import pytest

from bench import flood

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PACKETS = 20_000
MOST_GROWTH_KIB = 1024  # of about 40,000; measured after the tables have filled


@pytest.mark.repetition
def test_malformed_packets_leave_the_daemon_serving_and_its_memory_flat(isolated: None, tmp_path: Path) -> None:
    """Error paths leak nothing, and debug logging causes no failure (I6, I11)."""
    outcome = flood.run(PACKETS, 1, debug=True, directory=tmp_path)
    assert outcome.problems() == []
    assert outcome.read > PACKETS * 0.9, "the daemon received the flood"
    assert outcome.rss_after_kib - outcome.rss_kib < MOST_GROWTH_KIB
