"""Chapters in which a node's owner sends all traffic through a VPN. A cable stands in for the tunnel."""

from collections.abc import Iterator
from contextlib import contextmanager

from .steps import expect_online, upgrade
from .village import HOME_ROUTER, Call, Device, Node, Village, eventually, step

_TUNNEL_ADDRESS = "10.64.0.2"
_PROVIDER = "10.64.0.1"
_RULES = ("not fwmark 51820 table 51820", "table main suppress_prefixlength 0")  # as in add_default of wg-quick


def upgrade_beside_a_vpn(village: Village, uplink: Node, node: Node, device: Device) -> None:
    step("A node with a VPN is upgraded, after a port that was missing has turned out to be a bridge")
    node.run("""
        echo 'CLIENT_PORTS="br0 lan0"' >>/etc/default/mesh-node
        mesh-node
        ip link add br0 type bridge
    """)
    with _vpn(village, node):
        node.network.run("ip link set lan0 nomaster")  # as after a boot
        upgrade(node)
        _expect_public_address(village, device, uplink.line_address)
    assert "br0 is a bridge" in node.run("! mesh-node")
    node.change_setting("CLIENT_PORTS=lan0")
    assert node.network.run("ip rule show").count("lookup 221") == 1


def start_on_the_active_uplink(village: Village, uplink: Node, devices: list[Device]) -> None:
    step("The active uplink's VPN carries all devices")
    with _vpn(village, uplink):
        uplink.run("mesh-node")
        for device in devices:
            _expect_public_address(village, device, _TUNNEL_ADDRESS)


def start_on_a_standby(village: Village, uplink: Node, standby: Node, device: Device) -> None:
    step("A standby's VPN carries no device, even after so many restarts that the priorities have run out")
    with _vpn(village, standby):
        _remove_rules(standby)
        for priority, rule in zip((2, 1), _RULES, strict=True):
            standby.network.run(f"ip rule add priority {priority} {rule}")
        standby.run("mesh-node")
        _remove_rules(standby)
        _add_rules(standby)
        _expect_public_address(village, device, uplink.line_address)
        assert "dev eth0" in standby.network.run(f"ip route get {HOME_ROUTER}")


@contextmanager
def _vpn(village: Village, node: Node) -> Iterator[None]:
    village.cables.run(f"""
        ip link add tunnel up type veth peer name wg0 netns {node.network.name}
        ip address add {_PROVIDER}/24 dev tunnel
    """)
    node.network.run(f"""
        ip link set wg0 up
        ip address add {_TUNNEL_ADDRESS}/24 dev wg0
        ip route add default via {_PROVIDER} table 51820
    """)
    _add_rules(node)
    yield
    call = Call(village, node.network)
    eventually(lambda: call.comes_from(_TUNNEL_ADDRESS), "the VPN for the node itself")
    _remove_rules(node)
    village.cables.run("ip link delete tunnel")


def _add_rules(node: Node) -> None:
    for rule in _RULES:
        node.network.run(f"ip rule add {rule}")


def _remove_rules(node: Node) -> None:
    for rule in _RULES:
        node.network.run(f"ip rule delete {rule}")


def _expect_public_address(village: Village, device: Device, address: str) -> None:
    call = Call(village, device)
    eventually(lambda: call.comes_from(address), f"packets of {device.name} from {address}")
    expect_online([device])
