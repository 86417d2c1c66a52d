"""Play a script to one server, and record the outcome of each step.

A client that is refused or ignored starts over, as a real one does. So servers that disagree about one step are in the
same state again after it, and the rest of the conversation can still be compared.
"""

import copy
from random import Random

from conversations.comparison import Outcome
from conversations.v4.client import REQUESTED, Client
from conversations.v4.script import LEASE_TIMES_S, NETWORKS, RANGES, Script, Step
from conversations.v4.servers import EVERYBODY, Packet, Reply, Server
from conversations.v4.site import INTERFACES, PHONE, RELAYED, ROUTER, Subnet, address, dotted, network_of
from ddhcp.core.clients.allocation.wished_blocks import RETRY_AFTER_S
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c

MAX_ROUNDS = 3  # of DISCOVER and REQUEST
_NAMES = {
    c.DISCOVER: "DISCOVER", c.OFFER: "OFFER", c.REQUEST: "REQUEST", c.DECLINE: "DECLINE", c.ACK: "ACK", c.NAK: "NAK",
    c.RELEASE: "RELEASE", c.INFORM: "INFORM",
}  # fmt: skip
_OPTIONS = (*REQUESTED, 12, 51, 61, 80, 81)


def play(script: Script, server: Server) -> list[Outcome]:
    player = _Player(script, server)
    return [player.play(step) for step in script.steps]


