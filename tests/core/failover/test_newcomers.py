"""A server that joins while another is missing leaves alone what that one may have claimed unheard."""

from dataclasses import replace

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Profile, Subnet
from ddhcp.core.pool import Pool
from ddhcp.core.state.blocks import BlockState
from ddhcp.dhcp import constants as c
from support.newcomers import NEW, after_service_alone, after_unheard_leases, perform, reserve, shown_as_withheld
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac

OFFICE, GUEST_S = 0x0A000100, 900


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire join", "join retire", "join", "retire join restart", "retire join kill"])
def test_a_replacement_does_not_lease_the_addresses_of_its_predecessor(survivor, steps):
    lan = after_unheard_leases(survivor)
    perform(lan, survivor, steps)
    assert lan.arrive(RANGE_SIZE, at=NEW)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_after_the_wait_a_replacement_uses_the_whole_range_or_its_share_alone(survivor):
    lan = after_unheard_leases(survivor)
    lan.retire(1 - survivor, at=survivor)
    lan.join()
    lan.run_for(700)
    blocks = len(lan.nodes[NEW].block_views(lan.now))
    lan.kill(survivor)
    clients = lan.arrive(RANGE_SIZE)
    assert len(lan.nodes[NEW].block_views(lan.now)) > blocks
    lan.start(survivor)
    assert len(clients + lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_explains_the_same_waits_as_the_survivor(survivor):
    lan = after_unheard_leases(survivor)
    lan.retire(1 - survivor, at=survivor)
    lan.join()
    old, new = shown_as_withheld(lan, survivor), shown_as_withheld(lan, NEW)
    assert old
    assert {x: view.reason for x, view in new.items()} == {x: view.reason for x, view in old.items()}
    assert all(view.ends_s == pytest.approx(old[x].ends_s, abs=5) for x, view in new.items())
    assert not new.keys() & {lan.held[client] for client in lan.arrive(RANGE_SIZE)}
    lan.run_for(700)
    assert shown_as_withheld(lan, NEW) == {}


@pytest.mark.parametrize("survivor", [0, 1])
def test_only_the_old_servers_share_is_shown_as_withheld(survivor):
    lan = after_unheard_leases(survivor)
    lan.retire(1 - survivor, at=survivor)
    withheld = shown_as_withheld(lan, survivor).keys()
    leased = {lan.held[client] for client in lan.arrive(RANGE_SIZE)}
    assert withheld
    assert len(leased) > 12
    assert not withheld & leased


@pytest.mark.first_case_quick
@pytest.mark.parametrize("block_size", [8, 32])
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_that_is_left_alone_renews_the_unknown_leases_of_its_predecessor(survivor, block_size):
    lan = after_unheard_leases(survivor, block_size)
    lan.retire(1 - survivor, at=survivor)
    lan.join()
    lan.kill(survivor)
    lan.declare_down(survivor, at=NEW)
    assert 0 not in lan.renew(list(lan.held))
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor_is_down", [False, True])
@pytest.mark.parametrize("survivor", [0, 1])
def test_an_old_server_keeps_its_share_until_it_is_declared_down(survivor, survivor_is_down):
    lan, old = VirtualLan(pool=Pool(0x0A000080, 25, 8)), 1 - survivor
    lan.arrive(4)
    lan.kill(old)
    lan.join()
    lan.run_for(30)
    if survivor_is_down:
        lan.kill(survivor)
        lan.declare_down(survivor, at=NEW)
    lan.partition()
    lan.start(old)
    lan.run_for(700)
    assert lan.arrive(RANGE_SIZE, at=NEW)
    assert lan.arrive(RANGE_SIZE, at=old)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("has_timer", [False, True])
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_that_outlives_both_old_servers_gets_the_whole_range(survivor, has_timer):
    lan = after_unheard_leases(survivor)
    lan.join()
    if has_timer:
        lan.reconfigure(peer_down_after_s=2 * LEASE_S + 100)
    lan.run_for(30)
    lan.kill(survivor)
    if not has_timer:
        for old in (0, 1):
            lan.declare_down(old, at=NEW)
    lan.run_for((5 if has_timer else 1.1) * LEASE_S)
    for client in list(lan.held):
        lan.release(lan.held.pop(client))
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE


@pytest.mark.slow
@pytest.mark.parametrize("near", [0, 1])
def test_a_newcomer_gets_no_block_of_the_far_side_before_a_split_shows_after_a_power_cut(near):
    lan, far = VirtualLan(pool=Pool(0x0A000080, 26, 2)), 1 - near
    arbitration = lan.nodes[far]._components.arbitration
    share = {index for index in range(32) if arbitration.sharer(index, lan.now) == lan.addresses[far]}
    lan.cut = lambda sender, receiver: far in (sender, receiver)
    lan.join()
    lan.feed(NEW, e.Reconfigure(replace(lan.nodes[NEW].config, spare_leases=64)))
    lan.stopped.update(lan.running())
    lan.run_for(86400)
    lan.restart(NEW)
    lan.restart(near)
    lan.run_for(20)
    owned = lan.nodes[NEW].own_blocks(lan.now)
    assert owned
    assert not owned & share


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_asks_the_survivor_which_hears_that_the_old_server_runs_again(survivor):
    lan, old = after_unheard_leases(survivor), 1 - survivor
    unheard = list(lan.held)[4:]
    lan.declare_down(old, at=survivor)
    lan.join()
    lan.cut = lambda sender, receiver: old in (sender, receiver)
    lan.deaf = {old}
    lan.start(old)
    assert 0 not in lan.keep_renewing(unheard, 900, at=old)
    assert lan.arrive(RANGE_SIZE, at=NEW)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    "steps",
    [
        "retire join",
        "join retire",
        "retire join kill",
        "retire join stop",
        "retire join kill survivor-down",
        "join retire restart kill survivor-down",
        "join kill survivor-down old-down",
        "retire join kill survivor-retired",
        "retire wait wait join kill survivor-down",
        "join stop survivor-retired wait restart",
        "retire slow-join kill survivor-down",
    ],
)
def test_a_replacement_waits_as_long_as_a_survivor_that_has_missed_leases(survivor, steps):
    lan = after_service_alone(survivor)
    perform(lan, survivor, steps)
    lan.run_for(700)
    lan.arrive(RANGE_SIZE)
    assert lan.duplicates == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire join", "join retire"])
