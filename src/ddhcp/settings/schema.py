"""Every setting there is. How to add one: docs/development.md, "Add a setting"."""

from __future__ import annotations

import re
from ipaddress import IPv4Network, ip_address
from urllib.parse import urlsplit

from ..core import Pool, PoolError
from ..core import config as core
from ..swarm import MAX_NAME_BYTES
from . import dhcp, failover, names
from .addresses import NETWORK
from .durations import Seconds
from .hook_events import EVENT_NAMES
from .kinds import INTERFACE, PATH, STORE, SWITCH, BadValue, Choice, ListOf, Text, Whole, shown
from .listen_address import parse_listen
from .policy import policy_problems
from .setting import Check, Entries, Problem, Setting, Settings

MAX_BLOCK_BITS = 7
MAX_CLIENT_INTERFACES = 256  # each has two sockets and an entry in every wait
MAX_SPARE_LEASES = 65536  # what one node keeps ready; more would be most of a pool
MAX_HTTP_NAMES = 16
MAX_ENDPOINTS = 16  # a cluster of etcd has up to seven members
_NODE_NAME = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?", re.ASCII)
_YEAR_S = 366 * 86400


def check_node_name(text: str) -> None:
    """Raises BadValue unless a node can be called so."""
    if len(text) > MAX_NAME_BYTES or not _NODE_NAME.fullmatch(text):
        raise BadValue(
            f"{shown(text)} is not a node's name: letters, digits, dots and dashes, {MAX_NAME_BYTES} at most"
        )


def check_listen(text: str) -> None:
    """Raises BadValue unless HTTP can be served there."""
    try:
        parse_listen(text)
    except ValueError as error:
        raise BadValue(str(error)) from None


def check_endpoint(text: str) -> None:
    """Raises BadValue unless a member of etcd can be asked there."""
    try:
        url = urlsplit(text)
        is_whole = url.scheme in ("http", "https") and bool(url.hostname) and url.port is not None
        is_good = is_whole and url.path in ("", "/") and "@" not in url.netloc  # a password would be logged
    except ValueError:
        is_good = False
    if not is_good:
        raise BadValue(f"{shown(text)} is no endpoint of etcd; write it as https://10.1.0.1:2379")


def check_address(text: str) -> None:
    """Raises BadValue unless it is an IP address that a node can have."""
    try:
        address = ip_address(text)
    except ValueError:
        raise BadValue(f"{shown(text)} is no address; write it as 10.1.0.1 or fd00::1") from None
    if address.is_multicast or address.is_unspecified or "%" in text:
        raise BadValue(f"{shown(text)} is not an address of one machine that others can reach")


# --- links and pool ---------------------------------------------------------------------------------

SERVER_INTERFACE = Setting(
    "server-interface", INTERFACE, "server0",
    "Where to talk to the other servers. It needs no IPv4 address and may appear later",
    example="bat0", flags=("-i", "--server-interface"),
    flag_help="talk to the other servers on IFACE; needs no IPv4 address",
)  # fmt: skip
CLIENT_INTERFACES = Setting(
    "client-interfaces", ListOf(INTERFACE, MAX_CLIENT_INTERFACES), ("client0",),
    "Where to serve clients; each needs an IPv4 address. None: take part in the swarm only",
    example=["br-client"], flags=("-c", "--client-interface"), reloadable=True,
    flag_help="handle clients' requests on IFACE, which needs an IPv4 address; repeatable",
)  # fmt: skip
NETWORK_SETTING: Setting[IPv4Network | None] = Setting(
    "network", NETWORK, None,
    "A prefix to serve beside the subnets, /8 to /30; the only one shared with classic nodes",
    "the networks of the client interfaces", example="10.0.0.0/16", flags=("-N", "--network"), reloadable=True,
    flag_help="the pool, /8 to /30",
)  # fmt: skip
BLOCK_BITS = Setting(
    "block-bits", Whole(0, MAX_BLOCK_BITS, "BITS"), core.DEFAULT_BLOCK_BITS,
    "A block, what one node claims at a time, has 2^this many addresses; the same on every node",
    flags=("-b", "--block-bits"), flag_help="a block has 2^BITS addresses, 0 to 7",
)  # fmt: skip

