"""Capacity planning for ``ddhcp-plan``: pool size, address block size and idle traffic."""
