"""``ddhcp join`` at servers that have no room for another routed peer."""

from unittest.mock import Mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.daemon.health.occurrences import finding
from ddhcp.setup.completion import Completion


def test_join_ends_at_once_with_the_refusal_and_can_be_repeated(tmp_path):
    problems = [finding("policy-missing", "No subnet."), finding("too-many-routed", "No room.")]
    status = {"problems": [each.as_json() for each in problems]}
    state = Mock()
    state.instance.unfinished = tmp_path / "unfinished"
    state.instance.unfinished.touch()
    state.instance.wait = lambda is_over, timeout_s: status if is_over(status) else pytest.fail("join waits on")
    with pytest.raises(StartError, match=r"^No room\."):
        Completion(state).start()
    assert state.instance.unfinished.exists()
