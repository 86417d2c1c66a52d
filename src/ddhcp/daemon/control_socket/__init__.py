"""The server side of the UNIX control socket."""
