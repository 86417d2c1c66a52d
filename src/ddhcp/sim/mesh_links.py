"""Carry the packets on the client networks of a simulated mesh, where a client reaches only one node."""

from ..dhcp import Message
from ..dhcp.constants import DISCOVER
from .client import CLIENT_DELAY_S, Client
from .client6 import Client6
from .machine import Host
from .world import World


class MeshLinks(World):
    """The client networks of a mesh, one at each node."""

    def reaches(self, client: Client, host: Host) -> bool:
        return client.host is host

    def transmit(self, client: Client, message: Message, destination: int) -> None:
        if (host := client.host) is not None:
            self.observer.client_sent(client.number, [host.number], message)
            if isinstance(client, Client6):
                self.engine.after(CLIENT_DELAY_S, host.receive_dhcp6, client.datagram(message))
            else:
                self.engine.after(CLIENT_DELAY_S, host.receive_dhcp, message.encode(), message.ciaddr, destination)
            if message.message_type == DISCOVER:
                self.service_reports.discovered(client, [host])
