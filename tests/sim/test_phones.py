"""The simulated phones keep the timers and habits that their sources show."""

import json
from collections import Counter

import pytest

from ddhcp.dhcp import constants as c
from ddhcp.sim.evaluation.__main__ import main
from ddhcp.sim.evaluation.central import CentralServer
from ddhcp.sim.evaluation.lived_in import FULL, LivedIn
from ddhcp.sim.evaluation.mesh import Mesh, Run
from ddhcp.sim.phone_models import ANDROID, IPHONE

PHONES = ["android", "iphone"]


class Watched(CentralServer):
    """Two nodes with a phone at node 0, which has just got its lease. ``sent`` has what it has sent since ``since``."""

    def __init__(self, devices, lease_s=300):
        super().__init__(Run("ours", 2, devices=devices), clients=1, lease_s=lease_s)
        self.phone = self.clients[0]
        self.sent = []
        self.since = 0.0
        self.connect(self.phone, 0)
        while not self.phone.is_served:
            self.run_for(0.01)
        self.first_messages = [message for _, message in self.sent]
        self.watch()

    def watch(self):
        self.sent.clear()
        self.since = self.now

    def transmit(self, client, message, destination):
        self.sent.append((self.now - self.since, message))
        super().transmit(client, message, destination)

    def times(self, kind):
        return [round(at) for at, message in self.sent if message.message_type == kind]

    def refuse(self):
        nak = self.phone.message(c.NAK, self.now, server_id=self.phone.server_id)
        self.phone.answer(self.phone.host, nak, 0)


@pytest.mark.parametrize(("devices", "messages"), [("android", 0), ("iphone", 0), ("plain", 1)])
def test_a_phone_roams_in_silence(devices, messages):
    mesh = Watched(devices)
    mesh.roam(mesh.phone, 1)
    mesh.run_for(140)
    assert (mesh.phone.host.number, len(mesh.sent)) == (1, messages)
    assert len(mesh.waits_s()) == 1 + messages


@pytest.mark.parametrize("devices", PHONES)
def test_a_phone_names_no_address_once_its_lease_has_ended(devices):
    mesh = Watched(devices)
    mesh.phone.go_off()
    mesh.run_for(400)
    mesh.roam(mesh.phone, 0)
    ((_, discover),) = mesh.sent
    assert discover.message_type == c.DISCOVER
    assert not discover.requested_address


@pytest.mark.parametrize(
    ("devices", "node", "kind"), [("android", 0, c.REQUEST), ("android", 1, c.DISCOVER), ("iphone", 1, c.REQUEST)]
)
def test_android_asks_for_its_address_only_where_it_has_connected(devices, node, kind):
    mesh = Watched(devices)
    mesh.roam(mesh.phone, 1)
    mesh.run_for(200)
    mesh.watch()
    mesh.connect(mesh.phone, node)
    ((_, message),) = mesh.sent
    assert message.message_type == kind
    assert bool(message.requested_address) == (kind == c.REQUEST)


def test_android_starts_over_after_5_s_and_shuns_a_network_that_fails_twice():
    mesh = Watched("android")
    mesh.split([0], 100)
    mesh.connect(mesh.phone, 0)
    mesh.run_for(338)
    assert mesh.times(c.REQUEST) == [0, 1, 3, 21, 22, 24]
    assert mesh.times(c.DISCOVER) == [5, 6, 8, 12, 26, 27, 29, 33]
    mesh.connect(mesh.phone, 1)
    mesh.run_for(10)
    assert mesh.phone.is_served
    assert mesh.offline_s() == pytest.approx(339, abs=0.1)


def test_android_stays_away_ever_longer_and_a_new_phone_does_not():
    mesh = Watched("android")
    mesh.split([1], 10_000)
    mesh.connect(mesh.phone, 1)
    mesh.run_for(2000)
    assert mesh.times(c.DISCOVER)[::5] == [0, 21, 339, 360, 678, 996, 1614]
    mesh.replace_device(mesh.phone, 0)
    mesh.run_for(1)
    assert mesh.phone.is_served


