"""Conflict probes do not harm the network: how many there are, their form, and answers that come late."""

from bisect import bisect_right

import pytest

from ddhcp.core import Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.conflicts.arp_probe import BROADCAST_DELAY_S
from ddhcp.core.clients.conflicts.probed_addresses import MIN_STOCK, REPROBE_S
from ddhcp.core.policy import Conflicts, Network, Policy, Probe, Subnet
from ddhcp.dhcp import constants as c
from support.segment import SERVER, SERVER_MAC, Segment, address, discover, mac, request, say
from support.virtual_lan import VirtualLan

POOL = Pool(address("10.0.0.0"), 16, 32)
PRINTER, ANYBODY = b"\x02\xee\0\0\0\1", b"\xff" * 6
REMOTE = Network(address("10.0.128.0"), 20)
RELAY = address("10.0.128.1")


class Wire(Segment):
    """A node with a link to each of ``vlans`` subnets and one subnet behind a relay; records when it probes."""

    def __init__(self, vlans=1, **conflicts):
        self.probes, self.offered_at = [], {}
        networks = [Network(POOL.prefix + (number << 11), 21) for number in range(vlans)]
        subnets = tuple(Subnet(network) for network in (*networks, REMOTE))
        policy = Policy(subnets=subnets, relays=(REMOTE, Network(SERVER + 1)), conflicts=Conflicts(**conflicts))
        super().__init__(policy, pool=POOL, link=e.ClientLink("client0", SERVER, 21, SERVER_MAC))
        for number in range(1, vlans):
            self.feed(e.ClientLinkUp(e.ClientLink(f"client{number}", SERVER + (number << 11), 21, SERVER_MAC)))

    def feed(self, event):
        before = len(self.replies)
        effects = super().feed(event)
        self.probes += [(self.now, x) for x in effects if isinstance(x, f.ProbeAddress)]
        for reply in self.replies[before:]:
            self.offered_at.setdefault(reply.address, []).append(self.now)
        return effects

    def peak(self):
        """Return the most probes in any second."""
        times = sorted(at for at, _ in self.probes)
        return max(bisect_right(times, at + 0.999) - number for number, at in enumerate(times))

    def arrive(self, clients, gap_s, giaddr=0):
        """Let clients send one DISCOVER each, and return how many are answered at once."""
        at_once = 0
        for client in clients:
            replies = self.send(discover(client, giaddr=giaddr), source=giaddr, wait_s=0)
            at_once += any(reply.message.chaddr[:6] == mac(client) for reply in replies)
            self.pass_time(gap_s)
        return at_once


@pytest.mark.parametrize("is_proxied", [False, True])
def test_without_clients_all_links_together_get_at_most_ten_probes_a_second(is_proxied):
    wire = Wire(vlans=12)
    wire.answers_for = lambda asked: PRINTER[:5] + bytes((asked >> 11 & 0xFF,)) if is_proxied else None
    wire.pass_time(2 * REPROBE_S)
    assert {probe.link for _, probe in wire.probes} == {f"client{number}" for number in range(12)}
    assert wire.peak() <= 10


@pytest.mark.first_case_quick
@pytest.mark.parametrize("giaddr", [0, RELAY])
@pytest.mark.parametrize(("clients", "gap_s"), [(1, 0), (20, 30), (20, 0), (600, 0.002)])
def test_a_new_client_causes_at_most_two_probes(clients, gap_s, giaddr):
    wire = Wire()
    wire.arrive(range(1, clients + 1), gap_s, giaddr)
    wire.pass_time(5)
    assert len(wire.replies) == clients
    assert sum(probe.is_ordinary for _, probe in wire.probes) <= 2 * clients


@pytest.mark.parametrize("gap_s", [0, 0.05, 0.3, 15])
def test_no_client_meets_a_probe_that_it_would_take_for_a_conflict(gap_s):
    """RFC 5227 2.1.1. An access point may pass a broadcast on after the ACK that followed it."""
    wire = Wire(vlans=2)
    for client in range(1, 40):
        wire.send(discover(client), wait_s=0, link="client1")
        wire.pass_time(gap_s)
    wire.pass_time(5)
    assert len(wire.replies) == 39
    for at, probe in wire.probes:
        if not probe.is_ordinary and probe.address in wire.offered_at:
            assert not any(at - 10 < offered < at + BROADCAST_DELAY_S for offered in wire.offered_at[probe.address])


