"""Spell a switch port so that it can be copied into a reservation, a class or a search.

A *port* is a relay's circuit ID and remote ID, shown as "Gi1/0/7 of switch4". An ID is shown as plain text if settings
cannot take that text for something else. Otherwise it is shown after "text:", or in hexadecimal.
"""

import re
from collections.abc import Sequence

lazy from ..dhcp import relay_text

OF = " of "
ANY_CIRCUIT = "any"
# Text that begins like bytes, even mistyped ones, or like a list of them.
_LIKE_BYTES = re.compile(r"text:|hex:|0x|([0-9a-f:.-]+|\w\w?([:-]\w\w?){2,}[:-]?)( |$)", re.IGNORECASE)


def is_plain(text: str) -> bool:
    """Return whether a setting takes this circuit or remote ID as text, although it lacks the prefix "text:"."""
    is_special = text == ANY_CIRCUIT or "," in text or "*" in text or _LIKE_BYTES.match(text)
    return text[:1].isalnum() and not is_special and _can_be_copied(text)


def _can_be_copied(text: str) -> bool:
    """Pages and cells drop extra spaces, a class takes a "*" at either end as a wildcard, and "of" ends an ID."""
    words = text.split()
    return text.isprintable() and " ".join(words) == text == text.strip("*") and OF.strip() not in words


def id_text(value: bytes) -> str:
    """Spell a circuit or remote ID."""
    text = relay_text(value).decode(errors="surrogateescape")
    if is_plain(text):
        return text
    return f"text:{text}" if _can_be_copied(text) else value.hex(":")


def port_name(circuit_ids: Sequence[bytes], remote_ids: Sequence[bytes]) -> str | None:
    """Spell the port of a lease, or the ports of a reservation; None if there is none. An empty ID is absent."""
    circuits = ", ".join(id_text(each) for each in circuit_ids if each)
    remotes = ", ".join(id_text(each) for each in remote_ids if each)
    return f"{circuits or ANY_CIRCUIT}{OF}{remotes}" if remotes else circuits or None


def ids_of(port: str | None) -> tuple[str, str]:
    """Split the result of :func:`port_name` into the circuit ID and the remote ID; "" for one that is absent."""
    circuit_id, _, remote_id = (port or "").partition(OF)
    return "" if circuit_id == ANY_CIRCUIT else circuit_id, remote_id
