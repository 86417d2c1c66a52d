"""Optional events that run the operator's hook command if the setting ``hook.events`` lists them.

The daemon calls the hook when it logs one of the events below. A *block* is a run of addresses that one server owns,
and a *finding* is something wrong that the status reports.
"""

# Log event name -> the hook event that it triggers.
EVENTS = {
    "blocks-claimed": "claim",
    "block-taken-over": "claim",
    "block-adopted": "claim",
    "blocks-given-up": "unclaim",
    "block-handed-over": "unclaim",
    "block-lost": "conflict",
    "address-in-use": "conflict",
    "dhcp6-address-declined": "conflict6",
    "peer-up": "peer-up",
    "peer-down": "peer-down",
    "finding": "finding",
    "new-device": "new-device",
}
# These calls pass IPv6 addresses. They are optional, since an existing hook may expect only IPv4 addresses.
IPV6_CALLS = ("lease6", "release6")
EVENT_NAMES = (*dict.fromkeys(EVENTS.values()), *IPV6_CALLS)
