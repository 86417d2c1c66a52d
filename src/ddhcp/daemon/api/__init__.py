"""The management API behind the control socket and HTTP."""
