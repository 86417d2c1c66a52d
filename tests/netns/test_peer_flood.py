"""A node keeps serving clients during a flood of each peer message type."""

import random
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from multiprocessing import get_context
from pathlib import Path

import pytest
from bench.kills import Load, Tally, daemon
from bench.network import CLIENTS_END, realms

from bench import flood
from ddhcp.swarm import command_of
from ddhcp.system.clock import boot_time

pytestmark = [pytest.mark.netns, pytest.mark.slow]

CLIENTS = 20


@contextmanager
def flooded(send: Callable[[bytes, bool], None], message: bytes) -> Iterator[None]:
    """Send ``message`` continuously by unicast and multicast from another process."""

    def run() -> None:
        while True:
            send(message, False)
            send(message, True)

    process = get_context("fork").Process(target=run, daemon=True)
    process.start()
    try:
        yield
    finally:
        process.kill()
        process.join()


def are_answered(load: Load) -> bool:
    """Whether every client renews its lease before the timeout."""
    since = {mac: client.lease_ends_at for mac, client in load.clients.items()}
    give_up_at = boot_time() + flood.PATIENCE_S
    while any(client.lease_ends_at <= since[mac] for mac, client in load.clients.items()):
        if boot_time() > give_up_at:
            return False
        load.run(boot_time() + 0.1)
    return True


@pytest.mark.repetition
@pytest.mark.parametrize("mode", ["no key", "mixed", "strict"])
def test_clients_keep_their_addresses_and_get_answers(isolated: None, tmp_path: Path, mode: str) -> None:
    (tmp_path / "key").write_text("a key of the swarm, for this test")
    (tmp_path / "key").chmod(0o600)
    keys = [] if mode == "no key" else ["--key-file", str(tmp_path / "key"), "--key-mode", mode]
    messages = {command_of(message): message for message in flood._node_messages()}
    with realms() as network:
        load = Load(CLIENTS_END, random.Random(1), Tally(), count=CLIENTS, release_share=0)
        send = flood._server_link(network)
        with daemon(tmp_path, "-L", *keys):
            assert load.serve_all(flood.PATIENCE_S)
            addresses = {mac: client.address for mac, client in load.clients.items()}
            for command, message in messages.items():
                with flooded(send, message):
                    assert are_answered(load), f"command {command}"
                assert {mac: client.address for mac, client in load.clients.items()} == addresses, f"command {command}"
            assert flood._statistics(tmp_path)["daemon.exceptions"] == 0
