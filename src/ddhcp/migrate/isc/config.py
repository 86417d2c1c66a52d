"""Read ISC dhcpd's configuration (dhcpd.conf(5))."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Address, IPv4Network
from typing import TypeVar

from ..conditions import (
    ALWAYS,
    DECLARED,
    NEVER,
    UNSUPPORTED,
    Condition,
    all_of,
    any_of,
    negate,
)
from ..expressions import Dialect
from ..files import Files, locate
from ..host_network import HostNetwork
from ..model import NO_EQUIVALENT, Host, ImportFailed, ImportModel, Subnet, SubnetIndex, Zone
from ..options import CLIENT_ID, HOST_NAME, PARAMETER_LIST, SERVER_ID, hardware, is_address, is_true, option_rule
from ..report import Location, Severity
from ..rules import (
    BOOT_FILE,
    BROADCAST,
    DENY,
    DNS_DOMAIN,
    INFINITE_S,
    NEXT_SERVER,
    SERVER_NAME,
    AlwaysSend,
    Key,
    Parameters,
    Rule,
)  # fmt: skip
from ..shell_variables import variables
from . import keywords, scopes
from .options import SITE_SPACE, VENDOR_SPACE, Options, octets
from .scopes import ClassScope, HostScope, PoolScope, Scope, SharedNetwork
from .syntax import MAX_DEPTH, Quoted, Statement, parse

LEASE_FILE = "/var/lib/dhcp/dhcpd.leases"

_TEXTS = {"filename": BOOT_FILE, "server-name": SERVER_NAME, "ddns-domainname": DNS_DOMAIN}
_FLAGS = {"always-broadcast": BROADCAST, "use-host-decl-names": scopes.NAME_HOSTS, "ddns-updates": scopes.DDNS_UPDATES}
_SWITCHES = {"ignore-client-uids": "ignore-client-id", "echo-client-id": "echo-client-id"}
_PERMITS = {
    "known clients": DECLARED, "unknown clients": negate(DECLARED), "unknown": negate(DECLARED),
    "all clients": ALWAYS, "dynamic bootp clients": NEVER, "authenticated clients": NEVER,
    "unauthenticated clients": ALWAYS,
}  # fmt: skip
_BLOCKS = (
    "subnet",
    "shared-network",
    "group",
    "pool",
    "host",
    "class",
    "subclass",
    "switch",
    "key",
    "zone",
    "failover",
)
S = TypeVar("S", bound=Scope)


def read_defaults(text: str, name: str, model: ImportModel) -> None:
    """Read the interfaces in Debian's /etc/default/isc-dhcp-server."""
    found = {key: each for key, each in variables(text, name).items() if each[1]}
    if listed := found.get("INTERFACESv4") or found.get("INTERFACES"):
        model.interfaces += listed[1].split()
    if "INTERFACESv6" in found:
        model.note_ipv6(found["INTERFACESv6"][0], "INTERFACESv6")


