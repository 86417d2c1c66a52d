"""Interoperate with the C daemon ddhcpd and with older ddhcp releases."""
