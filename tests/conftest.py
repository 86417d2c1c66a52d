"""The plugins and settings of all tests, and the fixtures for network namespaces."""

import contextlib
import gc
import importlib
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest import mock

import hypothesis
import pytest
from pyroute2 import NetlinkError

from ddhcp.testbed import kernel
from ddhcp.testbed.links import Netlink
from support.testbed.mesh import Mesh

pytest_plugins = [
    "support.hang_guard",
    "support.levels",
    "support.prerequisites",
    "support.repetitions",
    "support.seeds",
    "support.thread_guard",
    "support.times",
    "support.work_limit",
    "support.write_guard",
]

BUILD = Path(__file__).resolve().parents[1] / "build"
PROGRAMS = BUILD / "programs" / "bin"  # filled by tools/unpack
os.environ["PATH"] = f"{PROGRAMS}:{os.environ['PATH']}:/usr/sbin:/sbin"
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # or every daemon that a test starts compiles all its modules
os.environ["TZ"] = "NST3:30"  # in UTC, local time in place of UTC would go unnoticed
time.tzset()
# At its first import, scapy would create its folders in the user's home.
BUILD.mkdir(exist_ok=True)
with (
    mock.patch.dict(os.environ, XDG_CACHE_HOME=str(BUILD), XDG_CONFIG_HOME=str(BUILD)),
    contextlib.suppress(ModuleNotFoundError),
):
    importlib.import_module("scapy.main")

gc.set_threshold(20_000, 10, 10)  # with the default, collections take almost a tenth of the time
hypothesis.settings.register_profile(  # timing is not under test, and support.seeds decides the examples
    "busy-machine", deadline=None, derandomize=False, suppress_health_check=[hypothesis.HealthCheck.too_slow]
)
hypothesis.settings.load_profile("busy-machine")
hypothesis.settings.register_profile("quick", hypothesis.settings.default, max_examples=25)  # see support.quick_tests
hypothesis.settings.register_profile(  # for tools/mutate.py, which needs no shrunk example
    "mutation", deadline=None, derandomize=True, max_examples=20, phases=("explicit", "generate")
)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--rewrite-scenarios", action="store_true", help="regenerate the expected output in tests/scenarios"
    )


def pytest_collection_finish() -> None:
    gc.freeze()  # or every full garbage collection scans thousands of collected tests and their modules


@pytest.fixture(scope="session")
def isolated(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Give the test process a private network namespace and /run for the rest of the session."""
    tmp_path_factory.getbasetemp()  # named after the real user, not after the root of a user namespace
    kernel.isolate()
    kernel.make_mount_points("/var/lib", ("dhcp", "dhcpcd"))
    kernel.mount("tmpfs", "/var/lib/dhcp", "tmpfs", 0)  # where dhclient keeps leases unless told otherwise
    with Netlink() as netlink:
        netlink.set_up(netlink.links()["lo"].index)


@pytest.fixture
def make_mesh(isolated: None) -> Iterator[Callable[[int], Mesh]]:
    """Yield a factory for one mesh with the given number of realms; close the mesh on teardown."""
    made: list[Mesh] = []
    forwarding = {path: path.read_text() for path in Path("/proc/sys/net").glob("ipv?/conf/all/forwarding")}
    with Netlink() as netlink:
        before = netlink.links()

    def make(realms: int) -> Mesh:
        made.append(Mesh(realms))
        return made[-1]

    yield make
    for mesh in made:
        for path in sorted([*mesh.network.state.glob("node*.log"), *mesh.network.state.glob("clients/*/log")]):
            print(f"--- {path}\n{path.read_text(errors='replace')}")  # pytest shows it if the test failed
        mesh.close()
    # The kernel removes a namespace some time later. Until then, a test's own cables to it would keep their names.
    with Netlink() as netlink:
        for link in netlink.links().values():
            if link.name not in before:
                with contextlib.suppress(NetlinkError):  # it has gone meanwhile
                    netlink.delete(link.index)
    for path, value in forwarding.items():  # later tests in this process share the network namespace
        if path.read_text() != value:
            path.write_text(value)
