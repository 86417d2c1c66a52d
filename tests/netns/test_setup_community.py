"""``ddhcp init`` and ``ddhcp join`` on gateways and on mesh nodes, judged by what clients get."""

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from ddhcp.dhcp import constants as c
from support.hosts import ROUTER, Host, Switch
from support.mesh_guide import command, firmware_file, join_command
from support.setup_site import AWAIT_EXIT, FIRST, SECOND, clients, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

FORWARD = "echo 1 >/proc/sys/net/ipv4/ip_forward"
RESOLVER = "dnsmasq --conf-file=/dev/null --pid-file --no-resolv --no-hosts --address=/#/192.0.2.1"


def gateway(switch: Switch, name: str, address: str) -> Host:
    host = switch.host(name, address)
    host.run(f"ip route delete default; {FORWARD}; {RESOLVER}")
    return host


def told(switch: Switch, number: int) -> tuple[str, str]:
    """Return the router and DNS server that a new client gets."""
    (client,) = clients(1, number)
    assert switch.lease([client])
    return client.option(c.OPT_ROUTER), client.option(c.OPT_DNS)


@pytest.fixture
def guests(switch: Switch, tmp_path: Path) -> Iterator[Switch]:
    with closing(Switch(tmp_path, "guests", "192.168.2.1")) as second:
        yield second


@pytest.mark.repetition
def test_each_gateway_names_itself_in_each_subnet_also_after_an_import(switch: Switch, guests: Switch) -> None:
    first, second = gateway(switch, "attic", FIRST), gateway(switch, "cellar", SECOND)
    guests.add_interface(first, "eth1", "192.168.2.2")
    guests.add_interface(second, "eth1", "192.168.2.3")
    first.write(
        "/etc/old.conf",
        "subnet 192.168.1.0 netmask 255.255.255.0 {\nrange 192.168.1.100 192.168.1.199;\n"
        f"option routers {FIRST};\noption domain-name-servers {FIRST};\n}}\n"
        "subnet 192.168.2.0 netmask 255.255.255.0 {\nrange 192.168.2.100 192.168.2.199;\n"
        "option routers 192.168.2.2;\noption domain-name-servers 192.168.2.2;\n}\n",
    )
    imported = first.run("ddhcp init --yes -c eth0 -c eth1 --from /etc/old.conf").stdout
    assert " ".join(imported.split()).endswith(first.json("ddhcpctl status")["devices"]["text"])
    joined = second.run(join_command(imported)).stdout
    assert " ".join(joined.split()).endswith(second.json("ddhcpctl status")["devices"]["text"])
    assert "no findings" in joined
    first.close()
    assert told(switch, 0) == (SECOND, SECOND)
    assert told(guests, 1) == ("192.168.2.3", "192.168.2.3")


@pytest.mark.repetition
def test_a_joiner_that_does_not_route_keeps_the_common_router(switch: Switch) -> None:
    first, second = gateway(switch, "attic", FIRST), switch.host("cellar", SECOND)
    joined = second.json(first.json("ddhcp init")["join_command"])
    assert {each["name"] for each in joined["check"]["findings"]} == {"dns-not-redundant"}
    first.run(f"ddhcpctl drain; {AWAIT_EXIT}")
    assert told(switch, 0) == (FIRST, FIRST)
    second.run(f"ddhcpctl config set routers={ROUTER}")
    assert told(switch, 1) == (ROUTER, FIRST)


@pytest.mark.repetition
def test_the_firmware_file_lets_a_shared_dns_server_through(switch: Switch, tmp_path: Path) -> None:
    with closing(Switch(tmp_path, "air", "192.168.2.1")) as air:
        nodes = [air.host("attic", "192.168.2.2"), air.host("cellar", "192.168.2.3")]
        nodes[0].run("ip link add anygw up type bridge")
        switch.add_interface(nodes[1], "anygw", FIRST)
        for node in nodes:
            node.write("/etc/ddhcp/mesh.toml", firmware_file())
            node.run(f"""
                ip -4 address flush anygw; ip address add 10.0.128.1/17 dev anygw; {FORWARD}
                {RESOLVER}; umask 077; echo the-key-of-this-test-only >/etc/ddhcp/mesh.key
                ddhcp -d -F /etc/ddhcp/mesh.toml -i eth0 -t 2
            """)
        assert told(switch, 0) == ("10.0.128.1", "10.0.128.1")
        nodes[0].run(command("ddhcpctl config set dns-servers="))
        assert told(switch, 1) == ("10.0.128.1", "10.0.128.53")