def test_in_the_recovery_android_returns_at_once_and_keeps_asking():
    mesh = Watched("android")
    mesh.split([1], 1000)
    mesh.connect(mesh.phone, 1)
    mesh.run_for(50)
    mesh.watch()
    mesh.phone.stop_random_actions()
    mesh.run_for(70)
    assert mesh.times(c.DISCOVER) == [0, 1, 3, 7, 15, 31, 63]


def test_an_iphone_uses_its_lease_during_init_reboot_and_when_nobody_offers_another():
    mesh = Watched("iphone")
    before_s = mesh.offline_s()
    mesh.split([0], 1000)
    mesh.connect(mesh.phone, 0)
    mesh.run_for(145)
    discovers = mesh.times(c.DISCOVER)
    assert 7 <= discovers[0] <= 10
    assert len(discovers) == 10
    assert mesh.phone.uses_address
    assert mesh.offline_s() - before_s == pytest.approx(discovers[-1] + 68.5 - discovers[0], abs=1.5)


@pytest.mark.parametrize(
    ("devices", "renewals", "discover"),
    [
        ("android", [150, 151, 153, 157, 165, 181, 213, 262, 263, 265, 269, 277, 293], 303),
        ("iphone", [150, 210, 270], 300),
    ],
)
def test_the_times_of_unanswered_renewals(devices, renewals, discover):
    mesh = Watched(devices)
    mesh.split([0], 1000)
    mesh.run_for(303.5)
    assert mesh.times(c.REQUEST) == renewals
    assert mesh.times(c.DISCOVER)[0] == discover


@pytest.mark.parametrize(("devices", "pause_s"), [("android", 3), ("iphone", 0)])
def test_android_leaves_the_network_when_a_renewal_is_refused(devices, pause_s):
    mesh = Watched(devices)
    mesh.split([0], 1000)
    mesh.run_for(150.5)
    mesh.watch()
    mesh.refuse()
    mesh.run_for(5)
    assert mesh.times(c.DISCOVER)[0] == pause_s
    assert not mesh.times(c.REQUEST)


def test_an_iphone_gathers_offers_and_pauses_when_one_is_refused():
    mesh = Watched("iphone")
    assert mesh.waits_s() == [pytest.approx(1, abs=0.1)]
    assert mesh.first_messages[0].lease_time_s == 90 * 86400
    mesh.replace_device(mesh.phone, 0)
    mesh.run_for(1.005)
    mesh.watch()
    mesh.refuse()
    mesh.run_for(20)
    assert mesh.times(c.DISCOVER) == [10]


def test_android_takes_a_short_lease_for_a_minute():
    mesh = Watched("android", lease_s=20)
    assert mesh.phone.lease_ends_at - mesh.now == pytest.approx(60, abs=0.1)
    mesh.run_for(40)
    assert mesh.times(c.REQUEST) == [30]


@pytest.mark.parametrize(
    ("devices", "lease_s", "renewals"),
    [("iphone", 300, [262]), ("iphone", 1800, [1575, 2475]), ("android", 1800, [900, 1800, 2700])],
)
def test_a_sleeping_iphone_does_not_keep_a_lease_of_five_minutes(devices, lease_s, renewals):
    mesh = Watched(devices, lease_s)
    mesh.phone.fall_asleep()
    mesh.run_for(3000)
    assert mesh.times(c.REQUEST) == renewals
    mesh.wake_up(mesh.phone)
    mesh.run_for(2)
    assert mesh.phone.uses_address
    assert mesh.times(c.DISCOVER) == ([3000] if lease_s == 300 else [])


def test_a_new_address_after_a_sleep_counts_as_a_change_on_return():
    mesh = Mesh(Run("classic", 2, devices="iphone"), clients=1)
    mesh.start()
    mesh.populate()
    phone = mesh.clients[0]
    phone.fall_asleep()
    mesh.roam(phone, 1)
    mesh.run_for(1000)
    mesh.wake_up(phone)
    mesh.run_for(10)
    assert (mesh.renumbered, mesh.renumbered_on_return) == (0, 1)


def test_a_change_after_a_silent_roam_across_a_split_is_counted_apart():
    mesh = Mesh(Run("classic", 2, devices="android"), clients=1)
    mesh.start()
    mesh.populate()
    mesh.split([0], 1000)
    mesh.roam(mesh.clients[0], 1)
    mesh.run_for(400)
    assert (mesh.renumbered, mesh.renumbered_across) == (1, 1)


