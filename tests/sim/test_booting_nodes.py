"""What a mesh node without a disk gives its devices after a boot must hold in a split."""

import pytest

from ddhcp.sim.evaluation.mesh import Mesh, Run


@pytest.mark.parametrize(("boot_together", "is_classic"), [(False, False), (True, False), (True, True)])
def test_one_neighbour_is_not_taken_for_the_whole_mesh(boot_together, is_classic):
    """Two nodes boot on an island. A phone brings an address from a block in which the mainland has other devices."""
    mesh = Mesh(Run("classic", 3, clients=3), pool_prefix_len=17)
    for node in (0, 2) if is_classic else (0, 1, 2):
        mesh.exchange_daemon(node)
    mesh.start()
    mesh.populate()
    phone = mesh.clients_at(2)[0]
    brought = phone.address
    guests = mesh.clients_at(0) + mesh.clients_at(1)
    for guest in guests:
        guest.go_off()
    mesh.split([0, 1], 2000)
    mesh.crash(1, wipe=True)
    mesh.boot_diskless(0)
    mesh.engine.after(0 if boot_together else 400, mesh.restart, 1)
    mesh.run_for(100)
    phone.host = mesh.hosts[0]  # it says nothing before its next renewal
    mesh.run_for(400)
    for guest in guests * 2:
        mesh.replace_device(guest, 0)
        mesh.run_for(20)
    assert phone.address == brought
    assert all(guest.holds_address for guest in guests)
    assert not mesh.addresses.duplicates


def boot_a_house(mesh, link_late_s):
    """Let node 0 join the running mesh, with devices that already wait."""
    for node in range(1, len(mesh.hosts)):
        mesh.restart(node)
    mesh.run_for(120)
    mesh.split([0], link_late_s)
    mesh.restart(0)
    for client in mesh.clients.values():
        mesh.engine.after(1, mesh.connect, client, 0)
    mesh.run_for(100)


@pytest.mark.parametrize("link_late_s", [0, 5, 25])
def test_devices_that_wait_for_a_booting_node_keep_their_addresses_in_a_split(link_late_s):
    mesh = Mesh(Run("ours", 4, clients=1), pool_prefix_len=17)
    boot_a_house(mesh, link_late_s)
    assert mesh.waits_s()[-1] < link_late_s + 12
    own = mesh.hosts[0].owned_blocks()
    assert all(mesh.setup.pool.index_of(client.address) in own for client in mesh.clients.values())
    mesh.split([0], 360)
    mesh.run_for(360)
    assert mesh.renumbered == 0


def test_beside_a_classic_node_devices_do_not_wait_for_the_long_learning_phase():
    mesh = Mesh(Run("classic", 3, clients=1), pool_prefix_len=17)
    mesh.exchange_daemon(0)
    mesh.exchange_daemon(1)
    mesh.engine.after(120.5, mesh.hosts[2]._announce, [7])  # so that the booting node knows of this one
    boot_a_house(mesh, 0)
    assert mesh.waits_s()[-1] < 3


def test_after_a_common_boot_each_device_soon_has_an_address_of_its_own_node():
    mesh = Mesh(Run("ours", 10), pool_prefix_len=17)
    mesh.start_all(5)
    mesh.let_arrive(mesh.clients.values(), 10)
    mesh.run_for(36)
    for client in mesh.clients.values():
        assert mesh.setup.pool.index_of(client.address) in client.host.owned_blocks()
