"""Measure a rush, as when the power returns, at servers that each have a fixed share of a core. Prints JSON.

All devices start within seconds, and repeat their messages until they are bound. Meanwhile others renew their leases.
"""

import argparse
import json
import os
import sys
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from itertools import cycle
from typing import Any

from bench.cpu_share import limited
from bench.device_links import DeviceLink, Link4, Link6, run_until
from bench.device_messages import Dhcp4, Dhcp6, Dialect
from bench.devices import Device, Devices
from bench.lan_servers import Servers, running
from bench.network import GIADDR, NEXT_HOP6, RELAYED6
from bench.scenarios import DDHCP, DNSMASQ, ISC, KEA, PURE, Rush, Scenario
from ddhcp.sim.phone_models import PhoneModel
from ddhcp.testbed import kernel

WITHIN_S = 5.0  # in which all devices are switched on
LEAST_POOL = 8192  # a far larger pool than the devices need would slow ISC dhcpd down
CALM = 40  # the devices that have come before, and renew
CALM_PER_S = 250  # the pace of returning devices when they get their first lease
SETTLE_S = 5.0  # before the rush, so that a pair has met and copied its leases
RENEWAL_GAP_S = 0.5
LAST_RENEWAL_S = 4.0  # the time for the last answers
_OWN_CORES = 0.5  # for the devices, which must not be late, and for the servers until the rush
_IN_MEMORY = "/run"  # a tmpfs, after kernel.isolate()
_EAGER = PhoneModel(discover_gaps_s=(1, 1, 1), reboot_gaps_s=(), request_gaps_s=(1, 1, 1))  # while a server starts


class _Site:
    """Running servers with their devices."""

    def __init__(self, servers: Servers, dialect: Dialect, link: DeviceLink) -> None:
        self._servers = servers
        self._link = link
        self.devices = Devices(dialect, link.send)

    def run_for(self, seconds: float, is_done: Callable[[], bool] = lambda: False) -> bool:
        return run_until(self.devices, [self._link], time.monotonic() + seconds, is_done)

    def _are_all_bound(self) -> bool:
        return not self.devices.waiting

    def bind_calmly(self, devices: Sequence[Device]) -> None:
        self.devices.switch_on(devices, time.monotonic(), len(devices) / CALM_PER_S)
        self._servers.wait_until(lambda: self.run_for(1, self._are_all_bound), "the leases before the rush")

    def rush(self, rushing: Sequence[Device], calm: Sequence[Device], limit_s: float) -> dict[str, Any]:
        devices = self.devices
        devices.counts.clear()
        began, cpu_s = time.monotonic(), self._servers.cpu_s()
        devices.switch_on(rushing, began, WITHIN_S)
        renewing = cycle(calm)
        while devices.waiting and time.monotonic() < began + limit_s:
            devices.renew(next(renewing), time.monotonic())
            self.run_for(RENEWAL_GAP_S, self._are_all_bound)
        lasted_s, cpu_s = time.monotonic() - began, self._servers.cpu_s() - cpu_s
        bound = len(rushing) - len(devices.waiting)
        self.run_for(LAST_RENEWAL_S, lambda: not devices.unanswered)
        return {
            "devices": len(rushing),
            "bound": bound,
            "all_bound_s": round(lasted_s, 1) if bound == len(rushing) else None,
            "cpu_ms": round(1000 * cpu_s / bound, 2) if bound else None,
            "renewals_lost": len(devices.unanswered),
            "slowest_renewal_s": round(devices.slowest_renewal_s, 1),
            **{name: devices.counts[name] for name in ("duplicates", "offers", "refusals", "repeats")},
        }


def _connect(rush: Rush) -> tuple[Dialect, DeviceLink]:
    if rush.is_ipv6:
        return (Dhcp6(int(RELAYED6[1])), Link6(str(NEXT_HOP6))) if rush.is_relayed else (Dhcp6(), Link6())
    # The unicasts of dnsmasq would fill the neighbour table.
    dialect = Dhcp4(int(GIADDR) if rush.is_relayed else 0, wants_broadcasts=rush.program == DNSMASQ)
    return dialect, Link4(servers=rush.servers, is_relayed=rush.is_relayed)


def measure(rush: Rush) -> dict[str, Any]:
    """Return when all devices were bound, the CPU time of all servers for each, and what went wrong. Raises OSError."""
    addresses = max(LEAST_POOL, rush.devices * 3 // 2)
    scenario = Scenario("rush", "", rush.servers, is_relayed=rush.is_relayed, is_ipv6=rush.is_ipv6, addresses=addresses)
    with ExitStack() as stack:
        stack.enter_context(limited([os.getpid()], _OWN_CORES))
        servers = stack.enter_context(running(scenario, rush.program, parent=None if rush.is_on_disk else _IN_MEMORY))
        dialect, link = _connect(rush)
        site = _Site(servers, dialect, stack.enter_context(closing(link)))
        calm = site.devices.add(CALM, [_EAGER])
        rushing = site.devices.add(rush.devices)
        site.bind_calmly(calm)
        if rush.is_returning:
            site.bind_calmly(rushing)
        site.run_for(SETTLE_S)
        for number in range(rush.servers):
            stack.enter_context(limited(servers.pids(number), rush.share))
        return site.rush(rushing, calm, rush.limit_s)


def add_sizes(parser: argparse.ArgumentParser) -> None:
    """Add the options that :func:`sized` applies."""
    usual = Rush(DDHCP)
    add = parser.add_argument
    add("--devices", type=int, default=usual.devices, metavar="N", help="(%(default)s)")
    add("--share", type=float, default=usual.share, metavar="CORES", help="for each server (%(default)s)")
    add("--seconds", type=float, default=usual.limit_s, help="the limit for the rush (%(default)s)")
    add("--disk", action="store_true", help="keep the stores in TMPDIR, and not in memory")


def sized(rush: Rush, options: argparse.Namespace) -> Rush:
    """Return a rush with the sizes from the command line."""
    return replace(rush, devices=options.devices, share=options.share, limit_s=options.seconds, is_on_disk=options.disk)


def arguments(rush: Rush) -> list[str]:
    """Return the command line for a rush."""
    flags = {"pair": rush.servers > 1, "relayed": rush.is_relayed, "returning": rush.is_returning}
    flags |= {"ipv6": rush.is_ipv6, "disk": rush.is_on_disk}
    sizes = [f"--devices={rush.devices}", f"--share={rush.share}", f"--seconds={rush.limit_s}"]
    return [rush.program, *sizes, *(f"--{name}" for name, is_set in flags.items() if is_set)]


def parse(words: Sequence[str] | None = None) -> Rush:
    """Return the rush of a command line."""
    parser = argparse.ArgumentParser(prog="python -m bench.rush", description=__doc__)
    add = parser.add_argument
    add("program", choices=(DDHCP, PURE, KEA, ISC, DNSMASQ))
    add("--pair", action="store_true", help="two servers; of Kea, in hot standby")
    add("--relayed", action="store_true", help="the devices are behind a relay agent")
    add("--returning", action="store_true", help="the devices have leases")
    add("--ipv6", action="store_true", help="DHCPv6")
    add_sizes(parser)
    options = parser.parse_args(words)
    if options.pair and options.program in (ISC, DNSMASQ):
        parser.error("--pair is for ddhcp and Kea")
    servers = 2 if options.pair else 1
    return sized(Rush(options.program, servers, options.relayed, options.returning, options.ipv6), options)


def main() -> int:
    """Run the benchmark and return the exit status."""
    rush = parse()
    kernel.isolate()
    print(json.dumps(measure(rush)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
