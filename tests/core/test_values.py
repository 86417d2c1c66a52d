"""Configuration values are immutable, and values on the packet path are hashable."""

import copy
import pickle
from dataclasses import FrozenInstanceError

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core.effects import ForgetLease


def test_a_pool_cannot_be_modified() -> None:
    with pytest.raises(FrozenInstanceError):
        Pool(0x0A000000, 24, 32).block_size = 16  # type: ignore[misc]


def test_unfrozen_values_hash_by_their_fields() -> None:
    assert len({ForgetLease(1), ForgetLease(1), ForgetLease(2)}) == 2


@pytest.mark.parametrize("value", [NodeConfig(Pool(0x0A000000, 24, 32)), ForgetLease(1)])
def test_hashable_values_can_be_copied_and_pickled(value) -> None:
    """The compiled build needs ``ddhcp.primitives.pickling`` for this."""
    assert copy.deepcopy(value) == pickle.loads(pickle.dumps(value)) == value
