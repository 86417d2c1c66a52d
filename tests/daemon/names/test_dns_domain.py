"""``dns-domain``: the domain in which each partner publishes a client, and what the client is told."""

from dataclasses import replace
from ipaddress import ip_address
from types import SimpleNamespace

import pytest

from ddhcp.core import Pool
from ddhcp.core.definitions.domain_tags import domain_tags
from ddhcp.core.policy import ClientClass, Network, Policy, Profile, Reservation, Subnet
from ddhcp.daemon.host_names import HostNames
from ddhcp.daemon.names.collector import NameCollector
from ddhcp.daemon.names.exchange import NameExchange
from ddhcp.daemon.names.leases import LocalLeases
from ddhcp.dhcp import FqdnPolicy
from ddhcp.dhcp6 import constants as c6
from support.dhcp6 import SUBNET, Lan6
from support.virtual_lan import mac

LAN = Network(0x0A000000, 24)
RESERVED = 0x0A0000F0


def published(lan: Lan6) -> dict[str, str]:
    """Return the addresses by name, as the second server publishes them."""
    lan.run_for(5)
    node = lan.nodes[1]
    leases = LocalLeases(node, HostNames(node).configured, lambda: lan.now)
    exchange = NameExchange(node, leases, lambda memo: None, lambda: True)
    collector = NameCollector(node, exchange, lambda work: work(), default_domain="lan", first_use_path=None)
    collector.update(lan.now)
    return {name.fqdn: str(ip_address(number)) for number, name in collector.table.names.items()}


def of_first_client(domain: str | None) -> tuple[ClientClass, ...]:
    return (ClientClass("first", mac_prefixes=(mac(1),), profile=Profile(dns_domain=domain)),)


def with_two_clients(policy: Policy) -> Lan6:
    lan = Lan6(policy=policy, pool=Pool(0x0A000000, 24, 32))
    lan.sent_names = {1: b"one", 2: b"two"}
    assert all(lan.boot(client, at=0) for client in (1, 2))
    return lan


@pytest.mark.parametrize(
    ("of_subnet", "of_class", "names"),
    [
        ("", None, set()),
        ("staff.example", None, {"one.staff.example", "two.staff.example"}),
        (None, "", {"two.option.example"}),
        ("", "lab.example", {"one.lab.example"}),
    ],
)
def test_the_most_specific_domain_applies(of_subnet: str | None, of_class: str | None, names: set[str]) -> None:
    subnet = Subnet(LAN, profile=Profile({15: b"option.example"}, dns_domain=of_subnet))
    assert published(with_two_clients(Policy(subnets=(subnet,), classes=of_first_client(of_class)))).keys() == names


@pytest.mark.parametrize(("edited", "name"), [("new.example", "one.new.example"), (None, "one.lan")])
def test_after_an_edit_of_its_class_a_client_has_no_name_until_it_renews(edited: str | None, name: str) -> None:
    lan = with_two_clients(Policy(classes=of_first_client("old.example")))
    lan.edit(classes=of_first_client(edited))
    assert published(lan).keys() == {"two.lan"}
    lan.renew([1], at=0)
    assert published(lan).keys() == {name, "two.lan"}


def test_a_reserved_host_follows_its_classes_unless_it_has_a_domain() -> None:
    hidden = (*of_first_client(""), ClientClass("listed", profile=Profile(dns_domain="")))
    hosts = (
        Reservation((mac(1),), address=RESERVED, hostname=b"matched"),
        Reservation((mac(3),), address=RESERVED + 1, hostname=b"away", classes=("listed",)),
        Reservation((mac(4),), address=RESERVED + 2, hostname=b"own", profile=Profile(dns_domain="own.example")),
    )
    lan = with_two_clients(Policy(everyone=Profile(dns_domain="all.example"), classes=hidden, reservations=hosts))
    assert published(lan).keys() == {"two.all.example", "own.own.example"}


@pytest.mark.parametrize(("domain", "flags", "names"), [("lab", 1, {"six.lab"}), ("", 4 | 2, set())])
def test_a_dhcpv6_client_is_told_whether_it_is_published(domain: str, flags: int, names: set[str]) -> None:
    everyone = ClientClass("all", none_of=("known",), profile=Profile(dns_domain=domain))
    subnet = replace(SUBNET, profile=Profile({15: b"option.example"}))
    lan = Lan6(policy=Policy(subnets6=(subnet,), classes=(everyone,)), fqdn_policy=FqdnPolicy(forward=True))
    lan.client(options={c6.OPT_CLIENT_FQDN: b"\1\3six"}, at=0).boot()
    assert lan.answers6[-1][1].options[c6.OPT_CLIENT_FQDN][0] == flags
    assert published(lan).keys() == names


@pytest.mark.interpreted
def test_each_domain_has_a_tag_of_its_own() -> None:
    classes = [SimpleNamespace(profile=Profile(dns_domain=f"d{number}.example")) for number in range(200)]
    assert len(set(domain_tags(classes).values()) - {0}) == 201
