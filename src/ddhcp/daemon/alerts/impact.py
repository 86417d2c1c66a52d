"""What a server's findings mean for the devices, which is the first sentence of an alert."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from ..health.findings import FAILING
from ..health.occurrences import Problem, listed

# A partner makes up for these. At the level FAILING, they stop all of this server's service.
_OF_THIS_SERVER: Final = {"store-failing", "rebuilding", "client-link-down", "policy-missing"}
_DEVICES_UNSERVED: Final = {"clients-unanswered", "clients-refused", "subnet-unserved"}
_DEVICES_AT_RISK: Final = {"unconfirmed", "relay-dropped", "interface-unserved", "dhcp6-link-down", "prefix-pool-lost"}
_NO_NEW_DEVICES: Final = {"pool-full", "clients-waiting", "recovering", "registry-away"}


def impact_of(problems: Sequence[Problem], running_partners: Sequence[str], *, is_recovering: bool = False) -> str:
    """Say whether devices are still served, as far as this server knows. ``is_recovering``: any partner is."""
    names = {each.name for each in problems}
    failing = {each.name for each in problems if each.level == FAILING}
    if failing & _OF_THIS_SERVER or "registry-away" in failing:
        if running_partners:
            return f"Devices are not served by this server, but a partner still runs: {listed(running_partners)}."
        return "Devices are NOT served by this server, and no partner is in contact."
    if names & _DEVICES_UNSERVED or (names & _OF_THIS_SERVER and not running_partners):
        return "Some devices are NOT served."
    if names & _DEVICES_AT_RISK:
        return "Some devices may not be served."
    if names & _NO_NEW_DEVICES or is_recovering:
        return "Devices with a lease are still served, but new devices may get no address."
    if "other-dhcp-server" in names:
        return "Devices are still served, but some by a foreign server."
    return "Devices are still served."
