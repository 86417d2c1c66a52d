"""``ddhcp container`` without an engine."""

from contextlib import closing
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.dhcp import constants as c
from support.hosts import ROUTER, Host, Switch
from support.setup_site import FIRST, clients, switch

__all__ = ["switch"]
pytestmark = [pytest.mark.netns, pytest.mark.slow]


def recreate(host: Host, variables: str) -> str:
    """Replace the main process, and return its log."""
    log = host.run(f"""
        if [ -e /run/main ]; then kill $(cat /run/main); flock /var/lib/ddhcp/lan/leases.sqlite.lock true; fi
        : >/run/log
        {variables} ddhcp container >/run/log 2>&1 &
        echo $! >/run/main
        until grep -q 'info started' /run/log; do kill -0 $!; sleep 0.2; done
        cat /run/log
    """).stdout
    return " ".join(log.split())


@pytest.mark.repetition
def test_a_server_on_the_wrong_network_is_corrected(switch: Switch, tmp_path: Path) -> None:
    host = switch.host("attic", FIRST)
    host.run("mkdir -m 777 /etc/ddhcp")
    with closing(Switch(tmp_path, "switch1", "10.9.0.1")) as wrong:
        wrong.add_interface(host, "eth1", "10.9.0.2")
        log = recreate(host, "DDHCP_INTERFACE=eth1")
        assert log.count("chmod go-w /etc/ddhcp") == 2, "before the key is written, and in the check"
        assert "config remove subnet 10.9.0.0/24" in recreate(host, "DDHCP_INTERFACE=eth0")
        (client,) = clients(1)
        assert switch.lease([client])
        assert IPv4Address("192.168.1.100") <= IPv4Address(client.address) <= IPv4Address("192.168.1.249")
        assert client.option(c.OPT_ROUTER) == ROUTER
