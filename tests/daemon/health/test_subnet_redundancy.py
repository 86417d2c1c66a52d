"""Each subnet's redundancy follows from the messages that reach its servers; on a pair in virtual time."""

import contextlib
import json
import zlib
from dataclasses import replace
from ipaddress import IPv4Address, ip_address

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, ClientClass, Network, Profile, Reservation, Subnet, Subnet6
from ddhcp.daemon.cluster import reports
from ddhcp.daemon.health.daemon_checks import DaemonState
from ddhcp.daemon.health.subnet_redundancy import EVIDENCE_LASTS_S
from ddhcp.daemon.links.dhcp6_status import Dhcp6Status
from ddhcp.daemon.links.examination import Results
from ddhcp.daemon.links.own_addresses import OwnAddress
from ddhcp.daemon.links.trial import ATTEMPTS, REPEAT_S
from ddhcp.daemon.runtime.deferred import Deferred, settled
from ddhcp.daemon.wiring import build_api
from ddhcp.dhcp import constants as c
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6 import constants as c6
from ddhcp.sim.disk import Disk
from support.api_host import CONFIG, Host, lease
from support.dhcp6 import SUBNET, address, prefix
from support.managed_lan6 import ManagedLan6
from support.segment import chaddr_of, say
from support.subnet_redundancy import compare, discover, lan
from support.virtual_lan import LEASE_S
from support.virtual_swarm import VirtualSwarm

__all__ = ["lan"]  # fixtures

LAN, LAN6, FAR, FAR6 = "10.0.0.128/25", "2001:db8:1::/64", "10.20.0.0/24", "2001:db8:2::/64"
RELAY, OTHER_RELAY = 0x0A140001, 0x0A140002
BEHIND_RELAYS = Subnet(Network(0x0A140000, 24), relays=(Network(RELAY, 32), Network(OTHER_RELAY, 32)))
BOTH = (0, 1)


def judged(lan, network, at=0):
    found = lan.servers[at].ask("subnets")
    return next(row["redundancy"] for row in found["subnets"] + found["subnets6"] if row["network"] == network)


def states(lan, network, at=0):
    found = judged(lan, network, at)
    return found["state"], {server["name"]: server["state"] for server in found["servers"]}


def warnings(lan, name, at=0):
    return [each["text"] for each in lan.servers[at].ask("status")["problems"] if each["name"] == name]


@pytest.mark.slow
def test_a_subnet_is_unproven_until_a_client_reaches_both_and_again_a_day_later(lan):
    compare(lan)
    assert judged(lan, LAN)["state"] == "unproven"
    assert lan.servers[0].ask("status")["health"] == "ok"
    lan.arrive(1)
    compare(lan)
    for at in BOTH:
        assert states(lan, LAN, at) == ("redundant", {"attic": "proven", "cellar": "proven"})
    assert lan.servers[0].ask("status")["subnet_redundancy"] == {"redundant": 1, "unproven": 1, "single": 0, "none": 0}
    lan.run_for(EVIDENCE_LASTS_S)
    assert judged(lan, LAN)["state"] == "unproven"


def test_both_servers_warn_of_one_that_clients_stop_reaching_until_they_do_again(lan):
    lan.arrive(1)
    lan.pass_time(5)
    discover(lan, [0], 2)
    compare(lan)
    assert judged(lan, LAN)["state"] == "redundant"  # two broadcasts may just be lost
    discover(lan, [0])
    compare(lan)
    for at in BOTH:
        (text,) = warnings(lan, "subnet-not-redundant", at)
        assert f"{LAN}. Clients' messages do not reach cellar: allow UDP port 67" in text
    assert "do not reach cellar" in " ".join(lan.servers[0].ctl("subnets").split())
    assert f'ddhcp_subnet_possible_servers{{subnet="{LAN}"}} 1.0' in lan.servers[0].http("/metrics")
    discover(lan, BOTH)
    compare(lan)
    assert lan.servers[0].ask("status")["health"] == "ok"