NODE_NAME: Setting[str | None] = Setting(
    "name", Text("a name such as roof-west", "NAME", check_node_name), None,
    "What this node is called on all nodes", "the machine's host name",
    example="roof-west", flags=("--name",), reloadable=True, flag_help="what this node is called on all nodes",
)  # fmt: skip

# --- claiming ---------------------------------------------------------------------------------------

TENTATIVE_TIMEOUT = Setting(
    "claiming.tentative-timeout", Seconds(core.MIN_TENTATIVE_TIMEOUT_S, core.MAX_BLOCK_TIMEOUT_S - 1),
    core.DEFAULT_TENTATIVE_TIMEOUT_S, "How long claiming a block takes, in which others may object",
    flags=("-t", "--tentative-timeout"), reloadable=True,
    flag_help="time required for a block to be claimed, 2 or more",
)  # fmt: skip
BLOCK_TIMEOUT = Setting(
    "claiming.block-timeout", Seconds(1, core.MAX_BLOCK_TIMEOUT_S), core.DEFAULT_BLOCK_TIMEOUT_S,
    "How long a claim holds unless it is refreshed; blocks with leases are claimed for longer",
    flags=("-B", "--block-timeout"), reloadable=True,
    flag_help="how long a claim holds unless it is refreshed; blocks with leases are claimed for longer",
)  # fmt: skip
NEEDLESS_TIMEOUT = Setting(
    "claiming.needless-timeout", Seconds(0, _YEAR_S), core.DEFAULT_NEEDLESS_TIMEOUT_S,
    "Give up a block that nobody needed for this long",
    flags=("-n", "--needless-timeout"), reloadable=True, flag_help="give up a block that nobody needed for this long",
)  # fmt: skip
SPARE_LEASES = Setting(
    "claiming.spare-leases", Whole(0, MAX_SPARE_LEASES), core.DEFAULT_SPARE_LEASES,
    "Free leases kept ready for new clients",
    flags=("-s", "--spare-leases"), reloadable=True, flag_help="free leases kept ready",
)  # fmt: skip
PREFER_AVAILABILITY = Setting(
    "claiming.prefer-availability", SWITCH, False,
    "While a known node is missing, claim any free block: fewer clients wait, and an address may get two clients",
    reloadable=True,
)  # fmt: skip
MAX_NEW_BLOCKS = Setting(
    "claiming.max-new-blocks", Whole(1, 65536), core.DEFAULT_MAX_NEW_BLOCKS_PER_MIN,
    "Most blocks that this node claims in a minute",
    reloadable=True,
)  # fmt: skip
LEARNING_PHASE = Setting(
    "claiming.learning-phase", SWITCH, True,
    "Listen after the start before claiming: some seconds, or the block timeout where classic nodes are",
    flags=("-L", "--no-learning"), flag_value=False, flag_help="deactivate the learning phase after the start",
)  # fmt: skip

# --- the swarm --------------------------------------------------------------------------------------

KEY_FILE: Setting[str | None] = Setting(
    "swarm.key-file", PATH, None,
    "The key that all servers share, or a directory of keys: all are accepted, the last by name signs",
    "none: anybody can take part",
    example="/etc/ddhcp/keys", flags=("--key-file",),
    flag_help="the key that all servers share, or a directory of keys (default: none)",
)  # fmt: skip
KEY_MODE = Setting(
    "swarm.key-mode", Choice("strict", "mixed"), "strict",
    "Hear only who has the key, or, while keys are given out, the others as well",
    flags=("--key-mode",), reloadable=True,
    flag_help="hear only who has the key, or the others as well while keys are given out",
)  # fmt: skip
REPLICAS = Setting(
    "swarm.replicas", Whole(0, core.MAX_REPLICAS), core.DEFAULT_REPLICAS,
    "How many other servers know each lease, for when this one fails",
    flags=("--replicas",), flag_help="how many other servers know this one's leases",
)  # fmt: skip
REPLICAS_BEFORE_ACK = Setting(
    "swarm.replicas-before-ack", Whole(0, core.MAX_REPLICAS), 0,
    "How many of them must know a lease before its client is answered; waited for 0.6 s at most",
    reloadable=True,
)  # fmt: skip

