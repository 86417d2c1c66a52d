"""The steps of a key rotation between three daemons, with lost messages and failing disks."""

from dataclasses import replace
from pathlib import Path

import pytest

from ddhcp.core import events as e
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.swarm import Key, KeyRing
from support.api_host import Host
from support.cluster import KEY, Cluster, intercept, pass_time

NEW = Key.derive(b"the key after the rotation")
ONLY_NEW = KeyRing(NEW, (NEW,))


@pytest.fixture
def cluster(tmp_path: Path) -> Cluster:
    made = Cluster()
    for number, host in enumerate(made.hosts):
        host.api.cluster.rotation.resume(tmp_path / str(number))
    return made


def give_key(cluster: Cluster, *numbers: int) -> None:
    for number in numbers:
        host = cluster.hosts[number]
        cluster.run(number, "rotate-key", step="begin")
        host.feed_event(e.Reconfigure(replace(host.node.config, keys=host.api.cluster.rotation.configure(ONLY_NEW))))


def take(cluster: Cluster, step: str, at: int = 0) -> list[str]:
    return sorted(peer["state"] for peer in cluster.run(at, "rotate-key", step=step)["peers"])


def restart(cluster: Cluster, number: int, directory: Path) -> None:
    cluster.swarm.feed(number, e.Reconfigure(replace(cluster.hosts[number].node.config, keys=ONLY_NEW)))
    cluster.hosts[number] = Host(cluster.swarm, number)
    cluster.hosts[number].api.cluster.rotation.resume(directory / str(number))


@pytest.mark.parametrize("steps", [["sign"], ["sign", "revoke"]])
def test_a_step_that_one_server_misses_cuts_nobody_off(cluster: Cluster, steps: list[str], tmp_path: Path) -> None:
    give_key(cluster, 0, 1, 2)
    for step in steps[:-1]:
        take(cluster, step)
    intercept(cluster, 2, lambda memo: True)
    assert take(cluster, steps[-1]) == ["done", "silent"]
    for number in range(3):
        restart(cluster, number, tmp_path)
    pass_time(cluster, 5)
    assert "rotation-unfinished" in cluster.problems(2)

    for step in ("check", "sign", "revoke"):
        assert take(cluster, step, at=2) == ["done", "done"]
    assert [host.node.config.keys for host in cluster.hosts] == [ONLY_NEW] * 3
    assert "rotation-unfinished" not in cluster.problems(2)
    assert list(tmp_path.iterdir()) == []


def test_a_server_without_the_new_key_or_a_working_disk_does_not_confirm(cluster: Cluster, tmp_path: Path) -> None:
    give_key(cluster, 0, 1)
    assert take(cluster, "check") == ["done", "other-key"]
    give_key(cluster, 2)
    (tmp_path / "2.former-key").unlink()
    (tmp_path / "2.former-key").mkdir()  # no file can replace it
    assert take(cluster, "sign") == ["done", "failed"]
    assert [host.node.config.keys.signing for host in cluster.hosts] == [NEW, NEW, KEY]
    with pytest.raises(RequestError, match="half finished"):
        take(cluster, "begin")