def test_a_replacement_does_not_vouch_for_a_survivor_whose_power_was_cut(survivor, steps):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    lan.kill(survivor)
    lan.kill(1 - survivor)
    lan.forget_absence(survivor)
    lan.start(survivor)
    lan.run_for(120)
    perform(lan, survivor, steps)
    assert max(wait.ends_s for wait in lan.nodes[survivor].inspect.redundancy(lan.now).waits) > 0.9 * LEASE_S
    lan.run_for(1.1 * LEASE_S)
    assert {node.inspect.redundancy(lan.now).standing for node in (lan.nodes[survivor], lan.nodes[NEW])} == {"current"}
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    ("steps", "wait_s"),
    [
        ("retire join kill survivor-down", 700),
        ("join retire kill survivor-down", 700),
        ("join kill survivor-down old-down end-wait", 0),
    ],
)
def test_a_replacement_that_is_left_alone_waits_no_longer_than_it_must(survivor, steps, wait_s):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    lan.kill(1 - survivor)
    perform(lan, survivor, steps)
    lan.run_for(wait_s)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("retire join", ""),
        ("retire", "join"),
        ("retire join", "restart"),
        ("join", "kill"),
        ("join", "kill survivor-down old-down"),
    ],
)
def test_a_reservation_takes_no_address_from_a_client_of_the_predecessor(survivor, before, after):
    lan = after_unheard_leases(survivor)
    perform(lan, survivor, before)
    hosts = reserve(lan, list(lan.held.values())[4::7])
    perform(lan, survivor, after)
    for host in hosts:
        assert lan.boot(host) or lan.boot(host)
        lan.boot(host, at=NEW)
    assert lan.duplicates == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("wait_s", [0, 700])
def test_hosts_that_the_predecessor_knew_get_their_addresses_after_a_replacement(survivor, wait_s):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    hosts = reserve(lan, sorted(set(range(0x0A000083, 0x0A0000FF, 5)).difference(lan.held.values())))
    lan.run_for(120)
    lan.kill(1 - survivor)
    perform(lan, survivor, "retire join")
    lan.run_for(wait_s)
    for host, address in hosts.items():
        assert lan.boot(host) or lan.boot(host)
        assert lan.held[host] == address


