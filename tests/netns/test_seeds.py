"""The seed of the tests decides MAC addresses and a daemon's choices, but no key and no nonce."""

import random
import secrets
from contextlib import closing
from pathlib import Path

import pytest

from ddhcp.daemon import start
from support import seeded_processes, seeds
from support.hosts import Switch
from support.setup_site import FIRST, clients


def first_lease(directory: Path) -> tuple[str, int]:
    """Return the MAC address of a new server, and the first address that it leases from one of 16,384 blocks."""
    directory.mkdir()
    with seeds.draws_of("a test"), closing(Switch(directory)) as switch:
        host = switch.host("attic", FIRST)
        host.run("ip address add 10.0.0.1/16 dev eth0")
        host.run("ddhcp -d -L -t 2 -i eth0 -c eth0 -N 10.0.0.0/16 -b 2 --store memory --log-file /run/log")
        host.run("until grep -q blocks-claimed /run/log; do sleep 0.1; done")
        (client,) = clients(1)
        assert switch.lease([client])
        return host.run("ip -brief link show eth0").stdout.split()[2], client.address


@pytest.mark.repetition
def test_only_the_same_seed_gives_the_same_server(isolated, tmp_path, monkeypatch) -> None:
    first = first_lease(tmp_path / "first")
    assert first_lease(tmp_path / "again") == first
    monkeypatch.setattr(seeds, "SEED", f"{seeds.SEED}0")
    assert set(first_lease(tmp_path / "other")).isdisjoint(first)


def test_a_restart_draws_anew_and_keys_and_nonces_never_repeat(monkeypatch) -> None:
    def draws() -> tuple[float, bytes, bytes]:
        generator = eval("random.Random(os.urandom(16))", vars(start))
        return generator.random(), generator.randbytes(16), secrets.token_bytes(16)

    monkeypatch.setattr(random.Random, "__init__", random.Random.__init__)  # restores it afterwards
    seeded_processes.install()
    with seeds.draws_of("a test"):
        first, restarted = draws(), draws()
    with seeds.draws_of("a test"):
        again = draws()
    assert set(first).isdisjoint(restarted)
    assert set(first) & set(again) == {first[0]}