class _Player:
    def __init__(self, script: Script, server: Server) -> None:
        self._site, self._server = copy.deepcopy(script.site), server
        self._clients = [Client(device, number) for number, device in enumerate(script.devices)]
        self._seen: set[int] = set()  # addresses that any client has named or been offered
        self._leased: set[tuple[Client, int]] = set()  # with the network, as far as the server knows
        self._remembered: set[tuple[Client, int]] = set()  # likewise, also after the lease has ended
        self._released_earlier: set[Client] = set()  # before the server's latest start or reload
        self._have_wished: set[Client] = set()
        self._have_identified: set[Client] = set()  # got a lease with a client identifier
        self._have_changed_type: set[Client] = set()
        server.user_of = self._user_of
        server.start(self._site, "empty")

    def _user_of(self, number: int) -> bytes | None:
        users = (x for x in self._clients if x.is_up and x.address == number and x.network == network_of(number))
        return next((each.chaddr for each in users), None)

    def play(self, step: Step) -> Outcome:
        self._outcome, self._luck = Outcome(step), Random(step.luck)
        client = self._clients[step.device]
        if not step.is_operators:
            identity = f"{client.identifier} on {client.hardware_type}/{client.chaddr.hex(':')}"
            self._outcome.trace.append(f"{client.device}, now in network {client.network} as {identity}")
        client.xid += 1
        if step.action in ("bring free", "select"):
            if client in self._have_wished:  # ddhcp claims a block for the same client only once a minute
                self._server.pause(RETRY_AFTER_S)
            self._have_wished.add(client)
        getattr(self, "_" + step.action.replace(" ", "_"))(client, step.variant)
        return self._outcome

    # --- messages ---------------------------------------------------------------------------------

    def _send(self, client: Client, kind: int, **fields: int) -> list[Reply]:
        packet, is_answered = client.packet(kind, **fields), kind not in (c.RELEASE, c.DECLINE)
        replies = self._server.send(packet, is_answered=is_answered)
        if client.has("sends twice"):
            replies = replies + self._server.send(packet, is_answered=False)
        replies = [each for each in replies if each.message.xid == client.xid]
        self._seen.update(each.message.yiaddr for each in replies)
        sent = " ".join(f"{name}={dotted(value)}" for name, value in fields.items() if value)
        self._outcome.trace.append(f"{_NAMES[kind]} {sent} -> {', '.join(map(_text, replies)) or 'no reply'}")
        if "answer" not in self._outcome.facts:
            kinds = sorted({_NAMES[each.message.message_type] for each in replies})
            self._outcome.facts["answer"] = " and ".join(kinds) or "none"
            if replies:
                self._outcome.facts |= _delivery(packet, replies[0])
        return replies

    def _request(self, client: Client, **fields: int) -> bool:
        replies = self._send(client, c.REQUEST, **fields)
        replies = [each for each in replies if each.message.message_type != c.OFFER]  # a partner's late one
        client.is_up = bool(replies) and replies[0].message.message_type == c.ACK
        if client.is_up:
            client.address, client.server = replies[0].message.yiaddr, replies[0].message.server_identifier
            self._leased.add((client, client.network))
            self._remembered.add((client, client.network))
            self._released_earlier.discard(client)
            if client.identifier != "none":
                self._have_identified.add(client)
            self._outcome.facts |= _parameters(replies[0].message)
        return client.is_up

    def _acquire(self, client: Client, hint: int = 0) -> None:
        client.is_up, client.address, rounds = False, 0, 0
        while not client.is_up and rounds < MAX_ROUNDS:
            client.xid += 1
            offers = self._send(client, c.DISCOVER, wanted=hint)
            if not offers:
                break
            offered, server = offers[0].message.yiaddr, offers[0].message.server_identifier
            self._outcome.facts |= {f"offered {name}": each for name, each in _parameters(offers[0].message).items()}
            client.xid += client.has("new xid when selecting")
            self._request(client, wanted=offered, server=server, ciaddr=offered * client.has("ciaddr when selecting"))
            hint, rounds = 0, rounds + 1
        self._outcome.facts["offers refused"] = rounds - client.is_up

    def _request_or_acquire(self, client: Client, **fields: int) -> None:
        if not self._request(client, **fields):
            self._acquire(client)

    def _ask(self, client: Client, how: str, known: int) -> None:
        """Ask for an address that the client knows, then for any, and record what it ends up with."""
        self._note_situation(client, known)
        server = client.server if known == client.address and client.server else self._server_of(client)
        client.address, client.is_up = known, bool(known) and how in ("renew", "rebind")
        if not known or how == "discover":
            self._acquire(client, known)
        elif how == "reboot":
            self._request_or_acquire(client, wanted=known)
        else:
            wanted, named = known * client.has("option 50 in renewals"), server * client.has("option 54 in renewals")
            # A unicast from the wrong link would not arrive, and the client goes on to rebind.
            to = server if how == "renew" and network_of(known) == client.network else EVERYBODY
            self._request_or_acquire(client, ciaddr=known, wanted=wanted, server=named, to=to)
        self._note_result(client, known)

    @staticmethod
    def _server_of(client: Client) -> int:
        return address(INTERFACES[client.interface], 1)

    def _is_shared(self, client: Client, number: int) -> bool:
        return any(each is not client and each.is_up and each.address == number for each in self._clients)

    def _note_situation(self, client: Client, known: int) -> None:
        kind = self._site.kind_of(known, client.device.mac, client.network)
        has = self._site.kind_of(client.address, client.device.mac, client.network)
        self._outcome.situation = f"address {kind}{' in use' * self._is_shared(client, known)}, had {has}"
        subnet = self._site.subnets.get(client.network)
        circumstances = {
            "relayed": client.relay,
            "has a reservation": network_of(self._site.hosts().get(client.device.mac, 0)) == client.network,
            "has a class range": subnet and subnet.has_phone_range and client.device.vendor == PHONE,
            "has a running lease": (client, client.network) in self._leased,
            "is remembered": (client, client.network) in self._remembered,
            "released before a restart": client in self._released_earlier,
            "has dropped its identifier": client.identifier == "none" and client in self._have_identified,
            "has two hardware types and no identifier": not client.client_id and client in self._have_changed_type,
            "small range": subnet and subnet.hosts and subnet.hosts[1] - subnet.hosts[0] < 4,
        }
        self._outcome.circumstances = {name for name, holds in circumstances.items() if holds}

    def _note_result(self, client: Client, known: int) -> None:
        facts = self._outcome.facts
        facts["address"] = self._site.kind_of(client.address, client.device.mac, client.network)
        facts["is duplicate"] = self._is_shared(client, client.address)
        # A server gives an unknown client that names no address the same one again only by its order of addresses.
        is_named = self._outcome.step.variant == "discover" or facts.get("answer") == "ACK"
        if known and (is_named or "is remembered" in self._outcome.circumstances):
            facts["is kept"] = client.address == known
        if not client.address and "small range" in self._outcome.circumstances:
            del facts["address"]  # whether earlier leases fill it depends on that order, too

    def _free(self, client: Client) -> int:
        subnet = self._site.subnets.get(client.network)
        first, last = subnet.hosts if subnet and subnet.hosts else RANGES[0]
        numbers = [address(client.network, host) for host in range(first, last + 1)]
        self._luck.shuffle(numbers)
        found = next((each for each in numbers if each not in self._seen), 0)
        self._seen.add(found)
        return found

    def _taken(self, client: Client) -> int:
        others = (x for x in self._clients if x.mac != client.mac and x.is_up and x.network == client.network)
        return next((each.address for each in others), 0)

    # --- what clients do --------------------------------------------------------------------------

    def _keep(self, client: Client, how: str) -> None:
        self._ask(client, how if client.is_up else "discover", client.address)

    def _boot(self, client: Client, _: str) -> None:
        """Start without any memory of the last address."""
        known = client.address
        self._note_situation(client, known)
        self._acquire(client)
        self._note_result(client, known)

    def _move(self, client: Client, how: str) -> None:
        client.network = self._luck.choice([each for each in NETWORKS if each != client.network])
        self._keep(client, how)

    def _bring_free(self, client: Client, how: str) -> None:
        """Come with a lease from the server that this one replaces."""
        self._ask(client, how, self._free(client))

    def _bring_taken(self, client: Client, how: str) -> None:
        self._ask(client, how, self._taken(client))

    def _bring_unusable(self, client: Client, how: str) -> None:
        hosts = (7, ROUTER, 250)  # outside every range, the router's, and reserved in attached networks
        self._ask(client, how, self._luck.choice([0xC0A80117, *(address(client.network, each) for each in hosts)]))

    def _change_identifier(self, client: Client, identifier: str) -> None:
        """Boot another system, as after network boot or a new installation."""
        before = client.identifier
        if not client.has("no hardware address"):  # which needs its identifier
            client.identifier = identifier
        self._boot(client, "")
        if "none" in (before, client.identifier):
            self._outcome.circumstances.add("sends no identifier")

    def _become(self, client: Client, what: str) -> None:
        """Show another identity from the next step on, and keep the address."""
        if what == "itself":
            client.chaddr, client.hardware_type, client.identifier = client.mac, 1, client.device.identifier
        elif what == "extended":  # a Wi-Fi extender rewrites the first half of chaddr
            client.chaddr = b"\2\x0f\xb5" + client.mac[3:]
        elif what == "IEEE 802":
            client.hardware_type = 6
            self._have_changed_type.add(client)
        else:
            client.identifier = what

    def _release(self, client: Client, how: str) -> None:
        self._note_situation(client, client.address)
        if client.is_up:
            is_own = how != "of another's address"
            self._send(
                client,
                c.RELEASE,
                ciaddr=client.address if is_own else self._taken(client),
                server=0 if how == "without server identifier" else client.server,
                to=EVERYBODY if how == "broadcast" else client.server,
            )
            client.is_up = not is_own
            if how in ("unicast", "broadcast"):
                self._leased.discard((client, client.network))

    def _decline(self, client: Client, _: str) -> None:
        self._boot(client, "")
        declined = client.address
        self._outcome.situation += f", declines {self._outcome.facts.pop('address', 'none')}"
        if declined:
            client.is_up = False
            self._send(client, c.DECLINE, wanted=declined, server=client.server)
            self._acquire(client)
            self._note_result(client, declined)

    def _inform(self, client: Client, how: str) -> None:
        self._note_situation(client, client.address)
        if how == "static" or not client.is_up:
            client.address, client.is_up, how = address(client.network, 230 + self._clients.index(client)), True, ""
        to = self._server_of(client) if how == "unicast" else EVERYBODY
        for reply in self._send(client, c.INFORM, ciaddr=client.address, to=to)[:1]:
            self._outcome.facts |= _parameters(reply.message) | {"yiaddr": bool(reply.message.yiaddr)}
        if not how:
            client.address, client.is_up = 0, False

    def _select(self, client: Client, what: str) -> None:
        """Send a REQUEST in the SELECTING state that does not match the offer."""
        self._note_situation(client, client.address)
        client.is_up = False
        offers = [] if what == "without an offer" else self._send(client, c.DISCOVER)
        self._outcome.facts.clear()
        server = offers[0].message.server_identifier if offers else self._server_of(client)
        wanted = self._taken(client) if what == "a taken address" else self._free(client)
        self._outcome.situation += f", {len(offers[:1])} offer, selects {bool(wanted)}"
        if what == "another server":
            server = address(client.network, 9)
        if wanted:
            self._request_or_acquire(client, wanted=wanted, server=server)
        else:
            self._acquire(client)
        self._note_result(client, 0)

    # --- what operators do ------------------------------------------------------------------------

    def _restart(self, client: Client, how: str) -> None:
        self._released_earlier |= {each for each in self._clients if not each.is_up}
        self._server.start(self._site, how)

    def _lose_leases(self, client: Client, _: str) -> None:
        self._leased.clear()
        self._remembered.clear()
        self._server.start(self._site, "empty")

    def _edit(self, client: Client, what: str) -> None:
        site, mac, luck = self._site, client.device.mac, self._luck
        how = luck.choice(("reload", "reload", "clean"))
        subnet = site.subnets.get(client.network)
        if subnet is None:
            site.subnets[client.network] = Subnet(client.network)
        elif what == "subnet" and client.network in RELAYED:
            del site.subnets[client.network]
        elif what == "range":
            subnet.hosts = luck.choice(RANGES)
        elif what == "phone range":
            subnet.has_phone_range = not subnet.has_phone_range
        elif what == "lease time":
            subnet.lease_s = luck.choice(LEASE_TIMES_S)
        elif what == "options":
            site.domain, subnet.dns = f"x{luck.randrange(99)}.example.org", "" if subnet.dns else "192.0.2.99"
        elif what == "deny":
            site.denied ^= {mac}
        elif what == "reserve":  # possibly an address that was reserved for another device until now
            self._reserve(mac, address(client.network, luck.randrange(10, 14)))
        elif what == "pin" and client.is_up:
            self._reserve(mac, client.address)
        elif what == "unreserve":
            site.reserved.pop(mac if mac in site.reserved else next(iter(site.reserved), ""), None)
        self._outcome.trace.append(f"{how}: {site}")
        self._restart(client, how)

    def _reserve(self, mac: str, number: int) -> None:
        self._site.reserved = {host: each for host, each in self._site.reserved.items() if each != number}
        self._site.reserved[mac] = number


