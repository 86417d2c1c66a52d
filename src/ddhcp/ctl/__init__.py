"""The command-line client ``ddhcpctl``."""
