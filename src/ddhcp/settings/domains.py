"""Domain names in settings."""

import re

from .value_types import BadValue, excerpt

MAX_DOMAIN = 180  # characters; with a host's label before it, a name has at most 253
NO_DOMAIN = "none"  # the value of dns-domain that keeps clients out of DNS
_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
DOMAIN_NAME = re.compile(rf"{_LABEL}(\.{_LABEL})*\.?", re.ASCII | re.IGNORECASE)


def check_domain(text: str) -> None:
    """Raise BadValue unless ``text`` is a domain name."""
    if len(text) > MAX_DOMAIN or not DOMAIN_NAME.fullmatch(text):
        raise BadValue(f"{excerpt(text)} is not a domain name; write it as mesh.example.org")


def published_domain(text: str) -> str:
    """Return a value of dns-domain as the core has it: in lower case, and "" for none."""
    domain = text.lower().removesuffix(".")
    return "" if domain == NO_DOMAIN else domain