def _text(reply: Reply) -> str:
    message = reply.message
    reason = message.options.get(56, b"").decode(errors="replace")
    return f"{_NAMES[message.message_type]} {dotted(message.yiaddr)} to {dotted(reply.destination)} {reason}".strip()


def _delivery(packet: Packet, reply: Reply) -> dict[str, object]:
    """Describe how a reply is addressed (RFC 2131 4.1), under names that include its type."""
    sent, message = Message.decode(packet.payload), reply.message
    places = {message.yiaddr: "the client", sent.ciaddr: "the client", sent.giaddr: "the relay", EVERYBODY: "all"}
    facts = {
        "goes to": (places.get(reply.destination, "elsewhere"), reply.port),
        "broadcast flag": bool(message.flags & c.FLAG_BROADCAST),
        "echoes ciaddr": message.ciaddr == sent.ciaddr,
        "echoes giaddr": message.giaddr == sent.giaddr,
        "echoes option 82": message.options.get(82) == sent.options.get(82),
        "server's network": network_of(message.server_identifier or 0),
    }
    return {f"{_NAMES[message.message_type]} {name}": value for name, value in facts.items()}


def _parameters(reply: Message) -> dict[str, object]:
    """Return what an OFFER or ACK tells its client."""
    boot_file = (reply.options.get(67) or reply.file).partition(b"\0")[0]
    facts = {f"option {code}": reply.options.get(code) for code in _OPTIONS}
    return facts | {"boot file": boot_file, "boot server": dotted(reply.siaddr) if boot_file else ""}
