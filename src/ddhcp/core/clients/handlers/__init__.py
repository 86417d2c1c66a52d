"""Handle each DHCP message type (RFC 2131 4.3, RFC 4388)."""
