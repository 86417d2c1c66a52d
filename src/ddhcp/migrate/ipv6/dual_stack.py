"""Merge a host's DHCPv4 and DHCPv6 reservations into one table.

The old servers keep the reservations of the two address families apart, but a ddhcp reservation applies to both. If an
unmerged reservation would change what the other family's clients get, it is therefore limited to its own subnets.
"""

from __future__ import annotations

from ..model import Host, ImportModel
from ..report import Severity
from ..tables import FOR_BOTH_FAMILIES, Tables, reaches_dhcpv6
from ..toml_values import Table
from ..validation import IDENTIFIERS

# a client identifier with an IAID and a DUID (RFC 4361 6.1)
_DUID_TYPE = b"\xff"
_DUID_AT = 5
_IDENTIFIERS = ("mac", "duid", "called", "circuit-id", "remote-id")  # those that match in both families
_LOCATING = ("address", "subnets")


class _Family:
    """The reservations of one family, with a lookup by identifier and declaration."""

    def __init__(self, tables: Tables, model: ImportModel) -> None:
        self.tables = tables.reservations
        self._places = tables.places
        self._tests_known = tables.tests_known
        self._model = model
        self._kinds = set(map(_kinds, self.tables))
        self._hosts: dict[object, list[Host]] = {}
        for host in self.tables:
            for key in _keys(host):
                self._hosts.setdefault(key, []).append(host)

    def matching(self, host: Host) -> list[Host]:
        """Return the hosts that share an identifier or their declaration with a host."""
        return list(dict.fromkeys(each for key in _keys(host) for each in self._hosts.get(key, ())))

    def is_affected_by(self, host: Host) -> bool:
        """Return whether a reservation of the other address family would change what this family's clients get.

        The reservation could make a client known, or hide a reservation that identifies the client in another way.
        """
        may_hide = any(each != _kinds(host) or sum(each) > 1 for each in self._kinds)
        return self._tests_known or may_hide or bool(self.matching(host))

    def places(self, host: Host) -> list[str]:
        """Return the networks in which a reservation applies, without those where a local reservation overrides it."""
        if self.tables[host].keys() & _LOCATING:
            return self._places[host]
        others = [each for each in self.matching(host) if self.tables[each].keys() & _LOCATING]
        if any(_identifiers(host).keys() - _identifiers(each).keys() for each in others):
            cause = "the reservation no longer applies in subnets where another has one of its identifiers"
            self._model.note(host.location, host.hostname, cause, Severity.SERVICE)
        taken = {network for each in others for network in self._places[each]}
        return [network for network in self._places[host] if network not in taken]

    def kept_from(self, other: _Family, host: Host) -> Table:
        """Limit a reservation to its own subnets if it would change what the other family's clients get."""
        table = self.tables[host]
        is_needed = reaches_dhcpv6(table) or table.keys() & FOR_BOTH_FAMILIES or other.is_affected_by(host)
        return table | {"subnets": self.places(host)} if is_needed and table.keys() & _IDENTIFIERS else table


def join_reservations(model: ImportModel, tables4: Tables, tables6: Tables) -> list[Table]:
    """Return the reservations of both families, with one table for each host that they have in common."""
    four = _Family(tables4, model)
    six = _Family(tables6, model)
    partners: dict[Host, Host] = {}
    for host, table in six.tables.items():
        others = four.matching(host)
        for other in others:
            is_same = _identifiers(other) == _identifiers(host) or len(others) == len(six.matching(other)) == 1
            if is_same and other not in partners and _agree(four.tables[other], table):
                partners[other] = host
                break
    tables = [
        _merged(four, host, six, partners[host]) if host in partners else four.kept_from(six, host)
        for host in four.tables
    ]
    paired = set(partners.values())
    tables += (six.kept_from(four, host) for host in six.tables if host not in paired)
    return [table for table in tables if table.get("subnets") != []]


def _kinds(host: Host) -> tuple[bool, ...]:
    """Return which kinds of identifier a host has, as one flag for each of ``IDENTIFIERS``."""
    return tuple(bool(getattr(host, kind)) for kind in IDENTIFIERS)


def _identifiers(host: Host) -> dict[object, None]:
    duids = [*host.duids, *(each[_DUID_AT:] for each in host.client_ids if each.startswith(_DUID_TYPE))]
    kinds = {"mac": host.macs, "duid": duids, "circuit": host.circuit_ids, "remote": host.remote_ids}
    found = [(kind, value) for kind, values in kinds.items() for value in values]
    return dict.fromkeys([*found, *(name.lower() for name in host.called)])


def _keys(host: Host) -> list[object]:
    return [*([(host.location, host.declaration)] if host.declaration else []), *_identifiers(host)]


def _agree(four: Table, six: Table) -> bool:
    """Return whether one reservation can give the host what it had in each family."""
    names = {each["hostname"].partition(".")[0].lower() for each in (four, six) if "hostname" in each}
    return len(names) < 2 and not reaches_dhcpv6(four) and all(four.get(x) == six.get(x) for x in FOR_BOTH_FAMILIES)


def _merged(family4: _Family, host4: Host, family6: _Family, host6: Host) -> Table:
    four = family4.tables[host4]
    six = family6.tables[host6]
    table = four | {key: value for key, value in six.items() if key not in four}
    for key in four.keys() & six.keys() & {*_IDENTIFIERS, "classes", "address"}:
        values = list(dict.fromkeys((*_listed(four[key]), *_listed(six[key]))))
        table[key] = values if values[1:] or key == "classes" else values[0]
    if "subnets" in table:
        table["subnets"] = family4.places(host4) + family6.places(host6)
    first = [key for key in ("mac", "client-id", *_IDENTIFIERS, "address", "prefix") if key in table]
    return {key: table[key] for key in (*first, *table)}


def _listed(value: object) -> list[object]:
    return value if isinstance(value, list) else [value]
