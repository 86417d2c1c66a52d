"""A name with an IPv4 and an IPv6 address keeps a DHCID until its last address goes (RFC 4703 5.5)."""

from ipaddress import ip_address

import dns.update
import pytest
from dns.rdataclass import ANY, NONE
from dns.rdatatype import ANY as ANY_TYPE
from dns.rdatatype import DHCID

from ddhcp.daemon.names.ddns.records import Registration
from ddhcp.daemon.names.ddns.updates import DnsUpdates

IPV4 = Registration("tv.example", int(ip_address("192.0.2.9")), b"\2" * 6, b"name", reverse=False)
IPV6 = IPV4._replace(address=int(ip_address("2001:db8::9")), client_id=b"\xffiaid-and-duid")


class OneName:
    """Stands in for the connection to a name server. Applies updates to a single name, as in RFC 2136 3.2 and 3.4."""

    def __init__(self):
        self.records = set()

    def lookup(self, name, rdtype):
        return [each for each in self.records if rdtype in (each.rdtype, ANY_TYPE)]

    def new_update(self, name):
        return dns.update.UpdateMessage(name.parent())

    def commit(self, update):
        if not all(map(self._holds, update.prerequisite)):
            return False
        for change in update.update:
            if change.deleting == ANY:
                self.records -= set(self.lookup(change.name, change.rdtype))
            elif change.deleting == NONE:
                self.records -= set(change)
            else:
                self.records |= set(change)
        return True

    def _holds(self, prerequisite):
        found = set(self.lookup(prerequisite.name, prerequisite.rdtype))
        if prerequisite.rdclass == ANY:
            return bool(found)
        return found == set(prerequisite)  # which is empty if it demands absence


@pytest.mark.parametrize(("first", "second"), [(IPV4, IPV6), (IPV6, IPV4)])
@pytest.mark.parametrize(("leaving", "staying"), [(IPV4, IPV6), (IPV6, IPV4)])
def test_a_dual_stack_name_keeps_a_dhcid_of_its_remaining_address(first, second, leaving, staying):
    server = OneName()
    updates = DnsUpdates([server], 60)
    updates.add(first)
    updates.add(second, sibling=first)
    updates.remove(leaving, sibling=staying)
    assert [each.to_digestable() for each in server.lookup(staying.fqdn, DHCID)] == staying.dhcids()[:1]
    assert [each.to_text() for each in server.records if each.rdtype != DHCID] == [str(staying.ip)]
    updates.remove(staying)
    assert not server.records
