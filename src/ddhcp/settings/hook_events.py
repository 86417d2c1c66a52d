"""Optional events that run the operator's hook command if the setting ``hook.events`` lists them."""

# Log event name -> the hook event that it triggers.
EVENTS = {
    "blocks-claimed": "claim",
    "block-taken-over": "claim",
    "block-adopted": "claim",
    "blocks-given-up": "unclaim",
    "block-handed-over": "unclaim",
    "block-lost": "conflict",
    "address-in-use": "conflict",
    "peer-up": "peer-up",
    "peer-down": "peer-down",
}
EVENT_NAMES = tuple(dict.fromkeys(EVENTS.values()))
