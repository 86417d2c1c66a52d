"""The lived-in network on real daemons, through an upgrade, an edit, two failures and a replaced disk."""

import contextlib
from collections.abc import Iterator
from functools import partial
from ipaddress import IPv4Address
from itertools import count
from pathlib import Path

import pytest

from ddhcp import __version__
from ddhcp.dhcp import constants as c
from ddhcp.testbed.waiting import wait_until
from support import releases
from support.hosts import TIMEOUT_S, Host
from support.lived_in.daemons import LivedInSite
from support.lived_in.network import ANNEX, DEVICES, DOMAIN, GUESTS, HOME, newcomer
from support.lived_in.programs import PROGRAMS, RealClient
from support.setup_site import resolve

pytestmark = pytest.mark.slow


@pytest.fixture
def released_site(isolated: None, tmp_path: Path) -> Iterator[LivedInSite]:
    sources = releases.extract(releases.LATEST, tmp_path)
    with contextlib.ExitStack() as resources:
        yield LivedInSite(tmp_path, resources, sources)


def version(server: Host) -> str:
    return server.json("ddhcpctl status")["version"]


def test_all_devices_keep_their_addresses(released_site: LivedInSite) -> None:
    site, residents, numbers = released_site, released_site.residents, count()
    programs = [RealClient(site.home, name) for name in PROGRAMS]
    residents.move_in()
    wait_until(residents.renew_short_leases, TIMEOUT_S, "full lease times", 1)
    held = [each.wait_for_leases() for each in programs]

    def check_service(*links: str) -> None:
        """A new device comes to each of these links, and all that are awake ask for their leases."""
        for each in programs:
            each.confirm()
        residents.move_in(newcomer(next(numbers), link) for link in links)
        residents.rebind(residents.awake)
        assert [each.wait_for_leases() for each in programs] == held
        in_use = [*residents.addresses.values(), *(address for each in held for address in each)]
        assert len(set(in_use)) == len(in_use)

    for server in site.servers:
        assert version(server) == releases.LATEST
        site.stop(server)
        check_service(HOME, GUESTS, ANNEX)
        del server.environment["PYTHONPATH"]
        site.start(server)
        site.wait_for_partners()
        assert version(server) == __version__
        check_service(GUESTS, ANNEX)
        residents.renew(residents.awake)
        residents.release(visitor := residents.devices[f"sensor{site.servers.index(server)}"])
        residents.move_in([visitor])

    attic, cellar = site.servers
    cellar.run("ddhcpctl config merge -", given=f'[[subnet]]\nnetwork = "{HOME}0/24"\nranges = "{HOME}100-{HOME}159"')
    attic.run(f"ddhcpctl config set dns-servers={HOME}54; ddhcpctl reserve tv {residents.addresses['tv']}")
    check_service(HOME, HOME, HOME)  # more than the old range had left
    assert residents.acks["guest1"].options[c.OPT_DNS] == IPv4Address(f"{HOME}54").packed

    for server in site.servers:
        site.wait_for_partners()
        site.stop(server, "KILL")
        check_service(HOME, GUESTS, ANNEX)
        site.start(server)

    site.wait_for_partners()
    for number, server in enumerate(site.servers, 2):
        listed = server.json("ddhcpctl leases")
        addresses = {row["address"] for row in listed["clients"] + listed["clients6"]}
        assert addresses == set(residents.addresses.values()).union(*held)
        for name in ("tablet", "printer", "container", "compute"):
            found = wait_until(partial(resolve, f"{name}.{DOMAIN}", f"{HOME}{number}"), TIMEOUT_S, name, 0.5)
            assert found == [residents.acks[name].yiaddr]

    site.stop(cellar, "KILL")
    cellar.run("rm -r /var/lib/ddhcp/* /etc/ddhcp/*")
    cellar.run(f"{site.init['join_command']} -c eth0")
    site.wait_for_partners("recovering")
    assert "lost-store" in [wait["reason"] for wait in cellar.json("ddhcpctl status")["redundancy"]["waits"]]
    check_service(HOME, GUESTS, ANNEX)
    residents.reboot(DEVICES)
    assert [residents.acks[each.name].lease_time_s for each in DEVICES] == [each.lease_s for each in DEVICES]
    site.stop(attic, "KILL")
    check_service()  # from the new disk alone
