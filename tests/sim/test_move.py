"""A community replaces ddhcpd by ddhcp, node by node, and its devices keep their addresses."""

import pytest

from ddhcp.sim.evaluation.mesh import Mesh, Run
from ddhcp.sim.evaluation.move import LATER, ROLLBACK, UNASKED, exchange, move

LEASE_S = 300
GUIDES_TIMEOUT_S = 240


def community(nodes=2, *, replaced=(), timeout_s=60, clients=3):
    """Return a mesh with devices, whose nodes are classic except for those ``replaced``."""
    mesh = Mesh(Run("classic", nodes, clients=clients), pool_prefix_len=17, block_timeout_s=timeout_s)
    for node in replaced:
        mesh.exchange_daemon(node)
    mesh.start()
    mesh.run_for(timeout_s)
    mesh.populate()
    return mesh


def assert_unharmed(mesh):
    assert all(client.holds_address for client in mesh.clients.values())
    assert (mesh.renumbered, mesh.addresses.duplicates, mesh.observer.violations) == (0, [], [])


def test_the_classic_model_grants_a_free_address_of_its_block_without_an_offer():
    mesh = community(1, clients=1)
    (client,) = mesh.clients.values()
    former = client.address
    client.leave(releases=True)
    mesh.run_for(1)
    client.old_address = former + 1
    mesh.connect(client, 0)
    mesh.run_for(1)
    assert client.address == former + 1


@pytest.mark.parametrize("timeout_s", [60, GUIDES_TIMEOUT_S])
@pytest.mark.parametrize(("node", "replaced"), [(0, [1]), (1, [0]), (0, [])])
def test_devices_keep_their_addresses_through_the_replacement_and_a_later_split(node, replaced, timeout_s):
    mesh = community(replaced=replaced, timeout_s=timeout_s, clients=6)
    exchange(mesh, node)
    mesh.run_for(LEASE_S)
    mesh.split([node], 2 * LEASE_S)
    mesh.run_for(LEASE_S + 20)
    assert_unharmed(mesh)


@pytest.mark.parametrize("replaced", [[2], []])
def test_devices_that_have_roamed_to_a_classic_node_keep_their_addresses(replaced):
    mesh = community(3, replaced=replaced, timeout_s=GUIDES_TIMEOUT_S)
    for client in mesh.clients_at(0):
        mesh.connect(client, 1)
    mesh.run_for(10)
    exchange(mesh, 0)
    mesh.run_for(2 * LEASE_S)
    assert_unharmed(mesh)


@pytest.mark.parametrize("hears_other_classic", [False, True])
def test_a_device_may_roam_to_the_new_daemon_before_its_classic_owner_is_heard(hears_other_classic):
    mesh = community(4, replaced=[2], timeout_s=GUIDES_TIMEOUT_S)
    exchange(mesh, 0)
    if hears_other_classic:  # which prolongs the learning phase
        mesh.connect(mesh.clients_at(0)[0], 3)
    mesh.run_for(5)
    for client in mesh.clients_at(1):
        mesh.connect(client, 0)
    mesh.run_for(LEASE_S)
    assert_unharmed(mesh)


@pytest.mark.parametrize("interruption", [None, Mesh.stop, Mesh.crash])
@pytest.mark.parametrize("replaced", [[1], []])
def test_no_newcomer_gets_the_address_of_a_sleeping_device(replaced, interruption):
    mesh = community(replaced=replaced)
    sleeper = mesh.clients_at(0)[0]
    mesh.connect(sleeper, 0)
    mesh.run_for(1)
    sleeper.go_off()
    exchange(mesh, 0)
    mesh.run_for(LEASE_S / 2)
    for _ in range(2 if interruption else 0):
        interruption(mesh, 0)
        mesh.run_for(10)
        mesh.restart(0)
        mesh.run_for(5)
    for client in mesh.clients_at(1) * 3:
        mesh.replace_device(client, 0)
        mesh.run_for(10)
    mesh.connect(sleeper, 0)
    mesh.run_for(10)
    assert_unharmed(mesh)


