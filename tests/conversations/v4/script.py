"""Draw a conversation from a seed: a site, devices with the oddities of real ones, and what happens in which order.

A script names no dynamic address, so every server can play it.
"""

from dataclasses import dataclass, field
from random import Random

from conversations.v4.site import INTERFACES, PHONE, RELAYED, Site, Subnet

STEPS = 60
NETWORKS = (*INTERFACES.values(), *RELAYED)
RANGES = ((100, 199), (100, 199), (20, 90), (150, 199), (100, 125), (100, 101), None)
LEASE_TIMES_S = (3600, 7200, 43200, 604800)
ODDITIES = (
    "broadcast flag", "no parameter list", "long parameter list", "host name", "host name with NUL", "FQDN",
    "asks for a short lease", "asks for a long lease", "option 50 in renewals", "option 54 in renewals",
    "ciaddr when selecting", "new xid when selecting", "unpadded", "type last", "sends twice", "rapid commit",
    "small maximum size", "large secs", "junk after chaddr", "relayed on the server's link", "option 82",
    "no end option", "no hardware address",
)  # fmt: skip
IDENTIFIERS = ("none", "MAC", "DUID", "text")
_ASKING = ("discover", "reboot", "renew", "rebind")  # the ways in which a client asks for an address that it knows
# By action: its weight, and its variants.
_CLIENT_ACTIONS = {
    "keep": (30, _ASKING),
    "boot": (6, ("",)),
    "move": (8, _ASKING),
    "bring free": (6, _ASKING),
    "bring taken": (3, _ASKING),
    "bring unusable": (4, _ASKING),
    "release": (4, ("unicast", "broadcast", "without server identifier", "of another's address")),
    "decline": (2, ("",)),
    "inform": (4, ("unicast", "broadcast", "static")),
    "select": (3, ("another server", "a free address", "a taken address", "without an offer")),
    "change identifier": (2, IDENTIFIERS),
}
_OPERATOR_ACTIONS = {
    "restart": (2, ("clean", "crash")),
    "lose leases": (0.4, ("",)),
    "edit": (7, (
        "range", "range", "reserve", "reserve", "pin", "unreserve", "deny", "phone range", "lease time", "options",
        "subnet",
    )),
}  # fmt: skip


@dataclass(frozen=True)
class Device:
    mac: str
    identifier: str
    network: int
    vendor: str = ""
    oddities: tuple[str, ...] = ()


@dataclass(frozen=True)
class Step:
    """``device``: its number. ``luck`` decides what the step leaves open, the same way for every server."""

    action: str
    variant: str
    device: int
    luck: int = field(default=0, repr=False)

    @property
    def is_operators(self) -> bool:
        return self.action in _OPERATOR_ACTIONS


@dataclass(frozen=True)
class Script:
    site: Site
    devices: list[Device]
    steps: list[Step]


def draw(seed: int) -> Script:
    rng = Random(seed)
    subnets = {
        number: Subnet(
            number,
            lease_s=rng.choice(LEASE_TIMES_S),
            dns=rng.choice(("", f"192.0.2.{number}")),
            has_phone_range=rng.random() < 0.3,
            boots=rng.random() < 0.3,
        )
        for number in NETWORKS
    }
    devices = [_device(rng, f"02:00:00:00:{seed % 256:02x}:{number:02x}") for number in range(rng.randint(3, 7))]
    if rng.random() < 0.3:  # a virtual machine behind a Wi-Fi interface has the MAC address of its host
        devices.append(Device(devices[0].mac, "DUID", devices[0].network))
    steps = [Step("boot", "", number) for number in range(len(devices)) if rng.random() < 0.7]
    actions = _CLIENT_ACTIONS | _OPERATOR_ACTIONS
    while len(steps) < STEPS:
        (action,) = rng.choices(list(actions), [weight for weight, _ in actions.values()])
        step = Step(action, rng.choice(actions[action][1]), rng.randrange(len(devices)), rng.getrandbits(32))
        steps.append(step)
        if step.is_operators and rng.random() < 0.7:  # an edit concerns this device or its subnet
            steps.append(Step("keep", rng.choice(_ASKING), step.device))
    return Script(Site(subnets, is_authoritative=rng.random() < 0.8), devices, steps)


def _device(rng: Random, mac: str) -> Device:
    oddities = tuple(each for each in ODDITIES if rng.random() < (0.04 if each == "no hardware address" else 0.12))
    vendor = rng.choice(("", "", "MSFT 5.0", PHONE))
    identifier = "DUID" if "no hardware address" in oddities else rng.choice(IDENTIFIERS)
    return Device(mac, identifier, rng.choice(NETWORKS), vendor, oddities)