REPLACEMENTS = ["retire", "retire join", "join retire", "retire join restart", "retire join kill survivor-down"]


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", REPLACEMENTS)
@pytest.mark.parametrize("past", [after_unheard_leases, after_service_alone])
def test_a_host_lacks_its_reserved_address_for_as_long_as_explain_says(past, survivor, steps):
    lan = past(survivor)
    perform(lan, survivor, steps)
    hosts = reserve(lan, list(lan.held.values())[4::7])
    shown = [shown_as_withheld(lan, server) for server in lan.running()]
    withheld = {host: x for host, x in hosts.items() if not (lan.boot(host) or lan.boot(host)) or lan.held[host] != x}
    assert withheld
    for address in withheld.values():
        assert all(address in waits for waits in shown)
        assert len({round(waits[address].ends_s / 60) for waits in shown}) == 1
    assert not set(hosts.values()).difference(withheld.values()).intersection(shown[0])
    lan.run_for(max(shown[0][x].ends_s for x in withheld.values()))
    for host, address in withheld.items():
        assert lan.boot(host) or lan.boot(host)
        assert lan.held[host] == address


@pytest.mark.parametrize("survivor", [0, 1])
def test_explain_shows_no_wait_for_a_reservation_that_the_missing_partner_knew(survivor):
    lan = VirtualLan(pool=Pool(0x0A000080, 25, 8))
    lan.arrive(4)
    hosts = reserve(lan, sorted(set(range(0x0A000083, 0x0A0000FF, 5)).difference(lan.held.values())))
    lan.run_for(120)
    lan.kill(1 - survivor)
    lan.declare_down(1 - survivor, at=survivor)
    shown = shown_as_withheld(lan, survivor)
    assert shown
    assert shown.keys().isdisjoint(hosts.values())


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    "steps",
    [*REPLACEMENTS, "retire join stop survivor-retired", "join kill survivor-down old-down", "retire wait join"],
)
@pytest.mark.parametrize("past", [after_unheard_leases, after_service_alone])
def test_the_status_and_explain_agree_on_the_last_wait_of_every_server(past, survivor, steps):
    lan = past(survivor)
    perform(lan, survivor, steps)
    last = []
    for server in lan.running():
        explained = max((x.ends_s for x in shown_as_withheld(lan, server).values()), default=0)
        last.append(max((x.ends_s for x in lan.nodes[server].inspect.redundancy(lan.now).waits), default=0))
        assert last[-1] == pytest.approx(explained, abs=1)
    assert last[-1] == pytest.approx(last[0], abs=300)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire", "retire join kill"])
def test_the_status_names_a_subnet_in_which_no_block_is_claimed_yet(survivor, steps):
    subnets = Subnet(Network(0x0A000000, 24)), Subnet(Network(0x0A000100, 24))
    lan = VirtualLan(pool=Pool(0x0A000000, 24, 8), policy=Policy(subnets=subnets))
    lan.arrive(4)
    lan.kill(1 - survivor)
    perform(lan, survivor, steps)
    inspect = lan.nodes[lan.running()[0]].inspect
    explained = {x.subnets for address in range(0x0A000100, 0x0A000200) if (x := inspect.waits.at(address, lan.now))}
    assert explained == {("10.0.1.0/24",)}
    assert "10.0.1.0/24" in [subnet for wait in inspect.redundancy(lan.now).waits for subnet in wait.subnets]


class OfficeAndGuests(VirtualLan):
    """The guests have short leases. Only the servers in ``at_office`` have a link to the office."""

    def __init__(self, at_office):
        self.at_office = at_office
        ranges = (AddressRange(0x0A000081, 0x0A0000FE),)
        guests = Subnet(Network(0x0A000000, 24), ranges=ranges, profile=Profile(lease_time_s=GUEST_S))
        super().__init__(pool=Pool(0x0A000000, 24, 8), policy=Policy(subnets=(guests, Subnet(Network(OFFICE, 25)))))

    def feed(self, number, event):
        if isinstance(event, e.ClientLinkUp) and number in self.at_office:
            super().feed(number, e.ClientLinkUp(e.ClientLink("office", OFFICE + 2 + number, 25, mac(800 + number))))
        return super().feed(number, event)

    def _on_beacon(self, effect):
        if effect.address < OFFICE:
            super()._on_beacon(effect)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize("steps", ["retire", "retire join", "join retire"])