def test_the_warning_holds_steadily_while_clients_keep_coming(lan):
    discover(lan, [0], 10)
    for _ in range(12):
        discover(lan, [0])
        assert all(warnings(lan, "subnet-not-redundant", at) for at in BOTH)


def test_the_evidence_against_a_server_outlives_its_partner(lan):
    discover(lan, [1], 3)
    compare(lan)
    lan.kill(1)
    compare(lan)
    assert states(lan, LAN) == ("none", {"attic": "unreached", "cellar": "absent"})
    assert "do not reach attic: allow UDP port 67" in warnings(lan, "subnet-unserved")[0]
    discover(lan, [0])
    compare(lan)
    assert states(lan, LAN) == ("single", {"attic": "proven", "cellar": "absent"})


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("hear_router", "state", "said"),
    [
        ((True, False), "single", "do not reach cellar: allow"),
        ((False, False), "none", "attic, cellar do not hear each other"),
        ((True, True), "none", "attic, cellar do not hear each other"),
    ],
)
def test_the_router_tells_which_of_two_separated_servers_is_off_the_link(lan, hear_router, state, said):
    compare(lan)
    for server, has_answered in zip(lan.servers, hear_router, strict=True):
        routers = {("client0", "10.0.0.129"): has_answered}
        server.api.cluster.evidence.examine = lambda x, y=routers: settled(Results({x.links[0]: []}, {}, lan.now, y))
    lan.servers[0].ask("check")
    compare(lan)
    assert judged(lan, LAN)["state"] == state
    assert said in judged(lan, LAN)["text"]


def check(lan, at=0, reaching=()):
    """Run a check whose requests reach only the servers ``reaching``, and return the state of the LAN."""
    trials, found = [], []

    def examine(wanted):
        answers = [(f"10.0.0.{2 + number}",) * 2 for number in reaching]
        trials.append((Deferred(), Results({wanted.links[0]: answers}, {}, lan.now)))
        return trials[-1][0]

    for number, server in enumerate(lan.servers):
        server.api.cluster.evidence.examine = examine
        server.api.cluster.evidence.addresses = lambda number=number: [f"10.0.0.{2 + number}"]
    lan.servers[at].api.answer({"command": "check"}).then(found.append)
    for _ in range(ATTEMPTS):
        lan.pass_time(0.05)
        for number in reaching:
            lan.client_sends(number, say(c.INFORM, 100, ciaddr=0x0A000082))
        lan.pass_time(REPEAT_S - 0.05)
    for trial, results in trials:
        trial.settle(results)
    while not found:
        lan.pass_time(0.001)
    return next(row["redundancy"]["state"] for row in found[0]["subnets"] if row["network"] == LAN)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("reaching", "state"), [(BOTH, "redundant"), ((0,), "single"), ((1,), "single"), ((), "none")])
def test_a_check_does_not_count_the_requests_of_the_check_before(lan, reaching, state):
    compare(lan)
    assert check(lan, reaching=BOTH) == "redundant"
    assert check(lan, reaching=reaching) == state


def test_a_check_does_not_count_a_client_that_came_just_before(lan):
    compare(lan)
    for number in BOTH:
        lan.client_sends(number, say(c.DISCOVER, 100))
    lan.pass_time(0.1)
    assert check(lan, reaching=[0]) == "single"


@pytest.mark.first_case_quick
@pytest.mark.parametrize("delay_s", range(0, 10, 3))
def test_the_finding_of_a_check_outlives_the_server_that_ran_it(lan, delay_s):
    compare(lan)
    lan.pass_time(delay_s)
    assert check(lan, reaching=[0]) == "single"
    lan.kill(0)
    compare(lan)
    assert check(lan, at=1) == "none"


def test_a_check_says_nothing_against_a_server_whose_address_has_changed_since(lan):
    compare(lan)
    assert check(lan, reaching=BOTH) == "redundant"
    lan.feed(1, e.ClientLinkUp(replace(lan.client_link(1), address=0x0A000017)))
    lan.servers[1].api.cluster.evidence.addresses = lambda: ["10.0.0.23"]
    compare(lan)
    assert [states(lan, LAN, at)[1]["cellar"] for at in BOTH] == ["proven"] * 2


