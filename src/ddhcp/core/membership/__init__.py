"""Discover peers and persist what is known about them."""