@pytest.mark.first_case_quick
@pytest.mark.parametrize("per_s", [2, 12, 300])
def test_the_configured_rate_holds_and_every_offered_address_is_still_probed(per_s):
    wire = Wire(vlans=3, probes_per_s=per_s)
    clients = range(1, min(400, 12 * per_s))
    for _ in range(5):  # those without an offer retransmit
        served = {reply.message.chaddr[:6] for reply in wire.replies}
        wire.arrive([client for client in clients if mac(client) not in served], 0)
        wire.pass_time(8)
    assert {reply.message.chaddr[:6] for reply in wire.replies} == {mac(client) for client in clients}
    assert wire.peak() <= per_s
    first_probed_at = {probe.address: at for at, probe in reversed(wire.probes)}
    assert all(first_probed_at[offered] + 0.199 <= at[0] for offered, at in wire.offered_at.items())


@pytest.mark.parametrize("giaddr", [0, RELAY])
def test_with_reused_only_an_address_that_had_a_client_is_probed(giaddr):
    wire = Wire(probe=Probe.REUSED)
    wire.arrive(range(2, 40), 0.01, giaddr)
    wire.pass_time(2 * REPROBE_S)
    bound = wire.lease(1)
    assert wire.probes == []
    wire.send(say(c.RELEASE, 1, ciaddr=bound))
    assert wire.ask(discover(50, o50=bound)).address == bound
    assert [probe.address for _, probe in wire.probes] == [bound]


# -- late answers --------------------------------------------------------------------------------------------


def test_an_address_that_answers_late_leaves_the_stock():
    wire = Wire()
    _, probe = wire.probes[-1]
    assert probe.timeout_s >= 2
    wire.feed(e.AddressProbed(probe.link, probe.address, True, PRINTER))
    wire.arrive(range(1, 70), 0.1)
    wire.pass_time(1)
    assert len(wire.offered_at) == 69
    assert probe.address not in wire.offered_at


@pytest.mark.parametrize(("by", "verdict"), [(PRINTER, c.NAK), (mac(1), c.ACK)])
def test_a_late_answer_of_another_device_before_the_ack_moves_the_client(by, verdict):
    wire = Wire()
    offered = wire.ask(discover(1)).address
    wire.pass_time(0.4)
    wire.feed(e.AddressProbed("client0", offered, True, by))
    assert wire.ask(request(1, o50=offered, o54=SERVER)).kind == verdict


def test_an_answer_after_the_ack_ends_no_lease():
    """It may come from the client's repeater, or from its Wi-Fi while the lease is its cable's."""
    wire = Wire()
    bound = wire.lease(1)
    wire.feed(e.AddressProbed("client0", bound, True, mac(2)))
    assert not wire.logged("address-in-use")
    assert wire.ask(request(1, ciaddr=bound)).kind == c.ACK
    assert wire.lease(2) != bound


def test_a_slow_arp_proxy_does_not_free_the_addresses_of_clients():
    wire = Wire()
    bound = [wire.lease(client) for client in (1, 2, 3)]
    wire.answers_for = lambda asked: PRINTER
    for each in bound:
        wire.feed(e.AddressProbed("client0", each, True, PRINTER))
    assert wire.logged("proxy-arp")
    assert not {wire.ask(discover(9 + n, o50=each)).address for n, each in enumerate(bound)} & set(bound)


# -- a mesh --------------------------------------------------------------------------------------------------


class CachingMesh(Segment):
    """A link that answers ordinary ARP requests from a ``cache``, as batman-adv does."""

    def __init__(self, **arguments):
        self.cache = {}
        super().__init__(
            Policy(subnets=(Subnet(Network(POOL.prefix, 30)),)), pool=Pool(POOL.prefix, 30, 4), **arguments
        )

    def feed(self, event):
        effects = super().feed(event)
        for probe in [x for x in effects if isinstance(x, f.ProbeAddress) and x.is_ordinary]:
            if probe.address in self.cache:
                self.feed(e.AddressProbed(probe.link, probe.address, True, self.cache[probe.address]))
        return effects


