"""What both servers of a dual-stack pair say while their LAN moves to another network."""

import contextlib
from dataclasses import replace

import pytest

from ddhcp.control_protocol.explanation import with_location
from ddhcp.core import dotted
from ddhcp.core import events as e
from support.managed_lan6 import ManagedLan6
from support.virtual_lan import mac

DEVICE = mac(1).hex(":").upper()
OLD, NEW, OTHER = 5, 6, 7  # the second byte of a network
RESERVED = f"10.{OLD}.0.21"


class Pair(ManagedLan6):
    def set_subnets(self, *networks, more=""):
        subnets = [f'{{ network = "10.{each}.0.0/24" }}' for each in networks] + ['{ network = "2001:db8:1::/64" }']
        self.servers[0].ask("config-apply", toml=f"subnet = [{', '.join(subnets)}]\n{more}", prune=True)
        self.pass_time(5)

    def connect(self, network):
        for number in (0, 1):
            link = replace(self.client_link(number), address=0x0A000002 + (network << 16) + number)
            self.feed(number, e.ClientLinkUp(link))
        self.pass_time(15)

    def said(self, subject):
        return [server.json("explain", subject)["because"] for server in self.servers]


@pytest.fixture
def pair(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        lan = Pair(tmp_path, monkeypatch, resources)
        lan.set_subnets(OLD)
        lan.connect(OLD)
        yield lan


@pytest.mark.slow
def test_explain_says_that_a_running_lease_and_its_reservation_are_left_behind(pair):
    reservation = f'reservation = [{{ mac = "{DEVICE}", address = "{RESERVED}" }}]'
    pair.set_subnets(OLD, more=reservation)
    assert pair.boot(1) or pair.boot(1)
    assert "no subnet" not in str(pair.said(DEVICE))
    pair.set_subnets(NEW, more=reservation)
    for because in pair.said(DEVICE):
        assert f"has {RESERVED}." in because[0]
        assert "no subnet" in because[1]
        assert because[2].endswith("The address is in no subnet, so the lease is not renewed.")
    pair.servers[0].ctl("release", RESERVED)
    assert "not renewed" not in str(pair.said(RESERVED))


@pytest.mark.slow
def test_a_device_that_has_moved_has_only_its_new_address(pair):
    assert pair.boot(1)
    old = dotted(pair.held[1])
    pair.set_subnets(NEW)
    pair.connect(NEW)
    assert pair.boot(1)
    former = f"{old} is in no subnet, and {DEVICE} has a later lease."
    for because in pair.said(DEVICE):
        assert f"has {dotted(pair.held[1])}." in because[0]
        assert [each[: len(former)] for each in because if old in each] == [former]
    assert all(because[0].startswith(former) for because in pair.said(old))


@pytest.mark.slow
def test_a_lease_in_another_subnet_is_no_former_one(pair):
    assert pair.boot(1)
    old = dotted(pair.held[1])
    pair.set_subnets(OLD, OTHER)
    pair.connect(OTHER)
    assert pair.boot(1)
    assert all(f"has {old}." in because[0] and "no subnet" not in str(because) for because in pair.said(old))


def test_explain_begins_with_the_running_lease_and_not_with_the_lowest_address():
    rows = [
        {"address": address, "state": state, "expires_in_s": 9, "node": "a", "there_s": None, "heard_ago_s": None}
        | {"hostname": "nas", "maker": None}
        for address, state in (("10.0.0.20", "released"), ("10.0.0.99", "leased"))
    ]
    assert with_location({"because": []}, rows)["because"][0].startswith("nas has 10.0.0.99.")


def lose_subnet(pair, numbers):
    """Let servers give up their client link, as the daemon does, and return what they then say about devices."""
    servers = [pair.servers[number] for number in numbers]
    for server in servers:
        waiting = replace(server.daemon_state(), client_interfaces=(), clients_without_policy=("client0",))
        server.daemon_state = lambda state=waiting: state
        server.feed_event(e.ClientLinkDown("client0"))
    for server in servers:
        server.ask("status")  # asks the partner for its report
    pair.pass_time(15)
    return [server.ask("status")["devices"]["text"] for server in servers]


@pytest.mark.slow
def test_a_server_points_to_its_partner_that_is_in_the_network(pair):
    assert "a partner still runs" in lose_subnet(pair, [0])[0]


@pytest.mark.slow
@pytest.mark.parametrize(("has_ipv6", "what"), [(True, "an IPv4 address"), (False, "an address")])
def test_neither_server_points_to_its_partner_while_both_lack_the_new_network(pair, has_ipv6, what):
    pair.set_subnets(NEW)
    if not has_ipv6:
        pair.servers[0].ask("config-apply", toml=f'subnet = [{{ network = "10.{NEW}.0.0/24" }}]', prune=True)
    assert all(text.startswith(f"No device gets {what}, as no server is") for text in lose_subnet(pair, [0, 1]))
