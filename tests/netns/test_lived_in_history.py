"""An operator asks a real pair who had an address, across releases and crashes, and has departed devices forgotten."""

import contextlib
import csv
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from ddhcp import __version__
from ddhcp.testbed.waiting import wait_until
from support import releases
from support.hosts import TIMEOUT_S, Host
from support.lived_in.daemons import LivedInSite
from support.lived_in.network import ANNEX, GUESTS, HOME, Device, newcomer

pytestmark = [pytest.mark.slow, pytest.mark.repetition]

EDIT = f"""
[[subnet]]
network = "{HOME}0/24"
ranges = "{HOME}100-{HOME}159"

[[class]]
name = "phones"
dns-domain = "phones.example"
"""
SHORT_GUEST_LEASES = f'[[subnet]]\nnetwork = "{GUESTS}0/24"\nlease-time = "10s"'
LISTS = ("leases --json", "leases --csv", "leases --copies --json", "export --dnsmasq", "events -n 999 --json")


@dataclass
class Visit:
    """A device behind the relay has had an address at a moment, and has released it."""

    device: Device
    address: str
    at: int

    @property
    def port(self) -> str:
        return f"port{self.device.number}"


@pytest.fixture
def resources(isolated: None) -> Iterator[contextlib.ExitStack]:
    with contextlib.ExitStack() as stack:
        yield stack


def move_in(site: LivedInSite) -> None:
    site.residents.move_in()
    wait_until(site.residents.renew_short_leases, TIMEOUT_S, "full lease times", 1)


def visit(site: LivedInSite, number: int) -> Visit:
    device = Device(f"visitor{number}", number, ANNEX)
    site.residents.move_in([device])
    made = Visit(device, site.residents.addresses[device.name], int(time.time()) + 1)
    wait_until(lambda: time.time() > made.at + 2, TIMEOUT_S, "a moment that is well within the lease")
    site.residents.release(device)
    return made


def restart(site: LivedInSite, server: Host, sources: Path | None = None, signal: str = "TERM") -> None:
    site.stop(server, signal)
    server.environment.pop("PYTHONPATH", None)
    if sources is not None:
        server.environment["PYTHONPATH"] = str(sources)
    site.start(server)
    site.wait_for_partners()
    assert server.json("ddhcpctl status")["version"] == (releases.LATEST if sources else __version__)


def history(server: Host, question: str) -> list[dict[str, Any]]:
    return server.json(f"ddhcpctl history {question}")["history"]


def assert_known(server: Host, visits: list[Visit]) -> None:
    """The server names each visitor for its address and its port."""
    exported = list(csv.DictReader(server.run("ddhcpctl history --csv").stdout.splitlines()))
    for each in visits:
        periods = history(server, f'{each.address} --at "$(date -d @{each.at} "+%F %T")"')
        named = [(period["hostname"], period["circuit_id"]) for period in periods]
        assert named == [(each.device.name, each.port)], f"{each.at}: {history(server, each.address)}"
        (period,) = periods
        assert period["ended_at"] == pytest.approx(each.at + 2, abs=3)
        assert not period.get("at_most")
        assert {row["name"] for row in exported if row["circuit-id"].endswith(each.port)} == {each.device.name}


def assert_leases_stay(site: LivedInSite, server: Host) -> None:
    leased = {row["address"] for row in server.json("ddhcpctl leases --state leased")["clients"]}
    assert leased == set(site.residents.addresses.values())
    site.residents.rebind(site.residents.awake)


