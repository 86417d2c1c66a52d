"""ddhcp: a distributed DHCP daemon for networks that nobody runs centrally."""

__version__ = "0.3.0"


def build() -> str:
    """What packets pass here: "compiled" code, or "pure Python"."""
    from .core import pool  # whichever of its files Python has chosen

    return "pure Python" if str(pool.__file__).endswith((".py", ".pyc")) else "compiled"
