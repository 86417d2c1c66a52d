"""The configuration and command line of each server under test."""

import json
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path

from bench import kea, postgres
from bench.network import GIADDR, LONG_LINE, PREFIX6, RELAYED, RELAYED6, server_address
from bench.scenarios import CEILING, DDHCP, DNSMASQ, ISC, KEA, KEA_SYNCED, NO_HISTORY, PURE, UNPROBED, Scenario
from bench.servers import ADDRESS, INTERFACE, LEASE_TIME_S, compiled_environment, daemon_command, program
from ddhcp.setup.policy_questions import USUAL_HISTORY

DOMAIN = "bench.example"
DNS_PORT = 1053
NAMES = 1000  # that the DNS servers know
_MOST = 250 * 256  # addresses in an IPv4 pool
_QUICK_START = {"heartbeat-delay": 500}  # with the default, a Kea pair serves only after 40 s
_KEA_QUEUE = 256  # packets; the default of 64 would drop a part of the burst
_POSTGRESQL_THREADS = 8  # as Kea's manual recommends


@dataclass(frozen=True, slots=True)
class Place:
    """Where a server runs: its number in the scenario, its empty directory, and the swarm's key."""

    scenario: Scenario
    number: int
    home: Path
    key: str
    more_settings: str = ""  # the end of ddhcp's file, with {home} for the directory
    history: str = USUAL_HISTORY  # as `ddhcp init` sets it on a LAN


@dataclass(frozen=True, slots=True)
class Start:
    """The command line and additional environment that run a server in the foreground."""

    command: list[str]
    environment: dict[str, str] = field(default_factory=dict)


def host(number: int) -> tuple[str, str]:
    """Return the name and address of a host in ``DOMAIN``."""
    return f"host{number}", str(ADDRESS.network[256 + number])


def _clients_subnet(scenario: Scenario) -> tuple[IPv4Network | IPv6Network, tuple[str, str]]:
    """Return the clients' network, and the ends of its pool. Its first address is the router's."""
    if scenario.is_ipv6:
        network = RELAYED6 if scenario.is_relayed else PREFIX6
        return network, (str(network[0x10000]), str(network[0x1FFFF]))
    network4 = RELAYED if scenario.is_relayed else ADDRESS.network
    return network4, (str(network4[256]), str(network4[255 + min(scenario.addresses or _MOST, _MOST)]))


def _ddhcp_settings(place: Place) -> list[str]:
    scenario = place.scenario
    lines = [f"dhcp.lease-time = {LEASE_TIME_S}", f'store.history = "{place.history}"']
    if scenario.writes_renewals:
        lines.append("store.renewal-slack = 0")
    if scenario.is_routed:
        lines.append(f'swarm.peers = ["{LONG_LINE[1]}", "{LONG_LINE[2]}"]')
    if scenario.is_dns:
        lines += [f'names.domain = "{DOMAIN}"', f'names.listen = "{ADDRESS.ip}:{DNS_PORT}"']
        for number in range(NAMES):
            name, address = host(number)
            mac = f"02:ee:00:00:{number >> 8:02x}:{number & 255:02x}"
            lines += ["[[reservation]]", f'mac = "{mac}"', f'address = "{address}"', f'hostname = "{name}"']
    if scenario.is_relayed and not scenario.is_ipv6:
        lines += ["[[subnet]]", f'network = "{ADDRESS.network}"', "reservations-only = true"]
        lines += ["[[subnet]]", f'network = "{RELAYED}"', f'relays = "{GIADDR}"', f'routers = "{GIADDR}"']
    network, pool = _clients_subnet(scenario)
    ranges = f'ranges = "{pool[0]}-{pool[1]}"'
    if scenario.addresses and not scenario.is_ipv6:
        lines += [ranges] if scenario.is_relayed else ["[[subnet]]", f'network = "{network}"', ranges]
    if scenario.is_ipv6:
        lines += ["limits.identities-per-mac = 0", "limits.discover-per-second = 0"]  # one interface sends for all
        lines += ["[[subnet]]", f'network = "{network}"', ranges]
        if scenario.is_relayed:
            lines.append(f'relays = "{network[1]}"')
    return lines


def _pure(place: Place) -> Start:
    home = place.home
    (home / "ddhcp.toml").write_text("\n".join([*_ddhcp_settings(place), place.more_settings.format(home=home)]))
    (home / "key").touch(0o600)
    (home / "key").write_text(place.key)
    options: list[object] = ["-c", INTERFACE, "-i", INTERFACE, "-N", ADDRESS.network, "--config", home / "ddhcp.toml"]
    options += ["-C", home / "ctl", "--store", home / "leases.sqlite", "--key-file", home / "key"]
    return Start([*daemon_command(), *map(str, options)], {"DDHCP_STATE_DIR": str(home)})


def _ddhcp(place: Place) -> Start:
    start = _pure(place)
    return Start(start.command, start.environment | compiled_environment())


def _no_history(place: Place) -> Start:
    return _ddhcp(replace(place, history="0"))


def _unprobed(place: Place) -> Start:
    return _ddhcp(replace(place, more_settings='conflicts.probe = "never"'))