def test_a_link_without_ipv4_is_not_called_unserved_while_it_has_dhcp6(lan):
    state = replace(lan.servers[0].daemon_state(), clients_missing=("eth3", "eth4"), dhcp6=Dhcp6Status(up=("eth3",)))
    lan.servers[0].daemon_state = lambda: state
    served, unserved = warnings(lan, "client-link-down")
    assert "no DHCPv4 replies" in served
    assert "ipv6-only-interfaces" in served
    assert "no replies" in unserved


def test_unicast_renewals_are_no_evidence_against_the_partner(lan):
    (client,) = lan.arrive(1)
    for _ in range(5):
        renewal = say(c.REQUEST, client, ciaddr=lan.held[client]).encode()
        lan.feed(0, e.DhcpReceived("client0", renewal, lan.held[client], lan.client_link(0).address))
        lan.pass_time(5)
    compare(lan)
    assert judged(lan, LAN)["state"] == "redundant"


def test_clients_that_came_while_a_server_had_no_link_do_not_count_against_it(lan):
    lan.feed(1, e.ClientLinkDown("client0"))
    discover(lan, [0], 8)
    assert states(lan, LAN) == ("single", {"attic": "proven", "cellar": "not-serving"})
    lan.feed(1, e.ClientLinkUp(lan.client_link(1)))
    compare(lan)
    assert states(lan, LAN) == ("unproven", {"attic": "proven", "cellar": "unproven"})


@pytest.mark.slow
def test_each_relay_must_reach_both_servers(lan):
    lan.edit(subnets=(BEHIND_RELAYS,))
    compare(lan)
    discover(lan, BOTH, giaddr=RELAY)
    compare(lan)
    assert judged(lan, FAR)["state"] == "redundant"
    discover(lan, [1], giaddr=OTHER_RELAY)
    compare(lan)
    assert judged(lan, FAR)["state"] == "unproven"
    discover(lan, [1], 2, giaddr=OTHER_RELAY)
    discover(lan, BOTH, giaddr=RELAY)
    compare(lan)
    (text,) = warnings(lan, "subnet-not-redundant")
    assert f"{FAR}. Messages from relay 10.20.0.2 do not reach attic" in text


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("network", "relays"), [(LAN6, ()), (FAR6, [Relay(0, address("2001:db8:2::1"), 1)])])
def test_dhcp6_clients_must_reach_both_servers(lan, network, relays):
    lan.edit(subnets6=(SUBNET, Subnet6(prefix(FAR6), relays=(prefix(FAR6),))))
    compare(lan)
    for _ in range(3):
        lan.client(at=0, relays=relays).send(c6.SOLICIT)
        lan.pass_time(2)
    compare(lan)
    (text,) = warnings(lan, "subnet-not-redundant")
    assert network in text
    assert "UDP port 547" in text
    lan.client(relays=relays).send(c6.SOLICIT)
    compare(lan)
    assert judged(lan, network)["state"] == "redundant"


def test_a_server_without_an_interface_in_a_subnet_needs_the_relay(lan):
    lan.edit(subnets=(BEHIND_RELAYS,))
    lan.feed(0, e.ClientLinkUp(e.ClientLink("vlan0", 0x0A140009, 24, b"\x02\0\0\0\x02\0")))
    compare(lan)
    for number in range(3):
        lan.feed(0, e.DhcpReceived("vlan0", say(c.DISCOVER, number + 1).encode(), 0, c.BROADCAST_ADDRESS))
        lan.pass_time(2)
    compare(lan)
    assert "do not reach cellar: make the subnet's relay forward to it" in judged(lan, FAR)["text"]


def test_a_server_that_has_not_heard_an_unlisted_dhcp6_relay_yet_is_unproven(lan):
    lan.edit(subnets6=(SUBNET, Subnet6(prefix(FAR6))))
    compare(lan)
    for expected in ("unproven", "unproven", "unreached"):
        lan.client(at=0, relays=[Relay(0, address("2001:db8:2::1"), 1)]).send(c6.SOLICIT)
        compare(lan)
        assert [states(lan, FAR6, at)[1]["cellar"] for at in BOTH] == [expected] * 2