class Isc:
    """Reads an ISC dhcpd configuration. Call :meth:`finish` after the last file."""

    def __init__(self, model: ImportModel, host_network: HostNetwork, files: Files) -> None:
        self._model, self._host_network, self._files = model, host_network, files
        self.uses_omapi = False  # then the lease file may declare hosts
        self._options = Options()
        self._dialect = Dialect(self._options.code, lambda name: _permit(f"{name.lower()} clients"), is_kea=False)
        self._global = Scope(Location(""))
        self._subnets: dict[Subnet, Scope] = {}
        self._pools: dict[Scope, PoolScope] = {}  # by the scope that has the range statements
        self._classes: dict[str, ClassScope] = {}
        self._hosts: list[HostScope] = []
        self._space_values: dict[str, Location] = {}  # the first value in each option space
        self._selected_spaces = set[str]()
        # The position of the statement being read.
        self._file, self._scope, self._condition, self._depth = "", self._global, ALWAYS, 0

    def read(self, text: str, name: str) -> None:
        """Read an ISC dhcpd configuration file. Raises :class:`ImportFailed`."""
        self.read_statements(parse(text, name), name)

    def read_statements(self, statements: list[Statement], name: str) -> None:
        """Read parsed dhcpd.conf statements of the file ``name`` into the current scope."""
        outer, self._file = self._file, name
        try:
            self._block(statements, self._scope)
        finally:
            self._file = outer

    def _block(self, statements: list[Statement] | None, scope: Scope, condition: Condition = ALWAYS) -> None:
        if self._depth >= MAX_DEPTH:
            raise ValueError("nested too deeply; check for an include loop")
        outer = self._scope, self._condition, self._depth
        self._scope, self._condition, self._depth = scope, all_of(self._condition, condition), self._depth + 1
        remaining = NEVER  # the clients that no branch of the current "if" has matched
        start = 0  # index of the first rule of the current "if"
        for statement in statements or ():
            try:
                if statement.keyword == "if":
                    remaining, start = ALWAYS, len(scope.rules)
                if statement.keyword in ("if", "elsif", "else"):
                    remaining = self._branch(statement, remaining, start)
                else:
                    self._statement(statement)
            except (ValueError, IndexError, ImportFailed) as error:
                is_service = statement.keyword in keywords.SERVICE_KEYWORDS
                cause = "the statement is incomplete" if isinstance(error, IndexError) else error
                self._note(statement, cause, Severity.SERVICE if is_service else Severity.OPTIONS)
        self._scope, self._condition, self._depth = outer

    def _statement(self, statement: Statement) -> None:
        keyword = statement.keyword
        if keyword in keywords.IPV6:
            self._ipv6(statement)
        elif statement.block is not None and keyword not in (*_BLOCKS, *keywords.CAUSES):
            self._note(statement, "unknown block, skipped; is a semicolon missing?", Severity.SERVICE)
        else:
            _HANDLERS.get(keyword, Isc._unread)(self, statement)

    def _ipv6(self, statement: Statement) -> None:
        self._model.note_ipv6(self._location(statement), statement.text())

    def _unread(self, statement: Statement) -> None:
        text = " ".join({"on": "true", "off": "false"}.get(word, word) for word in statement.text().lower().split())
        keyword = statement.words[1].lower() if statement.keyword in ("allow", "deny", "ignore") else statement.keyword
        if keyword in keywords.NO_EFFECT or text in keywords.SAME_BEHAVIOUR:
            return
        if keyword.startswith(keywords.DDNS_PREFIXES):
            self._model.ddns.unsupported.append((self._location(statement), statement.text()))
        else:
            shown = Statement(statement.line, [keyword]) if keyword in ("ldap-password", "secret") else statement
            self._note(shown, *keywords.CAUSES.get(keyword, (NO_EQUIVALENT, Severity.OPTIONS)))

    def _location(self, statement: Statement) -> Location:
        return Location(self._file, statement.line)

    def _note(self, statement: Statement, cause: object, severity: Severity = Severity.OPTIONS) -> None:
        self._model.note(self._location(statement), statement.text(), cause, severity)

    def _set(self, key: Key, value: object) -> None:
        self._scope.rules.append(Rule(key, value, self._condition))

    def _inside(self, kind: type[S]) -> S:
        if not isinstance(self._scope, kind):
            raise ValueError("the statement is not valid in this block")
        return self._scope

    # --- conditions ---

    def _test(self, statement: Statement, start: int) -> Condition:
        try:
            return self._dialect.condition(statement.expression(start))
        except ValueError as error:
            if statement.block is None or any(each.keyword not in keywords.NO_EFFECT for each in statement.block):
                self._note(statement, f"{error}; it is treated as false")
            return UNSUPPORTED

    def _branch(self, statement: Statement, remaining: Condition, start: int) -> Condition:
        if statement.block is None:
            raise ValueError("the branch has no block")
        is_else = statement.keyword == "else"
        test = ALWAYS if is_else and len(statement.words) == 1 else self._test(statement, 2 if is_else else 1)
        rules, end = self._scope.rules, len(self._scope.rules)
        self._block(statement.block, self._scope, all_of(remaining, test))
        # Branches exclude each other, so their order is free. Reversed, "else" becomes the default value.
        rules[start:] = rules[end:] + rules[start:end]
        return all_of(remaining, negate(test))

    def _switch(self, statement: Statement) -> None:
        selector = self._dialect.evaluate(statement.expression(1))
        labelled = [_labels(each) for each in statement.block or ()]
        values = [label for labels, _ in labelled for label in labels if label]
        cases = {value: self._dialect.equals(selector, self._dialect.evaluate(value)) for value in values}
        cases[""] = negate(any_of(cases.values()))
        runs: list[tuple[Condition, list[Statement]]] = [(NEVER, [])]
        for labels, each in labelled:
            if labels:  # control falls through from the case before
                runs.append((any_of((runs[-1][0], *(cases[label] for label in labels))), []))
            if each.keyword == "break":
                runs.append((NEVER, []))
            elif each.words:
                runs[-1][1].append(each)
        for condition, statements in runs:
            self._block(statements, self._scope, condition)

    # --- parameters ---

    def _option(self, statement: Statement) -> None:
        words, name = statement.words, statement.words[1].lower().removeprefix("dhcp.")
        space, _, short_name = name.rpartition(".")
        if name == "space":
            if re.search(r"width [024]", statement.text().lower()):
                raise ValueError("sub-options are encoded with one byte each for code and length")
        elif space == "server":  # OMAPI's spelling of a parameter
            self._statement(Statement(statement.line, [short_name, *words[2:]]))
        elif space == "dhcp6":
            self._ipv6(statement)
        elif words[2].lower() == "code" and words[4:5] == ["="]:
            self._options.define(statement)
        else:
            self._option_value(statement, name, space)

    def _option_value(self, statement: Statement, name: str, space: str) -> None:
        code, is_computed = self._options.code(name), statement.words[2] == "="
        if code == PARAMETER_LIST and not space:
            self._parameter_list(statement)
        elif code == SERVER_ID and not space:
            self._server_identifier(statement)
        elif code == HOST_NAME and not space and statement.text(2) == "= host-decl-name":
            self._set(scopes.NAME_HOSTS, True)
        else:
            resolve = partial(self._resolve, statement)
            data = self._constant(statement, 3) if is_computed else self._options.value(name, statement, resolve)
            if code == CLIENT_ID and not space:
                self._inside(HostScope).host.client_ids.append(data)
            else:
                self._scope.rules.append(replace(option_rule(code, data, space), condition=self._condition))
                self._space_values.setdefault(space, self._location(statement))

    def _parameter_list(self, statement: Statement) -> None:
        """Import ``option dhcp-parameter-request-list``, which is how dhcpd sends unrequested options."""
        expression, appends = re.subn(r"option dhcp-parameter-request-list", '""', statement.expression(3))
        if statement.words[2] == "=":
            codes = self._dialect.data(self._dialect.evaluate(expression))
        else:
            codes = bytes(map(int, statement.values(2)))
        for code in codes:
            self._set(AlwaysSend(code), True)
        if not appends:
            self._note(statement, "ddhcp also sends the other options that a client requests")

    def _constant(self, statement: Statement, start: int) -> bytes:
        text = statement.expression(start)
        if isinstance(self._scope, HostScope):
            text = text.replace("host-decl-name", f'"{self._scope.name}"')
        return self._dialect.data(self._dialect.evaluate(text))

    def _resolve(self, statement: Statement, name: str) -> list[IPv4Address]:
        if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", name):
            return [IPv4Address(".".join(str(int(part)) for part in name.split(".")))]
        found = self._host_network.resolve(name)
        if found:
            cause = "host name resolved once, during the import; update the address if it changes"
            self._model.note(self._location(statement), f"{name} = {found[0]}", cause, Severity.OPERATION)
        else:
            severity = Severity.SERVICE if statement.keyword == "fixed-address" else Severity.OPTIONS
            self._model.note(
                self._location(statement), name, "the host name does not resolve; use its address", severity
            )
        return found

    def _text(self, statement: Statement) -> None:
        if statement.words[1] == "=":
            data = self._constant(statement, 2)
        else:
            word = _argument(statement)
            data = word.data if isinstance(word, Quoted) else word.encode()
        self._set(_TEXTS[statement.keyword], data or None)

    def _next_server(self, statement: Statement) -> None:
        if statement.words[1] == "=":
            self._set(NEXT_SERVER, IPv4Address(self._constant(statement, 2)))
        elif found := self._resolve(statement, _argument(statement)):
            self._set(NEXT_SERVER, found[0])

    def _server_identifier(self, statement: Statement) -> None:
        name = statement.words[-1]
        addresses = [IPv4Address(name)] if is_address(name) else self._host_network.resolve(name)
        if not any(self._host_network.interface_in(IPv4Network(each)) for each in addresses):
            self._note(statement, "each ddhcp node uses its own address as server identifier")

    def _time(self, statement: Statement) -> None:
        text = _argument(statement).lower()
        if not re.fullmatch(r"infinite|-?[0-9]+", text):
            raise ValueError("expected a number of seconds")
        self._set(statement.keyword, INFINITE_S if text == "infinite" else int(text) & INFINITE_S)

    def _flag(self, statement: Statement) -> None:
        self._set(_FLAGS[statement.keyword], is_true(_argument(statement)))

    def _space(self, statement: Statement) -> None:
        self._set(statement.keyword, _argument(statement).lower())
        self._selected_spaces.add(_argument(statement).lower())

    def _boot_unknown(self, statement: Statement) -> None:
        self._set(scopes.DENY_UNKNOWN, not is_true(_argument(statement)))

    def _allow_or_deny(self, statement: Statement) -> None:
        whom, is_allowed = statement.text(1).lower().replace("-", " "), statement.keyword == "allow"
        if isinstance(self._scope, PoolScope) and statement.keyword != "ignore":
            permits = self._scope.allowed if is_allowed else self._scope.denied
            permits.append(self._class_named(statement, 3) if whom.startswith("members of") else _permit(whom))
        elif whom in ("booting", "unknown clients"):
            self._set(DENY if whom == "booting" else scopes.DENY_UNKNOWN, not is_allowed)
        elif whom == "client updates":
            self._model.ddns.switches["override-client-update"] = not is_allowed
        else:
            self._unread(statement)

    # --- declarations ---

    def _group(self, statement: Statement) -> None:
        kind = Scope if statement.keyword == "group" else SharedNetwork
        if statement.block is None:
            raise ValueError("references to named groups are not imported")
        self._block(statement.block, kind(self._location(statement), self._scope, statement.text(1)))

    def _subnet(self, statement: Statement) -> None:
        subnet = Subnet(self._location(statement), IPv4Network(f"{statement.words[1]}/{statement.words[3]}"))
        self._subnets[subnet] = Scope(subnet.location, self._scope)
        self._block(statement.block, self._subnets[subnet])

    def _pool(self, statement: Statement) -> None:
        pool = PoolScope(self._location(statement), self._scope)
        self._pools[pool] = pool
        self._block(statement.block, pool)

    def _range(self, statement: Statement) -> None:
        ends = sorted(IPv4Address(word) for word in statement.words[1:] if word.lower() != "dynamic-bootp")
        pool = self._pools.setdefault(self._scope, PoolScope(self._location(statement), self._scope))
        pool.ranges.append((ends[0], ends[-1]))
        if statement.words[1].lower() == "dynamic-bootp":
            self._note(statement, "BOOTP clients need a reservation; DHCP clients are unaffected", Severity.SERVICE)

    def _interface(self, statement: Statement) -> None:
        self._scope.interface = _argument(statement)

    def _host(self, statement: Statement) -> None:
        location = self._location(statement)
        self._hosts.append(HostScope(location, self._scope, _argument(statement), host=Host(location)))
        self._block(statement.block, self._hosts[-1])

    def _hardware(self, statement: Statement) -> None:
        mac = hardware(statement.text(2)) if statement.words[1].lower() == "ethernet" else None
        if mac is None:
            raise ValueError("not an Ethernet address")
        self._inside(HostScope).host.macs = [mac]

    def _host_identifier(self, statement: Statement) -> None:
        host, name = self._inside(HostScope).host, "uid" if statement.keyword == "uid" else statement.words[2].lower()
        identifiers = {
            "uid": host.client_ids, "dhcp-client-identifier": host.client_ids, "agent.circuit-id": host.circuit_ids,
            "agent.remote-id": host.remote_ids,
        }  # fmt: skip
        if name not in identifiers:
            raise ValueError("ddhcp cannot identify a host by this option")
        identifiers[name].append(octets(statement.words[-1]))

    def _fixed_address(self, statement: Statement) -> None:
        found = [address for name in statement.values(1) for address in self._resolve(statement, name)]
        self._inside(HostScope).addresses += found

    def _class_named(self, statement: Statement, at: int) -> ClassScope:
        name = statement.words[at]
        return self._classes.setdefault(name, ClassScope(self._location(statement), self._global, name))

    def _class(self, statement: Statement) -> None:
        if any(isinstance(each, ClassScope) for each in self._scope.chain()):
            raise ValueError("classes cannot be nested")
        scope = self._class_named(statement, 1)
        scope.parent = self._scope
        self._block(statement.block, scope)

    def _match(self, statement: Statement) -> None:
        scope = self._inside(ClassScope)
        if statement.words[1].lower() == "if":
            scope.test = self._test(statement, 2)
            return
        test, scope.test = scope.test, UNSUPPORTED  # stays so if the selector cannot be evaluated
        scope.spawns = statement.keyword == "spawn"
        scope.selector = self._dialect.evaluate(statement.expression(2 if scope.spawns else 1))
        if scope.spawns and test is None:
            test = self._dialect.condition(statement.expression(2).replace("option", "exists", 1))
        scope.test = test

    def _subclass(self, statement: Statement) -> None:
        parent = self._class_named(statement, 1)
        if parent.selector is None:
            raise ValueError("its class has no match statement that ddhcp can evaluate")
        condition, scope = (
            self._dialect.equals(parent.selector, octets(statement.words[2])),
            Scope(parent.location, parent),
        )
        parent.subclasses.append((condition, scope))
        self._block(statement.block, scope)

    # --- the server ---

    def _include(self, statement: Statement) -> None:
        path = locate(_argument(statement), self._file)
        try:
            self.read(self._files.include(path), str(path))
        except ImportFailed as error:
            self._note(statement, error, Severity.OPERATION if path.suffix == ".key" else Severity.SERVICE)

    def _authoritative(self, statement: Statement) -> None:
        if statement.words[-1].lower() != "authoritative":
            raise ValueError("unexpected words; is a semicolon missing?")
        self._scope.switches["authoritative"] = statement.keyword != "not"

    def _server_switch(self, statement: Statement) -> None:
        if isinstance(self._scope, HostScope | ClassScope | PoolScope):
            raise ValueError("ddhcp has this setting only for the whole server")
        self._scope.switches[_SWITCHES[statement.keyword]] = is_true(_argument(statement))

    def _omapi(self, statement: Statement) -> None:
        self.uses_omapi = True
        self._note(statement, "ddhcp has no OMAPI; use ddhcpctl or the HTTP API", Severity.OPERATION)

    def _lease_file(self, statement: Statement) -> None:
        self._model.lease_file = _argument(statement)

    def _failover(self, statement: Statement) -> None:
        self._model.note_failover(self._location(statement), statement.text())

    def _ddns_style(self, statement: Statement) -> None:
        self._model.ddns.enabled_at = None if _argument(statement).lower() == "none" else self._location(statement)

    def _ddns_ttl(self, statement: Statement) -> None:
        self._model.ddns.ttl_s = int(_argument(statement))

    def _key(self, statement: Statement) -> None:
        given = {each.keyword: "".join(each.words[1:]) for each in statement.block or ()}
        self._model.ddns.keys[_argument(statement)] = given.get("algorithm", ""), given.get("secret", "")

    def _zone(self, statement: Statement) -> None:
        zone, ddns = Zone(self._location(statement), _argument(statement)), self._model.ddns
        for each in statement.block or ():
            if each.keyword in ("primary", "primary6"):
                zone.server = each.words[1]
            elif each.keyword == "key":
                zone.key = _argument(each)
            else:
                ddns.unsupported.append((self._location(each), each.text()))
        ddns.zones.append(zone)

    # --- after the last file ---

    def finish(self) -> None:
        """Resolve the dhcpd.conf scopes into subnets and hosts."""
        model = self._model
        model.lease_file = model.lease_file or LEASE_FILE
        model.derive = self._derive
        model.subnets += self._subnets
        model.hosts += (host for scope in self._hosts for host in scope.reservations())
        classes = {each: each.condition() for each in self._classes.values()}
        model.class_names |= {condition: each.name for each, condition in reversed(classes.items())}
        for space, location in self._space_values.items():
            if space and space not in self._selected_spaces and not self._options.is_encapsulated(space):
                model.note(location, space, "no option encapsulates this space, so it is not sent")
        pools = self._pools_by_subnet()
        for subnet, scope in self._subnets.items():
            scopes.fill(subnet, scope, list(pools.get(subnet, ())), classes)

    def _pools_by_subnet(self) -> dict[Subnet, dict[PoolScope, None]]:
        index, found = SubnetIndex(self._subnets), dict[Subnet, dict[PoolScope, None]]()
        for pool in self._pools.values():
            for first, last in pool.ranges:
                if subnet := index.find(first):
                    found.setdefault(subnet, {})[pool] = None
                else:
                    self._model.note(pool.location, f"{first}-{last}", "the range is in no subnet", Severity.SERVICE)
        return found

    def _derive(self, parameters: Parameters) -> None:
        self._options.derive(parameters)
        scopes.derive(parameters)


