"""DHCPv4 message codec, reply construction and delivery. Pure.

:func:`parse_request` decodes a request, :func:`identity` derives the client's key, :func:`build_reply` encodes a reply,
:func:`delivery` selects its destination and :func:`udp_frame` wraps it for a raw socket. :func:`encode_option` and
:func:`format_option` convert option values from and to text. Protocol numbers are in :mod:`ddhcp.dhcp.constants`.
"""

from ..primitives.pickling import register_frozen
from . import constants
from ._bootp import build_bootp_reply, parse_bootp
from ._delivery import Delivery, delivery
from ._domain_names import FQDN_SERVER_UPDATES, Fqdn, encode_fqdn_reply
from ._formatting import format_option, option_text, printable, unambiguous
from ._fqdn_policy import FqdnPolicy
from ._frame import UdpFrame, checksum, parse_udp_frame, udp_frame
from ._host_labels import FORBIDDEN_NAMES, host_label
from ._message import DecodeError, Message, is_unicast, pack_option, read_u32
from ._option_definitions import OPTIONS, Kind, OptionInfo, kind_of, option_aliases, option_code, option_name
from ._option_encoding import encode_option
from ._reply import MIN_REPLY, OptionSet, ReplyTemplate, build_nak, build_reply
from ._request import MAX_CLIENT_ID, REASONS, parse_request
from ._routes import default_gateway, route_gateways, routes_through
from ._suboptions import (
    BY_ENTERPRISE,
    addresses_in,
    is_listed_id,
    relay_text,
    suboption_at,
    suboptions,
    vendor_identifying,
)
from .keys import binding_identity, hardware_identity, identity

register_frozen(globals())  # keeps the frozen dataclasses above copyable in the compiled build