@pytest.mark.parametrize("after_s", [0.01, 3, 12, 200])
@pytest.mark.parametrize("has_left", [True, False])
def test_a_cache_does_not_speak_for_a_client_that_has_released_its_address(after_s, has_left):
    mesh = CachingMesh()
    bound = mesh.lease(1)
    mesh.cache[bound] = mac(1)
    mesh.send(say(c.RELEASE, 1, ciaddr=bound), wait_s=0)
    mesh.pass_time(after_s)
    mesh.effects.clear()
    if not has_left:  # it is back from its sleep, and someone else had sent the RELEASE
        mesh.answers_for = {bound: mac(1)}.get
    mesh.send(discover(2), wait_s=1)
    mesh.send(request(2, o50=bound, o54=SERVER))
    probes = [x for x in mesh.effects if isinstance(x, f.ProbeAddress)]
    assert (mesh.why(2)[0] == "granted") == (has_left or not probes)
    assert all(x.is_ordinary or x.mac == mac(1) for x in probes), "the new client must not see a probe"


def test_a_link_without_a_network_of_its_own_waits_out_each_probe():
    """Its probes all have the form of RFC 5227."""
    segment = Segment(link=e.ClientLink("client0", SERVER, 32, SERVER_MAC))
    segment.pass_time(60)
    segment.effects.clear()
    assert segment.send(discover(1), wait_s=BROADCAST_DELAY_S - 0.01) == []
    segment.pass_time(0.02)
    probes = [x for x in segment.effects if isinstance(x, f.ProbeAddress)]
    assert segment.replies[-1].address in [x.address for x in probes]
    assert not any(x.is_ordinary for x in probes)


def test_a_link_without_a_network_of_its_own_is_not_probed_again_while_idle():
    """Clients wait for a new probe anyway, and on Gluon every node's probes are flooded through the whole mesh."""
    segment = Segment(link=e.ClientLink("client0", SERVER, 32, SERVER_MAC))
    segment.pass_time(60)
    segment.effects.clear()
    segment.pass_time(3 * REPROBE_S)
    assert not [x for x in segment.effects if isinstance(x, f.ProbeAddress)]
    offer = segment.ask(discover(1), wait_s=2 * BROADCAST_DELAY_S)
    assert offer.address in [x.address for x in segment.effects if isinstance(x, f.ProbeAddress)]


