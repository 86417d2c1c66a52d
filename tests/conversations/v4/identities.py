"""A conversation in which each kind of identity changes in each way while its lease runs, and changes back."""

from itertools import product
from random import Random

from conversations.v4.client import Client
from conversations.v4.script import IDENTIFIERS, NETWORKS, Device, Script, Step
from conversations.v4.site import Site, Subnet, address

RESERVED_BY = ("nothing", "MAC", "identifier")
_CHANGES = ("extended", "IEEE 802", *IDENTIFIERS)
_ASKING = (("boot", ""), ("keep", "reboot"), ("keep", "renew"))


def changing_identities(reserved_by: str, seed: int) -> Script:
    """Return a script with a device for each combination. The seed decides which devices are behind a relay."""
    rng = Random(seed)
    script = Script(Site({number: Subnet(number) for number in NETWORKS}), [], [])
    for identifier, change, asking in product(IDENTIFIERS, _CHANGES, _ASKING):
        if change == identifier or (reserved_by, identifier) == ("identifier", "none"):
            continue
        number = len(script.devices)
        device = Device(f"02:00:00:00:00:{number:02x}", identifier, rng.choice(NETWORKS))
        script.devices.append(device)
        if reserved_by != "nothing":
            script.site.reserved[device.mac] = address(device.network, 10 + number)
        if reserved_by == "identifier":
            script.site.client_ids[device.mac] = Client(device, number).client_id.hex(":")
        steps = (("boot", ""), ("become", change), asking, ("become", "itself"), asking)
        script.steps.extend(Step(action, variant, number) for action, variant in steps)
    return script
