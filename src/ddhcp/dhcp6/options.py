"""DHCPv6 options by name, and their values as text. Pure, and not on the packet path.

The functions are those of :mod:`ddhcp.dhcp`, for DHCPv6's codes.
"""

from ._formatting import format_option, option_text
from ._option_definitions import OPTIONS, Kind, OptionInfo, kind_of, option_aliases, option_code, option_name
from ._option_encoding import MAX_OPTION, encode_option