# -- behind a relay ------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_relayed_clients_soon_stop_waiting_and_an_idle_subnet_is_not_pinged():
    wire = Wire()
    wire.arrive(range(1, 10), 1, RELAY)
    assert wire.arrive(range(10, 10 + MIN_STOCK // 2), 0, RELAY) == MIN_STOCK // 2
    wire.arrive(range(100, 500), 0.005, RELAY)
    assert wire.arrive(range(500, 700), 0.005, RELAY) == 200
    wire.pass_time(2)
    wire.probes.clear()
    wire.pass_time(3 * REPROBE_S)
    assert all(probe.link for _, probe in wire.probes)


def test_a_device_that_answers_a_ping_ahead_keeps_its_address():
    wire = Wire()
    wire.arrive([1], 4, RELAY)
    wire.answers_for = lambda asked: ANYBODY
    before = len(wire.probes)
    wire.arrive([2], 1, RELAY)
    wire.answers_for = lambda asked: None
    used = wire.probes[before][1].address
    assert wire.ask(request(77, ciaddr=used, giaddr=RELAY), source=RELAY).kind == c.ACK


@pytest.mark.parametrize("is_bound", [False, True])
def test_a_late_echo_reply_counts_until_it_may_be_the_clients_own(is_bound):
    wire = Wire()
    wire.arrive([1], 2.5, RELAY)
    selecting = request(1, o50=wire.replies[-1].address, o54=SERVER, giaddr=RELAY)
    if is_bound:
        wire.ask(selecting, source=RELAY)
    wire.feed(e.AddressProbed("", wire.replies[-1].address, True, ANYBODY))
    assert wire.ask(selecting, source=RELAY).kind == (c.ACK if is_bound else c.NAK)


def test_a_relay_on_the_servers_own_link_does_not_switch_off_conflict_detection():
    wire = Wire()
    wanted = wire.lease(1)
    wire.send(say(c.RELEASE, 1, ciaddr=wanted))
    wire.answers_for = {wanted: PRINTER}.get
    assert wire.ask(discover(2, o50=wanted, giaddr=SERVER + 1), source=SERVER + 1).address != wanted


def test_behind_a_relay_the_victim_of_a_forged_release_renews():
    wire = Wire()
    wire.arrive([1], 2.5, RELAY)
    bound = wire.ask(request(1, o50=wire.replies[-1].address, o54=SERVER, giaddr=RELAY), source=RELAY).address
    wire.send(say(c.RELEASE, 1, ciaddr=bound, giaddr=RELAY), source=RELAY)
    wire.answers_for = {bound: ANYBODY}.get
    assert wire.ask(discover(2, o50=bound, giaddr=RELAY), source=RELAY).address != bound
    assert wire.ask(request(1, ciaddr=bound, giaddr=RELAY), source=RELAY).kind == c.ACK


def test_a_client_that_answers_just_after_its_release_is_no_conflict():
    """It removes the address a moment after the RELEASE, and a mesh node probes a small range again at once."""
    segment = Segment(pool=Pool(POOL.prefix, 29, 8), is_mesh_node=True, spare_leases=8)
    bound = segment.lease(1)
    segment.pass_time(5)
    segment.answers_for = {bound: mac(1)}.get
    segment.send(say(c.RELEASE, 1, ciaddr=bound))
    assert [x.address for x in segment.effects if isinstance(x, f.ProbeAddress)][-1] == bound
    assert not segment.logged("address-in-use")
    assert segment.ask(discover(2, o50=bound)).address != bound, "while it does answer, the address is not free"


def test_a_stock_that_cannot_be_completed_does_not_keep_the_node_awake():
    segment = Segment(
        Policy(subnets=(Subnet(Network(POOL.prefix, 29)),)),
        pool=Pool(POOL.prefix, 29, 8),
        is_mesh_node=True,
        spare_leases=8,
    )
    bound = segment.lease(1)
    segment.pass_time(5)
    segment.answers_for = {bound: mac(1)}.get
    segment.send(say(c.RELEASE, 1, ciaddr=bound), wait_s=0)
    for _ in range(50):
        segment.now = max(segment.now, segment.node.deadline())
        segment.feed(e.Wake())
        assert segment.node.deadline() > segment.now


def probed(segment):
    return [x.address for x in segment.effects if isinstance(x, f.ProbeAddress)]


@pytest.mark.parametrize("setting", ["is_mesh_node", "expects_mesh"])
def test_an_idle_mesh_node_probes_its_spares_once(setting):
    segment = Segment(**{setting: True})
    segment.pass_time(5 * REPROBE_S)
    assert len(probed(segment)) == segment.config.spare_leases


def test_a_pair_whose_flags_look_like_a_meshs_probes_as_any_pair_does():
    def probes(**settings):
        class Pair(VirtualLan):
            def _perform(self, number, effect):
                sent.extend([effect] * isinstance(effect, f.ProbeAddress))
                super()._perform(number, effect)

        sent = []
        pair = Pair(**settings)
        pair.run_for(REPROBE_S)
        sent.clear()
        pair.run_for(2 * REPROBE_S)
        return len(sent)

    assert probes(expects_mesh=True) == probes() > 0


def test_a_visitor_costs_a_mesh_two_probes_and_does_not_wait_after_a_quiet_time():
    segment = Segment(is_mesh_node=True)
    segment.pass_time(2 * REPROBE_S)
    before = len(probed(segment))
    assert segment.send(discover(1), wait_s=0)
    segment.pass_time(5)
    (offer,) = segment.replies
    assert (len(probed(segment)) - before, probed(segment).count(offer.address)) == (2, 2)


def test_in_a_mesh_a_host_that_has_answered_before_is_asked_by_unicast_too():
    segment = Segment(is_mesh_node=True)
    taken = probed(segment)[0]
    segment.feed(e.AddressProbed("client0", taken, True, PRINTER))
    segment.pass_time(2 * REPROBE_S)
    segment.effects.clear()
    segment.send(discover(1, o50=taken), wait_s=0)
    probes = [x for x in segment.effects if isinstance(x, f.ProbeAddress) and x.address == taken]
    assert [x.mac for x in probes] == [b"", PRINTER]
    segment.feed(e.AddressProbed("client0", taken, True, PRINTER))
    segment.pass_time(2)
    assert [reply.address != taken for reply in segment.replies] == [True]
