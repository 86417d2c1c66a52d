"""Read Kea's DHCPv4 and DDNS configuration.

Options take precedence in the order host, pool, subnet, shared network, class, global (Dhcpv4Srv::buildCfgOptionList).
For lease times and boot parameters, classes come before the subnet (setFixedFields). Of two classes, the first wins.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import TypeVar

from ..conditions import ALWAYS, KNOWN, NEVER, UNSUPPORTED, Atom, Condition, Test, all_of, any_of, atoms, negate
from ..expressions import Dialect
from ..files import Files
from ..model import Host, ImportFailed, ImportModel, Pool, Range, Subnet, Zone
from ..options import LEASE_TIME, REBINDING_TIME, RENEWAL_TIME, VENDOR_CLASS, hardware
from ..report import Location, Severity
from ..rules import (
    BOOT_FILE,
    DENY,
    DNS_DOMAIN,
    INFINITE_S,
    NEXT_SERVER,
    SERVER_NAME,
    TIMES,
    UNSET,
    LeaseTimes,
    Parameters,
    Rule,
    combine,
    restrict,
    with_timers,
)  # fmt: skip
from . import keywords, options
from .options import Options, octets
from .syntax import Node, parse

LEASE_FILE = "/var/lib/kea/kea-leases4.csv"
DDNS_FILE = "kea-dhcp-ddns.conf"
_DEFAULT_LEASE_S = 7200
_LIFETIMES = ("valid-lifetime", "min-valid-lifetime", "max-valid-lifetime")
_TIMERS = ("renew-timer", "rebind-timer", "calculate-tee-times", "t1-percent", "t2-percent")
_VENDOR_PREFIX, _HA_PREFIX = "VENDOR_CLASS_", "HA_"
_IDENTIFIERS = ("hw-address", "duid", "circuit-id", "client-id")
_LATE = "late "  # in a shared network, a reservation's classes are assigned only after the lease
T = TypeVar("T")


@dataclass
class _Class:
    name: str
    test: Condition
    is_additional: bool  # evaluated only where a subnet or pool lists it
    options: list[Rule]
    parameters: list[Rule]
    lifetimes: list[Rule]

    @property
    def rules(self) -> list[Rule]:
        return [*self.options, *self.parameters, *self.lifetimes]


class Kea:
    """Reads the configuration of one Kea server."""

    def __init__(self, model: ImportModel, files: Files) -> None:
        self._model, self._files = model, files
        self._options = Options()
        self._classes: dict[str, _Class] = {}
        self._identifiers = list(_IDENTIFIERS)
        self._with_global_hosts: list[Subnet] = []
        self._legacy_suffix = ""
        self._suffixes: dict[Subnet, str] = {}
        self._reserved: set[tuple[Condition, Subnet]] = set()

    def read(self, text: str, name: str) -> None:
        """Read a Kea configuration file, or the reply to config-get. Raises :class:`ImportFailed`."""
        parsed = parse(text, name, self._files)
        top = parsed[0] if isinstance(parsed, list) and len(parsed) == 1 else parsed
        document = top.get("arguments", Node) or top if isinstance(top, Node) else Node(Location(name))
        root = document if document.values.keys() & {"subnet4", "shared-networks"} else document.get("Dhcp4", Node)
        ddns = document.get("DhcpDdns", Node)
        if root is None and ddns is None:
            raise ImportFailed(f'{name} has no "Dhcp4"; pass the configuration of kea-dhcp4')
        if "Dhcp6" in document.locations:
            self._model.note_ipv6(document.locations["Dhcp6"], "Dhcp6")
        if root is not None:
            self._server(root)
            keywords.report_unread(root, self._model)
        sibling = Path(name).with_name(DDNS_FILE)
        if ddns is not None:
            self._ddns_server(ddns)
        elif self._model.ddns.enabled_at and sibling.exists():
            with self._reporting(document, DDNS_FILE, Severity.OPERATION):
                if (more := self._files.read(sibling)) is not None:
                    self.read(more, str(sibling))

    @contextlib.contextmanager
    def _reporting(self, node: Node, what: object, severity: Severity = Severity.OPTIONS) -> Iterator[None]:
        """Add raised errors to the import report, at the line of the Kea key ``what`` or else of ``node``."""
        try:
            yield
        except (ValueError, ImportFailed) as error:
            self._model.note(node.locations.get(str(what), node.location), what, error, severity)
            if str(what) not in node.locations:
                node.skip()

    def _server(self, root: Node) -> None:
        model = self._model
        model.derive, model.pools_of_reserved = _derive, _pools_of_reserved
        for each in root.children("interfaces-config"):
            model.interfaces += [name.partition("/")[0] for name in each.items("interfaces", str)]
        self._identifiers = root.items("host-reservation-identifiers", str) or self._identifiers
        self._lease_database(root.get("lease-database", Node) or Node(root.location))
        self._hooks(root)
        self._ddns_client(root)
        self._define(root, self._options)
        for each in root.children("client-classes"):
            with self._reporting(each, f"class {each.text('name')}"):
                self._class(each)
        chains = [[root, each] for each in root.children("subnet4")]
        for network in root.children("shared-networks"):
            chains += ([root, network, each] for each in network.children("subnet4"))
        for chain in chains:
            with self._reporting(chain[-1], f"subnet {chain[-1].text('subnet')}", Severity.SERVICE):
                self._subnet(chain)
        self._hosts([root], self._with_global_hosts)

    def _lease_database(self, node: Node) -> None:
        kind = node.text("type") or "memfile"
        if kind == "memfile":
            self._model.lease_file = str(Path(LEASE_FILE).parent / (node.text("name") or LEASE_FILE))
        else:
            step = "The leases are in a database. Stop Kea, dump them, and import the dump:"
            self._model.next_steps[step] = [f"kea-admin lease-dump {kind} -4 -o FILE"]

    def _hooks(self, root: Node) -> None:
        for hook in root.items("hooks-libraries", Node):
            name = hook.text("library").rpartition("/")[2]
            if name.startswith("libdhcp_ha"):
                self._model.note_failover(hook.location, name)
            elif any(part in name for part in keywords.MANAGEMENT_HOOKS):
                cause = "hook libraries are not imported; see ddhcpctl, the HTTP API and hook.command"
                self._model.note(hook.location, name, cause, Severity.OPERATION)
            else:
                self._model.note(hook.location, name, "hook libraries are not imported", Severity.SERVICE)

    def _ddns_client(self, root: Node) -> None:
        ddns, node = self._model.ddns, next(iter(root.children("dhcp-ddns")), Node(root.location))
        ddns.enabled_at = node.location if node.get("enable-updates", bool) else None
        ddns.ttl_s = root.get("ddns-ttl", int)
        self._legacy_suffix = node.text("qualifying-suffix")
        for key in ("override-client-update", "override-no-update"):
            ddns.switches[key] = any((root.get(f"ddns-{key}", bool), node.get(key, bool)))

    def _ddns_server(self, root: Node) -> None:
        ddns = self._model.ddns
        ddns.keys |= {
            key.text("name"): (key.text("algorithm"), key.text("secret")) for key in root.children("tsig-keys")
        }
        for direction in (*root.children("forward-ddns"), *root.children("reverse-ddns")):
            for zone in direction.children("ddns-domains"):
                for server in zone.children("dns-servers"):
                    key, port = server.text("key-name") or zone.text("key-name"), server.get("port", int)
                    ddns.zones.append(Zone(zone.location, zone.text("name"), server.text("ip-address"), key, port))

    # --- parameters ---

    def _define(self, node: Node, definitions: Options) -> None:
        for each in node.children("option-def"):
            with self._reporting(each, f"option-def {each.text('name')}"):
                definitions.define(each)

    def _option_data(self, node: Node, definitions: Options | None = None) -> list[Rule]:
        rules: list[Rule] = []
        for each in node.children("option-data"):
            with self._reporting(each, f"option {each.text('name') or each.get('code', int)}"):
                rules += restrict((definitions or self._options).rules(each), self._guard(each))
        for space in options.orphaned_spaces(rules):
            cause = "no option in the same option-data list encapsulates this space, so it is not sent"
            self._model.note(node.locations["option-data"], space, cause)
        return options.encapsulate_suboptions(sorted(rules, key=lambda rule: rule.condition != ALWAYS))

    def _parameters(self, node: Node) -> list[Rule]:
        rules = []
        for key in _TIMERS:
            value = node.get(key, float) if key.endswith("percent") else node.get(key, int)
            rules += [Rule(key, value)] if value is not None and 0 <= value <= INFINITE_S else []
        with self._reporting(node, "next-server"):
            if node.text("next-server") not in ("", "0.0.0.0"):
                rules.append(Rule(NEXT_SERVER, IPv4Address(node.text("next-server"))))
        texts = {BOOT_FILE: node.text("boot-file-name"), SERVER_NAME: node.text("server-hostname")}
        return rules + [Rule(key, text.encode()) for key, text in texts.items() if text]

    def _suffix(self, chain: list[Node]) -> str:
        return (_inherited(chain, "ddns-qualifying-suffix", str) or self._legacy_suffix).rstrip(".")

    # --- classes ---

    def _member(self, name: str) -> Condition:
        if name == "ALL" or name.startswith(_HA_PREFIX):  # ddhcp balances the load by itself
            return ALWAYS
        if name in ("KNOWN", "UNKNOWN"):
            return KNOWN if name == "KNOWN" else negate(KNOWN)
        found = self._classes.get(name)
        return any_of((found.test if found and not found.is_additional else NEVER, _implicit_member(name)))

    def _defined_member(self, name: str) -> Condition:
        condition = self._member(name)
        if name not in self._classes and condition == Atom(Test.TAG, name):
            raise ValueError("no class of this name is defined before")
        return condition

    def _guard(self, node: Node) -> Condition:
        names = [name for key in ("client-class", "client-classes") for name in node.items(key, str) if name]
        return any_of(map(self._member, names)) if names else ALWAYS

    def _class(self, node: Node) -> None:
        name, definitions = node.text("name"), Options(dict(self._options.definitions))
        self._define(node, definitions)
        test = UNSUPPORTED if node.text("test") or node.values.get("template-test") else NEVER
        if node.text("test"):
            try:
                test = Dialect(definitions.code, self._defined_member, is_kea=True).condition(node.text("test"))
            except ValueError as error:
                severity = Severity.SERVICE if name == "DROP" else Severity.OPTIONS
                self._model.note(
                    node.locations["test"], node.text("test"), f"{error}; it is treated as false", severity
                )
        is_additional = any((node.get("only-if-required", bool), node.get("only-in-additional-list", bool)))
        rules = self._option_data(node, definitions), self._parameters(node), _lifetimes([node])
        self._classes[name] = _Class(name, test, is_additional, *rules)
        self._model.class_names.setdefault(test if test != NEVER else _implicit_member(name), name)

    def _memberships(self, listings: list[tuple[Node, Condition]]) -> list[tuple[_Class, Condition]]:
        """Return the classes in the order in which Kea assigns them. ``listings`` may name additional classes."""
        classes = list(self._classes.values())
        found = [(each, _implicit_member(each.name)) for each in classes if each.name.startswith(_VENDOR_PREFIX)]
        found += ((each, Atom(Test.TAG, each.name)) for each in classes)
        regular = [(each, self._member(each.name)) for each in classes]
        found += sorted(regular, key=lambda pair: KNOWN in atoms(pair[1]))
        found += ((each, Atom(Test.TAG, _LATE + each.name)) for each in classes if listings)
        for node, condition in listings:
            names = node.items("require-client-classes", str) + node.items("evaluate-additional-classes", str)
            for each in filter(None, map(self._classes.get, names)):
                is_unconditional = each.test == NEVER and "evaluate-additional-classes" in node.values
                found.append((each, all_of(condition, ALWAYS if is_unconditional else each.test)))
        return found

    # --- subnets and hosts ---

    def _subnet(self, chain: list[Node]) -> None:
        root, *networks = chain
        node = networks[-1]
        subnet = Subnet(node.location, IPv4Network(node.text("subnet").replace(" ", ""), strict=False))
        subnet.shared_network = f"{networks[0].text('name')} {networks[0].location}" if len(networks) > 1 else ""
        subnet.interface = _inherited(networks, "interface", str) or ""
        for relay in (relay for each in networks for relay in each.children("relay")):
            given = relay.items("ip-addresses", str) + relay.items("ip-address", str)
            subnet.relays = [IPv4Address(each) for each in given if each != "0.0.0.0"] or subnet.relays
        subnet.switches = {
            "authoritative": bool(_inherited(chain, "authoritative", bool)),
            "ignore-client-id": _inherited(chain, "match-client-id", bool) is False,
            "echo-client-id": root.get("echo-client-id", bool) is not False,
        }
        subnet.guard = all_of(*map(self._guard, networks))
        levels = [(each, ALWAYS) for each in networks]
        for pool in node.children("pools"):
            with self._reporting(pool, f"pool {pool.text('pool')}", Severity.SERVICE):
                subnet.pools.append(Pool(pool.location, [_range(pool.text("pool"))], self._guard(pool)))
                levels.append((pool, Atom(Test.POOL, len(subnet.pools) - 1)))
        subnet.scopes = self._scopes(chain, levels)
        self._model.subnets.append(subnet)
        self._suffixes[subnet] = self._suffix(chain)
        mode = _inherited(chain, "reservation-mode", str)
        if _inherited(chain, "reservations-global", bool) or mode == "global":
            self._with_global_hosts.append(subnet)
        is_off = _inherited(chain, "reservations-in-subnet", bool) is False or mode in ("global", "disabled", "off")
        self._hosts(chain, [] if is_off else [subnet])

    def _scopes(self, chain: list[Node], levels: list[tuple[Node, Condition]]) -> list[list[Rule]]:
        classes = self._memberships(levels)[::-1]
        # Late and additional classes are assigned after the lease has been allocated.
        lifetimes = self._memberships([])[::-1]
        suffix, sends_updates = self._suffix(chain), _inherited(chain, "ddns-send-updates", bool) is not False
        return [
            [Rule(DENY, True, self._member("DROP")), Rule(DNS_DOMAIN, suffix.encode() if sends_updates else None)],
            self._option_data(chain[0]),
            *(restrict(each.options, condition) for each, condition in classes),
            *(restrict(self._option_data(node), condition) for node, condition in levels),
            *map(self._parameters, chain),
            _lifetimes(chain, _DEFAULT_LEASE_S),
            *(restrict(each.parameters, condition) for each, condition in classes),
            *(restrict(each.lifetimes, condition) for each, condition in lifetimes),
        ]

    def _hosts(self, chain: list[Node], subnets: list[Subnet]) -> None:
        for node in chain[-1].children("reservations"):
            what = f"reservation {node.text('hostname') or node.text('ip-address') or node.text('hw-address')}"
            with self._reporting(node, what, Severity.SERVICE if subnets else Severity.OPERATION):
                if not subnets:
                    raise ValueError("not imported, as Kea ignores it; see reservations-global, reservations-in-subnet")
                host = self._host(node)
                if len(chain) > 2:
                    host.tags = {_LATE + tag for tag in host.tags}
                self._add_host(host, subnets, is_global=len(chain) == 1)

    def _add_host(self, host: Host, subnets: list[Subnet], *, is_global: bool) -> None:
        """Import a Kea reservation, once for each FQDN that the DDNS suffixes of its subnets give it.

        A subnet's reservation overrides a global one.
        """
        identity, by_name = host.identity, dict[str, list[Subnet]]()
        home = [each for each in subnets if host.address and host.address in each.network]
        for subnet in home or subnets:
            if not is_global:
                self._reserved.add((identity, subnet))
            elif (identity, subnet) in self._reserved:
                continue
            name, suffix = host.hostname, self._suffixes[subnet]
            is_complete = not (name and suffix) or name.endswith((".", f".{suffix}"))
            by_name.setdefault(name.rstrip(".") if is_complete else f"{name}.{suffix}", []).append(subnet)
        self._model.hosts += (replace(host, hostname=name, subnets=each) for name, each in by_name.items())

    def _host(self, node: Node) -> Host:
        host = Host(
            node.location, hostname=node.text("hostname").strip().lower(), tags=set(node.items("client-classes", str))
        )
        for key, values in zip(_IDENTIFIERS, (host.macs, host.duids, host.circuit_ids, host.client_ids), strict=True):
            if (text := node.text(key)) and key in self._identifiers:
                values.append(hardware(text) or octets(text))
        host.address = IPv4Address(node.text("ip-address")) if node.text("ip-address") not in ("", "0.0.0.0") else None
        host.scopes = [self._option_data(node), self._parameters(node)]
        listed = [name for name in node.items("client-classes", str) if name in self._classes]
        keys = [rule.key for name in listed for rule in self._classes[name].rules]
        if len(set(keys)) < len(keys) and listed != [name for name in self._classes if name in listed]:
            cause = "where these classes disagree, the one defined first now wins, not the one listed first"
            self._model.note(node.locations["client-classes"], ", ".join(listed), cause)
        return host


def _lifetimes(chain: list[Node], default_s: int = 0) -> list[Rule]:
    """Return a rule for Kea's valid-lifetime and its minimum and maximum, each inherited separately."""
    lease_s, min_s, max_s = (min(max(0, _inherited(chain, key, int) or 0), INFINITE_S) for key in _LIFETIMES)
    lease_s = lease_s or default_s or min_s or max_s
    return [Rule(TIMES, LeaseTimes(lease_s, min(lease_s, min_s or lease_s), max(lease_s, max_s)))] if lease_s else []


