"""Changes to interfaces that only tests make."""

from ddhcp.testbed.links import Netlink


class Rewiring(Netlink):
    def set_mac(self, index: int, mac: str) -> None:
        """Set the interface's MAC address, keeping its IPv6 link-local address."""
        self._route.link("set", index=index, address=mac)

    def stop_learning(self, index: int) -> None:
        """Disable MAC learning on a bridge port."""
        self._route.brport("set", index=index, learning=0)

    def remove_addresses(self, index: int) -> None:
        """Remove all addresses from the interface."""
        self._route.flush_addr(index=index)
