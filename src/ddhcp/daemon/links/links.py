"""Open and close sockets as interfaces change, and pass datagrams to and from the core.

A *client link* is an interface on which DHCP is served. Interfaces may appear, vanish or change their addresses at any
time, so :meth:`Links.rescan` compares them with the open sockets after each netlink notification, and reports the
differences to the core as events. DHCPv4 and conflict probes are handled here. DHCPv6 is delegated to ``Links6``, and
the traffic between servers to ``PeerLinks``.
"""

import contextlib
import logging
import math
import selectors
from collections.abc import Callable, Iterable, MutableMapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final

from ...core import effects as f
from ...core import events as e
from ...core.events import Surroundings
from ...core.policy import Policy
from ...dhcp.constants import BROADCAST_ADDRESS
from ..logs.event_log import EventLog
from ..runtime.exception_guard import Callback
from .arp_probe import ArpProber
from .client_link import ClientSockets, client_link, describe_socket_error
from .dhcp6_status import Dhcp6Status
from .host_network import SURVEY
from .icmp_probe import IcmpProber
from .intake import Intake, Intakes, received
from .interfaces import Interface, get_interface
from .link_states import UP, LinkStates, interface_fault
from .miswiring import dead_port_advice
from .netlink import ChangeMonitor
from .next_node import NextNode
from .peer_links import PeerLinks
from .pending_probes import Prober
from .routed_replies import RoutedReplies
from .routes import ReversePathCheck, carrier_of

if TYPE_CHECKING:
    from .auto_interfaces import AutoInterfaces
    from .dhcp6.links6 import Links6
    from .dhcp6.prefix_routes import PrefixRoutes

RESCAN_S = 2.0  # polling interval for missing interfaces, in addition to netlink
DETECT_DEFAULTS_S = 60.0  # polling interval for the host's gateway and DNS servers
_NO_RELAY: Final = bytes(4)
# Reasons why an interface gets no DHCPv4. They are kept as its state, which the methods for the status compare.
_NO_IPV4 = "it has no IPv4 address"
_NO_POLICY = "the configuration has no subnet for it yet (swarm.wait-for-policy)"
_IPV6_ONLY = "it is used only for DHCPv6"

Feed = Callable[[e.Event, float], None]