SHARE_CLIENTS = Setting(
    "swarm.share-clients", SWITCH, True,
    "Tell other nodes the clients of this one. Without a key, whoever reaches the server interface can ask",
    reloadable=True,
)  # fmt: skip

SHARED_CONFIG = Setting(
    "swarm.shared-config", SWITCH, True,
    "Use the swarm's shared configuration. Without a key only reservations are shared, and any host on the server "
    "link can change them", reloadable=True,
)  # fmt: skip
SHARED_RESERVATIONS = Setting(
    "swarm.shared-reservations", SWITCH, True, "Earlier name of `shared-config`; setting either to false opts out",
    reloadable=True,
)  # fmt: skip

# --- nodes without a common link --------------------------------------------------------------------

REGISTRY_ENDPOINTS: Setting[tuple[str, ...]] = Setting(
    "registry.endpoints", ListOf(Text("a URL", "URL", check_endpoint), MAX_ENDPOINTS), (),
    "The members of an etcd in which servers that share no link claim blocks. They need a key",
    "none: blocks are claimed over the server interface",
    example=["https://10.1.0.1:2379", "https://10.2.0.1:2379", "https://10.3.0.1:2379"], flags=("--registry",),
    flag_help="a member of the etcd in which to claim blocks, in place of -i; repeatable",
)  # fmt: skip
REGISTRY_ADDRESS: Setting[str | None] = Setting(
    "registry.address", Text("an IPv4 or IPv6 address", "ADDRESS", check_address), None,
    "Address at which the other servers reach this one", "the source address from which etcd was first reached",
    example="10.1.0.1",
)  # fmt: skip
REGISTRY_SWARM: Setting[str] = Setting(
    "registry.swarm", Text("a name", "NAME"), "default", "Name of this swarm, if several swarms use one etcd cluster",
)  # fmt: skip
REGISTRY_CA: Setting[str | None] = Setting(
    "registry.ca-file", PATH, None, "Who vouches for the members' certificates", "those whom this machine trusts",
    example="/etc/ddhcp/etcd-ca.pem",
)  # fmt: skip
REGISTRY_CERT: Setting[str | None] = Setting(
    "registry.cert-file", PATH, None, "This server's certificate, if the members want one", "none",
    example="/etc/ddhcp/etcd.pem",
)  # fmt: skip
REGISTRY_KEY: Setting[str | None] = Setting(
    "registry.key-file", PATH, None, "The certificate's key", "in the file of the certificate",
    example="/etc/ddhcp/etcd.key",
)  # fmt: skip
REGISTRY_USER: Setting[str | None] = Setting(
    "registry.user", Text("a name", "USER"), None, "Who this server is to etcd", "nobody: etcd asks for no password",
    example="ddhcp",
)  # fmt: skip
REGISTRY_PASSWORD_FILE: Setting[str | None] = Setting(
    "registry.password-file", PATH, None, "A file with the user's password", "none", example="/etc/ddhcp/etcd.password",
)  # fmt: skip

# --- running ----------------------------------------------------------------------------------------

