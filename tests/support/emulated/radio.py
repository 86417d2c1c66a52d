"""A batman-adv mesh in the emulated machine. Each router has one radio, which only its neighbours hear."""

from collections.abc import Iterable

from .machine import Host, Machine

NEXT_NODE, NEXT_NODE_MAC = "10.0.0.1", "02:00:0a:00:00:01"  # the address that every router has for its clients


class Air(Host):
    """The medium: a bridge that passes frames between the ``neighbours``, which are pairs of router names."""

    def __init__(self, machine: Machine, name: str, neighbours: Iterable[tuple[str, str]]) -> None:
        super().__init__(machine, name)
        pairs = ", ".join(f'"to-{one}" . "to-{other}", "to-{other}" . "to-{one}"' for one, other in neighbours)
        self.run(f"""
            echo 1 >/proc/sys/net/ipv6/conf/default/disable_ipv6
            ip link add air up type bridge mcast_snooping 0
            nft 'table bridge air {{ chain reach {{
                type filter hook forward priority 0; policy drop; iifname . oifname {{ {pairs} }} accept; }}; }}'
        """)


class Router(Host):
    """A host with ``bat0`` and ``br-client``. Its radio fails to receive ``loss`` percent of all frames.

    ``avoids_loops``: keep bridge loop avoidance on, with which a new ``bat0`` drops all multicasts for 20 to 30 s.
    """

    def __init__(
        self, air: Air, name: str, *, loss: int = 0, originator_interval_ms: int = 500, avoids_loops: bool = False
    ) -> None:
        super().__init__(air.machine, name)
        self._air, self._interval_ms, self._avoids_loops = air, originator_interval_ms, avoids_loops
        self._mac = (b"\x02\xba" + name.encode()[-4:].rjust(4)).hex(":")
        self.run(f"""
            ip link add radio mtu 1560 type veth peer name to-{name} mtu 1560 netns {air.name}
            echo 1 >/proc/sys/net/ipv6/conf/radio/disable_ipv6
            ip link set radio up
            ip link add br-client up type bridge
        """)
        air.run(f"ip link set to-{name} master air up; tc qdisc add dev to-{name} root netem loss {loss}%")
        self._add_bat0()

    def _add_bat0(self) -> None:
        self.run(f"""
            batctl if add radio
            batctl orig_interval {self._interval_ms}
            batctl bridge_loop_avoidance {int(self._avoids_loops)}
            ip link set bat0 address {self._mac} up
        """)

    def route_clients(self) -> None:
        """Give ``br-client`` the addresses that all routers share, and keep it apart from the mesh."""
        self.run(f"ip link set br-client address {NEXT_NODE_MAC}; ip address add {NEXT_NODE}/16 dev br-client")

    def bridge_clients(self) -> None:
        """Make ``bat0`` a port of ``br-client``."""
        self.run("ip link set bat0 master br-client")

    def set_in_range(self, is_in_range: bool) -> None:
        """Let the radio reach its neighbours, or none. ``bat0`` has a carrier either way."""
        self._air.run(f"ip link set to-{self.name} {'master air' if is_in_range else 'nomaster'}")

    def wait_for_routes(self, count: int) -> None:
        """Wait until batman-adv has routes to ``count`` other routers."""
        self.eventually(lambda: self.run("batctl originators -H -n").count("*") >= count, "the routes")

    def power_cycle(self) -> None:
        """Kill the daemon, and begin with a new ``bat0``, which has no routes."""
        self.stop()
        self.run("ip link delete bat0")
        self._add_bat0()
