"""Make ddhcp and its libraries readable for a daemon's user, although the checkout may be in root's home."""

import os
import sysconfig
import tempfile
from pathlib import Path

from ddhcp.testbed import kernel

_SOURCE = Path(__file__).resolve().parents[2] / "src"


def readable_modules() -> dict[str, str]:
    """Bind-mount them in the test's own ``/run``, and return the environment in which Python finds them there."""
    places = []
    for path in (str(_SOURCE), sysconfig.get_path("purelib")):
        place = tempfile.mkdtemp(dir="/run")
        kernel.mount(path, place, "none", kernel.MS_BIND)
        places.append(place)
    return {"PYTHONPATH": os.pathsep.join(places)}