HOOK: Setting[str | None] = Setting(
    "hook.command", Text("a command line; no shell is involved", "COMMAND"), None,
    "Run with what happened: lease, release or inform with the address and the MAC, or endlearning", "none",
    example="/etc/ddhcp/hook", flags=("-H", "--hook"), reloadable=True,
    flag_help="run COMMAND lease|release|inform IP MAC, or endlearning",
)  # fmt: skip
HOOK_EVENTS = Setting(
    "hook.events", ListOf(Choice(*EVENT_NAMES), len(EVENT_NAMES)), (),
    "What the hook is told besides", "none",
    example=["claim", "unclaim", "conflict", "peer-up", "peer-down"], flags=("--hook-event",), reloadable=True,
    flag_help="run the hook for this as well; repeatable",
)  # fmt: skip
STORE_PATH: Setting[str | None] = Setting(
    "store.path", STORE, None,
    "The database of leases; \"memory\" for none, so that a restart forgets them",
    "a file in the state directory, /var/lib/ddhcp for root",
    example="/var/lib/ddhcp/leases.sqlite", flags=("--store",),
    flag_help="database of leases, or 'memory' for none (default: in the state directory)",
)  # fmt: skip
RENEWAL_SLACK = Setting(
    "store.renewal-slack", Seconds(0, 86400), core.DEFAULT_RENEWAL_SLACK_S,
    "Within this time after a write renewals of a lease need no other one. After a crash an address may stay taken for "
    "one more lease time",
    reloadable=True,
)  # fmt: skip
HISTORY = Setting(
    "store.history", Seconds(0, 10 * _YEAR_S), 0,
    "Remember for so long who had which address, for `ddhcpctl history`. 0 deletes what was remembered",
    example="30d", reloadable=True,
)  # fmt: skip
CONTROL_SOCKET: Setting[str | None] = Setting(
    "control.socket", PATH, None, "The socket on which ddhcpctl talks to the daemon", "ddhcp.sock in the runtime "
    "directory, /run/ddhcp for root", example="/run/ddhcp/ddhcp.sock", flags=("-C", "--control"),
    flag_help="control socket",
)  # fmt: skip
HTTP_LISTEN: Setting[str | None] = Setting(
    "http.listen", Text("ADDRESS:PORT, a port of the loopback address, or unix:PATH", "ADDRESS:PORT", check_listen),
    None, "Where to serve metrics, the JSON API and the dashboard", "nowhere", example="127.0.0.1:8067",
    flags=("--http",),
    flag_help="serve metrics, the JSON API and a dashboard there; PORT alone is on the loopback address, unix:PATH a "
    "socket",
)  # fmt: skip
HTTP_NAMES = Setting(
    "http.names", ListOf(Text("a host name", "NAME"), MAX_HTTP_NAMES), (),
    "Host names under which browsers may ask, besides addresses and localhost", "none",
    example=["mesh.example.org"], flags=("--http-name",),
    flag_help="a host name under which browsers may ask, besides addresses; repeatable",
)  # fmt: skip
HTTP_TOKEN_FILE: Setting[str | None] = Setting(
    "http.token-file", PATH, None,
    "A file with the token (Authorization: Bearer) that changes need",
    "none: nothing can be changed", example="/etc/ddhcp/http.token", flags=("--http-token-file",),
    flag_help="file with the token that changes over HTTP need",
)  # fmt: skip
HTTP_READ_TOKEN_FILE: Setting[str | None] = Setting(
    "http.read-token-file", PATH, None,
    "A file with the token that reading needs; the other one does as well",
    "none: everybody may read on the loopback address and a UNIX socket, elsewhere who has the other token",
    example="/etc/ddhcp/http-read.token", flags=("--http-read-token-file",),
    flag_help="file with the token that reading over HTTP needs, which the other token does as well",
)  # fmt: skip
HTTP_OPEN = Setting(
    "http.open", SWITCH, False, "Let everybody read who reaches the address, without a token",
    flags=("--http-open",), flag_value=True, flag_help="let everybody read who reaches the address",
)  # fmt: skip
PID_FILE: Setting[str | None] = Setting(
    "process.pid-file", PATH, None, "Where to write the process id", "none; with -d, beside the control socket",
    example="/run/ddhcp/ddhcp.pid", flags=("--pid-file",),
    flag_help="where to write the process id (default with -d: beside the control socket)",
)  # fmt: skip
DAEMONIZE = Setting(
    "process.daemonize", SWITCH, False, "Run in the background", flags=("-d", "--daemonize"), flag_value=True,
    flag_help="run in the background",
)  # fmt: skip
USER: Setting[str | None] = Setting(
    "process.user", Text("the name of a user", "USER"), None,
    "Become this user after the start, keeping only what sockets need", "who started it", example="ddhcp",
    flags=("--user",), flag_help="become USER, keeping only what sockets need",
)  # fmt: skip
GROUP: Setting[str | None] = Setting(
    "process.group", Text("the name of a group", "GROUP"), None, "The group to become", "that of the user",
    example="ddhcp", flags=("--group",), flag_help="the group to become",
)  # fmt: skip
LOG_FILE: Setting[str | None] = Setting(
    "log.file", PATH, None, "Log to this file, which is opened anew on SIGHUP", "none",
    example="/var/log/ddhcp.log", flags=("--log-file",), flag_help="log to a file, reopened on SIGHUP", reloadable=True,
)  # fmt: skip
SYSLOG = Setting(
    "log.syslog", SWITCH, False, "Log to syslog, unless there is a log file", "false; with -d, true",
    flags=("--syslog",), flag_value=True, flag_help="log to syslog (default with -d)", reloadable=True,
)  # fmt: skip
LOG_FORMAT = Setting(
    "log.format", Choice("text", "json"), "text", "How a line is written", flags=("--log-format",),
    flag_help="how a line is written", reloadable=True,
)  # fmt: skip
LOG_LEVEL = Setting(
    "log.level", Choice("warning", "info", "debug"), "info",
    "The least important events that are logged; each -v goes one step further", reloadable=True,
)  # fmt: skip