@pytest.mark.parametrize("is_clean", [False, True])
def test_a_subnet_with_short_leases_waits_for_those_only_also_beside_a_replacement(survivor, steps, is_clean):
    lan = OfficeAndGuests({0, 1, NEW})
    lan.arrive(4)
    (lan.stop if is_clean else lan.kill)(survivor)
    lan.arrive(30)
    lan.kill(1 - survivor)
    lan.forget_absence(survivor)
    lan.start(survivor)
    lan.run_for(120)
    perform(lan, survivor, steps)
    ends_s = max(view.ends_s for view in shown_as_withheld(lan, survivor).values())
    assert ends_s < 1.1 * GUEST_S
    lan.run_for(ends_s)
    assert len(lan.arrive(RANGE_SIZE)) >= RANGE_SIZE - 4
    assert lan.duplicates == []


def after_service_alone_in_the_office(survivor):
    """Return a LAN on which the survivor stores no block of the office, where the old server has leased in full."""
    lan, old = OfficeAndGuests({NEW}), 1 - survivor
    lan.arrive(4)
    lan.stop(survivor)
    lan.link, lan.at_office = "office", {old, NEW}
    lan.feed(old, e.ClientLinkUp(lan.client_link(old)))
    assert lan.renew(lan.arrive(60)) == {LEASE_S}
    lan.kill(old)
    lan.start(survivor)
    lan.run_for(120)
    return lan


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_claim_does_not_succeed_because_the_survivor_stops_instead_of_consenting(survivor):
    lan = after_service_alone_in_the_office(survivor)
    perform(lan, survivor, "retire join")
    until = lan.now + 60
    while not any(block.state == BlockState.CLAIMING for block in lan.nodes[NEW].block_views(lan.now)):
        assert lan.now < until
        lan.run_for(0.1)
    lan.stop(survivor)
    assert lan.arrive(RANGE_SIZE) == []


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("survivor", [0, 1])
@pytest.mark.parametrize(
    "steps",
    [
        "wait wait kill survivor-down wait",
        "kill survivor-down wait wait",
        "kill survivor-retired wait wait wait wait clean-restart",
    ],
)
def test_the_end_of_the_short_leases_frees_nothing_in_a_subnet_that_only_the_old_server_has_used(survivor, steps):
    lan = after_service_alone_in_the_office(survivor)
    perform(lan, survivor, f"retire join {steps}")
    assert lan.arrive(RANGE_SIZE) == []
    lan.run_for(LEASE_S)
    assert len(lan.arrive(RANGE_SIZE)) > 120
    assert lan.duplicates == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_replacement_gives_the_survivors_reason_for_a_wait(survivor):
    lan = after_service_alone(survivor)
    perform(lan, survivor, "retire join")
    assert {x.reason for x in shown_as_withheld(lan, NEW).values()} == {"served-alone"}
    for server in lan.running():
        lan.feed(server, e.EndWaits())
    lan.run_for(20)
    assert [lan.nodes[server].inspect.redundancy(lan.now).waits for server in lan.running()] == [(), ()]


@pytest.mark.first_case_quick
@pytest.mark.parametrize(("steps", "is_listed"), [("join old-down", True), ("join retire", False)])
def test_a_replacement_lists_its_predecessor_until_that_is_retired(steps, is_listed):
    lan = after_unheard_leases(0)
    perform(lan, 0, steps)
    assert (lan.addresses[1] in [x.address for x in lan.nodes[NEW].inspect.known_peers(lan.now)]) == is_listed


def test_a_partner_that_is_still_learning_borrows_an_address_at_once():
    """Only a mesh node waits for a block of its own."""
    lan = VirtualLan()
    lan.restart_with_new_disk(1)
    lan.run_for(0.5)
    asked_at = lan.now
    assert lan.exchange(c.DISCOVER, 1, at=1).message_type == c.OFFER
    assert lan.answers[0].at < asked_at + 1.5
