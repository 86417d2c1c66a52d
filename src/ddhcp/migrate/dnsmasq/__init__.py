"""Readers for dnsmasq, and for OpenWrt and Pi-hole, which generate a dnsmasq configuration."""
