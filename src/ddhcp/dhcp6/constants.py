"""DHCPv6 ports, message types, option codes and status codes (RFC 8415 7 and 21, and later RFCs)."""

from typing import Final

SERVER_PORT: Final = 547
CLIENT_PORT: Final = 546
ALL_SERVERS: Final = 0xFF02_0000_0000_0000_0000_0000_0001_0002
"""All_DHCP_Relay_Agents_and_Servers, ff02::1:2."""

ADDRESS_SIZE: Final = 16
ADDRESS_BITS: Final = 128
INFINITY: Final = 0xFFFFFFFF
UEFI_ENTERPRISE: Final = 343  # the enterprise number in the vendor class of UEFI firmware

SOLICIT: Final = 1
ADVERTISE: Final = 2
REQUEST: Final = 3
CONFIRM: Final = 4
RENEW: Final = 5
REBIND: Final = 6
REPLY: Final = 7
RELEASE: Final = 8
DECLINE: Final = 9
RECONFIGURE: Final = 10
INFORMATION_REQUEST: Final = 11
RELAY_FORWARD: Final = 12
RELAY_REPLY: Final = 13
ADDR_REG_INFORM: Final = 36  # RFC 9686
ADDR_REG_REPLY: Final = 37

REQUEST_TYPES: Final = (SOLICIT, REQUEST, CONFIRM, RENEW, REBIND, RELEASE, DECLINE, INFORMATION_REQUEST)
"""The message types that clients send, besides ``ADDR_REG_INFORM``."""

SERVER_TYPES: Final = (ADVERTISE, REPLY, RECONFIGURE, ADDR_REG_REPLY)
"""The message types that servers send."""

MESSAGE_TYPE_NAMES: Final = {
    SOLICIT: "SOLICIT",
    ADVERTISE: "ADVERTISE",
    REQUEST: "REQUEST",
    CONFIRM: "CONFIRM",
    RENEW: "RENEW",
    REBIND: "REBIND",
    REPLY: "REPLY",
    RELEASE: "RELEASE",
    DECLINE: "DECLINE",
    RECONFIGURE: "RECONFIGURE",
    INFORMATION_REQUEST: "INFORMATION_REQUEST",
    RELAY_FORWARD: "RELAY_FORWARD",
    RELAY_REPLY: "RELAY_REPLY",
    ADDR_REG_INFORM: "ADDR_REG_INFORM",
    ADDR_REG_REPLY: "ADDR_REG_REPLY",
}

OPT_CLIENT_ID: Final = 1
OPT_SERVER_ID: Final = 2
OPT_IA_NA: Final = 3
OPT_IA_TA: Final = 4
OPT_IA_ADDRESS: Final = 5
OPT_ORO: Final = 6
OPT_PREFERENCE: Final = 7
OPT_ELAPSED_TIME: Final = 8
OPT_RELAY_MESSAGE: Final = 9
OPT_STATUS_CODE: Final = 13
OPT_RAPID_COMMIT: Final = 14
OPT_USER_CLASS: Final = 15
OPT_VENDOR_CLASS: Final = 16
OPT_INTERFACE_ID: Final = 18
OPT_DNS_SERVERS: Final = 23  # RFC 3646
OPT_DOMAIN_SEARCH: Final = 24
OPT_IA_PD: Final = 25
OPT_IA_PREFIX: Final = 26
OPT_INFORMATION_REFRESH_TIME: Final = 32
OPT_REMOTE_ID: Final = 37  # RFC 4649
OPT_CLIENT_FQDN: Final = 39  # RFC 4704
OPT_ECHO_REQUEST: Final = 43  # RFC 4994
OPT_NTP_SERVER: Final = 56  # RFC 5908
OPT_BOOT_URL: Final = 59  # RFC 5970
OPT_CLIENT_LINK_LAYER_ADDRESS: Final = 79  # RFC 6939
OPT_SOL_MAX_RT: Final = 82
OPT_RELAY_PORT: Final = 135  # RFC 8357
OPT_ADDR_REG_ENABLE: Final = 148  # RFC 9686

STATUS_SUCCESS: Final = 0
STATUS_UNSPEC_FAIL: Final = 1
STATUS_NO_ADDRS_AVAIL: Final = 2
STATUS_NO_BINDING: Final = 3
STATUS_NOT_ON_LINK: Final = 4
STATUS_NO_PREFIX_AVAIL: Final = 6

STATUS_TEXTS: Final = {
    STATUS_SUCCESS: "success",
    STATUS_UNSPEC_FAIL: "failure",
    STATUS_NO_ADDRS_AVAIL: "no address is available",
    STATUS_NO_BINDING: "no binding for this IA",
    STATUS_NOT_ON_LINK: "the address is not on this link",
    STATUS_NO_PREFIX_AVAIL: "no prefix is available",
}
"""The messages of the status codes, which clients write to their logs."""
