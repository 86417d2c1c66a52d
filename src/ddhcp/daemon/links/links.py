"""Open and close sockets as interfaces change, and pass datagrams to and from the core."""

from __future__ import annotations

import contextlib
import errno
import logging
import selectors
import socket
from collections.abc import Callable, Iterable, MutableMapping
from dataclasses import replace
from functools import partial
from typing import Protocol

from ...core import effects as f
from ...core import events as e
from ...core.events import Surroundings
from ...core.identity.peer import address_text
from ...dhcp.constants import BROADCAST_ADDRESS
from ...system.clock import boot_time
from ..logs.event_log import EventLog
from ..runtime.exception_guard import Callback
from .arp_probe import ArpProber
from .client_link import BATCH, ClientSockets, describe_socket_error
from .icmp_probe import IcmpProber
from .interfaces import ChangeMonitor, Interface, get_interface
from .ipv6 import diagnose_link_local
from .receive_queue import ReceiveQueue
from .routed_link import RoutedLink, interface_for_address
from .routed_replies import RoutedReplies
from .routes import ReversePathCheck, carrier_of
from .server_link import ServerLink

RESCAN_S = 2.0  # polling interval for missing interfaces, in addition to netlink
DETECT_DEFAULTS_S = 60.0  # polling interval for the host's gateway and DNS servers
# Send errors that mean the link is down, which is reported separately.
_LINK_ERRORS = (errno.ENETDOWN, errno.ENETUNREACH, errno.ENODEV, errno.ENXIO, errno.EADDRNOTAVAIL)
_NO_RELAY = bytes(4)
_NO_POLICY = "the configuration has no subnet for it yet (swarm.wait-for-policy)"
READ_FOR_S = 0.05  # longest time spent draining a flooded socket before replying

Feed = Callable[[e.Event, float], None]


class RegistryChannel(Protocol):
    """An asynchronous connection to etcd, where nodes without a common link claim address blocks."""

    address: bytes | None
    address_problem: str

    def start(self) -> None:
        """Begin to serve requests to the etcd registry."""

    def fileno(self) -> int:
        """Return a descriptor that is readable while etcd responses are pending."""

    def ask(self, request: f.AskRegistry, /) -> None:
        """Queue a request to the etcd registry."""

    def take(self) -> list[e.RegistryAnswered]:
        """Remove and return the pending etcd responses."""

    def close(self) -> None:
        """Close the connection to the etcd registry."""


