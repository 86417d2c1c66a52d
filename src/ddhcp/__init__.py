"""ddhcp: a highly available, distributed DHCPv4 and DHCPv6 server."""

__version__ = "0.8.0"


def build() -> str:
    """Return "compiled" if ddhcp runs with its mypyc C extensions, otherwise "pure Python"."""
    from .core import pool  # either the extension module or the source

    return "pure Python" if str(pool.__file__).endswith((".py", ".pyc")) else "compiled"
