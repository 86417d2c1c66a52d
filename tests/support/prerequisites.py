"""What the quick tests need from the machine, and a pytest plugin that skips the tests which it cannot run.

A test that starts a missing program is skipped without a mark. If a script starts the program, the test says so with
``pytest.mark.needs(PROGRAM)``. With DDHCP_REQUIRE_ALL=1, as in CI, a skip for any reason is a failure.
"""

import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Generator
from functools import cache

import pytest

from ddhcp.testbed import kernel

NAMESPACES = "network namespaces"
IPV6 = "IPv6 on loopback"
# The Debian package of each program.
_PACKAGES = {
    "busybox": "busybox",
    "dhclient": "isc-dhcp-client",
    "dhcpcd": "dhcpcd-base",
    "etcd": "etcd-server",
    "git": "git",
    "ip": "iproute2",
    "openssl": "openssl",
    "radvd": "radvd",
    "setpriv": "util-linux",
    "udhcpc": "udhcpc",
    "unshare": "util-linux",
}
ALL = (NAMESPACES, IPV6, *_PACKAGES)


def are_all_required() -> bool:
    """Return whether a missing prerequisite is a failure."""
    return os.environ.get("DDHCP_REQUIRE_ALL") == "1"


@cache
def lack(name: str) -> str | None:
    """If the machine lacks a prerequisite, return a sentence with the remedy; otherwise None."""
    if name == NAMESPACES:
        return _lack_of_namespaces()
    if name == IPV6:
        return _lack_of_ipv6()
    package = _PACKAGES[name]
    if shutil.which(name):
        return None
    if shutil.which("apt-get"):
        return f"{name} is missing; run `sudo apt-get install {package}`"
    if shutil.which("dnf"):
        return f"{name} is missing; run `sudo dnf install '/usr/*bin/{name}'`"
    return f"{name} is missing; run your system's equivalent of `apt-get install {package}`"


def _lack_of_namespaces() -> str | None:
    trial = "from ddhcp.testbed import kernel; kernel.isolate()"
    result = subprocess.run([sys.executable, "-c", trial], capture_output=True, text=True, check=False)
    if result.returncode == 0:
        return None
    cause = result.stderr.strip().rpartition("] ")[2]  # what follows [Errno N]
    return f"{NAMESPACES} are refused ({cause}); {kernel.namespace_remedy()}"


def _lack_of_ipv6() -> str | None:
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return f"{IPV6} is off; run `sudo sysctl net.ipv6.conf.lo.disable_ipv6=0`"
    return None


def _lack_behind(error: BaseException) -> str | None:
    """If an error says that a listed program cannot be started, and the machine lacks it, return the remedy."""
    for name in _PACKAGES:
        is_from_subprocess = isinstance(error, FileNotFoundError) and error.filename == name
        is_from_testbed = str(error).startswith(f"{name} is not installed")
        if is_from_subprocess or is_from_testbed:
            return lack(name)
    return None


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--skips-to", metavar="FILE", help="append the reason of each skipped test to this file")


def pytest_sessionstart() -> None:
    for name in (IPV6, *_PACKAGES):  # before a test changes PATH or the network
        lack(name)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    needed = [NAMESPACES] if item.get_closest_marker("netns") else []
    needed += [name for mark in item.iter_markers("needs") for name in mark.args]
    for name in needed:
        if reason := lack(name):
            pytest.skip(reason)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    call: pytest.CallInfo[None],
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if call.excinfo and (reason := _lack_behind(call.excinfo.value)):
        report.outcome = "skipped"
        report.longrepr = (*report.location[:2], reason)
    _refuse_skip(report)
    return report


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report() -> Generator[None, pytest.CollectReport, pytest.CollectReport]:
    report = yield
    _refuse_skip(report)
    return report


def _refuse_skip(report: pytest.TestReport | pytest.CollectReport) -> None:
    if report.skipped and are_all_required():
        report.outcome = "failed"
        report.longrepr = f"DDHCP_REQUIRE_ALL forbids this skip: {report.longrepr}"


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    is_worker = hasattr(config, "workerinput")
    if config.option.skips_to and not is_worker:
        with open(config.option.skips_to, "a") as file:
            for report in terminalreporter.stats.get("skipped", ()):
                print(report.longrepr[2].removeprefix("Skipped: "), file=file)