def test_a_subnet_without_a_server_is_reported_unless_it_has_nothing_to_lease(lan):
    idle = Subnet(Network(0x0A150000, 24), is_dynamic=False)
    lan.edit(subnets=(replace(BEHIND_RELAYS, relays=()), idle))
    assert [judged(lan, network)["state"] for network in (FAR, "10.21.0.0/24")] == ["none", "unused"]
    (text,) = warnings(lan, "subnet-unserved")
    assert f"serve {FAR}. attic has no client interface there" in text


HOME = Subnet(Network(0x0A000000, 24))
ONLY_KNOWN = replace(HOME, only=("known",))
NEEDS_RESERVATION = f"a device needs a reservation in {HOME.network} (`reservations-only` or `only`)"


@pytest.mark.first_case_quick
@pytest.mark.parametrize("subnet", [replace(HOME, is_dynamic=False), ONLY_KNOWN])
def test_a_pair_that_admits_no_device_says_so_and_why(lan, subnet):
    lan.edit(subnets=(subnet,), subnets6=(), serves_prefix=False)
    status = lan.servers[0].ask("status")
    assert status["devices"]["text"] == f"No device gets an address: {NEEDS_RESERVATION}, and there is none."
    assert (status["health"], status["failover"]["headline"]) == ("warning", "Nothing to lease")
    assert NEEDS_RESERVATION in warnings(lan, "reservations-missing")[0]
    lan.servers[0].http("/redundantz", status=503)
    lan.edit(reservations=(Reservation((bytes(5) + b"\1",), address=0x0A0000F0),))
    assert lan.servers[0].ask("status")["devices"]["text"] == "Devices with a reservation get their addresses."
    assert not warnings(lan, "reservations-missing")


@pytest.mark.slow
def test_the_sentence_about_devices_names_a_subnet_for_some_classes(lan):
    lan.edit(
        subnets=(replace(HOME, only=("phones",)),), classes=(ClientClass("phones", (b"snom",)),), serves_prefix=False
    )
    text = lan.servers[0].ask("status")["devices"]["text"]
    assert text == f"Known and new devices get addresses, but need a certain class in {HOME.network}."
    lan.edit(subnets6=())
    text = lan.servers[0].ask("status")["devices"]["text"]
    assert text == "Only devices with a reservation or of certain classes get addresses."


@pytest.mark.slow
def test_a_dead_partner_is_absent_and_a_retired_one_is_not_listed(lan):
    lan.arrive(1)
    compare(lan)
    lan.kill(1)
    assert states(lan, LAN) == ("single", {"attic": "proven", "cellar": "absent"})
    assert not warnings(lan, "subnet-not-redundant")
    lan.servers[0].ask("retire", node="cellar")
    assert states(lan, LAN) == ("single", {"attic": "proven"})
    found = lan.servers[0].ask("subnets")
    assert [row["servers"] for row in found["subnets"] + found["subnets6"]] == [["attic"], ["attic"]]


@pytest.mark.slow
def test_a_server_that_returns_alone_does_not_blame_its_partners_interfaces(lan):
    lan.arrive(1)
    lan.stop(0)
    lan.kill(1)
    lan.restart(0)
    lan.servers[0].api = build_api(lan.nodes[0], lan.servers[0], lan.servers[0].log.recent, lan.time)
    for _ in range(15):
        lan.pass_time(1)
        assert not warnings(lan, "subnet-not-redundant")


@pytest.mark.slow
def test_reports_of_many_subnets_take_several_messages(lan):
    many = [
        Subnet(Network(0x0B000000 + (n << 8), 24), relays=(Network(0x0B000001 + (n << 8), 32),)) for n in range(400)
    ]
    lan.edit(
        subnets=tuple(replace(x, ranges=(AddressRange(x.network.prefix + 9, x.network.prefix + 9),)) for x in many)
    )
    compare(lan)
    discover(lan, BOTH, giaddr=many[-1].network.prefix + 1)
    compare(lan)
    assert len(reports.pack(lan.servers[0].api.cluster.evidence.reports[b""].report)) > 1024
    assert judged(lan, str(many[-1].network))["state"] == "redundant"


