"""The endpoints of the JSON API. The router and the OpenAPI document are both built from this table."""

from __future__ import annotations

from ...control_protocol.client_search import COLUMNS
from ...control_protocol.ipv6_subjects import MAX_SUBJECT
from ...settings import labels
from ...swarm import MAX_NAME_BYTES
from ..api.arguments import MAX_NUMBER, MAX_SEARCH
from ..api.client_commands import ONLY
from ..api.commands import DEFAULT_PAGE, LEASE_STATES, MAX_CELLS, MAX_PAGE
from . import dashboard_routes, responses, spreadsheets
from .endpoint import Endpoint
from .json_schema import array, boolean, csv_file, integer, mapping, record, string, unsigned, with_optional
from .queries import FAMILIES, Queries

PREFIX = "/api/v1"
EVENT_STREAM = "/events/stream"  # server-sent events rather than JSON, so not in the table
CONFIG = "/config"
HOSTS_CSV = "/hosts.csv"
_DENIED = "/denied/{mac}"
UPLOADS = frozenset({("PUT", CONFIG), ("POST", f"{CONFIG}/merge"), ("POST", HOSTS_CSV)})  # take larger bodies
MAX_SKIPPED = 65536  # a sorted client list keeps all skipped rows in memory
MAX_BLOCKS = 1 << 32

_LIMIT = integer("Maximum number of rows", minimum=1, maximum=MAX_PAGE, default=DEFAULT_PAGE)
_SKIP = unsigned("Rows to skip", maximum=MAX_SKIPPED, default=0)
_STATE = string("Only leases in this state", enum=list(LEASE_STATES))
_ADDRESS = {"address": string("IPv4 address, IPv6 address or delegated prefix", minLength=1, examples=["10.0.0.5"])}
_FAMILY = string("IPv4, IPv6, or both", enum=list(FAMILIES), default="4")
_MAC = {"mac": responses.MAC}
_DEVICE = {"mac": string("MAC address or DUID")}
_CODE = {"code": responses.OPTION_CODE}
_SUBJECT = {"subject": string("IP address, delegated prefix, MAC address, DUID or host name", minLength=1)}
_NETWORK = {"network": string("CIDR notation", examples=["10.0.0.0/20"])}
_SUBNET = string("Only the reservation in this subnet; a device can have one in each", examples=["10.0.5.0/24"])
_LEASE_TIME = {"type": ["string", "integer"], "description": 'Seconds, or a duration such as "12h"'}
_NO_OTHER_KEYS = {"additionalProperties": False}
_EDIT = {"base_version": unsigned("Refuse the change unless this is the current version", maximum=MAX_NUMBER)}
_SOURCE = string("File name for error messages")