def _implicit_member(name: str) -> Condition:
    """Return the match condition of a Kea class without a test: VENDOR_CLASS_*, or one listed by a reservation."""
    vendor = name.removeprefix(_VENDOR_PREFIX)
    return Atom(Test.EQUALS, VENDOR_CLASS, vendor.encode()) if vendor not in (name, "") else Atom(Test.TAG, name)


def _inherited(chain: list[Node], key: str, kind: type[T]) -> T | None:
    given = [value for node in chain if (value := node.get(key, kind)) not in (None, "")]
    return given[-1] if given else None


def _range(text: str) -> Range:
    if "/" in text:
        network = IPv4Network(text.replace(" ", ""), strict=False)
        return network[0], network[-1]
    first, _, last = text.partition("-")
    return IPv4Address(first.strip()), IPv4Address(last.strip())


def _pools_of_reserved(subnet: Subnet, address: IPv4Address) -> list[tuple[int, Condition]]:
    at = subnet.pool_at(address)
    return [] if at is None else [(at, ALWAYS)]


def _derive(parameters: Parameters) -> None:
    options.derive(parameters)
    parameters.pop(LEASE_TIME, None)
    keys = (TIMES, *_TIMERS, RENEWAL_TIME, REBINDING_TIME)
    parameters[TIMES] = combine(_times, *(parameters.pop(key, UNSET) for key in keys))


def _times(times: LeaseTimes, *timers: float | None) -> LeaseTimes:
    """Compute T1 and T2 as Kea's Dhcpv4Srv::setTeeTimes does."""
    renew_s, rebind_s, calculates, renew_share, rebind_share, renew_option, rebind_option = timers
    if calculates:
        renew_s = times.lease_s * (renew_share or 0.5) if renew_s is None else renew_s
        rebind_s = times.lease_s * (rebind_share or 0.875) if rebind_s is None else rebind_s
    return with_timers(times, round(renew_s or renew_option or 0), round(rebind_s or rebind_option or 0))
