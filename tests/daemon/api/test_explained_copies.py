"""``explain`` tells a server's own lease from its copy of a partner's."""

from support.api_host import Host
from support.virtual_lan import VirtualLan


def test_only_the_server_that_owns_a_lease_gives_it_as_its_own():
    lan = VirtualLan()
    lan.arrive(1)
    hosts = [Host(lan, number) for number in (0, 1)]
    listed = [host.ask("leases")["leases"] for host in hosts]
    (lease,) = [row for rows in listed for row in rows]
    for host, rows in zip(hosts, listed, strict=True):
        explained = host.ask("explain", subject=lease["mac"])
        assert lease["address"] in " ".join(explained["because"]), "both servers know the lease"
        assert (explained["lease"] is not None) == bool(rows)
