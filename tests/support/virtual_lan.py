"""Servers on one LAN in virtual time, with clients that act when the test says so."""

import random
from dataclasses import replace
from itertools import count

from ddhcp.core import Node, NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import Policy
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from support.virtual_swarm import VirtualSwarm

LEASE_S = 7200
FIRST_SERVER = 0x0A000002
RANGE_SIZE = 126


def mac(client):
    return b"\x02\0\0\0" + client.to_bytes(2, "big")


class VirtualLan(VirtualSwarm):
    """``held``: each client's address. ``granted``: the seconds of its latest ACK. ``sent_names``: its host name.

    Clients never answer ARP.
    """

    def __init__(self, servers=2, *, seed=0, **settings):
        config = replace(NodeConfig(Pool(0x0A000080, 25, 32), lease_time_s=LEASE_S, heartbeat_s=60), **settings)
        self.held, self.granted, self.sent_names = {}, {}, {}
        self.is_lan_split = False
        self.deaf = ()  # the servers that receive no beacons
        self._xids, self._clients = count(1), count(1)
        super().__init__(servers, config, seed=seed)
        self.run_for(30)

    def client_link(self, number):
        return e.ClientLink("client0", FIRST_SERVER + number, 24, b"\x02\0\0\0\x01" + bytes((number,)))

    def _on_beacon(self, effect: f.SendDhcp):
        receiver = effect.address - FIRST_SERVER
        if receiver not in self.stopped and receiver not in self.deaf and not self.is_lan_split:
            self.feed(receiver, e.DhcpReceived("client0", effect.payload, effect.source, effect.address))

    def partition(self, is_cut=True, *, splits_lan=True):
        """Cut or heal the server link, and with it the LAN unless told otherwise."""
        self.cut = lambda sender, receiver: is_cut
        self.is_lan_split = is_cut and splits_lan

    def kill(self, number):
        """Cut a server's power, and wait until the others have noticed."""
        self.stopped.add(number)
        self.run_for(self.nodes[0].config.heartbeat_s + 10)

    def stop(self, number):
        """Stop a server cleanly."""
        self.feed(number, e.Stop())
        self.run_for(5)
        assert number in self.stopped

    def start(self, *numbers):
        """Start servers from their disks, and give them time to meet."""
        for number in numbers:
            self.restart(number)
        self.run_for(15)

    def shared_config(self):
        """Return the configuration that a joining server receives."""
        return self.nodes[self.running()[0]].config

    def reconfigure(self, servers=None, **settings):
        """Change settings in the files of some servers, or of all that run."""
        for number in self.running() if servers is None else servers:
            self.feed(number, e.Reconfigure(replace(self.nodes[number].config, **settings)))

    def set_lease_time(self, seconds, servers=None):
        """Like :meth:`reconfigure`, for the default lease time."""
        self.reconfigure(servers, lease_time_s=seconds)

    def restart_with_new_disk(self, number, config=None):
        """Start a server from an empty disk, with its former configuration or another."""
        if config is not None:
            self.nodes[number] = Node(config, random.Random(0))
        self.restart(number, Disk())

    def join(self, unconfigured_s=5):
        """Add a server as ``ddhcp join`` does: it replicates first, and serves its link once it is configured."""
        new, config = len(self.nodes), self.shared_config()
        self.add(Node(replace(config, lease_time_s=300, policy=Policy()), random.Random(new - 1)))
        self.feed(new, self.disks[new].start_event())
        self.feed(new, e.ServerLinkUp(self.server_mac(new), self.addresses[new]))
        self.run_for(unconfigured_s)
        self.feed(new, e.Reconfigure(config))
        self.feed(new, e.ClientLinkUp(self.client_link(new)))
        self.run_for(15)

    def declare_down(self, number, at):
        """Run ``peer-down`` on one server."""
        self.feed(at, e.DeclarePeerDown(self.nodes[number].snapshot(self.now)[0].node.address))
        self.run_for(3)

    def retire(self, number, at):
        """Run ``retire`` on one server."""
        self.feed(at, e.RetirePeer(self.nodes[number].inspect.address))
        self.run_for(3)

    def running(self):
        """Return the servers that are on."""
        return [number for number in range(len(self.nodes)) if number not in self.stopped]

    def phases(self, number):
        """Return the states in which a server sees its partners."""
        return sorted(peer.phase for peer in self.nodes[number].inspect.redundancy(self.now).peers)

    def logged(self, event):
        """Return the servers that have logged an event."""
        return {number for number, log in self.logs if log.event == event}

    def send(self, kind, client, at=None, *, ciaddr=0, options=(), to=c.BROADCAST_ADDRESS):
        """Send a message to one server or all, and return it."""
        encoded = {c.OPT_MESSAGE_TYPE: bytes((kind,))} | {code: value.to_bytes(4, "big") for code, value in options}
        if client in self.sent_names:
            encoded[c.OPT_HOSTNAME] = self.sent_names[client]
        request = Message(xid=next(self._xids), chaddr=mac(client).ljust(16, b"\0"), ciaddr=ciaddr, options=encoded)
        self.answers.clear()
        for number in range(len(self.nodes)) if at is None else [at]:
            if number not in self.stopped:
                self.client_sends(number, request, destination=to)
        return request

    def exchange(self, kind, client, at=None, **fields):
        """Like ``send``, but return the first reply within three seconds."""
        request = self.send(kind, client, at, **fields)
        for wait_s in (0.01, 0.3, 0.7, 2):
            self.run_for(wait_s)
            for answer in self.answers:
                if answer.message.xid == request.xid:
                    return answer.message
        return None

    def _request(self, client, at, **fields):
        reply = self.exchange(c.REQUEST, client, at, **fields)
        if reply is None or reply.message_type != c.ACK:
            return 0
        self.held[client], self.granted[client] = reply.yiaddr, reply.lease_time_s
        return reply.lease_time_s

    def boot(self, client, at=None):
        """Get a lease; returns its seconds, 0 if there is none."""
        offer = self.exchange(c.DISCOVER, client, at)
        return offer and self._request(client, at, options=[(50, offer.yiaddr), (54, offer.server_identifier)])

    def arrive(self, wanted, at=None):
        """Boot new clients until one gets no address; returns those that have one."""
        served = []
        while len(served) < wanted:
            client = next(self._clients)
            if not (self.boot(client, at) or self.boot(client, at)):
                break
            served.append(client)
        return served

    def renew(self, clients, at=None):
        """Renew the clients' leases; returns the set of the seconds granted, with 0 for a failure."""
        return {self._request(client, at, ciaddr=self.held[client]) for client in clients}

    def renew_by_unicast(self, clients, at):
        """Like ``renew``, but addressed to one server, as in the RENEWING state."""
        return {self._request(client, at, ciaddr=self.held[client], to=FIRST_SERVER + at) for client in clients}

    def forget_absence(self, number):
        """Let a server that is off boot, after which its store cannot tell how long it was off."""
        self.disks[number].node = replace(self.disks[number].node, alive_at=None)

    def reboot(self, clients, at=None):
        """Ask for the clients' addresses as after a reboot; returns the set of the seconds granted."""
        return {self._request(client, at, options=[(50, self.held[client])]) for client in clients}

    def give_back(self, client, at):
        """Release a client's lease."""
        self.exchange(c.RELEASE, client, at, ciaddr=self.held[client], options=[(54, FIRST_SERVER + at)])
        self.release(self.held[client])

    def keep_renewing(self, clients, seconds, at=None):
        """Renew at half the lease time for so long; returns the set of the seconds granted."""
        until, granted = self.now + seconds, set()
        while self.now < until:
            granted |= self.renew(clients, at)
            self.run_for(min(self.granted[client] for client in clients) / 2)
        return granted
