"""Benchmark ddhcp and other DHCP servers in network namespaces: ``python -m bench``."""
