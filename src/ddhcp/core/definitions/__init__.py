"""The values of which a DHCP policy consists. ``ddhcp.core.policy`` joins and exports them."""
