"""A DHCP server outside the swarm that wins devices is named in the status, and nothing else is."""

import contextlib
import random
import re
from ipaddress import IPv4Address

import pytest

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.core.membership.foreign_servers import MAX_SERVERS, MAX_WINS, WIN_LASTS_S
from ddhcp.daemon.alerts.episodes import Episodes
from ddhcp.daemon.health.rivals import rival_findings
from ddhcp.dhcp import constants as c
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6 import constants as c6
from support.dhcp6 import NA, ia
from support.dhcp6 import address as address6
from support.lived_in.network import ANNEX, GUESTS, HOME, Device, newcomer
from support.lived_in.virtual import lived_in
from support.managed_lan6 import Server
from support.segment import say
from support.virtual_lan import VirtualLan, mac
from support.virtual_swarm import VirtualSwarm

__all__ = ["lived_in"]

ROUTER = f"{HOME}1"
DAY_S = 86400


def number_of(address):
    return int(IPv4Address(address))


def broadcast(lan, *messages):
    """Deliver messages without a pause, as if another server answered at once."""
    for message in messages:
        for number in lan.running():
            lan.feed(number, e.DhcpReceived("client0", message.encode(), message.giaddr, c.BROADCAST_ADDRESS))


def win(lan, device, server=ROUTER, address=f"{HOME}50"):
    request = lan.residents.message(device, c.REQUEST, requested=number_of(address), server=number_of(server))
    broadcast(lan, lan.residents.message(device, c.DISCOVER), request)
    lan.pass_time(11)


def findings(lan):
    """Return the findings of all servers about foreign ones."""
    return [x for server in lan.servers for x in server.ask("status")["problems"] if x["name"] == "other-dhcp-server"]


def accept(lan, finding):
    lan.servers[0].ctl(*re.search("`ddhcpctl (.*?)`", finding["text"])[1].split())


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("link", "address"), [(HOME, f"{HOME}50"), (HOME, f"{HOME}120"), (HOME, "192.168.178.20"), (ANNEX, f"{ANNEX}99")]
)
def test_both_partners_name_the_server_and_its_devices_whatever_its_range(lived_in, link, address):
    for number in range(6):
        win(lived_in, newcomer(number, link), address=address)
    first, second = findings(lived_in)
    assert first == second
    assert f"Server {ROUTER} is no partner, but has given addresses to 6 devices" in first["summary"]
    assert (f"in {ANNEX}0/24 behind the relay {ANNEX}1." if link == ANNEX else "heard on client0.") in first["summary"]
    assert '"newcomer5" (02:00:5E:10:01:05)' in first["text"]
    assert "newcomer" not in first["summary"]
    assert lived_in.logged("foreign-dhcp-server") == {0, 1}


@pytest.mark.slow
def test_the_alert_names_a_device_in_plain_words(lived_in):
    win(lived_in, Device("<!channel> [a](b.example) `c`", 0x99))
    changes = Episodes().observe(lived_in.servers[0].api.health.findings(), 0, 0, 0)
    (alert,) = [each for each in changes.to_send if each.subject == ROUTER]
    assert alert.text.endswith('Devices: "channel a b example c" (02:00:5E:10:00:99).')


@pytest.mark.slow
def test_the_finding_ends_when_the_devices_are_back_or_no_more_are_won(lived_in):
    win(lived_in, newcomer(1))
    assert findings(lived_in)
    lived_in.residents.move_in([newcomer(1)])
    assert not findings(lived_in)
    win(lived_in, newcomer(2))
    lived_in.run_for(WIN_LASTS_S - 60)
    assert "to 1 device " in findings(lived_in)[0]["text"]
    lived_in.run_for(60)
    assert not findings(lived_in)


@pytest.mark.slow
def test_the_finding_does_not_return_when_the_lease_of_a_reconnected_device_ends(lived_in):
    guest = newcomer(0, GUESTS)
    win(lived_in, newcomer(0))
    assert findings(lived_in)
    assert lived_in.residents.boot(guest)
    lived_in.pass_time(5)
    assert not findings(lived_in)
    lived_in.run_for(3 * lived_in.residents.acks[guest.name].lease_time_s)
    assert not findings(lived_in)