def _kea_subnet(scenario: Scenario) -> dict[str, object]:
    network, pool = _clients_subnet(scenario)
    subnet: dict[str, object] = {"subnet": str(network), "pools": [{"pool": " - ".join(pool)}]}
    if not scenario.is_ipv6:
        subnet["option-data"] = [{"name": "routers", "data": str(network[1])}]
    elif not scenario.is_relayed:
        subnet["interface"] = INTERFACE
    return subnet


def _kea(place: Place, changes: Mapping[str, object] = {}) -> Start:
    scenario, home, version = place.scenario, place.home, 6 if place.scenario.is_ipv6 else 4
    sockets = {} if scenario.is_ipv6 else {"dhcp-socket-type": "udp" if scenario.is_relayed else "raw"}
    log = {"name": f"kea-dhcp{version}", "severity": "ERROR", "output_options": [{"output": "stderr"}]}
    settings: dict[str, object] = {
        "interfaces-config": {"interfaces": [INTERFACE], **sockets},
        "lease-database": {"type": "memfile", "persist": True, "name": str(home / "leases.csv"), "lfc-interval": 0},
        "multi-threading": {"enable-multi-threading": True, "packet-queue-size": _KEA_QUEUE},
        "valid-lifetime": LEASE_TIME_S,
        f"subnet{version}": [{"id": 1, **_kea_subnet(scenario)}],
        "loggers": [log],
    }
    if scenario.writes_renewals:
        settings["cache-threshold"] = 0.0
    if scenario.servers > 1:
        hosts = [LONG_LINE[1], LONG_LINE[2]] if scenario.is_routed else [server_address(0), server_address(1)]
        settings["hooks-libraries"] = kea.ha_hooks("hot-standby", place.number, hosts, _QUICK_START)
    (home / "kea.conf").write_text(json.dumps({f"Dhcp{version}": {**settings, **changes}}))
    return Start([*kea.command(f"kea-dhcp{version}"), "-c", str(home / "kea.conf")], kea.environment(home))


def _kea_synced(place: Place) -> Start:
    threads = {"enable-multi-threading": True, "packet-queue-size": _KEA_QUEUE, "thread-pool-size": _POSTGRESQL_THREADS}
    changes = {"lease-database": postgres.lease_database(place.home), "multi-threading": threads}
    start = _kea(place, {**changes, "hooks-libraries": [{"library": "libdhcp_pgsql.so"}]})
    return Start(postgres.with_database(place.home, start.command), start.environment)


def _isc_subnets(scenario: Scenario) -> str:
    """Return the clients' subnet. ISC dhcpd listens only on an interface whose own subnet is declared too."""
    network, pool = _clients_subnet(scenario)
    if scenario.is_ipv6:
        own = f"subnet6 {PREFIX6} {{}}\n"
        served = f"subnet6 {network} {{ range6 {' '.join(pool)}; }}\n"
    else:
        own = f"subnet {ADDRESS.network[0]} netmask {ADDRESS.netmask} {{}}\n"
        terms = f"range {' '.join(pool)}; option routers {network[1]};"
        served = f"subnet {network[0]} netmask {network.netmask} {{ {terms} }}\n"
    return own + served if scenario.is_relayed else served


def _isc(place: Place) -> Start:
    home = place.home
    (home / "leases").touch()
    (home / "dhcpd.conf").write_text(
        f"authoritative;\nping-check off;\ndefault-lease-time {LEASE_TIME_S};\nmax-lease-time {LEASE_TIME_S};\n"
        f"dhcp-cache-threshold 0;\n{_isc_subnets(place.scenario)}"
    )
    family = "-6" if place.scenario.is_ipv6 else "-4"
    command = [program("dhcpd") or "dhcpd", family, "-f", "-q", "-cf", str(home / "dhcpd.conf")]
    return Start([*command, "-lf", str(home / "leases"), "-pf", str(home / "dhcpd.pid"), INTERFACE])


def _dnsmasq(place: Place) -> Start:
    home = place.home
    command = [program("dnsmasq") or "dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--user=root"]
    command += [f"--interface={INTERFACE}", "--bind-interfaces", f"--pid-file={home / 'pid'}", "--log-facility=-"]
    if place.scenario.is_dns:
        (home / "hosts").write_text("".join(f"{x[1]} {x[0]}.{DOMAIN}\n" for x in map(host, range(NAMES))))
        return Start([*command, f"--port={DNS_PORT}", "--no-resolv", "--no-hosts", f"--addn-hosts={home / 'hosts'}"])
    command += ["--port=0", "--no-ping", "--dhcp-authoritative", "--quiet-dhcp", "--dhcp-lease-max=100000"]
    network, pool = _clients_subnet(place.scenario)
    size = network.prefixlen if place.scenario.is_ipv6 else network.netmask
    command += [f"--dhcp-range={','.join(pool)},{size},{LEASE_TIME_S}"]
    return Start([*command, f"--dhcp-leasefile={home / 'leases'}"])


def _echo(place: Place) -> Start:
    return Start([sys.executable, "-m", "bench.echo", "--interface", INTERFACE])


STARTS: dict[str, Callable[[Place], Start]] = {
    DDHCP: _ddhcp, PURE: _pure, KEA: _kea, ISC: _isc, DNSMASQ: _dnsmasq, CEILING: _echo,
    UNPROBED: _unprobed, NO_HISTORY: _no_history, KEA_SYNCED: _kea_synced,
}  # fmt: skip
