"""A router with the wiring, the bridge filters and the firewall zones of Gluon 2025.1 on batman-adv."""

import re
from collections.abc import Iterable

from .radio import NEXT_NODE, NEXT_NODE_MAC, Air, Router

_MLD = "icmpv6 type { mld-listener-query, mld-listener-report, mld-listener-done, mld2-listener-report }"
_FILTERS = f"""
table bridge gluon {{
    chain arriving {{
        type filter hook prerouting priority 0
        iifname bat0 ether daddr {NEXT_NODE_MAC} drop
        iifname bat0 {_MLD} drop
    }}
    chain passing {{
        type filter hook forward priority 0
        iifname . oifname {{ bat0 . local-port, local-port . bat0 }} drop
        udp dport 67 oifname != {{ bat0, local-port }} drop
        udp dport 68 iifname != {{ bat0, local-port }} drop
    }}
    chain leaving {{
        type filter hook postrouting priority 0
        oifname != bat0 accept
        ether saddr {NEXT_NODE_MAC} drop
        arp saddr ip {NEXT_NODE} drop
        arp daddr ip {NEXT_NODE} drop
        ip saddr {NEXT_NODE} drop
        ip daddr {NEXT_NODE} drop
        {_MLD} drop
    }}
}}
table inet gluon {{
    chain packages {{ }}
    chain zones {{
        type filter hook input priority 0
        iifname != {{ br-client, local-node }} accept
        ct state established,related accept
        meta l4proto ipv6-icmp accept
        jump packages
        meta l4proto udp counter
        reject
    }}
}}
"""
# Gluon's patched batman-adv passes other IPv6 multicasts if they have few listeners. This is a mesh with many.
_MULTICAST_RULES = (
    "OUTPUT -o bat0 -d Multicast -j MULTICAST_OUT",
    "FORWARD -o bat0 -d Multicast -j MULTICAST_OUT",
    "MULTICAST_OUT -p ARP -j RETURN",
    "MULTICAST_OUT -p IPv4 --ip-protocol udp --ip-destination-port 67 -j RETURN",
    "MULTICAST_OUT -p IPv6 --ip6-protocol ipv6-icmp --ip6-icmp-type ! echo-request -j RETURN",
)
# ddhcpd uses the first group, ddhcp both.
PEER_MULTICASTS = [
    f"MULTICAST_OUT -p IPv6 --ip6-protocol udp --ip6-destination {group} --ip6-destination-port 1234 -j RETURN"
    for group in ("ff02::1234", "ff02::1235")
]
_SERVER_PORTS = """
add rule inet gluon packages iifname br-client ip6 saddr fe80::/10 udp dport 1234-1235 accept
add rule inet gluon packages iifname { br-client, local-node } meta nfproto ipv4 udp dport 67 accept
"""


class GluonRouter(Router):
    """Its clients are bridged into the mesh. It rejects all UDP until a package opens its firewall."""

    def __init__(self, air: Air, name: str) -> None:
        super().__init__(air, name)
        # An unpacked ebtables does not find its libraries.
        self.run(f"""
            ip link set br-client address {self._mac} type bridge mcast_querier 1 mcast_query_response_interval 500
            ip link add local-node address {NEXT_NODE_MAC} up type veth peer name local-port
            ip link set local-port master br-client up
            ip address add {NEXT_NODE}/16 dev local-node
            batctl gw_mode client
            nft '{_FILTERS}'
            unpacked=$(dirname "$(command -v ebtables-legacy)")/../root/usr/lib/ebtables
            [ -e /usr/lib/libebtc.so.0 ] || [ ! -d "$unpacked" ] || ln -s "$unpacked"/* /usr/lib
            ebtables-legacy -N MULTICAST_OUT -P DROP
        """)
        self.add_ebtables_rules(_MULTICAST_RULES)
        self.bridge_clients()
        self.run("ip link set bat0 type bridge_slave mcast_router 2")

    def add_ebtables_rules(self, rules: Iterable[str]) -> None:
        """Append the rules of a file in ``/lib/gluon/ebtables``."""
        self.run("\n".join(f"ebtables-legacy -t filter -A {rule}" for rule in rules))

    def open_firewall(self) -> None:
        """Accept the datagrams of clients and of other servers."""
        self.run(f"nft '{_SERVER_PORTS}'")

    def rejected(self) -> int:
        """Return how many UDP datagrams the firewall has rejected."""
        return int(re.findall(r"counter packets (\d+)", self.run("nft list chain inet gluon zones"))[0])
