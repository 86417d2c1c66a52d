"""Detect address conflicts (RFC 5227) and duplicate client identifiers."""