def _argument(statement: Statement) -> str:
    if len(statement.words) > 2:
        raise ValueError("expected one constant value; is a semicolon missing?")
    return statement.words[1]


def _permit(whom: str) -> Condition:
    if whom not in _PERMITS:
        raise ValueError(NO_EQUIVALENT)
    return _PERMITS[whom]


def _labels(statement: Statement) -> tuple[list[str], Statement]:
    """Split the leading ``case VALUE:`` labels off a statement; ``default:`` is the empty label."""
    labels = []
    while statement.keyword in ("case", "default", "default:"):
        size = 2 if statement.keyword == "case" else 1
        labels.append(replace(statement, words=statement.words[:size]).expression(1).removesuffix(":"))
        rest = statement.words[size:]
        statement = replace(statement, words=rest[1:] if rest[:1] == [":"] else rest)
    return labels, statement


_HANDLERS: dict[str, Callable[[Isc, Statement], None]] = {
    **dict.fromkeys(_TEXTS, Isc._text), **dict.fromkeys(_FLAGS, Isc._flag),
    **dict.fromkeys(_SWITCHES, Isc._server_switch), **dict.fromkeys(scopes.LEASE_TIMES, Isc._time),
    **dict.fromkeys(("allow", "deny", "ignore"), Isc._allow_or_deny),
    "option": Isc._option, "supersede": Isc._option, "send": Isc._option, "next-server": Isc._next_server,
    "server-identifier": Isc._server_identifier, VENDOR_SPACE: Isc._space, SITE_SPACE: Isc._space,
    "boot-unknown-clients": Isc._boot_unknown, "switch": Isc._switch, "group": Isc._group, "shared-network": Isc._group,
    "subnet": Isc._subnet, "pool": Isc._pool, "range": Isc._range, "interface": Isc._interface, "host": Isc._host,
    "hardware": Isc._hardware, "host-identifier": Isc._host_identifier, "uid": Isc._host_identifier,
    "fixed-address": Isc._fixed_address, "class": Isc._class, "match": Isc._match, "spawn": Isc._match,
    "subclass": Isc._subclass, "include": Isc._include, "authoritative": Isc._authoritative, "not": Isc._authoritative,
    "omapi-port": Isc._omapi, "lease-file-name": Isc._lease_file, "failover": Isc._failover,
    "ddns-update-style": Isc._ddns_style, "ddns-ttl": Isc._ddns_ttl, "key": Isc._key, "zone": Isc._zone,
}  # fmt: skip