@pytest.mark.slow
def test_a_server_that_wins_only_devices_without_a_reservation_is_named(lived_in):
    subnet = f'[[subnet]]\nnetwork = "{HOME}0/24"\nreservations-only = true\n'
    lived_in.servers[0].ask("config-apply", toml=subnet, prune=True)
    win(lived_in, newcomer(1))
    assert len(findings(lived_in)) == 2


@pytest.mark.slow
def test_the_printed_command_accepts_one_server_after_another_in_both_families(lived_in):
    win(lived_in, newcomer(1))
    accept(lived_in, findings(lived_in)[0])
    client = lived_in.client(kinds=[NA])
    client.server_id = bytes.fromhex("0003000102005e1000fe")
    client.send(c6.REQUEST, [ia(NA, "fd00::5")])
    win(lived_in, newcomer(2))
    assert not findings(lived_in)
    client.send(c6.SOLICIT)
    client.send(c6.REQUEST, [ia(NA, "fd00::5")])
    lived_in.pass_time(10)
    found, _ = findings(lived_in)
    assert "DUID 00:03:00:01:02:00:5e:10:00:fe" in found["text"]
    assert client.mac.hex(":") in found["text"]
    accept(lived_in, found)
    assert not findings(lived_in)


@pytest.mark.slow
def test_each_place_of_a_server_is_named(lived_in):
    win(lived_in, newcomer(1))
    win(lived_in, newcomer(2, ANNEX), address="192.168.4.99")  # the relay's second subnet
    assert f"in {ANNEX}0/24 behind the relay {ANNEX}1" in findings(lived_in)[0]["summary"]
    assert "heard on client0" in findings(lived_in)[0]["summary"]
    client = lived_in.client(kinds=[NA], relays=[Relay(0, address6("2001:db8:1::fe"), 1)])
    client.server_id = bytes.fromhex("0003000102005e1000fe")
    client.send(c6.SOLICIT)
    client.send(c6.REQUEST, [ia(NA, "fd00::5")])
    lived_in.pass_time(10)
    assert any("in 2001:db8:1::/64 behind the relay 2001:db8:1::fe." in each["text"] for each in findings(lived_in))


@pytest.mark.slow
@pytest.mark.parametrize(("value", "cure"), [("fe80::1", "DUID"), ("router", "10.0.0.1"), ("10.0.0.1/24", "alone")])
def test_a_wrong_server_identifier_is_refused_with_its_cure(lived_in, value, cure):
    assert cure in lived_in.servers[0].ctl("config", "set", f"accepted-servers={value}", status=2)


@pytest.mark.slow
def test_a_relay_that_overrides_the_server_identifier_is_no_server(lived_in):
    """Each of two relay agents names itself (RFC 5107), and both pass on the request that selects the first."""
    residents, device = lived_in.residents, newcomer(1, ANNEX)

    def through(relay, message):
        message.options[c.OPT_RELAY_AGENT] = b"\x0b\4" + IPv4Address(relay).packed
        return message

    broadcast(lived_in, through(f"{ANNEX}1", residents.message(device, c.DISCOVER)))
    lived_in.pass_time(0.6)
    offer = lived_in.answers[-1].message
    assert offer.server_identifier == number_of(f"{ANNEX}1")
    for relay in (f"{ANNEX}2", f"{ANNEX}1"):
        request = residents.message(device, c.REQUEST, requested=offer.yiaddr, server=offer.server_identifier)
        broadcast(lived_in, through(relay, request))
    lived_in.pass_time(20)
    assert not findings(lived_in)


@pytest.mark.slow
@pytest.mark.parametrize("servers", [1, 10 * MAX_SERVERS])
def test_a_flood_takes_bounded_room(servers):
    lan = VirtualLan(1)
    for client in range(10 * MAX_WINS):
        request = say(c.REQUEST, mac(client), o50=0xC0A80032, o54=0xC0A80100 + client % servers)
        broadcast(lan, say(c.DISCOVER, mac(client)), request)
    lan.run_for(10)
    found = lan.nodes[0].service.foreign_servers(lan.now)
    assert len(found) == min(servers, MAX_SERVERS)
    assert all(len(each.selections) <= MAX_WINS for each in found)


