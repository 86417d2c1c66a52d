"""The events that a node logs, by their stable names: what each means and which fields it has.

Names and fields are an interface: scripts and alerts are written against them. They are added, never changed. A test
holds every log call of the program against this list, and docs/events.md is made from it.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field

_D, _I, _W, _E = logging.DEBUG, logging.INFO, logging.WARNING, logging.ERROR

ADDRESS = "the IPv4 address"
MAC = "the client's hardware address, as it says it is"
LINK = "the client interface"
NETWORK = "the network of its clients"
LEFT_ALONE = "how long the address is left alone"
BLOCK = "the block's number in the pool"
LEASES = "how many"
PEER = "the other node's link-local address"
NAME = "what that node is called, if it says so"
WHERE = "where in the program"
_RELAYED = {
    "link": LINK,
    "relay": "the relay agent that it came through, if it did",
    "relay_info": "what the relay agent added (option 82): sub-options and their values in hexadecimal",
}
_CLIENT = {"address": ADDRESS, "mac": MAC, **_RELAYED}


@dataclass(frozen=True, slots=True)
class LogEvent:
    """One event. ``levels``: at which it is logged. ``fields``: name to meaning, "" where the name says it; not every
    line has all of them. ``action``: what an operator may want to do, "" for nothing."""

    name: str
    levels: tuple[int, ...]
    meaning: str
    fields: Mapping[str, str] = field(default_factory=dict)
    action: str = ""


def _event(name: str, level: int | tuple[int, ...], meaning: str, action: str = "", /, **fields: str) -> LogEvent:
    return LogEvent(name, level if isinstance(level, tuple) else (level,), meaning, fields, action)


EVENTS: tuple[LogEvent, ...] = (
    # --- clients
    _event(
        "lease-granted", _I, "A client got an address, or renewed it.", **_CLIENT, seconds="how long the lease runs"
    ),
    _event("lease-refused", _I, "A client may not have the address that it asked for (DHCPNAK).", **_CLIENT, reason=""),
    _event(
        "client-moved", _I, "A client with an address of ours renewed it at another node, or is back at this one.",
        address=ADDRESS, mac=MAC, to="the other node's link-local address, or here", name=NAME,
    ),
    _event(
        "foreign-dhcp-server", _W, "Another DHCP server answered clients.",
        "Find it: two servers that know nothing of each other give one address to two clients.",
        address="that server's", link=LINK,
    ),
    _event("lease-released", _I, "A client gave its address back.", address=ADDRESS, mac=MAC),
    _event("lease-expired", _I, "A lease ended without being renewed.", address=ADDRESS, mac=MAC),
    _event("client-ignored", _I, "A client's message got no answer.", **_CLIENT, message="what it sent", reason=""),
    _event(
        "client-waiting", _I, "No address is free for a client. It is offered one as soon as there is one.",
        **_RELAYED, mac=MAC, network="the network that it is in",
    ),
    _event(
        "datagram-dropped", _D, "What arrived on the DHCP port is no message of a client.",
        reason="as in the counters dhcp.drop.*", source="the IPv4 address that it came from", link=LINK,
        mac="what stands where a client's would", bytes="",
    ),
    _event(
        "address-declined", _W, "A client found its address in use (DHCPDECLINE).",
        "Look for a machine with that address set by hand.", address=ADDRESS, mac=MAC, link=LINK, seconds=LEFT_ALONE,
    ),
    _event(
        "address-in-use", _W,
        "Somebody uses an address without a lease, as ARP has shown. Logged once for each device.",
        "Look for a machine with that address set by hand.",
        address=ADDRESS, mac="of the client that was to have it, zeros if none was",
        by="the hardware address that answered",
        seconds=LEFT_ALONE,
    ),
    _event(
        "proxy-arp", _W, "A device answers ARP for every address. It is not believed.",
        "Switch proxy ARP off there: without it clients reach each other directly.", mac="the device's", link=LINK,
    ),
    _event(
        "client-id-shared", _W, "Two machines send one client identifier. The second one gets an address of its own.",
        "Copies of one disk do this: have each make a new machine-id or DUID.",
        mac=MAC, other="the first one's hardware address", address="the first one's",
        client_id="option 61, in hexadecimal",
    ),
    _event(
        "too-many-declines", _W, "A client declined more addresses than it may. It is not believed.",
        address=ADDRESS, mac=MAC,
    ),
    _event(
        "reservation-unavailable", _W,
        "A client cannot have the address reserved for it, and gets another one or none.",
        mac=MAC, address=ADDRESS, reason="",
    ),
    _event(
        "lease-time-limited", _W, "Leases are shortened, because classic or older nodes share their range.",
        configured="the configured lease time, in seconds", seconds="the longest that is given",
    ),
    _event(
        "clients-lack-options", _W,
        "Clients get no router or no name server: none is configured, and this machine has none.",
        "Set them in [options], to an empty value if clients are to do without.",
        link=LINK, network=NETWORK, options="routers, dns-servers or both",
    ),
    _event(
        "addresses-contested", _W,
        "After a dispute about a block two clients hold one address. One of them is refused when it renews.",
        block=BLOCK, addresses="",
    ),
    _event(
        "other-swarm", _W, "Nodes with another pool or block size were heard. They are another swarm.",
        "If they should be one, start all with the same -N and -b. Without -N the classic daemon takes 10.0.0.0/24.",
        theirs="their pool and block size", ours="",
    ),
    # --- blocks
    _event("learning", _I, "The node listens who owns what before it claims a block.", seconds="at most"),
    _event(
        "learning-ended", _I, "The node claims blocks from now on.", known_blocks="how many blocks of others it knows"
    ),
    _event("blocks-claimed", _I, "Blocks are this node's from now on.", blocks=""),
    _event("blocks-given-up", _I, "Blocks that nobody needed were given up.", blocks=""),
    _event(
        "block-lost", (_I, _W), "Another node's claim of a block of this node's stands.",
        "Seldom: after a partition healed. Often: two swarms with one pool, or a link that works in one direction.",
        block=BLOCK,
    ),
    _event(
        "registry-away", _W,
        "The registry does not answer. The node leases from its blocks for as long as they stand there.",
        "Look at etcd: it needs more than half of its members.", because="", seconds="how long that is",
    ),
    _event(
        "registry-degraded", _W, "etcd keeps this node's claims alive, but a write failed or an endpoint is unusable.",
        "Check `etcdctl alarm list` and `etcdctl member list`.", because="",
    ),
    _event(
        "dhcp-port-shared", _W, "Another DHCP server has UDP port 67 open on all interfaces.",
        "Make sure that it does not serve this one (dnsmasq: `no-dhcp-interface`).", interface="",
    ),
    _event("registry-back", _W, "The registry answers again.", seconds="how long it had not"),
    _event(
        "leases-moved", (_I, _W), "A block went to another node. Its clients renew there.", block=BLOCK, leases=LEASES
    ),
    _event(
        "promise-lapsed", _W,
        "A block went unannounced for so long that others may have taken it. Nothing is leased from it before it was "
        "inquired again.",
        "Look at the server interface.", block=BLOCK,
    ),
    _event(
        "clock-stood-still", _W,
        "The machine was paused or saved, or its clock was set. What was promised for its blocks ends sooner.",
        seconds="by how much",
    ),
    _event(
        "block-orphaned", _I, "A block's owner is silent. The block stays closed while its leases may run.",
        block=BLOCK, seconds="how long",
    ),
    _event(
        "block-adopted", _W, "This node holds the block of an owner that is gone, so that its clients can renew.",
        block=BLOCK, leases=LEASES, held_seconds="",
    ),
    _event(
        "block-taken-over", _I, "A node that stops handed a block to this one.",
        block=BLOCK, leases=LEASES, promised_seconds="how long it was promised for",
    ),
    _event("block-handed-over", _I, "This node stops and handed a block to another one.", block=BLOCK, leases=LEASES),
    _event(
        "pool-full", _W, "Clients wait for an address, and no block is free.",
        "Use a larger pool, shorter leases or smaller blocks.", pool="", waiting="how many clients", advice="",
    ),
    _event(
        "peer-unreachable", _W, "A failover partner or replica no longer acknowledges messages.",
        "Check the node and the server link. If it is off for good, run ddhcpctl peer-down.",
        address=PEER, node_id="", name=NAME,
    ),
    _event("peer-reachable", _I, "An unreachable peer acknowledges again.", address=PEER, node_id="", name=NAME),
    _event(
        "peer-declared-down", _W, "A peer counts as down; its free addresses are taken over after the lead time.",
        address=PEER, node_id="", name=NAME, by="operator, timer or registry",
    ),
    _event(
        "addresses-taken-over", _I, "This node now allocates the free addresses of a peer that is down.",
        block=BLOCK, addresses="how many",
    ),
    _event(
        "store-outdated", _W, "The store was lost or rolled back. The node recovers its leases from its peers.",
        "None; it allocates its former free addresses again after the lead time.",
    ),
    _event(
        "peer-up", _I, "Another node was heard for the first time, or again after a long silence.",
        address=PEER, node_id="", name=NAME,
    ),
    _event(
        "peer-down", _I,
        "Another node was not heard for three block timeouts, or three of its refreshes. Its claims hold as promised.",
        "Is it switched off, or cut off? A node that owns no block has nothing to say, and counts as gone.",
        address=PEER, node_id="", name=NAME,
    ),
    _event(
        "peer-incompatible", _W, "Another node's messages are of a version that this one does not understand.",
        "Upgrade the older one.", software="",
    ),
    _event(
        "peer-plan-differs", _W,
        "Another node has other reservations or subnets: what one keeps for a host, the other gives "
        "to anyone.",
        "Configure the same ones on all nodes.", address=PEER, node_id="", name=NAME,
    ),
    _event(
        "peer-options-differ", _W, "Another server on this link gives clients other options or another lease time.",
        "ddhcpctl options shows those of each.", address="its IPv4 address", link=LINK,
    ),
    # --- links
    _event("server-link-up", _I, "The server interface carries packets.", interface=""),
    _event("server-link-down", _W, "The server interface carries none.", interface="", because=""),
    _event(
        "server-interface-missing", _W, "The server interface does not exist yet. The daemon waits for it.",
        interface="", advice="",
    ),
    _event("client-link-up", _I, "Clients are served on an interface.", interface=""),
    _event("client-link-down", _W, "Clients are not served on an interface.", interface="", because=""),
    _event(
        "config-warning", _W, "A setting is valid but probably not intended, such as a router outside its subnet.",
        "Correct it, unless it is intended.", warning="file, line and reason",
    ),
    _event(
        "pool-elsewhere", _W,
        "The pool is not in the network of a client interface, so clients cannot use what they get.",
        "Check network (-N) and the interface's address.", interface="", network=NETWORK, pool="",
    ),
    _event(
        "network-too-small", _W,
        "The network of a client interface is smaller than a block, so its clients get addresses of the whole pool.",
        "Use smaller blocks (-b).", interface="", network=NETWORK, block_size="",
    ),
    _event("send-failed", _W, "A datagram could not be sent.", error=""),
    # --- the store
    _event("resumed", _I, "Blocks and leases of the run before are in force again.", blocks="how many", leases=LEASES),
    _event(
        "store-failed", _E,
        "The database could not be written. Nobody is acknowledged what is not on disk. It is tried again.",
        "Look at the disk.", error="", answers_withheld="how many answers are not sent", advice="",
    ),
    _event(
        "store-process-ended", _E,
        "The process that writes the database has ended, and so does the daemon (exit status 1).",
        "Was it killed for lack of memory? Have a service manager restart the daemon.", because="",
    ),
    _event("store-recovered", _W, "The database can be written again.", seconds="how long it could not"),
    _event(
        "store-corrupt", _E, "The database was damaged. It was set aside, and a fresh one begun.", "Look at the disk.",
        set_aside="where the damaged file is",
    ),
    _event("store-rows-skipped", _W, "Rows of the database made no sense and were left out.", rows="how many"),
    _event(
        "store-begun-anew", _E,
        "The database was gone or damaged while the daemon ran. Everything known was written into a new one.",
        "Who deletes files in the state directory?", leases=LEASES,
    ),
    # --- running
    _event("started", _I, "The daemon serves.", version="", pool="", block_size=""),
    _event("stopping", _I, "The daemon hands its blocks over and ends.", signal="who wants it so"),
    _event("stopped", _I, "The daemon has ended."),
    _event(
        "config-changed", _I, "A change of the shared configuration took effect.",
        version="version of the latest change", by="node on which it was made", entries="number of shared entries",
    ),
    _event(
        "config-conflict", _W, "Two nodes edited an entry of the shared configuration concurrently.",
        "ddhcpctl config status shows both values.", entry="the entry", winner="node whose edit is in force",
        loser="node whose edit was replaced",
    ),
    _event(
        "config-corrupt", _E, "The stored shared configuration is unreadable. The node fetches it from its peers.",
        "Without peers, apply a backup with ddhcpctl config apply.", set_aside="new name of the file",
    ),
    _event(
        "reloaded", _I, "The configuration was read anew.",
        applied="keys whose change is in force", needs_restart="keys whose change is not",
    ),
    _event(
        "reload-failed", _E, "The configuration cannot be used. The former one stays in force.",
        "ddhcp --check-config says all that is wrong with it.", because="the first problem",
        problems="how many there are",
    ),
    _event("log-level", _I, "The operator changed what is logged.", level="the least important that is"),
    _event("log-reopened", _I, "The log file was opened anew."),
    _event(
        "lines-suppressed", (_D, _I, _W, _E), "Too many lines of one event came in a short time.",
        of="the event", lines="how many were left out",
    ),
    _event("hook-failed", _E, "The hook command could not be run.", command="", error=""),
    _event("hook-killed", _W, "A hook ran for too long and was killed.", pid="", seconds="the limit"),
    _event(
        "hook-dropped", _W, "Hooks take longer than events come. A call was left out. Said again when their number has "
        "doubled.",
        dropped="how many so far",
    ),
    _event(
        "hooks-unfinished", _W, "The daemon stopped before all hooks were through.",
        waiting="calls that were never run", running="hooks that still ran",
    ),
    _event(
        "names-failed", _E, "The hosts file cannot be written. Writing is retried.",
        "Create its directory, and give the daemon's user write access.", path="", error="",
    ),
    _event(
        "ddns-failed", _W, "A dynamic DNS update failed. It is retried until it succeeds.",
        "Follow the advice in the error field.", error="", backlog="names that wait for an update",
    ),
    _event("ddns-recovered", _I, "Dynamic DNS updates succeed again.", backlog="names that wait for an update"),
    _event(
        "ddns-conflict", _W, "A DNS name belongs to a static record or to another client, and was left unchanged.",
        "Rename the client, or delete the record if it is obsolete.", name="", address="", mac="",
    ),
    _event(
        "http-serving", _I, "The HTTP interface serves.",
        address="where", reading="who may read: open (everybody), token, or nobody",
        changes="whether it may change anything",
    ),
    _event(
        "http-closed", _W, "Other machines reach the HTTP interface, and no token was given: nobody may read.",
        advice=""
    ),
    _event("http-error", _E, "The HTTP interface failed.", error="", where=WHERE),
    _event(
        "internal-error", _E, "A fault of the program: one event was not handled, everything else goes on.",
        "Please report it with the lines that follow.", where=WHERE, error="",
    ),
)  # fmt: skip
BY_NAME: Mapping[str, LogEvent] = {event.name: event for event in EVENTS}
