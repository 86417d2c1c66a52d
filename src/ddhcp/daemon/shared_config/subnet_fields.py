"""The fields of a subnet that the API reads and changes one by one. They follow from the settings of subnets."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from ...dhcp.constants import OPT_DNS
from ...settings import Setting, dhcp
from ...settings.options import code_of, is_option
from .entries import FIELDS


class SubnetField(NamedTuple):
    """``setting``: the key in [[subnet]], if there is one. ``code``: the DHCP option that can say the same, if any."""

    setting: Setting[object] | None
    code: int | None


def _option_of(setting: Setting[object]) -> int | None:
    """A key that only subnets have gives the option of the same name, as ``routers`` does."""
    return code_of(setting.name) if setting in dhcp.SUBNET.settings and is_option(setting.name) else None


_NO_FIELDS: Final = (dhcp.SUBNET_NETWORK, dhcp.OWN_OPTIONS, dhcp.OWN_OPTIONS6)
SUBNET_FIELDS: Final[Mapping[str, SubnetField]] = {
    name.replace("-", "_"): SubnetField(setting, _option_of(setting))
    for name, setting in FIELDS[dhcp.SUBNET.name].items()
    if setting not in _NO_FIELDS
} | {"dns_servers": SubnetField(None, OPT_DNS)}
