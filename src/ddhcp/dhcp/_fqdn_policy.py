"""Decide which DNS records the server updates for a client, and report that in option 81 (RFC 4702)."""

from __future__ import annotations

from dataclasses import dataclass

from ._domain_names import FQDN_NO_UPDATES, FQDN_SERVER_UPDATES, Fqdn, encode_fqdn_reply

_MAX_LABEL = 63  # RFC 1035 2.3.4


def host_label(name: bytes) -> str | None:
    """Return the first label of a host name in lower case, with spaces and underscores replaced by hyphens.

    Returns None if the result is not a valid host name (RFC 1123 2.1).
    """
    text = name.decode("utf-8", "replace").partition(".")[0].strip().lower().replace("_", "-").replace(" ", "-")
    is_valid = text.isascii() and text.replace("-", "").isalnum() and text.strip("-") == text
    return text if is_valid and len(text) <= _MAX_LABEL and not text.isdigit() else None


@dataclass(frozen=True, slots=True)
class FqdnPolicy:
    """The server's dynamic DNS policy. The default performs no updates.

    ``forward``, ``reverse``: update A and PTR records. ``override_client_update``: update the A record even if the
    client wants to do so itself (S = 0). ``override_no_update``: update even if the client asks for no updates (N = 1).
    """

    forward: bool = False
    reverse: bool = False
    override_client_update: bool = False
    override_no_update: bool = False

    def updates(self, flags: int) -> tuple[bool, bool]:
        """Return whether the server updates (A, PTR) given a client's option 81 flags; -1 means no option 81."""
        if flags < 0:
            return self.forward, self.reverse
        if flags & FQDN_NO_UPDATES:
            return (self.forward, self.reverse) if self.override_no_update else (False, False)
        return self.forward and (bool(flags & FQDN_SERVER_UPDATES) or self.override_client_update), self.reverse

    def reply(self, fqdn: Fqdn, domain: str, client_name: bytes, reserved_name: bytes = b"") -> bytes:
        """Encode option 81 for the reply to a client that sent ``fqdn`` and is named ``client_name``.

        ``reserved_name``, the host name of its reservation, is published regardless of the client's flags.
        """
        label = host_label(reserved_name or client_name) if domain else None
        updates_a, updates_ptr = self.updates(-1 if reserved_name else fqdn.flags)
        try:
            if label is None or not (updates_a or updates_ptr):
                return encode_fqdn_reply(fqdn, domain=domain)
            published = Fqdn(fqdn.flags, (label.encode(),), False)
            return encode_fqdn_reply(published, updates_a=updates_a, updates_ptr=updates_ptr, domain=domain)
        except ValueError:  # the domain is malformed, or makes the name too long
            return encode_fqdn_reply(fqdn)