class Links:
    """Manages the inter-server link and the client links of one node.

    Sockets are registered in ``selector`` with callbacks that take the time. The owner must set ``feed(event, now)``,
    which receives all link events.

    ``detect_defaults(interface)`` detects default routers and DNS servers; None disables that. ``is_known`` recognises
    existing clients, which have priority under overload. ``on_network`` is called when a client interface's addresses
    change. With a ``registry``, peers use routed unicast instead of the server interface. ``is_routed(name)``: whether
    unicast replies to requests from that interface follow the routing table. ``lacks_policy(interface)``: whether
    it must not be served yet.
    """

    def __init__(
        self,
        selector: selectors.BaseSelector,
        log: EventLog,
        *,
        server_interface: str,
        client_interfaces: Iterable[str],
        counters: MutableMapping[str, int],
        registry: RegistryChannel | None = None,
        detect_defaults: Callable[[Interface], Surroundings] | None = None,
        is_known: Callable[[e.DhcpReceived], bool] = lambda event: False,
        on_network: Callable[[Interface], None] = lambda interface: None,
        is_routed: Callable[[str], bool] = lambda name: False,
        lacks_policy: Callable[[Interface], bool] = lambda interface: False,
    ) -> None:
        self._lacks_policy = lacks_policy
        self._is_routed = is_routed
        self._routed: RoutedReplies | None = None
        self._icmp: IcmpProber | None = None
        self._detect_defaults = detect_defaults
        self._on_network = on_network
        self._selector = selector
        self._log = log
        self._counters = counters
        self.feed: Feed = lambda event, now: None
        self.server_name = server_interface
        self.client_names = tuple(client_interfaces)
        self._server: ServerLink | None = None
        self._clients: dict[str, ClientSockets] = {}
        self._reported: dict[str, e.ClientLink] = {}  # last state reported to the core
        self._is_known = is_known
        self._routes = ReversePathCheck()
        self._queues: dict[str, ReceiveQueue] = {}  # backlog per overloaded interface
        self._states: dict[str, str] = {}
        self._rescan_at: float | None = None
        self._probers: dict[str, ArpProber] = {}
        self._registry = registry
        if registry is not None:
            registry.start()
            self._watch(registry.fileno(), self._on_registry)
        self._monitor = ChangeMonitor()
        self._watch(self._monitor.fileno(), self._on_change)

    @property
    def server_is_up(self) -> bool:
        """Whether the inter-server link can carry packets."""
        return self._server is not None

    @property
    def server_link_error(self) -> str:
        """The reason why the inter-server link is down, or ""."""
        return "" if self._server is not None else self._states.get(self.server_name, "")

    def clients_up(self) -> list[str]:
        """The sorted names of the active client interfaces."""
        return sorted(self._clients)

    def clients_without_policy(self) -> list[str]:
        """The names of the client interfaces that are usable, but wait for a policy."""
        return [name for name in self.client_names if self._states.get(name) == _NO_POLICY]

    def adopt_client(self, sockets: ClientSockets) -> None:
        """Serve DHCP on an interface whose sockets are open already."""
        self._clients[sockets.interface.name] = sockets
        if sockets.shares_port:
            self._log.write(logging.WARNING, "dhcp-port-shared", {"interface": sockets.interface.name})
        self._watch(sockets.udp.fileno(), partial(self._on_dhcp, sockets))

    def serve(self, names: Iterable[str], now: float) -> None:
        """Replace the set of client interfaces."""
        self.client_names = tuple(names)
        for name in [name for name in self._clients if name not in self.client_names]:
            self._close_client(self._clients[name])
            self._states.pop(name, None)
            self.feed(e.ClientLinkDown(name), now)
        self.rescan(now)

    def announce_adopted(self, now: float) -> None:
        """Send the core a link-up event for each client interface that was opened before the event loop started."""
        for sockets in self._clients.values():
            if not self._lacks_policy(sockets.interface):
                self._report_client(sockets, now)

    def deadline(self) -> float | None:
        """Return when :meth:`rescan` is next due to check the interfaces, or None."""
        return self._rescan_at

    def rescan_soon(self) -> None:
        """Make :meth:`rescan` due at once."""
        self._rescan_at = boot_time()

    def _probe(self, effect: f.ProbeAddress, now: float) -> None:
        """Send an ARP probe or an ICMP echo request. Raises OSError."""
        if not effect.link:
            if self._icmp is None:
                self._icmp = IcmpProber()
                self._watch(self._icmp.fileno(), partial(self._on_icmp, self._icmp))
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

    def _on_icmp(self, prober: IcmpProber, now: float) -> None:
        try:
            events = prober.receive()
        except OSError:
            self._counters["daemon.receive_errors"] += 1
            return
        for event in events:
            self.feed(event, now)

    def _on_arp(self, name: str, now: float) -> None:
        prober = self._probers.get(name)
        if prober is None:
            return
        for _ in range(BATCH):
            try:
                event = prober.receive(now)
            except OSError:
                event = None
                self._counters["daemon.receive_errors"] += 1
            if event is None:
                break
            self.feed(event, now)
        if prober.is_done(now):  # closed lazily: an open socket only costs when frames arrive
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
        if self._routed is not None:
            self._routed.close()
        if self._server is not None:
            self._close_server()
        for sockets in list(self._clients.values()):
            self._close_client(sockets)
        self._unwatch(self._monitor.fileno())
        self._monitor.close()
        if self._registry is not None:
            self._unwatch(self._registry.fileno())
            self._registry.close()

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
                if self._server is not None:
                    self._server.send(effect)
                elif isinstance(effect, f.SendMulticast):  # the link went down during the commit
                    self.feed(e.SendFailed(), now)
            elif isinstance(effect, f.ProbeAddress):
                self._probe(effect, now)
            elif isinstance(effect, f.AskRegistry) and self._registry is not None:
                self._registry.ask(effect)
        except OSError as error:
            self._record_send_error(error)
            if isinstance(effect, f.SendMulticast):
                self.feed(e.SendFailed(), now)

    def _reply(self, effect: f.SendDhcp) -> None:
        sockets = self._clients.get(effect.link)
        if sockets is None:
            return
        if effect.mac is None and effect.address != BROADCAST_ADDRESS and self._is_routed(effect.link):
            if self._routed is None:
                self._routed = RoutedReplies()
            self._routed.send(effect)
        else:
            sockets.send(effect)

    def flush(self) -> None:
        """Send all queued replies, probes and peer messages."""
        if self._server is not None:
            for error in self._server.flush():
                self._record_send_error(error)
        for sockets in self._clients.values():
            for error in sockets.flush():
                self._record_send_error(error)
        for prober in self._probers.values():
            for error in prober.flush():
                self._record_send_error(error)

    def _record_send_error(self, error: OSError) -> None:
        """Count a failed send, and log it unless the link is down."""
        self._counters["daemon.send_errors"] += 1
        if error.errno not in _LINK_ERRORS:
            self._log.write(logging.WARNING, "send-failed", {"error": error.strerror})

    def _on_swarm(self, sock: socket.socket, now: float) -> None:
        server = self._server
        if server is None or sock not in server.sockets:
            return
        try:
            events = server.receive(sock)
        except OSError:
            self._counters["daemon.receive_errors"] += 1
            return
        for event in events:
            if self._server is not server:
                return  # the link was closed or reopened meanwhile
            if not event.source.startswith(server.sources):
                self._counters["daemon.foreign_sources"] += 1
                continue
            self.feed(event, now)

    def _on_registry(self, now: float) -> None:
        for answer in self._registry.take() if self._registry is not None else ():
            self.feed(answer, now)
        if self._server is None:  # this node's address may be known now
            self.rescan(now)

    def _on_dhcp(self, sockets: ClientSockets, now: float) -> None:
        events = self._receive(sockets)
        name = sockets.interface.name
        if len(events) == BATCH or name in self._queues:
            events = self._prioritize(name, sockets, events, now)
        feed = self.feed
        carrier = carrier_of(sockets.interface, (each.interface for each in self._clients.values()))
        for event in events:
            if carrier is not sockets.interface and event.destination != BROADCAST_ADDRESS:
                event.link = carrier.name
            giaddr = event.data[24:28]
            if giaddr != _NO_RELAY:
                relay = int.from_bytes(giaddr, "big")
                event.is_astray = self._routes.leads_elsewhere(relay, carrier.index, now)
            feed(event, now)

    def _receive(self, sockets: ClientSockets) -> list[e.DhcpReceived]:
        oversized = sockets.oversized
        try:
            events = sockets.receive()
        except OSError:
            self._counters["daemon.receive_errors"] += 1
            return []
        self._counters["daemon.oversized"] += sockets.oversized - oversized
        return events

    def _prioritize(
        self, name: str, sockets: ClientSockets, events: list[e.DhcpReceived], now: float
    ) -> list[e.DhcpReceived]:
        """Drain an overloaded socket into the priority queue, and return the messages to handle first."""
        queue = self._queues.get(name)
        if queue is None:
            queue = self._queues[name] = ReceiveQueue(self._is_known)
        queue.put(events, now)
        until = boot_time() + READ_FOR_S
        while len(events) == BATCH and boot_time() < until:
            events = self._receive(sockets)
            queue.put(events, now)
        events = queue.take(now, is_flooded=len(events) == BATCH)
        self._counters["daemon.crowded_out"] += queue.dropped
        queue.dropped = 0
        if not queue:
            del self._queues[name]
        return events

    @property
    def has_backlog(self) -> bool:
        """Whether client messages are queued for :meth:`process_backlog`."""
        return bool(self._queues)

    def process_backlog(self, now: float) -> None:
        """Handle the next batch of queued client messages."""
        for name in list(self._queues):
            sockets = self._clients.get(name)
            if sockets is not None:
                self._on_dhcp(sockets, now)

    # --- interfaces -----------------------------------------------------------------------------

    def _on_change(self, now: float) -> None:
        deleted = self._monitor.drain()
        server = self._server
        if server is not None and (deleted is None or server.interface.index in deleted):
            self._close_server()
            self.feed(e.ServerLinkDown(), now)
        for sockets in list(self._clients.values()):
            if deleted is None or sockets.interface.index in deleted:
                self._close_client(sockets)
                self.feed(e.ClientLinkDown(sockets.interface.name), now)
        self.rescan(now)

    def rescan(self, now: float) -> None:
        """Open and close sockets to match the current state of the interfaces."""
        self._rescan_at = now + RESCAN_S  # retry time if the query fails
        are_up = [self._refresh_server(now)]
        are_up += [self._refresh_client(name, now) for name in self.client_names]
        if all(are_up):
            self._rescan_at = now + DETECT_DEFAULTS_S if self._detect_defaults is not None and self._clients else None

    def _log_state(self, kind: str, name: str, state: str) -> None:
        """Log a link's state if it changed."""
        if self._states.get(name) == state:
            return
        self._states[name] = state
        if state == "up":
            self._log.write(logging.INFO, f"{kind}-link-up", {"interface": name})
        else:
            self._log.write(logging.WARNING, f"{kind}-link-down", {"interface": name, "because": state})

    def _refresh_server(self, now: float) -> bool:
        name = self.server_name
        if self._registry is None:
            interface = get_interface(name)
            fault = _fault(interface) or _server_fault(interface)
        elif self._registry.address is None:
            name = self.server_name = "registry"
            interface, fault = None, self._registry.address_problem
        else:
            name = self.server_name = address_text(self._registry.address)
            interface = interface_for_address(self._registry.address)
            fault = None if interface is not None else "this machine does not have that address"
        if interface is None or interface.link_local is None or fault is not None:
            if self._server is not None:
                self._close_server()
                self.feed(e.ServerLinkDown(), now)
            self._log_state("server", name, fault or "")
            return False
        if self._server is not None and self._server.interface.index == interface.index:
            before = self._server.interface
            if (before.mac, before.link_local) != (interface.mac, interface.link_local):
                self._server.interface = interface
                self.feed(e.ServerLinkUp(interface.mac, interface.link_local), now)
            return True
        if self._server is not None:
            self._close_server()
            self.feed(e.ServerLinkDown(), now)
        try:
            server = ServerLink(interface) if self._registry is None else RoutedLink(interface)
        except OSError as error:
            self._log_state("server", name, error.strerror or str(error))
            return False
        self._server = server
        for sock in server.sockets:
            self._watch(sock.fileno(), partial(self._on_swarm, sock))
        self._log_state("server", name, "up")
        self.feed(e.ServerLinkUp(interface.mac, interface.link_local), now)
        return True

    def _close_server(self) -> None:
        assert self._server is not None
        for sock in self._server.sockets:
            self._unwatch(sock.fileno())
        self._server.close()
        self._server = None

    def _refresh_client(self, name: str, now: float) -> bool:
        interface = get_interface(name)
        sockets = self._clients.get(name)
        fault = _fault(interface) or _client_fault(interface)
        if interface is not None and fault is None and self._lacks_policy(interface):
            fault = _NO_POLICY
        if interface is None or fault is not None:
            if sockets is not None:
                self._close_client(sockets)
                self.feed(e.ClientLinkDown(name), now)
            self._log_state("client", name, fault or "")
            return False
        if sockets is not None and sockets.interface.index == interface.index:
            sockets.interface = interface
            self._report_client(sockets, now)
            return True
        if sockets is not None:
            self._close_client(sockets)
        try:
            sockets = ClientSockets(interface)
        except OSError as error:
            self._log_state("client", name, describe_socket_error(error))
            return False
        self.adopt_client(sockets)
        self._log_state("client", name, "up")
        self._report_client(sockets, now)
        return True

    def _report_client(self, sockets: ClientSockets, now: float) -> None:
        """Send the core a link-up event if a client interface's addresses or default options changed."""
        link = sockets.link()
        if self._detect_defaults is not None:
            link = replace(link, surroundings=self._detect_defaults(sockets.interface))
        before = self._reported.get(link.name)
        if before != link:
            self._reported[link.name] = link
            if before is None or before.addresses != link.addresses:
                self._on_network(sockets.interface)
            self.feed(e.ClientLinkUp(link), now)

    def _close_client(self, sockets: ClientSockets) -> None:
        self._reported.pop(sockets.interface.name, None)
        self._close_prober(sockets.interface.name)
        self._unwatch(sockets.udp.fileno())
        sockets.close()
        del self._clients[sockets.interface.name]
        self._queues.pop(sockets.interface.name, None)


def _fault(interface: Interface | None) -> str | None:
    """Return why an interface is unusable, or None."""
    if interface is None:
        return "there is no such interface; `ip link` lists the existing ones"
    return None if interface.is_up else "the interface is down or has no carrier"


def _server_fault(interface: Interface | None) -> str | None:
    assert interface is not None
    if not interface.mac:
        return "it has no Ethernet address"
    return None if interface.link_local else diagnose_link_local(interface.name, interface.mtu)


def _client_fault(interface: Interface | None) -> str | None:
    assert interface is not None
    return None if interface.ipv4 else "it has no IPv4 address"
