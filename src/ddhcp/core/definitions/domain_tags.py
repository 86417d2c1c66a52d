"""Record in a lease which DNS domain its client's classes give it.

Classes test options that a lease does not store, but every server publishes the names of all leases. So each domain of
a class has a number, its *tag*, which a lease keeps above the four flags of option 81. A tag follows from the domain's
text, so that it outlasts edits of other classes.
"""

import zlib
from collections.abc import Iterable, Mapping
from typing import Final

from ...dhcp import FQDN_SERVER_UPDATES
from .client_class import ClientClass

_FLAG_BITS: Final = 4
_FLAGS: Final = (1 << _FLAG_BITS) - 1
_TAGS: Final = 2047  # twice the limit of classes
MAX_FQDN_FLAGS: Final = _TAGS << _FLAG_BITS | _FLAGS


def domain_tags(classes: Iterable[ClientClass]) -> dict[str, int]:
    """Return the tags by domain. If there are any, "" has one too, which means no name."""
    domains = {each.profile.dns_domain for each in classes if each.profile.dns_domain is not None}
    tags: dict[str, int] = {}
    for domain in sorted(domains | {""}) if domains else []:
        tag = zlib.crc32(domain.encode()) % _TAGS + 1
        while tag in tags.values():
            tag = tag % _TAGS + 1
        tags[domain] = tag
    return tags


def tag_of_classes(classes: tuple[ClientClass, ...], tags: Mapping[str, int]) -> int:
    """Return the tag of the last class that sets a domain, else 0."""
    found = [tags[each.profile.dns_domain] for each in classes if each.profile.dns_domain is not None]
    return found[-1] if found else 0


def with_tag(fqdn_flags: int, tag: int) -> int:
    """Add a tag to the flags of option 81. A client without that option, -1, is treated like one that sets S."""
    if not tag:
        return fqdn_flags
    return tag << _FLAG_BITS | (FQDN_SERVER_UPDATES if fqdn_flags < 0 else fqdn_flags)


def without_tag(fqdn_flags: int) -> int:
    """Return only the flags of option 81, or -1."""
    return min(fqdn_flags, fqdn_flags & _FLAGS)


def tag_in(fqdn_flags: int) -> int:
    """Return the tag in a lease's flags, 0 if there is none."""
    return max(0, fqdn_flags >> _FLAG_BITS)
