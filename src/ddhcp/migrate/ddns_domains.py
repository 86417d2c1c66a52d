"""Convert the domains in which the old server registers names to ``dns-domain``."""

from ..settings.domains import NO_DOMAIN, check_domain
from .model import ImportModel
from .options import accepts
from .report import Location, Severity
from .rules import DNS_DOMAIN, UNSET, Parameters, prune


def settle_domains(model: ImportModel, location: Location, parameters: Parameters) -> None:
    """Give every client a value of dns-domain if the old server has dynamic DNS, and none otherwise."""
    decisions = parameters.pop(DNS_DOMAIN, UNSET)
    if model.ddns.enabled_at:
        parameters[DNS_DOMAIN] = prune([(test, _setting(model, location, name)) for test, name in decisions])


def _setting(model: ImportModel, location: Location, name: bytes | None) -> str:
    if name is None:
        return NO_DOMAIN
    domain = name.decode(errors="replace").strip(".").lower()
    if not accepts(check_domain, domain):
        cause = "the files give no valid domain for dynamic DNS, so ddhcp publishes no names here; set dns-domain"
        model.note(location, domain, cause, Severity.OPERATION)
        return NO_DOMAIN
    zones = [each.name.strip(".").lower() for each in model.ddns.zones]
    if zones and not any(f".{domain}".endswith(f".{zone}") for zone in zones):
        cause = f'no zone is listed for this domain, but ddhcp looks for one; dns-domain = "{NO_DOMAIN}" stops that'
        model.note(location, domain, cause, Severity.NAMES)
    return domain
