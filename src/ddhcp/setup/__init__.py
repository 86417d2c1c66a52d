"""``ddhcp init`` and ``ddhcp join``: from an installed package to a running server in one command."""
