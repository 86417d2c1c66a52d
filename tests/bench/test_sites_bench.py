"""A short run of the etcd benchmark."""

import pytest

from bench import sites

pytestmark = pytest.mark.netns


@pytest.mark.repetition
def test_each_node_has_two_keys_and_one_for_each_block(isolated: None, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sites, "SETTLE_S", 0.0)
    found = sites.measure(nodes=2, seconds=1.0)
    assert (found["keys"], found["watches"]) == (6, 0)