def test_the_history_outlasts_an_upgrade_an_edit_a_crash_and_the_way_back(
    resources: contextlib.ExitStack, tmp_path: Path
) -> None:
    released = releases.extract(releases.LATEST, tmp_path)
    site = LivedInSite(tmp_path, resources, released)
    attic, cellar = site.servers
    move_in(site)
    visits = [visit(site, 701)]
    for number, server in enumerate(site.servers, 702):
        restart(site, server)
        visits.append(visit(site, number))
        assert_known(server, visits)
        assert_leases_stay(site, server)

    cellar.run("ddhcpctl config merge -", given=EDIT)
    site.residents.renew(site.residents.awake)
    visits.append(visit(site, 704))
    site.wait_for_partners()
    site.stop(attic, "KILL")
    assert_known(cellar, visits)
    site.start(attic)
    site.wait_for_partners()
    for name in ("laptop", "tablet", "till", "doorbell"):
        (period,) = history(attic, site.residents.addresses[name])
        assert (period["hostname"], period["ended_at"]) == (name, None)
        assert [row["address"] for row in attic.json(f"ddhcpctl leases {name}")["clients"]] == [period["address"]]

    for server in site.servers:
        restart(site, server, released)
        assert_known(server, visits)
        assert_leases_stay(site, server)


def test_an_end_that_no_server_saw_stays_marked(resources: contextlib.ExitStack, tmp_path: Path) -> None:
    site = LivedInSite(tmp_path, resources)
    attic, _ = site.servers
    move_in(site)
    attic.run("ddhcpctl config merge -", given=SHORT_GUEST_LEASES)
    site.residents.move_in([guest := newcomer(0, GUESTS)])
    ends_at = time.time() + site.residents.acks[guest.name].lease_time_s
    for server in site.servers:
        site.stop(server, "KILL")
    wait_until(lambda: time.time() > ends_at, TIMEOUT_S, "the end of the lease")
    for server in site.servers:
        site.start(server)
    site.wait_for_partners()
    wait_until(lambda: history(attic, guest.name)[0]["ended_at"], 3 * TIMEOUT_S, "an end", 1)

    for server, signal in zip(site.servers, ("TERM", "KILL"), strict=True):
        restart(site, server, signal=signal)
        (period,) = history(server, guest.name)
        assert period["at_most"]
        assert period["ended_at"] >= ends_at - 1
        assert "at most" in server.run(f"ddhcpctl history {guest.name}").stdout


def traces(server: Host, visitor: Visit) -> set[str]:
    """Return the commands that show a visitor's name or port, and the lists that have its MAC address."""
    mac = visitor.device.mac.hex(":")
    said = {
        each: server.run(f"ddhcpctl {each}").stdout for each in (*LISTS, f"explain {mac}", f"explain {visitor.address}")
    }
    for each in (f"history {visitor.address}", "history --csv"):
        said[each] = server.run(f"ddhcpctl {each} || true").stdout  # refused without a history
    named = {each for each, text in said.items() if visitor.device.name in text or visitor.port in text}
    return named | {each for each in LISTS if mac in said[each].lower()}


def files_with(server: Host, text: str) -> set[str]:
    return {Path(each).name for each in server.run(f"grep -rl {text} /var/lib/ddhcp || true").stdout.split()}


@pytest.mark.parametrize("retention", ["5s", "0"])
def test_a_departed_device_is_forgotten_and_gets_its_address_back(
    resources: contextlib.ExitStack, tmp_path: Path, retention: str
) -> None:
    site = LivedInSite(tmp_path, resources)
    attic, cellar = site.servers
    move_in(site)
    visitor = visit(site, 701)
    restart(site, attic, signal="KILL")
    assert traces(attic, visitor) >= {"leases --json", "history --csv"}
    assert files_with(attic, visitor.port)

    cellar.run(f"ddhcpctl config set history={retention}")
    wait_until(lambda: not any(traces(server, visitor) for server in site.servers), TIMEOUT_S, "no trace")
    for server in site.servers:
        restart(site, server)  # which empties SQLite's log of the former pages
        assert not files_with(server, visitor.port)
        assert files_with(server, visitor.device.name) <= {"leases.sqlite.names"}  # its right to the name
        assert_leases_stay(site, server)
    assert not traces(attic, visitor)
    site.residents.move_in([Device("stranger", 702, ANNEX)])
    assert site.residents.boot(visitor.device) == visitor.address
