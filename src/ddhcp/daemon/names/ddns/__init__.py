"""Dynamic DNS (RFC 2136). Only ``client`` and ``updates`` need dnspython."""
