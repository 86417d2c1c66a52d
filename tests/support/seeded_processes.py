"""Seeds the random generators of the daemons and clients that a test starts. The product itself has no such switch.

Python imports a copy of this module at its start if DDHCP_DRAWS names a directory; see ``support.seeds``. A generator's
seed consists of that directory's name, the host, and the number of earlier starts there, so no two starts draw alike.

Keys and nonces never come from the seed: ``os.urandom`` and ``secrets`` are untouched, and so is a node's incarnation.
"""

import contextlib
import itertools
import os
import random
import sys

DRAWS = "DDHCP_DRAWS"
HOST = "DDHCP_DRAWS_HOST"  # for a host whose network namespace has no name
_NAMESPACES = "/run/netns"
_initialise = random.Random.__init__


def install() -> None:
    """Seed each generator that ddhcp makes from now on without a fixed seed."""
    random.Random.__init__ = _initialise_from_seed


def next_seed(purpose: str) -> str:
    """Return a seed that no process of this test has had. Raises :class:`OSError` if the directory is out of reach."""
    directory = os.environ[DRAWS]
    for number in itertools.count():
        with contextlib.suppress(FileExistsError):
            os.mkdir(f"{directory}/{purpose} {number}")
            break
    return f"{os.path.basename(directory)} {purpose} {number}"


def _initialise_from_seed(generator: random.Random, x: object = None) -> None:
    caller = getattr(sys._getframe(1).f_globals.get("__spec__"), "name", "")
    is_left_to_chance = x is None or isinstance(x, bytes)
    if is_left_to_chance and caller.startswith(("ddhcp.daemon.", "ddhcp.testbed.")):
        with contextlib.suppress(OSError):  # another user, or another /tmp
            x = next_seed(f"{_host()} {caller}")
            generator.randbytes = os.urandom  # incarnations and made-up identities are nonces
    _initialise(generator, x)


def _host() -> str:
    with contextlib.suppress(OSError):
        for name in os.listdir(_NAMESPACES):
            if os.path.samefile(f"{_NAMESPACES}/{name}", "/proc/self/ns/net"):
                return name
    return os.environ.get(HOST, "")
