"""DHCPv4 ports, message types, option codes and field sizes (RFC 2131, RFC 2132 and later RFCs)."""

from typing import Final

SERVER_PORT: Final = 67
CLIENT_PORT: Final = 68

# Offsets in a message (RFC 2131 2), for code that reads or patches one without decoding it.
XID_AT: Final = 4
SECS_AT: Final = 8
FLAGS_AT: Final = 10
CIADDR_AT: Final = 12
GIADDR_AT: Final = 24
CHADDR_AT: Final = 28
SNAME_AT: Final = 44
FILE_AT: Final = 108
COOKIE_AT: Final = 236
OPTIONS_AT: Final = 240

# Message types: RFC 2132 9.6; 9 is RFC 3203, 10 to 13 RFC 4388 6.1.
DISCOVER: Final = 1
OFFER: Final = 2
REQUEST: Final = 3
DECLINE: Final = 4
ACK: Final = 5
NAK: Final = 6
RELEASE: Final = 7
INFORM: Final = 8
FORCERENEW: Final = 9
LEASEQUERY: Final = 10
LEASEUNASSIGNED: Final = 11
LEASEUNKNOWN: Final = 12
LEASEACTIVE: Final = 13

REQUEST_TYPES: Final = (DISCOVER, REQUEST, DECLINE, RELEASE, INFORM)
"""The message types that clients send."""

MESSAGE_TYPE_NAMES: Final = {
    DISCOVER: "DISCOVER",
    OFFER: "OFFER",
    REQUEST: "REQUEST",
    DECLINE: "DECLINE",
    ACK: "ACK",
    NAK: "NAK",
    RELEASE: "RELEASE",
    INFORM: "INFORM",
    FORCERENEW: "FORCERENEW",
    LEASEQUERY: "LEASEQUERY",
    LEASEUNASSIGNED: "LEASEUNASSIGNED",
    LEASEUNKNOWN: "LEASEUNKNOWN",
    LEASEACTIVE: "LEASEACTIVE",
}

BOOTREQUEST: Final = 1
BOOTREPLY: Final = 2
HTYPE_ETHERNET: Final = 1
HTYPE_IEEE802: Final = 6
ETHERNET_ADDRESS_SIZE: Final = 6
CHADDR_SIZE: Final = 16
SNAME_SIZE: Final = 64
FILE_SIZE: Final = 128
FLAG_BROADCAST: Final = 0x8000
MAGIC_COOKIE: Final = b"\x63\x82\x53\x63"
INFINITE_LEASE_S: Final = 0xFFFFFFFF  # RFC 2131 3.3

# Among the configured global routers and DNS servers, stands for the address of the server that answers. Never sent.
# It is 0.0.0.1, which no host has, because configurations from routers may contain 0.0.0.0 for "no second server".
THIS_SERVER: Final = 1
BROADCAST_ADDRESS: Final = 0xFFFFFFFF
BROADCAST_MAC: Final = b"\xff" * 6

OPT_PAD: Final = 0
OPT_SUBNET_MASK: Final = 1
OPT_ROUTER: Final = 3
OPT_DNS: Final = 6
OPT_HOSTNAME: Final = 12
OPT_DOMAIN_NAME: Final = 15
OPT_BROADCAST: Final = 28
OPT_NTP_SERVERS: Final = 42
OPT_VENDOR_SPECIFIC: Final = 43
OPT_REQUESTED_ADDRESS: Final = 50
OPT_LEASE_TIME: Final = 51
OPT_OVERLOAD: Final = 52
OPT_MESSAGE_TYPE: Final = 53
OPT_SERVER_ID: Final = 54
OPT_PARAMETER_LIST: Final = 55
OPT_MESSAGE: Final = 56
OPT_MAX_SIZE: Final = 57
OPT_T1: Final = 58
OPT_T2: Final = 59
OPT_VENDOR_CLASS: Final = 60
SEARCH_VENDOR_CLASS: Final = b"ddhcp-search"  # marks the messages by which ddhcp looks for foreign servers
OPT_CLIENT_ID: Final = 61
OPT_TFTP_SERVER: Final = 66
OPT_BOOT_FILE: Final = 67
OPT_USER_CLASS: Final = 77
OPT_RAPID_COMMIT: Final = 80
OPT_FQDN: Final = 81
OPT_RELAY_AGENT: Final = 82
OPT_LAST_TRANSACTION: Final = 91  # seconds since the client's last transaction (RFC 4388 6.1)
OPT_ASSOCIATED_ADDRESS: Final = 92
OPT_CLIENT_ARCHITECTURE: Final = 93
OPT_IPV6_ONLY: Final = 108
OPT_AUTO_CONFIGURE: Final = 116
OPT_SUBNET_SELECTION: Final = 118
OPT_DOMAIN_SEARCH: Final = 119
OPT_CLASSLESS_ROUTES: Final = 121
OPT_VENDOR_IDENTIFYING_DATA: Final = 125
OPT_TFTP_SERVERS: Final = 150
OPT_MS_CLASSLESS_ROUTES: Final = 249
OPT_END: Final = 255

# Sub-options of the relay agent information option (82).
RELAY_CIRCUIT_ID: Final = 1  # RFC 3046 2.0
RELAY_REMOTE_ID: Final = 2
RELAY_LINK_SELECTION: Final = 5  # RFC 3527
RELAY_SERVER_ID_OVERRIDE: Final = 11  # RFC 5107

FIXED_SIZES: Final = {
    OPT_REQUESTED_ADDRESS: 4,
    OPT_LEASE_TIME: 4,
    OPT_MESSAGE_TYPE: 1,
    OPT_SERVER_ID: 4,
    OPT_MAX_SIZE: 2,
    OPT_T1: 4,
    OPT_T2: 4,
    OPT_RAPID_COMMIT: 0,
    OPT_IPV6_ONLY: 4,
    OPT_AUTO_CONFIGURE: 1,
    OPT_SUBNET_SELECTION: 4,
}
"""Sizes in bytes of fixed-size options; a value of another size counts as absent."""