def test_in_a_lived_in_mesh_phones_sleep_and_some_moves_are_silent():
    mesh = CentralServer(Run("ours", 5, devices="iphone"))
    mesh.populate()
    life = LivedIn(mesh, FULL)
    life.let_visitors_move()
    life.let_phones_sleep()
    roams = []
    mesh.roam = lambda *arguments: roams.append(arguments)
    mesh.run_for(3000)
    assert 10 < sum(phone.is_asleep for phone in mesh.clients.values()) < 20
    assert 3 < len(roams) < 16


@pytest.mark.parametrize("nodes", [5, 20])
def test_two_fifths_of_a_mixed_mesh_are_each_kind_of_phone_and_no_node_has_only_one_kind(nodes):
    setup = Run("ours", nodes, devices="mixed").setup()
    models = [setup.phone_model(client) for client in range(setup.clients)]
    fifth = setup.clients // 5
    assert Counter(models) == {ANDROID: 2 * fifth, IPHONE: 2 * fifth, None: fifth}
    assert all({ANDROID, IPHONE} <= set(models[node::nodes]) for node in range(nodes))


def test_the_command_prints_a_line_for_each_run(capsys):
    arguments = "lease --nodes 1 --kinds classic --seed 4 5 --pool 17 --lease 600 --disks --lines"
    main(arguments.split())
    lines = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert [line["run"]["seed"] for line in lines] == [4, 5]
    wanted = {"pool_prefix_len": 17, "lease_s": 600, "has_disks": True, "block_timeout_s": 300, "devices": "mixed"}
    assert wanted.items() <= lines[0]["run"].items()
    assert lines[0]["figures"]["devices"] == 4


@pytest.mark.parametrize("arguments", ["--pool 40", "--lease 0", "--older /nowhere", "--older-share 2"])
def test_the_command_refuses_a_bad_value(arguments, capsys):
    with pytest.raises(SystemExit):
        main(["lease", *arguments.split()])
    assert "error: " in capsys.readouterr().err


def test_android_asks_for_the_address_that_it_had_at_that_node():
    mesh = Mesh(Run("classic", 2, devices="android"), clients=1)
    mesh.start()
    mesh.populate()
    phone = mesh.clients[0]
    addresses = []
    for node in (0, 1, 0):
        mesh.connect(phone, node)
        mesh.run_for(1)
        addresses.append(phone.address)
    assert addresses[0] == addresses[2] != addresses[1]


@pytest.mark.parametrize("devices", PHONES)
def test_a_new_phone_has_no_lease_of_its_predecessor(devices):
    mesh = Watched(devices)
    mesh.connect(mesh.phone, 1)
    mesh.run_for(1)
    mesh.watch()
    mesh.replace_device(mesh.phone, 0)
    assert mesh.times(c.DISCOVER) == [0]


def test_an_ack_ends_androids_series_of_failures():
    mesh = Watched("android")
    for _ in range(2):
        mesh.split([0], 20)
        mesh.connect(mesh.phone, 0)
        mesh.run_for(22)
        assert mesh.phone.is_served


@pytest.mark.parametrize(("wakes_s", "renewal_s"), [(100, 150), (130, 130)])
def test_an_iphone_that_wakes_renews_at_once_only_if_that_is_nearly_due(wakes_s, renewal_s):
    mesh = Watched("iphone")
    mesh.phone.sleep(wakes_s)
    mesh.run_for(160)
    assert mesh.times(c.REQUEST) == [renewal_s]


def test_about_half_of_a_phones_random_moves_are_silent():
    mesh = Watched("iphone")
    for _ in range(40):
        mesh.phone.move(mesh.hosts[1])
        mesh.run_for(1)
    assert 10 < len(mesh.sent) < 30


def test_a_phone_that_has_given_up_is_not_counted_as_asking_in_vain():
    """It has missed the late offer, and its node cannot know that."""
    mesh = Mesh(Run("ours", 1, clients=1, devices="android"))
    mesh.restart(0)
    mesh.run_for(20)
    mesh.connect(mesh.clients[0], 0)
    mesh.run_for(90)
    assert not mesh.clients[0].is_served
    mesh.clients[0].forget()
    assert not mesh.observer.violations
