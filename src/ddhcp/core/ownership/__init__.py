"""Claim, announce, adopt and release address blocks."""
