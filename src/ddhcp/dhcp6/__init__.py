"""DHCPv6 message codec and reply construction (RFC 8415, as revised by RFC 9915). Pure.

:func:`parse_request` decodes and validates a request, :func:`build_reply` encodes the answer and :func:`reply_port`
selects its port. Addresses are 128-bit integers. Protocol numbers are in :mod:`ddhcp.dhcp6.constants`.
"""

from ..dhcp import DecodeError
from . import constants
from ._addresses import is_link_local, mac_in_address, mac_in_duid
from ._fqdn import fqdn_reply
from ._ia import Ia, IaLease
from ._message import MAX_RELAYS, Message, Relay
from ._reply import build_reply, reply_port
from ._request import MAX_DUID, MAX_IA_LEASES, MAX_IAS, MAX_REQUEST, MIN_DUID, REASONS, parse_request
from ._wire import pack_option
