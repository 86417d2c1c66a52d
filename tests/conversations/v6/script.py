"""Draw a DHCPv6 conversation from a seed. A script names no dynamic address, so every server can play it."""

from dataclasses import dataclass, field
from random import Random

from conversations.v6.site import LOCAL, RELAYED, Site, Subnet
from ddhcp.dhcp6 import constants as c

STEPS = 60
LINKS = (LOCAL, *RELAYED)
RANGES = ((0x100, 0x1FF), (0x100, 0x1FF), (0x180, 0xFFFF), (0x10000, 0x1FFFF), None)
POOLS = ({1: 56}, {1: 56}, {1: 56, 2: 60}, {3: 64}, {})
LEASE_TIMES_S = (3600, 7200, 43200, 604800)
ODDITIES = (
    "rapid commit", "no option request", "long option request", "FQDN", "sends twice", "suggests lifetimes",
    "unknown options", "temporary addresses", "length hint", "zero address as hint", "empty IA in Request",
    "relayed on the server's link", "nested relays", "switch", "relay options",
)  # fmt: skip
_NA, _PD = c.OPT_IA_NA, c.OPT_IA_PD
_IAS = (((_NA, 1),), ((_NA, 0), (_PD, 0)), ((_NA, 1), (_PD, 2)), ((_PD, 7),), ((_NA, 1), (_NA, 2), (_PD, 1), (_PD, 2)))
ASKING = {"solicit": c.SOLICIT, "request": c.REQUEST, "confirm": c.CONFIRM, "renew": c.RENEW, "rebind": c.REBIND}
TYPES = ASKING | {"release": c.RELEASE, "decline": c.DECLINE, "inform": c.INFORMATION_REQUEST}
_GIVING_BACK = ("own", "own", "own", "another's", "unknown IA", "empty IA")
# By action: its weight, and its variants.
_CLIENT_ACTIONS = {
    "keep": (24, tuple(ASKING)),
    "boot": (5, ("",)),
    "move": (8, tuple(ASKING)),
    "bring free": (6, tuple(ASKING)),
    "bring taken": (4, tuple(ASKING)),
    "bring unusable": (4, tuple(ASKING)),
    "add IA": (3, ("request", "renew", "rebind")),
    "visit unknown link": (2, ("solicit", "confirm", "rebind", "inform")),
    "release": (5, _GIVING_BACK),
    "decline": (3, _GIVING_BACK),
    "inform": (4, ("", "anonymous", "with server identifier", "with an IA")),
    "solicit without IA": (1, ("",)),
    "name another server": (3, tuple(TYPES)),
    "invert server identifier": (2, tuple(TYPES)),
    "omit client identifier": (2, tuple(TYPES)),
}
_OPERATOR_ACTIONS = {
    "restart": (1, ("clean", "crash")),
    "lose leases": (0.4, ("",)),
    "edit": (4, ("range", "pools", "reserve", "reserve", "unreserve", "lease time", "options")),
}


@dataclass(frozen=True)
class Device:
    """``ias``: option code and IAID of each IA."""

    duid: str
    link: int
    ias: tuple[tuple[int, int], ...]
    oddities: tuple[str, ...] = ()


@dataclass(frozen=True)
class Step:
    """``device``: its number. ``luck`` decides what the step leaves open, the same way for every server."""

    action: str
    variant: str
    device: int
    luck: int = field(default=0, repr=False)


@dataclass(frozen=True)
class Script:
    site: Site
    devices: list[Device]
    steps: list[Step]


def draw(seed: int) -> Script:
    rng = Random(seed)
    subnets = {
        link: Subnet(
            link, rng.choice(RANGES), rng.choice(POOLS), rng.choice(LEASE_TIMES_S), rng.choice(("", "2001:db8::53"))
        )
        for link in LINKS
    }
    devices = [_device(rng, number) for number in range(rng.randint(3, 6))]
    steps = [Step("boot", "", number) for number in range(len(devices)) if rng.random() < 0.8]
    actions = _CLIENT_ACTIONS | _OPERATOR_ACTIONS
    while len(steps) < STEPS:
        (action,) = rng.choices(list(actions), [weight for weight, _ in actions.values()])
        step = Step(action, rng.choice(actions[action][1]), rng.randrange(len(devices)), rng.getrandbits(32))
        steps.append(step)
        if action in _OPERATOR_ACTIONS:  # an edit concerns this device or its subnet
            steps.append(Step("keep", rng.choice(tuple(ASKING)), step.device))
    return Script(Site(subnets, rapid_commit=rng.random() < 0.4), devices, steps)


def _device(rng: Random, number: int) -> Device:
    head = rng.choice(("0001000129000000020000", "00030001020000", "0002000000ab", "0004" + "5a" * 13))
    duid = (bytes.fromhex(head) + number.to_bytes(3)).hex(":")
    oddities = tuple(each for each in ODDITIES if rng.random() < (0.4 if each == "rapid commit" else 0.15))
    return Device(duid, rng.choice(LINKS), rng.choice(_IAS), oddities)