class Mesh(ManagedLan6):
    def client_link(self, number):
        return e.ClientLink("client0", 0x0A000002, 24, b"\x02\0\0\0\0\x01")

    def client_link6(self, number):
        return super().client_link6(0)


def test_mesh_nodes_have_clients_of_their_own_and_exchange_no_reports(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        mesh = Mesh(tmp_path, monkeypatch, resources)
        discover(mesh, [0], 5)
        compare(mesh)
        assert not mesh.servers[0].api.cluster.evidence.reports
        found = mesh.servers[0].ask("check")
        assert [each["state"] for each in found["servers"]] == ["checked", "checked"]
        assert {row["redundancy"]["state"] for row in found["subnets"]} == {"unproven"}
        assert {each["name"] for each in found["findings"]} == {"no-router", "no-dns-server"}


@pytest.mark.parametrize(("dns_server", "is_single"), [("10.0.0.2", False), ("10.0.0.11", True)])
def test_the_common_address_of_a_mesh_is_no_single_dns_server(tmp_path, monkeypatch, dns_server, is_single):
    with contextlib.ExitStack() as resources:
        mesh = Mesh(tmp_path, monkeypatch, resources, options={6: IPv4Address(dns_server).packed})
        for number, server in enumerate(mesh.servers):
            server.api.cluster.evidence.addresses = ["10.0.0.2", f"10.0.0.1{number}"].copy
        found = [each["name"] for each in mesh.servers[0].ask("check")["findings"]]
        assert ("dns-not-redundant" in found) == is_single


@pytest.mark.slow
def test_a_mesh_counts_all_its_servers_and_one_is_safe_to_stop():
    mesh = VirtualSwarm(18, CONFIG)
    mesh.run_for(20)
    address = int(IPv4Address(lease(mesh, 0, 1)))
    mesh.run_for(5)
    host = Host(mesh, 0)
    assert host.ask("subnets")["subnets"][0]["redundancy"]["possible"] == 18
    status = host.status()
    assert (status["devices"]["new"], status["failover"]["headline"]) == ("all", "Replicated")
    assert status["stop"]["safe"]
    assert set(mesh.storing(address)) > {0}


class TwoSites(ManagedLan6):
    def client_link(self, number):
        link = super().client_link(number)
        return replace(link, address=0x0A630002) if number == 2 else link

    def client_link6(self, number):
        link = super().client_link6(number)
        return replace(link, addresses=()) if number == 2 else link


@pytest.mark.slow
@pytest.mark.parametrize(("answering", "state"), [(1, "redundant"), (0, "unproven")])
def test_a_check_proves_a_pair_at_another_site(tmp_path, monkeypatch, answering, state):
    with contextlib.ExitStack() as resources:
        lan = TwoSites(tmp_path, monkeypatch, resources, names=("attic", "cellar", "branch"))
        for number in BOTH:
            own, answer = f"10.0.0.{2 + number}", f"10.0.0.{2 + (number ^ answering)}"
            evidence = lan.servers[number].api.cluster.evidence
            evidence.addresses = lambda own=own: [own]
            evidence.examine = lambda x, answer=answer: settled(Results({x.links[0]: [(answer, answer)]}, {}, lan.now))
        lan.servers[2].ask("check")
        compare(lan)
        assert judged(lan, LAN, at=2)["state"] == state


def test_a_partner_that_sends_no_report_is_proven_by_its_answer_to_the_check(lan, monkeypatch):
    attic, cellar = (server.api.cluster.evidence for server in lan.servers)
    monkeypatch.setattr(cellar, "handle_request", lambda *_: None)
    discover(lan, BOTH, 3)
    compare(lan)
    assert states(lan, LAN) == ("unproven", {"attic": "proven", "cellar": "unproven"})
    attic.examine = lambda wanted: settled(Results({wanted.links[0]: [("10.0.0.3", "10.0.0.3")]}, {}, lan.now))
    assert "not-checked" in [each["name"] for each in lan.servers[0].ask("check")["findings"]]
    assert judged(lan, LAN)["state"] == "redundant"


@pytest.mark.slow
def test_the_check_names_a_missing_router_unless_it_is_omitted_on_purpose(lan):
    def findings():
        return {each["name"] for each in json.loads(lan.servers[0].http("/api/v1/check", "POST"))["findings"]}

    options = {c.OPT_ROUTER: b"", c.OPT_DNS: b""}
    lan.edit(subnets=(BEHIND_RELAYS,))
    lacking = [each["text"] for each in lan.servers[0].ask("check")["findings"] if FAR in each["text"]]
    assert len(lacking) == 2
    assert findings() == {"no-router", "no-dns-server"}
    lan.edit(subnets=(replace(BEHIND_RELAYS, profile=Profile(options=options)),))
    assert not [each for each in lan.servers[0].ask("check")["findings"] if FAR in each["text"]]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("router", "is_found"), [(0x0A140001, False), (0x0A150001, True)])