ENDPOINTS = (
    Endpoint("GET", "/status", Queries.status, "Get the node's state and health", responses.STATUS),
    Endpoint("POST", "/check", "check", "Test each subnet on each server, without taking a lease", responses.CHECK),
    Endpoint("GET", "/token", Queries.caller, "Check the request's token", responses.TOKEN),
    Endpoint("GET", "/history", Queries.samples, "Get statistics of the last hour", responses.SAMPLES),
    Endpoint(
        "GET", "/blocks", Queries.blocks, "List blocks in use, by index", responses.BLOCKS,
        {"after": unsigned("First block index", maximum=MAX_BLOCKS, default=0), "limit": _LIMIT},
    ),
    Endpoint(
        "GET", "/map", Queries.map, "Summarise block ownership in a window of the pool", responses.MAP,
        {
            "first": unsigned("First block of the window", maximum=MAX_BLOCKS),
            "count": integer("Blocks in the window", minimum=1, maximum=MAX_BLOCKS),
            "cells": integer("Maximum number of cells", minimum=1, maximum=MAX_CELLS, default=MAX_CELLS),
        },
    ),
    Endpoint(
        "GET", "/clients", Queries.clients, "List the clients of all nodes", responses.CLIENTS,
        {
            "search": string("Part of an address, DUID, name, vendor or node name", maxLength=MAX_SUBJECT, default=""),
            "family": _FAMILY,
            "state": _STATE,
            "ended": boolean("Only leases that have ended (true), or only the others (false)"),
            "quick": boolean("Answer from what this node knows already; total then is a lower bound", default=False),
            "subnet": string("Only leases in this IPv4 or IPv6 network, whatever the family", maxLength=MAX_SEARCH),
            "sort": string("Sort column", enum=list(COLUMNS), default="address"),
            "descending": boolean("Reverse the order", default=False),
            "skip": _SKIP,
            "limit": _LIMIT,
        },
    ),
    Endpoint(
        "GET", "/clients.csv", spreadsheets.export_clients, "Export the clients of all nodes", csv_file(),
        {"family": _FAMILY},
    ),
    Endpoint(
        "GET", "/leases", Queries.leases, "List this node's leases, by address", responses.LEASES,
        {
            "search": string("Part of an address, MAC address, DUID or host name", maxLength=MAX_SUBJECT),
            "family": string("IPv4 leases, or DHCPv6 leases, which come in no order", enum=["4", "6"], default="4"),
            "state": _STATE,
            "copies": boolean("List the replicas of peers' leases instead", default=False),
            "after": string('First IPv4 address, or the "next" of the previous page', maxLength=MAX_SEARCH),
            "limit": _LIMIT,
        },
    ),
    Endpoint(
        "DELETE", "/leases/{address}", "release", "Release a lease", responses.RELEASED,
        {
            **_ADDRESS,
            "mac": string("Only if this MAC address holds the lease", maxLength=MAX_SEARCH),
            "client_id": string("Only if this client identifier holds the lease; empty for none", maxLength=510),
            "duid": string("Only if this DUID holds the DHCPv6 lease", maxLength=MAX_SUBJECT),
        },
        errors=(409,),
    ),
    Endpoint(
        "GET", "/past/{subject}", "history", "Get the lease history of an address or client", responses.LEASE_HISTORY,
        {**_SUBJECT, "at": unsigned("Only leases valid at this Unix time", maximum=MAX_NUMBER)}, errors=(409,),
    ),
    Endpoint(
        "GET", "/explain/{subject}", Queries.explain, "Explain how an address or client is served",
        responses.EXPLANATION, _SUBJECT,
    ),
    Endpoint(
        "GET", "/peers", "peers", "List peers, most recently seen first", responses.PEERS,
        {"limit": _LIMIT | {"default": MAX_PAGE}},
    ),
    Endpoint(
        "GET", "/events", Queries.events, "List recent events", responses.EVENTS,
        {"after": unsigned("Only events after this sequence number", maximum=MAX_NUMBER), "limit": _LIMIT},
    ),
    Endpoint("GET", "/options", "options", "List DHCP options", responses.OPTIONS),
    Endpoint(
        "PUT", "/options/{code}", "set-option", "Set an option on this node until it restarts", responses.OPTIONS,
        _CODE, body=record(value=string("Hexadecimal", pattern="^([0-9a-fA-F]{2}){0,255}$")),
    ),
    Endpoint("DELETE", "/options/{code}", "remove-option", "Remove an option on this node", responses.OPTIONS, _CODE),
    Endpoint(
        "GET", "/reservations", "reservations", "List reservations and withheld addresses", responses.RESERVATIONS,
        {"skip": _SKIP, "limit": integer("Maximum number of rows", minimum=1, maximum=MAX_PAGE, default=MAX_PAGE)},
    ),
    Endpoint(
        "PUT", "/reservations/{address}", "reserve", "Withhold an address until this node restarts", responses.HELD,
        _ADDRESS, errors=(409,),
    ),
    Endpoint("DELETE", "/reservations/{address}", "unreserve", "Stop withholding an address", responses.HELD, _ADDRESS),
    Endpoint("GET", HOSTS_CSV, spreadsheets.export_hosts, "Export the reservations", csv_file(), {"family": _FAMILY}),
    Endpoint(
        "POST", HOSTS_CSV, spreadsheets.import_hosts, "Add or change reservations on all nodes", responses.IMPORTED,
        {"source": string("File name for error messages", maxLength=255, default="input"), **_EDIT},
        body=csv_file("Columns as in the export"), errors=(409,),
    ),
    Endpoint("GET", "/hosts/{mac}", Queries.host, "Get a device's reservations", responses.HOSTS, _DEVICE),
    Endpoint(
        "PUT", "/hosts/{mac}", "reserve-host", "Add or change a reservation on all nodes", responses.SHARED_HOSTS,
        _DEVICE,
        body=with_optional(
            record(),
            address=string("IPv4 address, IPv6 address or prefix; the other kinds are unchanged"),
            name=string("Host name; unchanged if omitted", maxLength=MAX_NAME_BYTES),
            label=string("Free text for people; alone, it creates no reservation", maxLength=labels.MAX_LENGTH),
            subnet=_SUBNET,
            **responses.HOST_SETTINGS,
            set_options=mapping("Options to set beside the others; null removes one"),
            only=string("Fail rather than overwrite (new) or create (existing)", enum=list(ONLY)),
            replace=boolean("Clear the IPv4 address and the host name if they are omitted"),
            old_mac=string("Move the reservation from this MAC address"),
            **_EDIT,
        ),
        errors=(409,),
    ),
    Endpoint(
        "DELETE", "/hosts/{mac}", "unreserve-host", "Remove a reservation on all nodes", responses.SHARED_HOSTS,
        {**_DEVICE, "address": string("Only the reservation of this address or prefix"), "subnet": _SUBNET, **_EDIT},
        errors=(409,),
    ),
    Endpoint(
        "POST", "/peers/{node}/down", "peer-down", "Declare an unreachable peer down", responses.PEER_DOWN,
        {"node": string("Name, address or ID of the peer", minLength=1, maxLength=MAX_SEARCH)}, errors=(409,),
    ),
    Endpoint(
        "POST", "/peers/{node}/retire", "retire", "Retire a peer that will not return", responses.RETIRED,
        {"node": string("Name, address or ID of the peer", minLength=1, maxLength=MAX_SEARCH)}, errors=(409,),
    ),
    Endpoint("POST", "/end-wait", "end-wait", "Stop waiting for unknown leases to expire", responses.WAITS_ENDED),
    Endpoint("PUT", _DENIED, "deny", "Deny a device on all nodes", responses.CHANGE, _MAC | _EDIT, errors=(409,)),
    Endpoint("DELETE", _DENIED, "allow", "Allow a denied device again", responses.CHANGE, _MAC | _EDIT, errors=(409,)),
    Endpoint("GET", "/subnets", Queries.subnets, "List subnets and their utilisation", responses.SUBNETS),
    Endpoint(
        "GET", "/subnets/{network}", "subnet-settings", "Get a subnet's own settings; empty ones are inherited",
        responses.SUBNET_SETTINGS, _NETWORK, errors=(409,),
    ),
    Endpoint(
        "PATCH", "/subnets/{network}", "set-subnet", "Add or change a subnet on all nodes; an empty value is a reset",
        responses.CHANGE, _NETWORK, errors=(409,),
        body=with_optional(record(), **responses.SUBNET_LISTS, lease_time=_LEASE_TIME, **_EDIT) | _NO_OTHER_KEYS,
    ),
    Endpoint(
        "GET", CONFIG, "config-show", "Get the shared configuration", responses.CONFIG,
        {"effective": boolean("Include the DHCP policy of this node's file")}, errors=(409,),
    ),
    Endpoint(
        "PUT", CONFIG, "config-apply", "Apply a configuration on all nodes", responses.CONFIG_APPLIED, errors=(409,),
        body=with_optional(
            record(toml=string()),
            source=_SOURCE,
            prune=boolean("Remove all subnets, reservations, labels and denied devices if the document has none"),
            **_EDIT,
        ) | _NO_OTHER_KEYS,
    ),
    Endpoint(
        "POST", f"{CONFIG}/merge", "config-merge", "Add a fragment to the configuration", responses.CONFIG_APPLIED,
        body=with_optional(record(toml=string()), source=_SOURCE, **_EDIT) | _NO_OTHER_KEYS, errors=(409,),
    ),
    Endpoint(
        "POST", f"{CONFIG}/remove", "config-remove", "Remove subnets or classes on all nodes", responses.CHANGE,
        body=with_optional(
            record(keys=array(string('"subnet NETWORK" or "class NAME"'))),
            prune=boolean("Also remove the reservations in the subnets"),
            **_EDIT,
        ) | _NO_OTHER_KEYS,
        errors=(404, 409),
    ),
    Endpoint(
        "POST", f"{CONFIG}/rollback", "config-rollback", "Restore the previous shared configuration", responses.CHANGE,
        body=with_optional(record(), **_EDIT) | _NO_OTHER_KEYS, errors=(404, 409),
    ),
    Endpoint(
        "PATCH", CONFIG, "config-set", "Change global settings on all nodes", responses.CHANGE, errors=(409,),
        body=with_optional(record(values=mapping("By name; null restores the default")), **_EDIT)
        | _NO_OTHER_KEYS,
    ),
    Endpoint(
        "GET", f"{CONFIG}/log", "config-log", "List the changes of the shared configuration", responses.CHANGE_LOG,
        {"version": unsigned("Only this change, in full", maximum=MAX_NUMBER)}, errors=(404,),
    ),
    Endpoint(
        "POST", f"{CONFIG}/restore", "config-restore", "Return to the state after a recorded change", responses.CHANGE,
        body=with_optional(record(version=unsigned()), **_EDIT) | _NO_OTHER_KEYS, errors=(404, 409),
    ),
    *dashboard_routes.ENDPOINTS,
    Endpoint("POST", "/drain", "drain", "Flush leases to replicas, then stop", responses.DRAINING),
    Endpoint("POST", "/reload", "reload", "Reload the configuration file", responses.response(), errors=(409,)),
)  # fmt: skip
