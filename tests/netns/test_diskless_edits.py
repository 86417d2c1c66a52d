"""A node whose leases are in memory keeps the shared configuration on flash."""

import pytest

from support.setup_site import AWAIT_EXIT, FIRST, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]


def test_an_edit_outlasts_the_loss_of_a_nodes_memory(switch):
    node = switch.host("attic", FIRST)
    start = "ddhcp -d -L -c eth0 -i eth0 --key-file /etc/ddhcp/key --store memory --config-store /etc/ddhcp/shared"
    node.run(f"mkdir -p /etc/ddhcp; ddhcpctl key generate /etc/ddhcp/key; {start}")
    node.run(f"ddhcpctl config set dns-servers=192.168.1.53; ddhcpctl drain; {AWAIT_EXIT}; {start}")
    assert "192.168.1.53" in node.run("ddhcpctl config show").stdout