def test_the_check_names_a_router_outside_its_subnet(lan, router, is_found):
    lan.edit(subnets=(replace(BEHIND_RELAYS, profile=Profile(options={c.OPT_ROUTER: router.to_bytes(4)})),))
    assert ("router-outside-subnet" in [each["name"] for each in lan.servers[0].ask("check")["findings"]]) == is_found


@pytest.mark.slow
def test_a_server_counts_only_with_free_addresses_of_its_own(lan):
    """A server that has lost its store gets none until the leases that it may have granted have ended."""
    lan.arrive(70)
    lan.kill(1)
    lan.restart(1, Disk())
    lan.servers[1].api = build_api(lan.nodes[1], lan.servers[1], lan.servers[1].log.recent, lan.time)
    for _ in range(3):
        discover(lan, BOTH)
        compare(lan)
    assert not lan.servers[1].ask("status")["leases"]["free"]
    for at in BOTH:
        assert states(lan, LAN, at) == ("single", {"attic": "proven", "cellar": "unready"})
        assert "cellar has no free address" in warnings(lan, "subnet-not-redundant", at)[0]
    lan.run_for(2 * LEASE_S)
    discover(lan, BOTH)
    compare(lan)
    assert judged(lan, LAN)["state"] == "redundant"


@pytest.mark.slow
def test_a_full_subnet_is_still_redundant(lan):
    lan.arrive(200)
    for _ in range(3):
        compare(lan)
    assert judged(lan, LAN)["state"] == "redundant"


def test_explain_counts_the_free_addresses_of_the_clients_own_subnet(lan):
    lan.edit(subnets=(replace(BEHIND_RELAYS, ranges=(AddressRange(RELAY + 3, RELAY + 3),)),))
    lan.pass_time(20)
    lan.stop(1)
    lan.client_sends(0, say(c.DISCOVER, 1, giaddr=RELAY))
    lan.pass_time(5)
    lan.client_sends(0, say(c.REQUEST, 1, giaddr=RELAY, o50=RELAY + 3, o54=lan.client_link(0).address))
    discover(lan, [0], giaddr=RELAY)
    waiting, unknown = (lan.servers[0].ctl("explain", chaddr_of(x)[:6].hex(":")) for x in (100, 7))
    assert f"no free address in {FAR}" in " ".join(waiting.split())
    assert "would be offered" not in waiting
    assert f"no free address in {FAR}" in " ".join(unknown.split())
    assert f"free addresses in {LAN}" in " ".join(unknown.split())


def test_partners_that_cannot_replicate_are_not_redundant(lan):
    lan.arrive(1)
    lan.partition(splits_lan=False)
    lan.pass_time(90)
    assert judged(lan, LAN)["state"] == "single"