class Links:
    """Manages the client links of one node, and drives its links to ``peers``.

    Sockets are registered in ``selector`` with callbacks that take the time. Client messages wait in ``intakes``.
    The constructor takes these functions:

    * ``feed(event, now)`` passes an event to the core.
    * ``detect_defaults(interface)`` detects default routers and DNS servers; None disables that.
    * ``on_network(interface)`` is called when a client interface's addresses change.
    * ``policy()`` returns the subnets and other DHCP settings in force.
    * ``lacks_policy(interface)``: whether the interface must wait until the shared configuration brings its subnet.
    * ``is_ipv6_only(name, has_ipv4)``: whether an interface is meant for DHCPv6 alone.
    * ``as_served(interface)``: the interface with the IPv4 address to serve it from.

    Two attributes may be set later: ``prefix_routes`` is informed of the interfaces, and ``auto`` finds further ones.
    """

    def __init__(
        self,
        selector: selectors.BaseSelector,
        log: EventLog,
        feed: Feed,
        *,
        peers: PeerLinks,
        intakes: Intakes,
        client_interfaces: Iterable[str],
        counters: MutableMapping[str, int],
        detect_defaults: Callable[[Interface], Surroundings] | None = None,
        on_network: Callable[[Interface], None] = lambda interface: None,
        policy: Callable[[], Policy] = Policy,
        lacks_policy: Callable[[Interface], bool] = lambda interface: False,
        is_ipv6_only: Callable[[str, bool], bool] = lambda name, has_ipv4: False,
        as_served: Callable[[Interface | None], Interface | None] = lambda interface: interface,
    ) -> None:
        self._as_served = as_served
        self._next_node = NextNode(selector, feed, counters)  # listens on the address that all nodes of a mesh share
        self._lacks_policy = lacks_policy
        self._is_ipv6_only = is_ipv6_only
        self._policy = policy
        self.prefix_routes: PrefixRoutes | None = None
        self._links6: Links6 | None = None
        self._routed_replies: RoutedReplies | None = None
        self._icmp: IcmpProber | None = None
        self._detect_defaults = detect_defaults
        self._on_network = on_network
        self._selector = selector
        self._log = log
        self._counters = counters
        self._feed = feed
        self.peers = peers
        self.auto: AutoInterfaces | None = None
        self._listed = tuple(client_interfaces)
        self._auto_found: dict[str, bool] = {}  # the interfaces that ``auto`` has added, and whether each gets DHCPv4
        self.client_names = self._listed  # the listed interfaces and the found ones
        self._clients: dict[str, ClientSockets] = {}
        self._reported: dict[str, e.ClientLink] = {}  # last state reported to the core
        self.intakes = intakes
        self._reverse_path = ReversePathCheck()
        self._intakes: dict[str, Intake[e.DhcpReceived]] = {}
        self._states = LinkStates("client", log, counters)
        self._rescan_at = math.inf
        self._probers: dict[str, ArpProber] = {}
        self._monitor = ChangeMonitor()
        self._watch(self._monitor.fileno(), self._on_change)

    def clients_up(self) -> list[str]:
        """The sorted names of the client interfaces that get DHCPv4, or that get DHCPv6 and are meant for it alone."""
        return sorted([*self._clients, *self._for_ipv6_only(self.dhcp6_status().up)])

    def _for_ipv6_only(self, names: Iterable[str]) -> list[str]:
        return [name for name in names if self._states.by_name.get(name) == _IPV6_ONLY]

    def clients_missing(self) -> list[str]:
        """The names of the unusable client interfaces, except those whose only fault :meth:`dhcp6_status` explains."""
        explained = self._for_ipv6_only(self.dhcp6_status().down)
        others = {*self.clients_up(), *self.clients_without_policy(), *explained}
        return [name for name in self.client_names if name not in others]

    def client_faults(self) -> dict[str, str]:
        """Why each of :meth:`clients_missing` is unusable, as the log says."""
        return {name: self._states.by_name.get(name, "") for name in self.clients_missing()}

    def dhcp6_status(self) -> Dhcp6Status:
        """The state of DHCPv6 on the client interfaces."""
        status = Dhcp6Status() if self._links6 is None else self._links6.status()
        routes = self.prefix_routes
        return status if routes is None else replace(status, routes=len(routes), route_error=routes.error)

    def open_dhcp6(self) -> None:
        """Open port 547 at startup if the policy has IPv6 subnets. Raises :class:`~ddhcp.console.errors.StartError`."""
        if self._policy().subnets6 or self._policy().followed6:
            self._load_dhcp6().open_at_start(self.client_names)

    def _load_dhcp6(self) -> Links6:
        from .dhcp6.links6 import Links6  # a DHCPv4 server does not load it

        if self._links6 is None:
            self._links6 = Links6(self._selector, self._log, self._feed, self._counters, self._policy, self.intakes)
        return self._links6

    def clients_without_policy(self) -> list[str]:
        """The names of the client interfaces that are usable, but wait for a policy."""
        return [name for name in self.client_names if self._states.by_name.get(name) == _NO_POLICY]

    def adopt_client(self, sockets: ClientSockets) -> None:
        """Serve DHCP on an interface whose sockets are open already."""
        self._clients[sockets.interface.name] = sockets
        self._intakes[sockets.interface.name] = Intake(self.intakes, sockets, partial(self._deliver, sockets))
        if sockets.shares_port:
            self._log.write(logging.WARNING, "dhcp-port-shared", {"interface": sockets.interface.name})
        self._watch_client(sockets)

    def _watch_client(self, sockets: ClientSockets) -> None:
        for descriptor in sockets.descriptors:
            self._watch(descriptor, self._intakes[sockets.interface.name].read)

    def _unwatch_client(self, sockets: ClientSockets) -> None:
        for descriptor in sockets.descriptors:
            self._unwatch(descriptor)

    def serve(self, names: Iterable[str], now: float) -> None:
        """Replace the list of client interfaces."""
        self._listed = tuple(names)
        self.rescan(now)

    def withdraw(self, is_unserved: Callable[[Interface], bool], now: float) -> None:
        """Stop DHCPv4 on these interfaces before the next :meth:`rescan` would."""
        for name in [name for name, sockets in self._clients.items() if is_unserved(sockets.interface)]:
            self._stop_serving(name, now)

    def _choose_clients(self, now: float) -> None:
        """Update ``client_names``, and close the interfaces that are no longer among them."""
        self._auto_found = {} if self.auto is None else self.auto.follow(self._listed, now)
        before = self.client_names
        self.client_names = (*self._listed, *self._auto_found)
        for name in sorted(set(before).difference(self.client_names)):
            self._states.by_name.pop(name, None)
            self._stop_serving(name, now)

    def announce_clients(self, now: float) -> None:
        """Report the open client interfaces to a new core. The next :meth:`rescan` reports the server link."""
        self._reported.clear()
        self.peers.forget_reports()
        with SURVEY.lasting():
            self._report([name for name, each in self._clients.items() if not self._lacks_policy(each.interface)], now)
            if self._links6 is not None:
                self._links6.announce(now)

    def deadline(self) -> float:
        """Return when :meth:`rescan` is next due to check the interfaces."""
        due_at = min(self._rescan_at, self.peers.deadline(), math.inf if self.auto is None else self.auto.deadline())
        return due_at if self._links6 is None else min(due_at, self._links6.deadline())

    def _probe(self, effect: f.ProbeAddress, now: float) -> None:
        """Queue an ARP probe or an ICMP echo request. Raises OSError."""
        if not effect.link:  # the address is behind a relay agent
            if self._icmp is None:
                self._icmp = IcmpProber()
                self._watch(self._icmp.fileno(), partial(self._on_probed, self._icmp))
            self._icmp.probe(effect, now)
            return
        sockets = self._clients.get(effect.link)
        if sockets is None:
            return
        prober = self._probers.get(effect.link)
        if prober is None:
            prober = self._probers[effect.link] = ArpProber(sockets.interface)
            self._watch(prober.fileno(), partial(self._on_arp, effect.link))
        prober.probe(effect, sockets.interface, now)

    def _on_probed(self, prober: Prober, now: float) -> None:
        for event in received(partial(prober.receive, now), self._counters):
            self._feed(event, now)

    def _on_arp(self, name: str, now: float) -> None:
        prober = self._probers.get(name)
        if prober is None:
            return
        self._on_probed(prober, now)
        # The socket is closed only here, when a frame has arrived. Until then, an open socket costs nothing.
        if prober.pending.is_done(now):
            self._close_prober(name)

    def _close_prober(self, name: str) -> None:
        prober = self._probers.pop(name, None)
        if prober is not None:
            self._unwatch(prober.fileno())
            prober.close()

    def close(self) -> None:
        """Close all sockets."""
        if self._icmp is not None:
            self._unwatch(self._icmp.fileno())
            self._icmp.close()
        if self._routed_replies is not None:
            self._routed_replies.close()
        if self._links6 is not None:
            self._links6.close()
        self.peers.close()
        self._next_node.close()
        for sockets in list(self._clients.values()):
            self._close_client(sockets)
        self._unwatch(self._monitor.fileno())
        self._monitor.close()

    def _watch(self, descriptor: int, callback: Callback) -> None:
        self._selector.register(descriptor, selectors.EVENT_READ, callback)

    def _unwatch(self, descriptor: int) -> None:
        with contextlib.suppress(KeyError):
            self._selector.unregister(descriptor)

    # --- datagrams ------------------------------------------------------------------------------

    def send(self, effect: f.Effect, now: float) -> None:
        """Send a datagram for the core if its link is up. Client replies are queued until :meth:`flush`."""
        try:
            if isinstance(effect, f.SendDhcp):
                self._reply(effect)
            elif isinstance(effect, (f.SendUnicast, f.SendMulticast)):
                self.peers.send(effect, now)
            elif isinstance(effect, f.SendDhcp6):
                if self._links6 is not None:
                    self._links6.send(effect)
            elif isinstance(effect, f.ProbeAddress):
                self._probe(effect, now)
            elif isinstance(effect, f.AskRegistry):
                self.peers.ask_registry(effect)
        except OSError as error:
            self._states.send_failed(error)

    def _reply(self, effect: f.SendDhcp) -> None:
        sockets = self._clients.get(effect.link)
        if sockets is None:
            return
        is_ip_unicast = effect.mac is None and effect.address != BROADCAST_ADDRESS
        # On an interface for relay agents, the route back may lead through another interface.
        if is_ip_unicast and effect.link in self._policy().relay_interfaces:
            if self._routed_replies is None:
                self._routed_replies = RoutedReplies()
            self._routed_replies.send(effect)
        else:
            sockets.send(effect)

    def flush(self) -> None:
        """Send all queued replies, probes and peer messages."""
        self.peers.flush()
        for sockets in self._clients.values():
            for error in sockets.flush():
                self._states.send_failed(error)
        if self._links6 is not None:
            self._links6.flush()
        for prober in self._probers.values():
            for error in prober.flush():
                self._states.send_failed(error)
        if self._icmp is not None:
            for error in self._icmp.flush():
                self._states.send_failed(error)

    def _deliver(self, sockets: ClientSockets, events: list[e.DhcpReceived], now: float) -> None:
        """Pass DHCPv4 messages from an interface to the core.

        A relayed message is marked ``is_astray`` if the routes to its relay agent use only other interfaces, which
        suggests a forged giaddr.
        """
        feed = self._feed
        # VRRP puts a virtual address on a macvlan device. Unicasts to it count as received on the parent interface.
        carrier = carrier_of(sockets.interface, (each.interface for each in self._clients.values()))
        is_on_parent = carrier is not sockets.interface
        # The messages of a batch often come from one relay agent, so the latest result is reused.
        checked_giaddr = _NO_RELAY
        is_astray = False
        for event in events:
            if is_on_parent and event.destination != BROADCAST_ADDRESS:
                event.link = carrier.name
            giaddr = event.data[24:28]
            if giaddr != _NO_RELAY:
                if giaddr != checked_giaddr:
                    checked_giaddr = giaddr
                    is_astray = self._reverse_path.leads_elsewhere(int.from_bytes(giaddr, "big"), carrier.index, now)
                event.is_astray = is_astray
            feed(event, now)

    # --- interfaces -----------------------------------------------------------------------------

    def _on_change(self, now: float) -> None:
        deleted = self._monitor.drain()  # None: notifications were lost, so any interface may have been recreated
        self.peers.on_deleted(deleted, now)
        self._next_node.on_deleted(deleted)
        if self._links6 is not None:
            self._links6.on_deleted(deleted, now)
        for sockets in list(self._clients.values()):
            if deleted is None or sockets.interface.index in deleted:
                self._stop_serving(sockets.interface.name, now)
        self.rescan(now)

    def rescan(self, now: float) -> None:
        """Open and close sockets to match the current state of the interfaces."""
        self._rescan_at = now + RESCAN_S  # retry time if the query fails
        are_settled = [self.peers.refresh(now)]
        self._choose_clients(now)
        interfaces = {name: get_interface(name) for name in self.client_names}
        with SURVEY.lasting():  # reads the kernel's tables only once for all interfaces
            are_settled += [self._refresh_client(name, self._as_served(each), now) for name, each in interfaces.items()]
            self._report([name for name in interfaces if name in self._clients], now)
            self._next_node.follow([sockets.interface for sockets in self._clients.values()])
            are_settled.append(self._refresh_dhcp6(interfaces, now))
        if self.prefix_routes is not None:
            self.prefix_routes.follow([each for each in interfaces.values() if each is not None], now)
        if all(are_settled):  # nothing has to be retried, but default options are still polled
            has_defaults = self._links6 is not None or bool(self._detect_defaults and self._clients)
            self._rescan_at = now + DETECT_DEFAULTS_S if has_defaults else math.inf

    def _refresh_dhcp6(self, interfaces: dict[str, Interface | None], now: float) -> bool:
        """Start, update or stop DHCPv6 as the policy requires. Returns False if something has to be retried."""
        if self._policy().has_dhcp6:
            return self._load_dhcp6().refresh(interfaces, now)
        if self._links6 is not None:
            self._links6.refresh({}, now)
            self._links6.close()
            self._links6 = None
        return True

    def _refresh_client(self, name: str, interface: Interface | None, now: float) -> bool:
        """Open, update or close the DHCPv4 sockets of one interface. Returns False if that has to be retried."""
        is_ipv6_only = self._is_ipv6_only(name, interface is not None and interface.ipv4 is not None)
        is_found_without_ipv4 = name in self._auto_found and not self._auto_found[name]
        if is_ipv6_only or is_found_without_ipv4:
            self._stop_serving(name, now)
            self._states.by_name[name] = _IPV6_ONLY  # without a log line, since DHCPv6 logs the state of such a link
            return True
        fault = self._fault_of(interface)
        if interface is None or fault:
            self._stop_serving(name, now)
            self._states.note(name, fault)
            return False
        sockets = self._clients.get(name)
        if sockets is None:
            return self._open_client(name, interface)
        if sockets.interface.index != interface.index:  # another device has this name now
            self._close_client(sockets)
            return self._open_client(name, interface)
        if sockets.interface != interface:
            self._unwatch_client(sockets)
            sockets.interface = interface
            sockets.follow_addresses()
            self._watch_client(sockets)
        return True

    def _open_client(self, name: str, interface: Interface) -> bool:
        """Open the DHCPv4 sockets of an interface, and return whether that has worked."""
        try:
            sockets = ClientSockets(interface)
        except OSError as error:
            self._states.note(name, describe_socket_error(error))
            return False
        self.adopt_client(sockets)
        self._states.note(name, UP)
        return True

    def _stop_serving(self, name: str, now: float) -> None:
        """Close the DHCPv4 sockets of an interface, if they are open, and report that to the core."""
        sockets = self._clients.get(name)
        if sockets is not None:
            self._close_client(sockets)
            self._feed(e.ClientLinkDown(name), now)

    def _fault_of(self, interface: Interface | None) -> str:
        """Return why DHCPv4 cannot be served on an interface, or ""."""
        if interface is None or not interface.is_up:
            return interface_fault(interface)
        if advice := dead_port_advice(interface):
            return advice
        if self._lacks_policy(interface):
            return _NO_POLICY
        return "" if interface.ipv4 else _NO_IPV4

    def _report(self, names: list[str], now: float) -> None:
        """Report those of these open interfaces whose addresses or default options have changed, in one event."""
        links = [self._link_of(self._clients[name].interface) for name in names]
        changed = [link for link in links if self._reported.get(link.name) != link]
        for link in changed:
            before = self._reported.get(link.name)
            self._reported[link.name] = link
            if before is None or before.addresses != link.addresses:
                self._on_network(self._clients[link.name].interface)
        if changed:
            self._feed(e.ClientLinkUp(changed[0], tuple(changed[1:])), now)

    def _link_of(self, interface: Interface) -> e.ClientLink:
        link = client_link(interface)
        return link if self._detect_defaults is None else replace(link, surroundings=self._detect_defaults(interface))

    def _close_client(self, sockets: ClientSockets) -> None:
        self._reported.pop(sockets.interface.name, None)
        self._close_prober(sockets.interface.name)
        self._unwatch_client(sockets)
        sockets.close()
        del self._clients[sockets.interface.name]
        self._intakes.pop(sockets.interface.name).close()
