"""The catalogue of log events, with their meanings and fields.

Names and fields are a stable interface: add to them, never change them. A test checks every log call against this list,
and docs/events.md is generated from it.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field

_D, _I, _W, _E = logging.DEBUG, logging.INFO, logging.WARNING, logging.ERROR

ADDRESS = "the IPv4 address"
MAC = "the client's MAC address (chaddr)"
LINK = "the client interface"
NETWORK = "the client network"
PROBATION = "probation period"
BLOCK = "the block index"
LEASES = "number of leases"
PEER = "the peer's IP address"
NAME = "the peer's name, if known"
WHERE = "source location"
_RELAYED = {
    "link": LINK,
    "relay": "the relay agent (giaddr), if any",
    "relay_info": "sub-options of option 82, in hexadecimal",
}
_CLIENT = {"address": ADDRESS, "mac": MAC, **_RELAYED}


@dataclass(frozen=True, slots=True)
class LogEvent:
    """The definition of a log event.

    ``fields`` maps each possible field to its description, "" if self-explanatory. ``action``: advice for the operator,
    if any.
    """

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
        "lease-granted", _I, "A lease was granted or renewed (DHCPACK).", **_CLIENT, seconds="lease time"
    ),
    _event("lease-refused", _I, "A request was rejected (DHCPNAK).", **_CLIENT, reason=""),
    _event(
        "client-moved", _I, "A client with a lease in this node's blocks roamed to another node, or returned.",
        address=ADDRESS, mac=MAC, to="the new node's address, or here", name=NAME,
    ),
    _event(
        "foreign-dhcp-server", _W, "A DHCP server outside the swarm answered clients.",
        "Disable it, or both servers may assign the same address.",
        address="the server's IP address", link=LINK,
    ),
    _event("lease-released", _I, "A client released its lease (DHCPRELEASE).", address=ADDRESS, mac=MAC),
    _event("lease-expired", _I, "A lease expired.", address=ADDRESS, mac=MAC),
    _event(
        "client-ignored", _I, "A client's message was not answered.", **_CLIENT, message="DHCP message type", reason="",
    ),
    _event(
        "client-waiting", _I, "A client was queued until an address is free.",
        **_RELAYED, mac=MAC, network="the client network",
    ),
    _event(
        "datagram-dropped", _D, "A packet on the DHCP port is not a valid client message.",
        reason="as in the counters dhcp.drop.*", source="source IP address", link=LINK,
        mac="the bytes at the position of chaddr", bytes="",
    ),
    _event(
        "address-declined", _W, "A client found its address in use (DHCPDECLINE).",
        "Look for a host with that static address.", address=ADDRESS, mac=MAC, link=LINK, seconds=PROBATION,
    ),
    _event(
        "address-in-use", _W,
        "Conflict detection found a host that uses an address without a lease. Logged once per host.",
        "Look for a host with that static address.",
        address=ADDRESS, mac="the client that the address was meant for, or zeros",
        by="the MAC address that answered the probe",
        seconds=PROBATION,
    ),
    _event(
        "proxy-arp", _W, "A device answers ARP for every address, so conflict detection ignores it.",
        "Disable proxy ARP on that device.", mac="the device's MAC address", link=LINK,
    ),
    _event(
        "client-id-shared", _W, "Two hosts send the same client identifier. The second gets a separate lease.",
        "If they are clones, regenerate their machine-id or DUID.",
        mac=MAC, other="the first host's MAC address", address="the first host's IP address",
        client_id="option 61, in hexadecimal",
    ),
    _event(
        "too-many-declines", _W, "A DHCPDECLINE was ignored because the decline limit was reached.",
        address=ADDRESS, mac=MAC,
    ),
    _event(
        "reservation-unavailable", _W,
        "A reserved address is unavailable, so its client gets another address or none.",
        mac=MAC, address=ADDRESS, reason="",
    ),
    _event(
        "lease-time-limited", _W, "Leases are shortened, because classic or older nodes share their range.",
        configured="the configured lease time, in seconds", seconds="the effective maximum",
    ),
    _event(
        "clients-lack-options", _W,
        "Clients get no router or DNS server: none is configured, and none can be derived from this host.",
        "Set them in [options]; an empty value silences this warning.",
        link=LINK, network=NETWORK, options="routers, dns-servers or both",
    ),
    _event(
        "addresses-contested", _W,
        "Merging leases with a peer revealed two clients with one address. One gets a NAK at its next renewal.",
        block=BLOCK, addresses="",
    ),
    _event(
        "other-swarm", _W, "Nodes with an incompatible block size or prefix were seen, and are ignored.",
        "To join them, use the same -b and, with classic or older nodes, the same -N (classic default: 10.0.0.0/24).",
        theirs="their pool and block size", ours="",
    ),
    # --- blocks
    _event(
        "learning", _I, "The learning phase began: the node collects existing claims before it claims a block.",
        seconds="maximum duration",
    ),
    _event(
        "learning-ended", _I, "The learning phase ended, and the node may claim blocks.",
        known_blocks="blocks known to belong to peers"
    ),
    _event("blocks-claimed", _I, "This node claimed blocks.", blocks=""),
    _event("blocks-given-up", _I, "This node released unused blocks.", blocks=""),
    _event(
        "block-lost", (_I, _W), "This node lost a block to a conflicting claim.",
        "Expected after a partition heals. If it recurs, look for a one-way link or two swarms with the same pool.",
        block=BLOCK,
    ),
    _event(
        "registry-away", _W,
        "etcd is unavailable. The node can use its blocks until their claims expire.",
        "Check that etcd is reachable and has a quorum.", because="", seconds="remaining claim lifetime",
    ),
    _event(
        "registry-degraded", _W, "etcd keeps this node's claims alive, but a write failed or an endpoint is unusable.",
        "Check `etcdctl alarm list` and `etcdctl member list`.", because="",
    ),
    _event(
        "dhcp-port-shared", _W, "Another DHCP server has UDP port 67 open on all interfaces.",
        "Make sure that it does not serve this one (dnsmasq: `no-dhcp-interface`).", interface="",
    ),
    _event("registry-back", _W, "etcd is available again.", seconds="duration of the outage"),
    _event(
        "leases-moved", (_I, _W), "A block with active leases was lost to another node's claim.", block=BLOCK,
        leases=LEASES
    ),
    _event(
        "promise-lapsed", _W,
        "A claim expired before it could be refreshed. The block is suspended until it is claimed again.",
        "Check the server interface.", block=BLOCK,
    ),
    _event(
        "clock-stood-still", _W,
        "The host was suspended or its clock was stepped, so its claims are treated as expiring earlier.",
        seconds="size of the time jump",
    ),
    _event(
        "block-orphaned", _I, "A peer's claim expired. Its block is not reused while leases in it may be valid.",
        block=BLOCK, seconds="hold time",
    ),
    _event(
        "block-adopted", _W, "This node adopted an unreachable owner's block so that its clients can renew.",
        block=BLOCK, leases=LEASES, held_seconds="",
    ),
    _event(
        "block-taken-over", _I,
        "This node, a replica, now announces a block in place of an owner that stopped or that it precedes.",
        block=BLOCK, leases=LEASES, promised_seconds="claim lifetime",
    ),
    _event(
        "block-handed-over", _I, "This node is stopping, and a replica has stored all leases of the block.",
        block=BLOCK, leases=LEASES,
    ),
    _event(
        "pool-full", _W, "Clients are waiting for an address, and no block is free.",
        "Use a larger pool, shorter leases or smaller blocks.", pool="", waiting="number of clients", advice="",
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
        block=BLOCK, addresses="count",
    ),
    _event(
        "store-outdated", _W, "The store was lost or rolled back. The node recovers its leases from its peers.",
        "It allocates its former free addresses again after the lead time.",
    ),
    _event(
        "peer-up", _I, "A peer was discovered, or returned after a timeout.",
        address=PEER, node_id="", name=NAME,
    ),
    _event(
        "peer-down", _I,
        "A peer sent nothing for three block timeouts or refresh intervals. Its claims stay valid until they expire.",
        "Check the peer and the server link. Unlike `peer-declared-down`, this starts no takeover.",
        address=PEER, node_id="", name=NAME,
    ),
    _event(
        "peer-incompatible", _W, "A peer requires a newer protocol version, and is treated as a classic node.",
        "Upgrade this node.", software="",
    ),
    _event(
        "peer-plan-differs", _W,
        "A peer's reservations or subnets conflict with this node's.",
        "Use the same ones on all nodes, for example with ddhcpctl config apply.", address=PEER, node_id="", name=NAME,
    ),
    _event(
        "peer-options-differ", _W, "A peer on the same client link sends different options or a different lease time.",
        "Compare ddhcpctl options on both.", address="its IPv4 address", link=LINK,
    ),
    # --- links
    _event("server-link-up", _I, "The server interface is up.", interface=""),
    _event("server-link-down", _W, "The server interface is down or unusable.", interface="", because=""),
    _event(
        "server-interface-missing", _W, "The server interface does not exist yet. The daemon waits for it.",
        interface="", advice="",
    ),
    _event("client-link-up", _I, "A client interface is up and being served.", interface=""),
    _event("client-link-down", _W, "A client interface is down or unusable.", interface="", because=""),
    _event(
        "config-warning", _W, "A setting is valid but probably not intended, such as a router outside its subnet.",
        "Correct it, unless it is intended.", warning="file, line and reason",
    ),
    _event(
        "pool-elsewhere", _W,
        "A client interface's network does not overlap the pool.",
        "Add a [[subnet]] for it, or check network (-N) and the interface's address.", interface="", network=NETWORK,
        pool="",
    ),
    _event(
        "network-too-small", _W,
        "A client interface's network is smaller than a block, so its clients get addresses from the whole pool.",
        "Add a [[subnet]] for it.", interface="", network=NETWORK, block_size="",
    ),
    _event("send-failed", _W, "A datagram could not be sent.", error=""),
    # --- the store
    _event("resumed", _I, "Blocks and leases were restored from the store at startup.", blocks="count", leases=LEASES),
    _event(
        "store-failed", _E,
        "A write to the lease store failed and will be retried. ACKs that depend on it are withheld.",
        "Check the disk.", error="", answers_withheld="number of replies not sent", advice="",
    ),
    _event(
        "store-process-ended", _E,
        "The store writer process died, so the daemon exits with status 1.",
        "Check for an out-of-memory kill. Let a service manager restart the daemon.", because="",
    ),
    _event("store-recovered", _W, "The lease store is writable again.", seconds="duration of the outage"),
    _event(
        "store-corrupt", _E, "The lease store was corrupt. The file was renamed and a new one created.",
        "Check the disk.",
        set_aside="new name of the file",
    ),
    _event("store-rows-skipped", _W, "Invalid rows in the lease store were skipped.", rows="count"),
    _event(
        "store-begun-anew", _E,
        "The lease store was deleted or corrupted at run time, and was rebuilt from memory.",
        "Check what modifies the state directory.", leases=LEASES,
    ),
    # --- running
    _event("started", _I, "The daemon started.", version="", pool="", block_size=""),
    _event(
        "stopping", _I, "The daemon is flushing its leases to replicas and shutting down.",
        signal="cause of the shutdown",
    ),
    _event("stopped", _I, "The daemon stopped."),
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
        "reloaded", _I, "The configuration was reloaded.",
        applied="changed keys that took effect", needs_restart="changed keys that need a restart",
    ),
    _event(
        "reload-failed", _E, "A reload failed. The previous configuration stays active.",
        "ddhcp --check-config lists all errors.", because="the first error",
        problems="number of errors",
    ),
    _event("log-level", _I, "The log level was changed.", level="the new level"),
    _event("log-reopened", _I, "The log file was reopened."),
    _event(
        "lines-suppressed", (_D, _I, _W, _E), "An event exceeded the log rate limit.",
        of="the event", lines="number of suppressed lines",
    ),
    _event("hook-failed", _E, "The hook command could not be run.", command="", error=""),
    _event("hook-killed", _W, "A hook timed out and was killed.", pid="", seconds="the limit"),
    _event(
        "hook-dropped", _W,
        "A hook call was dropped because the queue is full. Logged again each time the total doubles.",
        dropped="total since startup",
    ),
    _event(
        "hooks-unfinished", _W, "The daemon stopped with hook calls outstanding.",
        waiting="calls that were never run", running="hooks still running",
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
        "http-serving", _I, "The HTTP server is listening.",
        address="listen address", reading="read access: open, token or nobody",
        changes="whether write requests are enabled",
    ),
    _event(
        "http-closed", _W, "HTTP listens on a non-loopback address without a token, so all requests are denied.",
        advice=""
    ),
    _event("http-error", _E, "An error occurred in the HTTP server.", error="", where=WHERE),
    _event(
        "internal-error", _E, "An event handler raised an exception. The event is dropped and the daemon continues.",
        "Please report this bug with the traceback.", where=WHERE, error="",
    ),
)  # fmt: skip
BY_NAME: Mapping[str, LogEvent] = {event.name: event for event in EVENTS}
