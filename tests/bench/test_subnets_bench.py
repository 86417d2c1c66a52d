"""The subnet benchmark runs, and the figures that do not depend on the machine scale as they should."""

import pytest
from bench.subnets import measure


@pytest.mark.repetition
def test_memory_grows_linearly_and_idle_traffic_stays_flat() -> None:
    few, many = measure(10, clients=10), measure(40, clients=10)
    assert many["memory_mb"] < 5 * few["memory_mb"]
    assert many["idle_bytes_per_s"] < 1.5 * few["idle_bytes_per_s"]