# The tables of the file, in its order, with a line about each.
TABLES = {
    "": "",
    "claiming": "How this node claims blocks of the pool.",
    "swarm": "What the servers share.",
    "failover": "What happens while a peer is unreachable.",
    "registry": "An etcd in which blocks are claimed, for servers that share no link.",
    "dhcp": "What clients get.",
    "conflicts": "Addresses that somebody else uses.",
    "limits": "What clients may cost; 0: no limit.",
    "hook": "A program of yours that is told what happens.",
    "store": "Where leases survive a restart.",
    "control": "How ddhcpctl reaches the daemon.",
    "http": "Metrics, a JSON API and a dashboard, for those who may reach it.",
    "names": "Host names of clients, and a hosts file for a name server.",
    "ddns": "Dynamic DNS updates (RFC 2136).",
    "process": "The daemon as a process.",
    "log": "What is logged, and where to.",
    "options": "DHCP options for every client.",
}

SETTINGS: tuple[Setting[object], ...] = (
    SERVER_INTERFACE, CLIENT_INTERFACES, NETWORK_SETTING, BLOCK_BITS, NODE_NAME,
    TENTATIVE_TIMEOUT, BLOCK_TIMEOUT, NEEDLESS_TIMEOUT, SPARE_LEASES, LEARNING_PHASE, PREFER_AVAILABILITY,
    MAX_NEW_BLOCKS,
    KEY_FILE, KEY_MODE, REPLICAS, REPLICAS_BEFORE_ACK, SHARE_CLIENTS, SHARED_CONFIG, SHARED_RESERVATIONS,
    *failover.SETTINGS,
    REGISTRY_ENDPOINTS, REGISTRY_ADDRESS, REGISTRY_SWARM, REGISTRY_CA, REGISTRY_CERT, REGISTRY_KEY, REGISTRY_USER,
    REGISTRY_PASSWORD_FILE,
    HOOK, HOOK_EVENTS, STORE_PATH, RENEWAL_SLACK, HISTORY, CONTROL_SOCKET,
    HTTP_LISTEN, HTTP_NAMES, HTTP_TOKEN_FILE, HTTP_READ_TOKEN_FILE, HTTP_OPEN, *names.SETTINGS,
    PID_FILE, DAEMONIZE, USER, GROUP, LOG_FILE, SYSLOG, LOG_FORMAT, LOG_LEVEL,
    *dhcp.SETTINGS,
)  # fmt: skip
ENTRIES: tuple[Entries, ...] = dhcp.ENTRIES
# To give these their default is not the same as to leave them out.
NEVER_GIVEN_BY_DEFAULT: tuple[Setting[object], ...] = (KEY_MODE, SYSLOG)


