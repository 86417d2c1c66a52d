"""From findings to the text of ``ddhcp.toml``: what fits is written, what does not is noted there as well."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Set
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from ..core.config import DEFAULT_BLOCK_BITS
from ..core.policy import KNOWN, Network, finder
from ..core.pool import MAX_PREFIX_LEN, MIN_PREFIX_LEN
from ..settings.dhcp import MAX_CLASSES, MAX_RESERVATIONS, MAX_SUBNETS
from ..settings.kinds import toml, toml_key
from .model import Findings, Group, Host, ImportFailed, Place, Subnet, Terms
from .options import ROUTERS
from .surroundings import Surroundings
from .target_terms import Table, option_key, options_of, terms_of, value_sent

LEAST_BLOCK_BITS, MAX_BLOCK_BITS = 2, 10  # of the size and of the number of blocks made for the sake of classes
_SHOWN = 110  # characters of a line of comment
_TOLD = 5  # notes that come with a refusal: the cause is among them


@dataclass(frozen=True)
class Wishes:
    """What the user says beside the files; "" and None: as those say."""

    client_interface: str = ""
    server_interface: str = ""
    network: IPv4Network | None = None
    store: str = ""


def write(findings: Findings, surroundings: Surroundings, wishes: Wishes) -> str:
    """The configuration. Raises :class:`ImportFailed` if there is no network to serve, or too many for one pool."""
    return _Writer(findings, surroundings, wishes).text()


class _Writer:
    def __init__(self, findings: Findings, surroundings: Surroundings, wishes: Wishes) -> None:
        self._findings, self._wishes, self._surroundings = findings, wishes, surroundings
        self._subnets = self._chosen()
        self._pool = self._common([subnet.network for subnet in self._subnets])
        self._seen: dict[tuple[object, ...], Host | Group] = {}
        self._zones: list[Network] = []  # the subnets that are written: a host may have an address in each
        self._zone_at = finder(self._zones)
        self._by_address: dict[str, Table] = {}  # reservations
        groups, subnets = findings.groups, self._subnets
        self._named = {name for each in groups for name in (*each.any_of, *each.all_of, *each.none_of)}
        self._named |= {name for subnet in subnets for name in subnet.only}
        self._written = {KNOWN}  # classes, by name
        self._block_owners: dict[int, str] = {}  # the class whose addresses are in a block
        self._block_bits = self._fitting_block_bits()

    def text(self) -> str:
        findings, only = self._findings, self._subnets[0] if len(self._subnets) == 1 else None
        everyone = Terms()
        everyone.update(findings.terms)
        if only is not None and only.network == self._pool:
            everyone.update(only.terms)
            only.terms = Terms()
        top = self._top()
        tables: list[tuple[str, Table]] = [("dhcp", self._switches() | terms_of(everyone, Place(""), findings))]
        tables[0][1].pop("options", None)
        if self._wishes.store:
            tables.append(("store", {"path": self._wishes.store}))
        tables.append(("options", options_of(everyone.options, Place(""), findings)))
        classes = [("class", each) for each in self._limited(map(self._group, findings.groups), MAX_CLASSES, "classes")]
        entries = [("subnet", table) for table in map(self._subnet, self._subnets) if table] + classes
        self._zone_at = finder(self._zones)
        hosts = self._limited(map(self._host, findings.hosts), MAX_RESERVATIONS, "hosts")
        entries += [("reservation", table) for table in hosts]
        parts = ["\n".join(_assignments(top))]
        parts += ["\n".join([f"[{name}]", *_assignments(table)]) for name, table in tables if table]
        parts += ["\n".join([f"[[{name}]]", *_assignments(table)]) for name, table in entries]
        return "\n\n".join(["\n".join(self._head()), *parts]) + "\n"

    # --- networks -------------------------------------------------------------------------------

    def _chosen(self) -> list[Subnet]:
        """The subnets to be served, without those that are too small or lie in others."""
        chosen: list[Subnet] = []
        reserved = sorted(host.address for host in self._findings.hosts if host.address is not None)
        for subnet in sorted(self._findings.subnets, key=lambda each: each.network):
            wanted = self._wishes.network
            if wanted is not None and not subnet.network.subnet_of(wanted):
                continue
            at = bisect_left(reserved, subnet.network[0])
            owned = [first for group in self._findings.groups for first, _ in group.ranges if first in subnet.network]
            if not (subnet.ranges or owned or any(each in subnet.network for each in reserved[at : at + 1])):
                continue  # it is only declared: nobody is served there
            if subnet.network.prefixlen > MAX_PREFIX_LEN or subnet.network.prefixlen < MIN_PREFIX_LEN:
                self._findings.note(subnet.place, f"{subnet.network}: a network is a /8 to a /30")
            elif chosen and subnet.network.subnet_of(chosen[-1].network):
                self._findings.note(subnet.place, f"{subnet.network} lies in {chosen[-1].network}, which is served")
            else:
                chosen.append(subnet)
        if not chosen:
            where = "" if self._wishes.network is None else f" in {self._wishes.network}"
            told = [f"{note.place}: {note.text}" for note in self._findings.notes[:_TOLD]]
            raise ImportFailed("\n".join([f"the files name no network{where} with addresses to give out", *told]))
        for subnet in chosen[MAX_SUBNETS:]:
            self._findings.note(subnet.place, f"{subnet.network}: there are {MAX_SUBNETS} subnets at most")
        return chosen[:MAX_SUBNETS]

    def _common(self, networks: list[IPv4Network]) -> IPv4Network:
        """The smallest network that has all of them."""
        pool = networks[0]
        while not all(network.subnet_of(pool) for network in networks):
            if pool.prefixlen <= MIN_PREFIX_LEN:
                named = ", ".join(map(str, networks[:4])) + (", ..." if len(networks) > 4 else "")
                raise ImportFailed(
                    f"{named} are too far apart for one pool; import them one after the other, as with "
                    f"--network {networks[0]} -o {networks[0].network_address}.toml"
                )
            pool = pool.supernet()
        return pool

    def _fitting_block_bits(self) -> int:
        """Blocks as large as usual, or so small that none has addresses of two classes."""
        most = min(DEFAULT_BLOCK_BITS, 32 - max(subnet.network.prefixlen for subnet in self._subnets))
        owned = [(ends, group.name) for group in self._findings.groups for ends in group.ranges]
        owned += [(ends, "") for subnet in self._subnets for ends in subnet.ranges]
        least = max(LEAST_BLOCK_BITS, 32 - self._pool.prefixlen - MAX_BLOCK_BITS)
        for bits in range(most, least - 1, -1):
            owners: dict[int, str] = {}
            if all(owners.setdefault(int(end) >> bits, name) == name for ends, name in owned for end in ends):
                return bits
        return most

    def _top(self) -> Table:
        names = [self._wishes.client_interface] if self._wishes.client_interface else []
        if not names:
            told = [self._surroundings.interface_in(subnet.network) for subnet in self._subnets]
            names = list(dict.fromkeys(name for name in told if name))
        if not names:
            names = list(dict.fromkeys(self._findings.interfaces))
        if not names:
            self._findings.note(Place("client-interfaces"), "no file says where the clients are; -c IFACE does")
        top: Table = {}
        if names:
            top["server-interface"] = self._wishes.server_interface or names[0]
            top["client-interfaces"] = names
        elif self._wishes.server_interface:
            top["server-interface"] = self._wishes.server_interface
        top["network"] = str(self._pool)
        return top | ({"block-bits": self._block_bits} if self._block_bits < DEFAULT_BLOCK_BITS else {})

    def _subnet(self, subnet: Subnet) -> Table:
        network = subnet.network
        router = [IPv4Address(data) for data in _addresses(subnet.terms.options.get(ROUTERS, b""))]
        table: Table = {"network": str(network)}
        ranges = []
        for first, last in sorted(set(subnet.ranges)):
            if first in network and last in network and first <= last:
                ranges.append((first, last))
            else:
                self._findings.note(subnet.place, f"{first}-{last} is not in {network}")
        if not ranges:
            ranges = [(network[0], network[0])]  # which is nobody's, so that only known hosts are served
        is_whole = any(first <= network[1] and last >= network[-2] for first, last in ranges)
        if not is_whole:
            table["ranges"] = [f"{first}-{last}" for first, last in ranges]
        if router and all(address in network for address in router):
            table["routers"] = list(map(str, router))
            del subnet.terms.options[ROUTERS]
        if only := [name for name in subnet.only if name in self._written]:
            table["only"] = only
        elif subnet.only:
            self._findings.note(subnet.place, f"it was for {subnet.only[0]} alone, whom ddhcp cannot tell")
        if subnet.relays:
            table["relays"] = list(map(str, subnet.relays))
        table |= terms_of(subnet.terms, subnet.place, self._findings)
        if len(table) == 1 and network == self._pool:
            return {}
        self._zones.append(Network(int(network[0]), network.prefixlen))
        return table

    # --- hosts and classes ----------------------------------------------------------------------

    def _limited(self, tables: Iterable[Table], most: int, what: str) -> Iterator[Table]:
        count = 0
        for table in filter(None, tables):
            count += 1
            if count <= most:
                yield table
        if count > most:
            self._findings.note(Place(what), f"{count - most} are missing; {most} are possible")

    def _host(self, host: Host) -> Table:
        """A reservation; {} if it says nothing about the host, or nothing that can be had."""
        names = {
            "mac": [mac.hex(":") for mac in host.macs if self._is_device(mac, host)],
            "client-id": [each.hex(":") for each in host.client_ids if 0 < len(each) < 256],
            "duid": [each.hex(":") for each in host.duids if 0 < len(each) < 256],
            "called": [name for name in host.called if _is_name(name)],
        }
        table: Table = {}
        zone = self._zone_at(int(host.address)) if host.address is not None else None
        for key, values in names.items():
            own = [value for value in dict.fromkeys(values) if self._is_first(key, value.lower(), host, zone)]
            if own:
                table[key] = own if len(own) > 1 else own[0]
        if not table:
            return {}
        told_by = set(table)
        address = host.address
        if address is not None and (address not in self._pool or address in (self._pool[0], self._pool[-1])):
            self._findings.note(host.place, f"{address} is not an address of {self._pool}")
        elif address is not None:
            table["address"] = str(address)
        if host.hostname and _is_name(host.hostname):
            table["hostname"] = host.hostname
        if host.is_denied:
            table["deny"] = True
        table |= terms_of(host.terms, host.place, self._findings)
        if not table.keys() - told_by:
            return {}
        known = self._by_address.setdefault(table["address"], table) if "address" in table else table
        if known is not table:
            self._join(host, known, table, told_by)
            return {}
        return table

    def _join(self, host: Host, known: Table, table: Table, told_by: Set[str]) -> None:
        """Add to a reservation a host with the same address: some files have a machine once for each interface."""
        for key in told_by:
            both = [known.get(key, []), table[key]]
            known[key] = [value for values in both for value in ([values] if isinstance(values, str) else values)]
        for key in table.keys() - told_by:
            if table[key] != known.get(key):
                self._findings.note(
                    host.place, f"its {key} is now that of the host with the same address, {host.address}"
                )

    def _is_device(self, mac: bytes, host: Host) -> bool:
        if mac[0] & 1 or not any(mac):
            self._findings.note(host.place, f"{mac.hex(':')} is no device's address")
            return False
        return True

    def _is_first(self, key: str, value: object, owner: Host | Group, zone: int | None = None) -> bool:
        """Whether no other host or class has this already, which is noted. ``zone``: where it has to be the first."""
        other = self._seen.setdefault((key, value, zone), owner)
        if other is not owner:
            self._findings.note(owner.place, f"{value} is there twice; what {other.place} says of it counts")
        return other is owner

    def _group(self, group: Group) -> Table:
        criteria: Table = {
            "vendor-class": group.vendor_classes, "user-class": group.user_classes,
            "mac-prefix": [each.hex(":") for each in group.mac_prefixes],
            "circuit-id": [each.hex(":") for each in group.circuit_ids if each],
            "remote-id": [each.hex(":") for each in group.remote_ids if each],
        }  # fmt: skip
        table: Table = {
            key: list(dict.fromkeys(filter(None, values))) for key, values in criteria.items() if any(values)
        }
        sends = {
            option_key(sent.code): [value_sent(sent.code, *value) for value in sent.values] for sent in group.sends
        }
        table |= {"sends": sends} if sends else {}
        classes = {"any-of": group.any_of, "all-of": group.all_of, "none-of": group.none_of}
        table |= {key: list(dict.fromkeys(names)) for key, names in classes.items() if names}
        for name in (*group.any_of, *group.all_of, *group.none_of):
            if name not in self._written:
                self._findings.note(group.place, f"class {group.name}: it builds on {name}, which ddhcp cannot tell")
                return {}
        terms = terms_of(group.terms, group.place, self._findings) | ({"deny": True} if group.is_denied else {})
        if ranges := [f"{first}-{last}" for first, last in group.ranges if self._is_free_for(group, first, last)]:
            terms["ranges"] = ranges
        name = group.name or str(group.place)
        if not table or not (terms or name in self._named) or not self._is_first("class", name, group):
            return {}
        self._written.add(name)
        return {"name": name, **table, **terms}

    def _is_free_for(self, group: Group, first: IPv4Address, last: IPv4Address) -> bool:
        """Whether a class can have addresses for itself: it gets whole blocks. If not, everybody gets them."""
        subnet = next((each for each in self._subnets if first in each.network and last in each.network), None)
        if subnet is None:
            return False
        blocks = range(int(first) >> self._block_bits, (int(last) >> self._block_bits) + 1)
        others = {index for a, b in subnet.ranges for index in (int(a) >> self._block_bits, int(b) >> self._block_bits)}
        taken = {index for index in blocks if self._block_owners.get(index, group.name) != group.name}
        if taken or others.intersection(blocks):
            text = f"{first}-{last} are for everybody, not for class {group.name} alone"
            self._findings.note(group.place, f"{text}: others have addresses in the same block (block-bits)")
            subnet.ranges.append((first, last))
            return False
        self._block_owners.update(dict.fromkeys(blocks, group.name))
        return True

    # --- what clients get -----------------------------------------------------------------------

    def _switches(self) -> Table:
        findings = self._findings
        switches = {
            "authoritative": None if findings.is_authoritative is not False else False,
            "ignore-client-id": findings.ignores_client_id or None,
            "rapid-commit": findings.rapid_commit or None,
        }
        return {key: value for key, value in switches.items() if value is not None}

    # --- the head -------------------------------------------------------------------------------

    def _head(self) -> Iterator[str]:
        findings = self._findings
        yield _comment(
            f"Made by ddhcp-import from files of {', '.join(dict.fromkeys(findings.servers)) or 'another server'}."
        )
        if findings.notes:
            yield "#"
            yield "# Not carried over, or not as it stood:"
            for note in findings.notes:
                yield _comment(f"  {note.place}: {note.text}" if note.place.file else f"  {note.text}")
            if findings.more_notes:
                yield f"#   and {findings.more_notes} more"


def _comment(text: str) -> str:
    text = "".join(char if char.isprintable() else "?" for char in text)
    return f"# {text}" if len(text) <= 2 * _SHOWN else f"# {text[: 2 * _SHOWN]}..."


def _assignments(table: Table) -> Iterator[str]:
    return (f"{toml_key(key)} = {toml(value)}" for key, value in table.items())


def _addresses(data: bytes) -> list[bytes]:
    return [data[at : at + 4] for at in range(0, len(data) - 3, 4)]


def _is_name(name: str) -> bool:
    return 0 < len(name.encode()) < 256 and all(char.isprintable() and not char.isspace() for char in name)