@pytest.mark.parametrize("interruption", [Mesh.stop, Mesh.crash])
def test_the_new_daemon_may_restart_before_any_device_has_renewed(interruption):
    mesh = community(replaced=[1])
    exchange(mesh, 0)
    mesh.run_for(1)
    interruption(mesh, 0)
    mesh.run_for(30)
    mesh.restart(0)
    for client in mesh.clients_at(1):
        mesh.replace_device(client, 0)
    mesh.run_for(2 * LEASE_S)
    assert_unharmed(mesh)


@pytest.mark.parametrize("pause_s", [40, 55, 100])
def test_the_replacement_may_take_longer_than_the_claims_last(pause_s):
    mesh = community(replaced=[1])
    exchange(mesh, 0, pause_s)
    mesh.run_for(2 * LEASE_S)
    assert_unharmed(mesh)


def test_the_first_messages_of_the_new_daemon_may_be_lost():
    mesh = community(replaced=[1], timeout_s=GUIDES_TIMEOUT_S)
    mesh.split([0], 25)
    exchange(mesh, 0)
    mesh.run_for(2 * LEASE_S)
    assert_unharmed(mesh)


@pytest.mark.parametrize("classic", [0, 1])
def test_no_node_prolongs_a_lease_that_a_cut_off_classic_node_gives_away(classic):
    """The order of the node IDs does not matter."""
    mesh = community(replaced=[1 - classic])
    phone = mesh.clients_at(classic)[0]
    visitors = mesh.clients_at(1 - classic)
    mesh.split([classic], 3 * LEASE_S)
    mesh.run_for(100)
    mesh.connect(phone, 1 - classic)
    mesh.run_for(LEASE_S + 30)
    for visitor in visitors:
        mesh.replace_device(visitor, classic)
    mesh.run_for(2 * LEASE_S)
    assert phone.holds_address
    assert not mesh.addresses.duplicates


def rolled_back():
    mesh = community(replaced=[0, 1])
    exchange(mesh, 0)
    mesh.run_for(120)
    return mesh


@pytest.mark.parametrize("classic_for_s", [10, 1200])
def test_a_node_is_rolled_back_and_replaced_again(classic_for_s):
    mesh = rolled_back()
    mesh.replace_device(mesh.clients_at(1)[0], 0)
    mesh.run_for(classic_for_s)
    exchange(mesh, 0)
    mesh.run_for(2 * LEASE_S)
    assert_unharmed(mesh)


def test_a_rolled_back_node_holds_up_no_address_and_is_not_probed():
    mesh = rolled_back()
    for client in mesh.clients.values():
        client.go_off()
    mesh.take_traffic()
    mesh.run_for(5 * LEASE_S)
    assert {lease.state for lease in mesh.hosts[1].node.leases()} <= {"expired"}
    assert "bytes of SYNC" not in mesh.take_traffic().figures()


def test_a_rolled_back_node_is_not_reported_as_missing():
    mesh = rolled_back()
    inspect, now = mesh.hosts[1].node.inspect, mesh.hosts[1].now()
    assert [(peer.state, peer.software) for peer in inspect.peers(now)] == [("up", "")]
    assert (inspect.redundancy(now).peers, inspect.redundancy(now).unreplicated) == ((), 0)


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(
    ("nodes", "devices", "timeout_s"), [(6, "mixed", 300), (6, "plain", 60), (20, "mixed", 300), (20, "plain", 60)]
)
def test_a_whole_community_moves(nodes, devices, timeout_s):
    figures = move(Run("mixed", nodes, devices=devices, block_timeout_s=timeout_s), pool_prefix_len=17)
    assert figures["duplicates"] == figures[LATER] == figures[ROLLBACK] == 0
    assert bool(figures[UNASKED]) == (devices == "mixed")
