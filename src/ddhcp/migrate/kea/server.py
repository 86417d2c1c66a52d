"""Read what the configurations of kea-dhcp4 and kea-dhcp6 have in common.

A ``Node`` is a JSON object. A *chain* is the objects that a subnet inherits from, outermost first: the server's
section, perhaps a shared network, and the subnet itself. A ``Rule`` sets one parameter.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path
from typing import TypeVar

from ..conditions import Condition
from ..model import ImportFailed, ImportModel
from ..report import Severity
from ..rules import INFINITE_S, Rule
from . import keywords
from .classes import ClientClasses
from .syntax import Node

TIMERS = ("renew-timer", "rebind-timer", "calculate-tee-times", "t1-percent", "t2-percent")
_LEASE_DIRECTORY = Path("/var/lib/kea")
T = TypeVar("T")


class KeaServer:
    """The base of the readers for one address family."""

    def __init__(self, model: ImportModel, class_names: dict[Condition, str]) -> None:
        self._model = model
        self._classes = ClientClasses(model, class_names)
        self._legacy_suffix = ""  # qualifying-suffix in "dhcp-ddns", where older versions of Kea have it

    @contextlib.contextmanager
    def _reporting(self, node: Node, what: object, severity: Severity = Severity.OPTIONS) -> Iterator[None]:
        """Add raised errors to the import report, at the line of the Kea key ``what`` or else of ``node``."""
        try:
            yield
        except (ValueError, ImportFailed) as error:
            self._model.note(node.locations.get(str(what), node.location), what, error, severity)
            if str(what) not in node.locations:
                node.skip()  # the whole object is dropped, so its unread keys need no report of their own

    def _lease_file(self, root: Node, version: int) -> str:
        """Return the path of the lease file.

        If the leases are in a database, explain how to dump them, and return "".
        """
        node = root.get("lease-database", Node) or Node(root.location)
        kind = node.text("type") or "memfile"
        if kind == "memfile":
            return str(_LEASE_DIRECTORY / (node.text("name") or f"kea-leases{version}.csv"))
        step = "The leases are in a database. Stop Kea, dump them, and import the dump:"
        self._model.next_steps.setdefault(step, []).append(f"kea-admin lease-dump {kind} -{version} -o FILE")
        return ""

    def _hooks(self, root: Node) -> None:
        """Report each hook library, since none is imported."""
        for hook in root.items("hooks-libraries", Node):
            name = hook.text("library").rpartition("/")[2]
            if name.startswith("libdhcp_ha"):
                self._model.note_failover(hook.location, name)
            elif any(part in name for part in keywords.MANAGEMENT_HOOKS):
                cause = "hook libraries are not imported; see ddhcpctl, the HTTP API and hook.command"
                self._model.note(hook.location, name, cause, Severity.OPERATION)
            else:
                self._model.note(hook.location, name, "hook libraries are not imported", Severity.SERVICE)

    def _ddns_client(self, root: Node) -> bool:
        """Read the DDNS settings, and return whether updates are on."""
        ddns = self._model.ddns
        node = next(iter(root.children("dhcp-ddns")), Node(root.location))
        is_on = bool(node.get("enable-updates", bool))
        ddns.enabled_at = ddns.enabled_at or (node.location if is_on else None)
        ddns.ttl_s = root.get("ddns-ttl", int) or ddns.ttl_s
        self._legacy_suffix = node.text("qualifying-suffix")
        for key in ("override-client-update", "override-no-update"):
            ddns.switches[key] = any((root.get(f"ddns-{key}", bool), node.get(key, bool), ddns.switches.get(key)))
        return is_on

    def _suffix(self, chain: list[Node]) -> str:
        """Return the domain that Kea appends to the host names in a subnet."""
        return (inherited(chain, "ddns-qualifying-suffix", str) or self._legacy_suffix).rstrip(".")


def subnet_chains(root: Node, key: str) -> list[list[Node]]:
    """Return each subnet of a Kea server with the objects that it inherits from, outermost first."""
    chains = [[root, each] for each in root.children(key)]
    for network in root.children("shared-networks"):
        chains += ([root, network, each] for each in network.children(key))
    return chains


def inherited(chain: list[Node], key: str, kind: type[T]) -> T | None:
    """Return the innermost value of a Kea parameter."""
    given = [value for node in chain if (value := node.get(key, kind)) not in (None, "")]
    return given[-1] if given else None


def timer_rules(node: Node) -> list[Rule]:
    """Return a rule for each of Kea's parameters that determine T1 and T2."""
    values = {key: node.get(key, float) if key.endswith("percent") else node.get(key, int) for key in TIMERS}
    return [Rule(key, value) for key, value in values.items() if value is not None and 0 <= value <= INFINITE_S]


def reservation_modes(chain: list[Node]) -> tuple[bool, bool]:
    """Return whether a Kea subnet uses the global reservations, and whether it uses its own."""
    mode = inherited(chain, "reservation-mode", str)
    is_off = inherited(chain, "reservations-in-subnet", bool) is False or mode in ("global", "disabled", "off")
    return bool(inherited(chain, "reservations-global", bool)) or mode == "global", not is_off


def qualified(name: str, suffix: str) -> str:
    """Return the name that Kea gives a reserved host in a subnet with a DDNS suffix."""
    is_complete = not (name and suffix) or name.endswith((".", f".{suffix}"))
    return name.rstrip(".") if is_complete else f"{name}.{suffix}"