@pytest.mark.slow
def test_a_removed_subnet_is_no_longer_listed(lan):
    lan.edit(subnets=(BEHIND_RELAYS,))
    lan.edit(subnets=())
    assert FAR not in [row["network"] for row in lan.servers[0].ask("subnets")["subnets"]]
    assert lan.servers[0].ask("status")["subnet_redundancy"]["none"] == 0


def test_any_number_of_checks_at_once_get_one_answer(lan):
    answers = []
    lan.servers[0].api.cluster.evidence.examine = lambda wanted: trial
    trial = Deferred()
    for _ in range(100):
        lan.servers[0].api.answer({"command": "check"}).then(answers.append)
    lan.pass_time(1)
    trial.settle(Results({}, {}))
    lan.pass_time(1)
    assert answers == [answers[0]] * 100
    assert answers[0]["servers"] == [{"name": name, "state": "checked"} for name in ("attic", "cellar")]


def own(text, **state):
    return OwnAddress("client0", ip_address(text), **state)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("addresses", "said"),
    [
        ([own("10.0.0.130"), own("2001:db8:1::2", is_dynamic=True)], ""),
        ([own("10.0.0.130", is_dynamic=True)], "10.0.0.130 on client0 is leased from a DHCP server"),
        ([own("10.0.0.130", is_dynamic=True), own("10.0.0.131")], ""),
        ([own("2001:db8:1::2", is_deprecated=True), own("2001:db8:2::2")], "2001:db8:1::2 on client0 is deprecated"),
        ([own("2001:db8:1::2", is_deprecated=True), own("2001:db8:1::9")], ""),
        ([own("2001:db8:1::2", is_gone=True), own("2001:db8:2::2")], "2001:db8:1::2 on client0 is gone"),
        ([own("2001:db8:7::2", is_gone=True)], ""),
    ],
)
def test_a_server_reports_an_address_that_it_cannot_keep(lan, addresses, said):
    state = DaemonState("server0", True, ("client0",), (), "sqlite", None, 10.0, addresses=tuple(addresses))
    lan.servers[0].daemon_state = lambda: state
    assert [said in text for text in warnings(lan, "own-address")] == ([True] if said else [])


@pytest.mark.slow
def test_a_server_does_not_miss_its_address_in_a_subnet_that_was_removed(lan):
    server = lan.servers[0]
    state = replace(server.daemon_state(), addresses=(own("10.0.0.130", is_gone=True), own("10.0.7.2")))
    server.daemon_state = lambda: state
    for network, is_missed in (("10.0.0.0/24", True), ("10.0.7.0/24", False)):
        server.ask("config-apply", toml=f'[[subnet]]\nnetwork = "{network}"', prune=True)
        assert bool(warnings(lan, "own-address")) == is_missed


def test_a_server_reports_that_a_client_has_its_address(lan):
    (client,) = lan.arrive(1)
    state = replace(lan.servers[0].daemon_state(), addresses=(own(IPv4Address(lan.held[client])),))
    lan.servers[0].daemon_state = lambda: state
    assert "is leased to a client too" in warnings(lan, "own-address")[0]
    lease = lan.nodes[0].lease_at(lan.held[client])
    its_own = replace(state.addresses[0], machine_macs=frozenset({lease.chaddr[:6]}))
    state = replace(state, addresses=(its_own,))
    assert not warnings(lan, "own-address"), "the server once had its address by DHCP"


JSON = st.recursive(st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=3), st.lists)


@pytest.mark.slow
@given(st.binary() | JSON.map(lambda value: zlib.compress(json.dumps(value).encode())))
def test_a_malformed_report_is_dropped(data):
    found = reports.unpack(reports.Report, data)
    assert found is None or reports.unpack(reports.Report, reports.pack(found)) == found


def test_a_report_may_gain_fields():
    later = [["10.0.0.2"], [["10.0.0.0/24", 1, True, [["", 2, 3, "new"]], 4, 5, [], 6, True, 7, [], "new"]], [], "new"]
    found = reports.unpack(reports.Report, zlib.compress(json.dumps(later).encode()))
    assert found.subnets[0].paths == [reports.Path("", 2, 3)]
