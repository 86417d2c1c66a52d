"""The control protocol and its data formats, shared by the daemon and ``ddhcpctl``."""
