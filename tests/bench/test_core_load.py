"""The benchmark of the core under load."""

import pytest
from bench.core_load import IN_FLIGHT, SETUPS, Run, replay

CLIENTS = 100


@pytest.mark.first_case_quick
@pytest.mark.parametrize("name", SETUPS)
def test_a_replay_binds_the_clients_of_the_recorded_run(name: str) -> None:
    setup = SETUPS[name]
    run = Run(setup)
    run.bind(range(CLIENTS), IN_FLIGHT)
    nodes = setup.nodes()
    replay(nodes, run.steps)
    replies = "dhcp6.send_reply" if setup.is_ipv6 else "dhcp.send_ack"
    assert sum(node.statistics()[replies] for node in nodes) == len(run.waits_s) == CLIENTS
