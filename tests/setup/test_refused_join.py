"""``ddhcp join`` at servers that have no room for another routed peer, or another block size."""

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


@pytest.mark.parametrize("is_heard", [False, True])
def test_a_join_with_another_block_size_names_the_cause_and_the_cure(tmp_path, is_heard):
    problems = [finding("policy-missing", "No subnet."), *[finding("other-swarm", "Blocks of 4.")] * is_heard]
    state = Mock()
    state.instance.unfinished = tmp_path / "unfinished"
    state.instance.unfinished.touch()
    state.instance.wait.return_value = {"problems": [each.as_json() for each in problems]}
    state.instance.daemon.ask.return_value = {"toml": ""}
    Completion(state).start()
    (warning,) = state.dialogue.warn.call_args.args
    assert ("firewalls" in warning) != is_heard
    assert warning.startswith("Blocks of 4. Run this command again with their -b") == is_heard
