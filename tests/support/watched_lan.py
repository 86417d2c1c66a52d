"""A virtual LAN whose devices answer conflict probes, and on which a test sees the replies of every server."""

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from support.segment import say
from support.virtual_lan import VirtualLan, mac

UNIDENTIFIED = b"\xff" * 6  # the sender of an echo reply
BOOTP = 0  # in place of a message type


class WatchedLan(VirtualLan):
    """``users``: the client that answers probes for an address. ``sent``: the effects of the latest replies."""

    def __init__(self, servers=2, **settings):
        self.users, self.sent = {}, []
        super().__init__(servers, **settings)

    def _perform(self, number, effect):
        if isinstance(effect, f.ProbeAddress):
            if effect.address in self.users:
                user = mac(self.users[effect.address]) if effect.link else UNIDENTIFIED
                self.feed(number, e.AddressProbed(effect.link, effect.address, True, user))
            return
        super()._perform(number, effect)
        if isinstance(effect, f.SendDhcp) and effect.port in (c.CLIENT_PORT, c.SERVER_PORT):
            self.sent.append(effect)

    def edit(self, policy, at=None):
        """Reload one server or all with another policy."""
        self.reconfigure(range(len(self.nodes)) if at is None else [at], policy=policy)
        self.run_for(10)

    def tell(self, kind, client, at=None, *, source=0, to=c.BROADCAST_ADDRESS, wait_s=3.0, **fields):
        """Send a message to one server or all, and return every reply. ``fields``: as for ``say``."""
        request = say(kind, mac(client), xid=next(self._xids), **fields)
        if kind == BOOTP:
            request.options = {}
        self.answers.clear()
        self.sent.clear()
        self._last_xid[request.chaddr] = request.xid
        for number in range(len(self.nodes)) if at is None else [at]:
            if number not in self.stopped:
                self.feed(number, e.DhcpReceived("client0", request.encode(), source, to))
        self.run_for(wait_s)
        return [answer.message for answer in self.answers if answer.message.xid == request.xid]

    def kinds(self, kind, client, at=None, **fields):
        """Send a message, and return the set of the replies' message types."""
        return {reply.message_type for reply in self.tell(kind, client, at, **fields)}

    def join(self, client, at=None, *, wish=0, **fields):
        """Accept the first offer, and return the address; 0 without an offer. No server may refuse it."""
        offers = self.tell(c.DISCOVER, client, at, **fields, **({"o50": wish} if wish else {}))
        if not offers:
            return 0
        address = offers[0].yiaddr
        assert self.kinds(c.REQUEST, client, at, o50=address, o54=offers[0].server_identifier, **fields) == {c.ACK}
        return address