def _timeouts(settings: Settings) -> list[Problem]:
    block_s, tentative_s = settings[BLOCK_TIMEOUT], settings[TENTATIVE_TIMEOUT]
    if tentative_s < block_s:
        return []
    to_blame = BLOCK_TIMEOUT if settings.is_given(BLOCK_TIMEOUT) else TENTATIVE_TIMEOUT
    reason = f"block timeout {block_s} s must be longer than the tentative timeout ({tentative_s} s)"
    return [Problem(reason, to_blame.place)]


def _pool(settings: Settings) -> list[Problem]:
    network = settings[NETWORK_SETTING]
    if network is None:
        return []  # known at the start only
    for to_blame, bits in ((NETWORK_SETTING, 0), (BLOCK_BITS, settings[BLOCK_BITS])):
        try:
            Pool(int(network.network_address), network.prefixlen, 1 << bits)
        except PoolError as error:
            return [Problem(str(error), to_blame.place if settings.is_given(to_blame) else NETWORK_SETTING.place)]
    return []


def _missing_half(settings: Settings) -> list[Problem]:
    """Settings that do nothing without another one."""
    problems = []
    if settings.is_given(KEY_MODE) and settings[KEY_FILE] is None:
        problems.append(
            Problem("says what to do with a key; give one with --key-file (swarm.key-file)", KEY_MODE.place)
        )
    if settings[HTTP_LISTEN] is None:
        reason = "does nothing without HTTP; say where to serve with --http ADDRESS:PORT (http.listen)"
        of_http = (HTTP_TOKEN_FILE, HTTP_READ_TOKEN_FILE, HTTP_OPEN)
        problems += [Problem(reason, setting.place) for setting in of_http if settings[setting] != setting.default]
    if settings[HTTP_OPEN] and settings[HTTP_READ_TOKEN_FILE] is not None:
        problems.append(Problem("is of no use with http.open: everybody may read", HTTP_READ_TOKEN_FILE.place))
    return problems


def _registry(settings: Settings) -> list[Problem]:
    """Nodes that talk over routers need a key, and no server interface."""
    if not settings[REGISTRY_ENDPOINTS]:
        reason = "does nothing without a registry; name its members with --registry URL (registry.endpoints)"
        others = (
            REGISTRY_ADDRESS, REGISTRY_CA, REGISTRY_CERT, REGISTRY_KEY, REGISTRY_USER, REGISTRY_PASSWORD_FILE,
        )  # fmt: skip
        return [Problem(reason, setting.place) for setting in others if settings.is_given(setting)]
    problems = []
    if settings[KEY_FILE] is None or settings[KEY_MODE] != "strict":
        reason = (
            "needs a key that all servers share, as they talk over routers; give one with --key-file (swarm.key-file)"
        )
        problems.append(Problem(reason, REGISTRY_ENDPOINTS.place))
    if settings.is_given(SERVER_INTERFACE):
        problems.append(Problem("is of no use with a registry; leave one of them out", SERVER_INTERFACE.place))
    if (settings[REGISTRY_USER] is None) != (settings[REGISTRY_PASSWORD_FILE] is None):
        problems.append(Problem("needs both user and password-file", REGISTRY_ENDPOINTS.place))
    return problems


CHECKS: tuple[Check, ...] = (_timeouts, _pool, _missing_half, _registry, policy_problems)
