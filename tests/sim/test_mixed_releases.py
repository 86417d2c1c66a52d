"""Simulations that include nodes of an older ddhcp release, loaded from a directory."""

from dataclasses import replace
from pathlib import Path

import pytest

import ddhcp
from ddhcp.sim.campaign import Campaign
from ddhcp.sim.client_behaviour import FORGETFUL, ORDERLY, Behaviour
from ddhcp.sim.evaluation.mesh import Mesh, Run
from ddhcp.sim.families import draw
from ddhcp.sim.fault import STOP_S
from ddhcp.sim.main import main
from ddhcp.sim.phone_models import PLAIN
from ddhcp.sim.scenario_runner import ScenarioRunner
from ddhcp.sim.scenarios import ROOMY
from ddhcp.sim.simulation import Simulation, run
from support import releases

PACKAGE = Path(ddhcp.__file__).parent
pytestmark = pytest.mark.interpreted  # a compiled package cannot be loaded under another name


@pytest.mark.repetition
def test_nodes_loaded_from_a_directory_give_the_same_trace() -> None:
    """The directory holds the current release, so the trace must be identical, even with crashes and VM pauses."""
    for family, seed in (("rush", 1), ("paused", 0)):
        setup = draw(family, seed, {"nodes": 3})
        mixed = Simulation(setup.replaced(older=str(PACKAGE), older_share=0.4), seed)
        report = run(mixed)
        nodes = {host.number: type(host.node).__module__ for host in mixed.ddhcp_hosts()}
        loaded = {number for number, module in nodes.items() if module != "ddhcp.core.node"}
        assert loaded == mixed.older
        assert len(loaded) == 2
        assert report.as_dict()["older"] == sorted(loaded)
        assert report.digest == run(Simulation(setup, seed)).digest


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> str:
    directory = tmp_path_factory.mktemp("release")
    releases.extract(releases.LATEST, directory)
    return str(directory)


@pytest.mark.parametrize(("family", "lease_s"), [("upgrade", 3600), ("update", 60)])
@pytest.mark.slow
def test_every_invariant_holds_in_a_rolling_upgrade(release: str, family: str, lease_s: int) -> None:
    fixed = {"older": release, "older_share": 1.0, "nodes": 3, "clients": 12, "lease_s": lease_s}
    report, _ = Campaign(family, fixed).run(0)
    assert report.older == [0, 1, 2]
    assert report.violations == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize("behaviour", [ORDERLY, FORGETFUL], ids=["init-reboot", "discover"])
def test_clients_roam_between_releases(release: str, behaviour: Behaviour) -> None:
    runner = ScenarioRunner(ROOMY.replaced(older=release), 1, frozenset())
    runner.start(0, 1)
    runner.run(30)
    clients = runner.join(0, behaviour=behaviour) + runner.join(1, behaviour=behaviour)
    runner.run(100)
    addresses = [client.address for client in clients]
    for client, node in zip(clients, (1, 0), strict=True):
        runner.move(client, node)
    runner.run(600)
    assert [client.address for client in clients if client.is_served] == addresses


def test_a_client_waits_for_its_address_while_the_owner_is_upgraded(release: str) -> None:
    runner = ScenarioRunner(ROOMY.replaced(older=release), 1, frozenset())
    (older,) = runner.simulation.older
    runner.start(0, 1)
    runner.run(300)
    (client,) = runner.join(older, behaviour=Behaviour(restart_share=1.0))
    runner.run(30)
    address = client.address
    runner.simulation.hosts[older].installed = None
    runner.simulation.stop(older)
    runner.run(STOP_S)
    runner.move(client, 1 - older)
    runner.run(10)
    runner.start(older)
    runner.run(30)
    assert client.is_served
    assert client.address == address


def roam_during_restarts(behaviour: Behaviour, **fixed: object):
    """Restart six nodes cleanly, 7 s apart, and move all clients as soon as each is back."""
    setup = draw("update", 1, fixed)
    script = tuple(
        replace(fault, kind="stop", until=fault.at + 4 - STOP_S, value=0) if fault.kind in ("stop", "crash") else fault
        for fault in setup.script
    )
    return run(Simulation(setup.replaced(behaviour=behaviour, devices=PLAIN, loss=0.0, script=script), 1)).figures


@pytest.mark.parametrize("behaviour", [ORDERLY, FORGETFUL], ids=["init-reboot", "discover"])
@pytest.mark.slow
def test_roaming_clients_keep_their_addresses_in_a_rolling_upgrade(release: str, behaviour: Behaviour) -> None:
    figures = roam_during_restarts(behaviour, older=release, older_share=1.0)
    assert figures.kept == figures.moved > 100


@pytest.mark.slow
def test_roaming_clients_keep_their_addresses_in_a_rolling_restart() -> None:
    figures = roam_during_restarts(FORGETFUL)
    assert figures.kept == figures.moved > 100


@pytest.mark.slow
@pytest.mark.parametrize(("family", "share"), [("upgrade", 1.0), ("death", 0.5), ("disks", 0.5)])
def test_a_server_of_the_latest_release_is_a_full_partner(release: str, family: str, share: float) -> None:
    """Replicas (I15) and status (I18) are checked between the releases as between current servers."""
    fixed = {"older": release, "older_share": share, "nodes": 2, "clients": 12, "lease_s": 3600}
    report, _ = Campaign(family, fixed).run(0)
    assert len(report.older) == 2 * share
    assert report.violations == []
    without_replication, _ = Campaign(family, fixed | {"without": frozenset({"replication"})}).run(0)
    assert "I15" in without_replication.invariants()


def test_a_directory_without_ddhcp_is_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["--older", str(tmp_path)]) == 2
    assert f"{tmp_path} contains no ddhcp package; give the path of a checkout" in capsys.readouterr().err


@pytest.mark.slow
def test_a_keyed_mesh_may_have_nodes_of_another_checkout() -> None:
    mesh = Mesh(Run("ours", 2, clients=1, has_key=True, older=str(Path(__file__).parents[2])))
    mesh.start()
    mesh.populate()
    assert len(mesh.older) == 1
    assert all(host.disk.has_lease(x.address, x.chaddr) for host in mesh.ddhcp_hosts() for x in mesh.clients.values())
