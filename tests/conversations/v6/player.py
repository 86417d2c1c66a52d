"""Play a DHCPv6 script to one server, and record the outcome of each step.

A client that is left without a lease starts over, as a real one does. So servers that disagree about one step are
mostly in the same state again after it, and the rest of the conversation can still be compared.
"""

import copy
from random import Random

from conversations.comparison import Outcome
from conversations.v6.client import REQUESTED, Client, Holdings
from conversations.v6.script import LEASE_TIMES_S, LINKS, POOLS, RANGES, TYPES, Script, Step
from conversations.v6.servers import Packet, Server
from conversations.v6.site import LOCAL, ROUTER, UNKNOWN, Lease, Reservation, address, prefix, text
from ddhcp.core.clients.allocation.wished_blocks import RETRY_AFTER_S
from ddhcp.dhcp6 import Ia, Message
from ddhcp.dhcp6 import constants as c

_OPTIONS = (c.OPT_CLIENT_ID, c.OPT_RAPID_COMMIT, c.OPT_BOOT_URL, *REQUESTED)
_STATUSES = {None: "none", 0: "Success", 1: "UnspecFail", 2: "NoAddrsAvail", 3: "NoBinding", 4: "NotOnLink"}
_STATUSES |= {6: "NoPrefixAvail"}
_IA_NAMES = {c.OPT_IA_NA: "IA_NA", c.OPT_IA_PD: "IA_PD"}
_OTHER_SERVER = bytes.fromhex("000300010200000000ff")
_NEW_IAID = 99


def play(script: Script, server: Server) -> list[Outcome]:
    player = _Player(script, server)
    return [player.play(step) for step in script.steps]


