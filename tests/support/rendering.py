"""The output of a view of ddhcpctl, as plain text."""

import io

from rich.console import Console


def rendered(view) -> str:
    """Return the words of a view on one line."""
    output = io.StringIO()
    Console(file=output, width=80).print(view)
    return " ".join(output.getvalue().split())