@pytest.mark.repetition
def test_a_day_of_the_lived_in_network_raises_no_finding(lived_in):
    lan, residents, rng = lived_in, lived_in.residents, random.Random(1)
    residents.release(residents.devices["guest0"])  # it would sleep beyond its lease
    for step in range(DAY_S // 300):
        next_at = lan.now + 300
        residents.renew(each for each in residents.awake if each.link == GUESTS)
        habit = rng.choice([residents.renew, residents.rebind, residents.reboot, residents.move_in])
        habit([rng.choice(residents.awake)])
        assert rng.choice([lan.router.renew, lan.router.rebind, lan.router.boot])()
        visitor = newcomer(step, rng.choice([HOME, GUESTS, ANNEX]))
        broadcast(lan, residents.message(visitor, c.REQUEST, requested=0xC0A8B214, server=0xC0A8B201))  # as at home
        residents.move_in([visitor])
        lan.pass_time(11)
        assert [server.ask("status")["problems"] for server in lan.servers] == [[], []], step
        residents.release(visitor)
        lan.run_until(next_at)
    assert not lan.logged("foreign-dhcp-server") | lan.logged("dhcp6-foreign-server")


class Mesh(VirtualSwarm):
    """Nodes with clients of their own. ``hosts``: the last byte of each node's address on its client link."""

    def __init__(self, hosts):
        self._hosts = hosts
        super().__init__(len(hosts), NodeConfig(Pool(0x0A000000, 20, 32), lease_time_s=3600, heartbeat_s=60))

    def client_link(self, number):
        return e.ClientLink("client0", 0x0A000000 + self._hosts[number], 20, mac(0xFF00 + number))

    def ask(self, nodes, message):
        self.answers.clear()
        for number in nodes:
            self.client_sends(number, message)
        self.run_for(3)
        return self.answers[0].message if self.answers else None


class ManagedMesh(Mesh):
    """The manual's layout, with one address for all nodes, and each node's management side."""

    def __init__(self, directory, resources):
        self.servers = {}
        self._directory = directory
        self._resources = resources
        super().__init__((1, 1, 1))

    def time(self):
        return self.now

    def _boot(self, number, *, has_carrier=True):
        directory = self._directory / f"{self.now:.0f}"
        directory.mkdir(exist_ok=True)
        self.servers[number] = Server(self, number, directory, self._resources)
        super()._boot(number, has_carrier=has_carrier)

    def _perform(self, number, effect):
        super()._perform(number, effect)
        self.servers[number].on_effect(effect)

    def run_for(self, seconds):
        for server in self.servers.values():
            server.api.cluster.run(self.now)
        super().run_for(seconds)


def day_of_roaming(mesh):
    """Let a client roam every five minutes, and yield the number of that step."""
    rng = random.Random(1)
    leases = 0
    for step in range(DAY_S // 300):
        mesh.run_for(280)
        if step % 40 == 39:
            mesh.restart(rng.randrange(3))
        client, heard_by = mac(rng.randrange(40)), rng.sample(range(3), rng.choice([1, 2]))
        mesh.ask(heard_by, say(c.REQUEST, client, xid=step, o50=0xC0A8B214, o54=0xC0A8B201))
        if offer := mesh.ask(heard_by, say(c.DISCOVER, client, xid=step)):
            heard_by = rng.choice([heard_by, [rng.randrange(3)]])  # it may move before it accepts
            reply = mesh.ask(heard_by, say(c.REQUEST, client, xid=step, o50=offer.yiaddr, o54=offer.server_identifier))
            leases += reply is not None and reply.message_type == c.ACK
        mesh.run_for(11)
        assert all(node.service.view(mesh.now).is_ok for node in mesh.nodes), step
        yield step
    assert leases > 150


@pytest.mark.repetition
def test_a_day_of_roaming_in_a_mesh_raises_no_finding(tmp_path):
    with contextlib.ExitStack() as resources:
        mesh = ManagedMesh(tmp_path, resources)
        for step in day_of_roaming(mesh):
            assert [server.ask("status")["problems"] for server in mesh.servers.values()] == [[], [], []], step


@pytest.mark.slow
def test_a_mesh_node_with_its_own_address_is_no_foreign_server():
    """Such a node is a failover partner, so the status rightly warns that it misses the clients of the others."""
    mesh = Mesh((1, 1, 2))
    for step in day_of_roaming(mesh):
        assert not [problem for node in mesh.nodes for problem in rival_findings(node, mesh.now)], step