class _Player:
    def __init__(self, script: Script, server: Server) -> None:
        self._site, self._server = copy.deepcopy(script.site), server
        self._clients = [Client(device, number) for number, device in enumerate(script.devices)]
        self._seen: set[Lease] = set()  # what any client has named or been offered
        self._bound: dict[Lease, tuple[Client, tuple[int, int]]] = {}  # as far as the server knows
        self._have_released: set[Client] = set()
        self._have_bound: set[int] = set()  # links on which a lease was granted since the servers' last start
        self._retimed: set[int] = set()  # links whose lease time was edited
        server.start(self._site, "empty")

    def play(self, step: Step) -> Outcome:
        self._outcome, self._luck = Outcome(step), Random(step.luck)
        client = self._clients[step.device]
        self._outcome.trace.append(f"{client.device}, now on link {client.link}")
        if step.action == "bring free":  # ddhcp claims a block for the same client only once a minute
            self._server.pause(RETRY_AFTER_S)
        client.server_id = client.server_id or self._find_server()
        getattr(self, "_" + step.action.lower().replace(" ", "_"))(client, step.variant)
        return self._outcome

    def _find_server(self) -> bytes:
        packet = Packet(Message(c.INFORMATION_REQUEST, 1).encode(), self._clients[0].address, c.CLIENT_PORT)
        return self._server.send(packet)[0].message.server_id

    # --- messages ---------------------------------------------------------------------------------

    def _send(self, client: Client, request: Message) -> Message | None:
        """Return the answer that a client would choose. The first exchange of a step is the one that is compared."""
        is_routed = bool(request.link_address)
        source = address(LOCAL, ROUTER) if is_routed else client.address
        packet = Packet(request.encode(), source, c.SERVER_PORT if request.relays else c.CLIENT_PORT)
        replies = self._server.send(packet)
        if client.has("sends twice") and request.kind not in (c.RELEASE, c.DECLINE):
            replies = self._server.send(packet)  # the first answer was lost
        replies = sorted((x for x in replies if x.message.xid == request.xid), key=lambda x: _rank(x.message))
        self._outcome.trace.append(f"{_text(request)} -> {', '.join(_text(x.message) for x in replies) or 'no reply'}")
        reply = replies[-1].message if replies else None
        if "answer" not in self._outcome.facts:
            self._outcome.situation = self._situation(client, request)
            self._outcome.facts["answer"] = c.MESSAGE_TYPE_NAMES[reply.kind] if reply else "none"
            if reply:
                self._outcome.facts |= {"goes to the sender": replies[-1].destination == source}
                self._outcome.facts |= {"port": replies[-1].port} | self._facts(client, request, reply)
        circumstances = {
            "hints at a length": any(0 < each.length < 128 for ia in request.ias for each in ia.leases),
            "lease time was edited": client.link in self._retimed,
            "has a reservation": client.device.duid in self._site.reservations,
            "has released": client in self._have_released,
            "is first on its link": client.link not in self._have_bound,
            "has a partner": self._server.count > 1,
        }
        self._outcome.circumstances |= {name for name, holds in circumstances.items() if holds}
        for ia in [*request.ias, *(reply.ias if reply else ())]:
            self._seen.update((each.address, each.length) for each in ia.leases)
        return reply

    def _kind_of(self, client: Client, lease: Lease | None) -> str:
        return self._site.kind_of(lease, client.device.duid, client.link)

    def _situation(self, client: Client, request: Message) -> str:
        parts = []
        for ia in request.ias:
            named, holder = _first(ia), (client, (ia.kind, ia.iaid))
            state = "free" if named not in self._bound else "bound" if self._bound[named] == holder else "taken"
            others = [self._kind_of(client, x) for x, each in self._bound.items() if each == holder and x != named]
            here = sorted(set(others) - {"foreign"})
            parts.append(f"{_name(ia)} names {self._kind_of(client, named)}, {state}" + f", has {here}" * bool(here))
        return "; ".join(parts)

    def _facts(self, client: Client, request: Message, reply: Message) -> dict[str, object]:
        facts: dict[str, object] = {"status": _STATUSES[reply.status], "relays": reply.relays}
        facts |= {f"option {code}": reply.options.get(code) for code in _OPTIONS}
        facts |= {"has an FQDN": reply.fqdn is not None, "IAs": sorted(map(_name, reply.ias))}
        asked = {_name(ia): _first(ia) for ia in request.ias}
        for ia in reply.ias:
            name, granted = _name(ia), [each for each in ia.leases if each.valid_s]
            facts[f"{name} status"] = _STATUSES[ia.status]
            facts[f"{name} withdraws"] = any(not x.valid_s and (x.address, x.length) == asked[name] for x in ia.leases)
            facts[f"{name} gets"] = [self._kind_of(client, (each.address, each.length)) for each in granted]
            if granted:
                facts[f"{name} keeps"] = _granted(ia) == asked[name]
                facts[f"{name} lifetimes"] = granted[0].preferred_s, granted[0].valid_s
                facts[f"{name} timers"] = ia.t1_s, ia.t2_s
            if asked[name] and any(each is not ia and _granted(each) == asked[name] for each in reply.ias):
                # Another IA got the named lease first, which depends on the order in which the server uses them.
                del facts[f"{name} withdraws"]
                facts.pop(f"{name} keeps", None)
        return facts

    def _accept(self, client: Client, reply: Message) -> None:
        """Take the leases of a Reply. What it leaves out goes on (RFC 8415 18.2.10.1)."""
        for ia in reply.ias:
            key, granted = (ia.kind, ia.iaid), _granted(ia)
            for each in ia.leases:
                if self._bound.get((each.address, each.length)) == (client, key):
                    del self._bound[each.address, each.length]
            client.leases[key] = granted
            if granted:
                client.server_id = reply.server_id
                holder, held_in = self._bound.get(granted, (client, key))
                is_shared = (holder, held_in) != (client, key) and holder.leases[held_in] == granted
                assert not is_shared, "\n".join((f"{text(*granted)} is leased twice", *self._outcome.trace))
                self._bound[granted] = client, key
                self._have_bound.add(client.link)

    def _acquire(self, client: Client, named: Holdings) -> None:
        client.leases = dict.fromkeys(named)
        reply = self._send(client, client.message(c.SOLICIT, named))
        if reply and reply.kind == c.ADVERTISE and any(map(_granted, reply.ias)):
            client.server_id = reply.server_id
            offered = {(ia.kind, ia.iaid): _granted(ia) for ia in reply.ias}
            wanted = client.leases if client.has("empty IA in Request") else client.leases | offered
            reply = self._send(client, client.message(c.REQUEST, wanted))
        if reply and reply.kind == c.REPLY:
            self._accept(client, reply)

    def _ask(self, client: Client, how: str, named: Holdings) -> None:
        """Ask for what the client knows, then for anything, and record what it ends up with."""
        if how == "solicit":
            self._acquire(client, named)
        else:
            sent = {key: lease for key, lease in named.items() if how != "confirm" or key[0] == c.OPT_IA_NA}
            reply = self._send(client, client.message(TYPES[how], sent))
            client.leases = dict.fromkeys(named)
            if reply and how != "confirm":
                self._accept(client, reply)
            if not all(client.leases.values()):
                self._acquire(client, {key: lease or named[key] for key, lease in client.leases.items()})
        self._outcome.facts["ends with"] = sorted(self._kind_of(client, each) for each in client.leases.values())

    # --- what clients do --------------------------------------------------------------------------

    def _keep(self, client: Client, how: str) -> None:
        self._ask(client, how, client.leases)

    def _boot(self, client: Client, _: str) -> None:
        self._ask(client, "solicit", dict.fromkeys(client.leases))

    def _move(self, client: Client, how: str) -> None:
        client.link = self._luck.choice([each for each in LINKS if each != client.link])
        self._keep(client, how)

    def _bring(self, client: Client, how: str, addresses: list[Lease], prefixes: list[Lease]) -> None:
        """Let one IA name the first of these that fits it."""
        key = self._luck.choice(list(client.leases))
        candidates = addresses if key[0] == c.OPT_IA_NA else prefixes
        self._ask(client, how, client.leases | {key: next(iter(candidates), None)})

    def _bring_free(self, client: Client, how: str) -> None:
        subnet, luck = self._site.subnets[client.link], Random(self._luck.random())
        hosts = luck.sample(range(subnet.hosts[0], subnet.hosts[1]), 50) if subnet.hosts else []
        addresses = [(address(client.link, host), 128) for host in hosts]
        numbers = luck.sample(range(4096), 50)
        prefixes = [(prefix(client.link, at, size, n), size) for at, size in subnet.pools.items() for n in numbers]
        self._bring(client, how, *([x for x in each if x not in self._seen] for each in (addresses, prefixes)))

    def _of_others(self, client: Client) -> tuple[list[Lease], list[Lease]]:
        others = [each for each in self._clients if each is not client and each.link == client.link]
        leases = [lease for each in others for lease in each.leases.values() if lease in self._bound]
        return [x for x in leases if x[1] == 128], [x for x in leases if x[1] < 128]

    def _bring_taken(self, client: Client, how: str) -> None:
        self._bring(client, how, *self._of_others(client))

    def _bring_unusable(self, client: Client, how: str) -> None:
        addresses = [(address(client.link, 0x50), 128), (address(UNKNOWN, 0x150), 128), (0xFE80 << 112 | 1, 128)]
        prefixes = [(prefix(UNKNOWN, 1), 56), (prefix(client.link, 1), 48)]
        self._bring(client, how, [self._luck.choice(addresses)], [self._luck.choice(prefixes)])

    def _add_ia(self, client: Client, how: str) -> None:
        key = self._luck.choice(list(_IA_NAMES)), 50 + len(client.leases)
        self._ask(client, how, client.leases | ({key: None} if len(client.leases) < 6 else {}))

    def _visit_unknown_link(self, client: Client, how: str) -> None:
        link, client.link = client.link, UNKNOWN
        self._send_any(client, how)
        client.link = link

    def _give_back(self, client: Client, kind: int, whose: str) -> None:
        named = dict(client.leases)
        if whose == "another's":
            addresses, prefixes = self._of_others(client)
            named = {key: next(iter(addresses if key[0] == c.OPT_IA_NA else prefixes), None) for key in named}
        elif whose == "unknown IA":
            named = {(code, _NEW_IAID): lease for (code, _), lease in named.items()}
        elif whose == "empty IA":
            named = dict.fromkeys(named)
        self._send(client, client.message(kind, named))
        if whose == "own":
            for key, lease in named.items():
                if kind == c.RELEASE or key[0] == c.OPT_IA_NA:
                    client.leases[key] = None
                    self._bound.pop(lease, None)
                    self._have_released.add(client)
        if kind == c.DECLINE and whose == "own":
            self._acquire(client, client.leases)
            declined = [lease for lease in named.values() if lease and lease[1] == 128]
            self._outcome.facts["gets the address again"] = any(each in client.leases.values() for each in declined)

    def _release(self, client: Client, whose: str) -> None:
        self._give_back(client, c.RELEASE, whose)

    def _decline(self, client: Client, whose: str) -> None:
        self._keep(client, "renew")  # a client detects a duplicate when it gets the address, and ddhcp expects that
        self._outcome = Outcome(self._outcome.step, trace=self._outcome.trace[:1])
        self._give_back(client, c.DECLINE, whose)

    def _inform(self, client: Client, variant: str) -> None:
        message = client.message(c.INFORMATION_REQUEST, client.leases if variant == "with an IA" else {})
        if variant == "anonymous":
            del message.options[c.OPT_CLIENT_ID]
        elif variant == "with server identifier":
            message.options[c.OPT_SERVER_ID] = client.server_id
        self._send(client, message)

    def _solicit_without_ia(self, client: Client, _: str) -> None:
        self._send(client, client.message(c.SOLICIT, {}))

    def _send_any(self, client: Client, how: str, changed: dict[int, bytes] | None = None) -> None:
        """Send a message whose answer the client ignores. An empty value in ``changed`` removes the option."""
        message = client.message(TYPES[how], {} if how == "inform" else client.leases)
        for code, value in (changed or {}).items():
            message.options[code] = value
            if not value:
                del message.options[code]
        self._send(client, message)

    def _name_another_server(self, client: Client, how: str) -> None:
        self._send_any(client, how, {c.OPT_SERVER_ID: _OTHER_SERVER})

    def _invert_server_identifier(self, client: Client, how: str) -> None:
        is_needed = how in ("request", "renew", "release", "decline")
        self._send_any(client, how, {c.OPT_SERVER_ID: b"" if is_needed else client.server_id})

    def _omit_client_identifier(self, client: Client, how: str) -> None:
        self._send_any(client, how, {c.OPT_CLIENT_ID: b""})

    # --- what operators do ------------------------------------------------------------------------

    def _restart(self, _: Client, how: str) -> None:
        self._server.start(self._site, how)
        self._have_bound.clear()

    def _lose_leases(self, client: Client, _: str) -> None:
        self._restart(client, "empty")
        self._bound.clear()
        for each in self._clients:  # ddhcp has lost its DUID too
            each.server_id = b""

    def _edit(self, client: Client, what: str) -> None:
        subnet, number = self._site.subnets[client.link], self._clients.index(client)
        match what:
            case "range":
                subnet.hosts = self._luck.choice(RANGES)
            case "pools":
                subnet.pools = self._luck.choice(POOLS)
            case "reserve":
                leases = (address(client.link, 0x10 + number), 128), (prefix(client.link, 15, 56, number), 56)
                self._site.reservations[client.device.duid] = Reservation(client.link, *leases)
            case "unreserve":
                self._site.reservations.pop(client.device.duid, None)
            case "lease time":
                subnet.lease_s = self._luck.choice(LEASE_TIMES_S)
                self._retimed.add(client.link)
            case "options":
                subnet.dns = f"2001:db8::{self._luck.randrange(1, 99)}"
        self._server.start(self._site, "reload")


def _name(ia: Ia) -> str:
    return f"{_IA_NAMES[ia.kind]} {ia.iaid}"


def _first(ia: Ia) -> Lease | None:
    return next(((each.address, each.length) for each in ia.leases if each.address), None)


def _granted(ia: Ia) -> Lease | None:
    return next(((each.address, each.length) for each in ia.leases if each.valid_s), None)


def _rank(message: Message) -> tuple[bool, bytes, int]:
    """Order the answers of several servers as a client does (RFC 8415 18.2.9)."""
    preference = message.options.get(c.OPT_PREFERENCE, b"\0")
    return message.kind == c.REPLY, preference, sum(_granted(ia) is not None for ia in message.ias)


def _text(message: Message) -> str:
    words = [c.MESSAGE_TYPE_NAMES[message.kind], *[_STATUSES[message.status]] * (message.status is not None)]
    for ia in message.ias:
        leases = [f"{text(each.address, each.length)} for {each.valid_s} s" for each in ia.leases]
        words.append(f"[{', '.join([_name(ia), *leases, *[_STATUSES[ia.status]] * (ia.status is not None)])}]")
    return " ".join(words)
