"""Tell the type and sender of a DHCPv4 message without decoding it. Accepts any bytes, and never raises."""

from typing import Final

from .constants import OPT_CLIENT_ID, OPT_END, OPT_MESSAGE_TYPE, OPT_PAD, OPT_SERVER_ID, OPTIONS_AT

_MAX_OPTIONS: Final = 64  # the most that are examined


def summarise(data: bytes) -> tuple[int, bytes, bool]:
    """Return a message's type or 0, its client identifier or b"", and whether it names a server."""
    kind = 0
    client_id = b""
    names_server = False
    at = OPTIONS_AT
    last = len(data) - 3  # where the last option with a value can begin
    for _ in range(_MAX_OPTIONS):
        if at > last:
            break
        code = data[at]
        if code == OPT_END:
            break
        if code == OPT_PAD:
            at += 1
            continue
        end = at + 2 + data[at + 1]
        if code == OPT_MESSAGE_TYPE:
            kind = data[at + 2]
        elif code == OPT_CLIENT_ID:
            client_id = data[at + 2 : end]
        elif code == OPT_SERVER_ID:
            names_server = True
        at = end
    return kind, client_id, names_server
