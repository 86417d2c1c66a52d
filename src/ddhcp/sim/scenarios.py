"""Scripted failures of the classic (ddhcpd) protocol, each with the safety mechanism that prevents it.

Remedies overlap, so a scenario disables the others that would help (``aside``) and runs with and without its own.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from ..core.events import SwarmReceived
from ..core.remedies import Remedy
from ..swarm import SwarmCodec
from .behaviour import FORGETFUL
from .setup import DURABLE_STORE, MONOTONIC_TIME, Setup
from .stage import Stage

LEASE_S = 300
# A pool of four blocks of four addresses; of those in the first and the last some are reserved.
TINY = Setup(
    nodes=2, clients=0, pool_prefix_len=28, block_bits=2, block_timeout_s=20, tentative_timeout_s=3, spare_leases=1,
    lease_s=LEASE_S, learning=False, staggered=False, faults=(), acts_randomly=False, commit_s=0.0,
    needless_timeout_s=3600,
)  # fmt: skip
ONE_BLOCK = TINY.replaced(pool_prefix_len=29, block_bits=3)
ROOMY = TINY.replaced(pool_prefix_len=24, block_bits=2)
# Other remedies that protect an unreachable node's blocks and clients.
SURVIVORS = (Remedy.QUARANTINE, Remedy.GUARDIAN, Remedy.MISSING_PEERS, Remedy.REPLICATION)


@dataclass(frozen=True)
class Scenario:
    """A simulation script whose ``play`` returns whether the failure occurred."""

    name: str
    remedy: str
    setup: Setup
    aside: tuple[Remedy, ...]
    play: Callable[[Stage], bool]

    def fails(self, *, has_remedy: bool, seed: int = 1) -> bool:
        """Run the script with or without the safety mechanism, and return whether the failure occurred."""
        without = {remedy.value for remedy in self.aside}
        if not has_remedy:
            without.add(self.remedy)
        return self.play(Stage(self.setup, seed, frozenset(without)))


SCENARIOS: list[Scenario] = []


def _scenario(
    name: str, remedy: Remedy | str, setup: Setup = TINY, aside: tuple[Remedy, ...] = ()
) -> Callable[[Callable[[Stage], bool]], Callable[[Stage], bool]]:
    def add(play: Callable[[Stage], bool]) -> Callable[[Stage], bool]:
        value = remedy.value if isinstance(remedy, Remedy) else remedy
        SCENARIOS.append(Scenario(name, value, setup, aside, play))
        return play

    return add


@_scenario("S1", Remedy.PROMISE, aside=SURVIVORS)
def owner_dies(stage: Stage) -> bool:
    """An owner dies; others take its address block while its clients' leases run."""
    stage.start(0, 1)
    stage.join(0, 2)
    stage.run(5)
    stage.simulation.crash(0)
    stage.join(1, 12)
    stage.run(LEASE_S)
    return stage.duplicate_seconds() > 0


@_scenario("S1", Remedy.QUARANTINE, TINY.replaced(classic=0.5), aside=(Remedy.GUARDIAN, Remedy.MISSING_PEERS))
def classic_owner_dies(stage: Stage) -> bool:
    """A classic (ddhcpd) owner, whose address block claims are shorter than its leases, dies."""
    (classic,) = (number for number in (0, 1) if stage.simulation.is_classic(number))
    stage.start(classic, 1 - classic)
    stage.join(classic, 2)
    stage.run(5)
    stage.simulation.crash(classic)
    stage.join(1 - classic, 12)
    stage.run(LEASE_S)
    return stage.duplicate_seconds() > 0


@_scenario("S2", DURABLE_STORE, TINY, aside=(Remedy.REPLICATION, Remedy.PROBING))
def owner_reboots_without_memory(stage: Stage) -> bool:
    """An address block's owner restarts and has forgotten its leases while their clients stay."""
    stage.start(0)
    stage.join(0, 3)
    stage.run(5)
    stage.simulation.crash(0)
    stage.run(1)
    stage.start(0)
    stage.join(0, 60)
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S3", Remedy.PROMISE, aside=SURVIVORS)
def partition(stage: Stage) -> bool:
    """A partition outlasts the block timeout, and the far side takes the address block."""
    stage.start(0, 1)
    stage.join(0, 2)
    stage.run(5)
    stage.split(0, 1)
    stage.join(1, 12)
    stage.run(100)
    stage.cut()
    stage.run(LEASE_S)
    return stage.duplicate_seconds() > 0


@_scenario("S3", Remedy.MISSING_PEERS, aside=(Remedy.BLOCK_CHOICE,))
def partition_under_pressure(stage: Stage) -> bool:
    """Both sides of a partition need more addresses, and take the same free blocks."""
    stage.start(0, 1)
    stage.join(0, 1)
    stage.join(1, 1)
    stage.run(10)
    stage.split(0, 1)
    stage.run(30)
    stage.join(0, 12)
    stage.join(1, 12)
    stage.run(120)
    stage.cut()
    stage.run(LEASE_S)
    return stage.duplicate_seconds() > 0


@_scenario("rush in a partition", Remedy.KEEPERS, TINY.replaced(nodes=4, pool_prefix_len=26))
def rush_in_a_partition(stage: Stage) -> bool:
    """Both sides of a partition get more clients than their shares hold."""
    stage.start(0, 1, 2, 3)
    stage.cut(*((one, other) for one in range(4) for other in range(4) if (one < 2) != (other < 2)))
    for node in range(4):
        stage.join(node, 15)
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("death in a partition", Remedy.MISSING_PEERS, TINY.replaced(nodes=3), aside=(Remedy.REPLICATION,))
def death_in_a_partition(stage: Stage) -> bool:
    """A dead owner's claim expires while the survivors are partitioned, and both sides adopt its address block."""
    stage.crash_owner_of(2)
    stage.run(stage.simulation.setup.claim_lifetime_s - 100)
    stage.split(1, 2)
    stage.join(1, 20)
    stage.join(2, 20)
    stage.run(LEASE_S)
    return stage.duplicate_seconds() > 0


@_scenario("restart in a partition", Remedy.CLAIM_MEMORY, aside=(Remedy.REPLICATION,))
def restart_in_a_partition(stage: Stage) -> bool:
    """A node restarts in a partition and does not know the other nodes' address block claims."""
    stage.start(0, 1)
    stage.join(0, 2)
    stage.run(30)
    stage.split(0, 1)
    stage.simulation.crash(1)
    stage.run(5)
    stage.start(1)
    stage.join(1, 12)
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S4", Remedy.DISPUTES, ONE_BLOCK, aside=(Remedy.PROMISE, *SURVIVORS))
def dispute_after_a_heal(stage: Stage) -> bool:
    """Two owners of a block meet. The winner does not know the loser's leases and gives their addresses to others."""
    stage.start(0)
    stage.join(0, 2)
    stage.run(5)
    stage.start(1)
    stage.split(0, 1)
    stage.run(30)
    stage.join(1)
    stage.run(30)
    stage.cut()
    stage.run(60)
    healed_at = stage.simulation.now
    stage.join(1, 3)  # as many as there are addresses left
    stage.run(5)
    return any(duplicate.began_at > healed_at for duplicate in stage.simulation.addresses.duplicates)


@_scenario("S5", Remedy.CORRECT_OWNER, ROOMY, aside=(Remedy.REPLICATION,))
def renewal_by_anybody(stage: Stage) -> bool:
    """A simulated client requests another client's address through a peer, and the owner acknowledges it."""
    stage.start(0, 1)
    (holder,) = stage.join(0)
    stage.run(5)
    stage.join(1, old_address=holder.address)
    stage.run(30)
    return stage.duplicate_seconds() > 0


@_scenario("S6", Remedy.SPACED_INQUIRIES, ONE_BLOCK)
def simultaneous_claimants(stage: Stage) -> bool:
    """Two nodes claim one address block while a loss burst drops their inquiries."""
    stage.simulation.start_all()
    stage.join(0, 2)
    stage.join(1, 2)
    stage.split(0, 1)
    stage.run(1.5)
    stage.cut()
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S7", Remedy.STICKY_CLAIMS, TINY.replaced(nodes=4), aside=SURVIVORS)
def inquiry_weakens_a_claim(stage: Stage) -> bool:
    """A newcomer's intent to claim an address block makes a third node forget the claim of an unreachable owner."""
    simulation = stage.simulation
    stage.start(0, 2)
    stage.join(0, 2)
    stage.run(5)
    stage.cut((0, 2))
    blocks = simulation.observer.blocks
    taken = sorted(index for index, record in blocks.items() if 0 in record.claimants(simulation.now))
    pool = simulation.setup.pool
    newcomer = simulation.hosts[3]
    data = SwarmCodec(newcomer.mac + b"\0\0", pool.prefix, pool.prefix_len, pool.block_size).inquire(taken)
    for number in (0, 2):
        simulation.network.inject(number, SwarmReceived(data, newcomer.address, True))
    stage.run(10)
    stage.join(2, 12)
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S8", Remedy.FENCING, aside=SURVIVORS)
def owner_without_link(stage: Stage) -> bool:
    """An owner's link is down beyond claim expiry, and it keeps serving address blocks that others have taken."""
    stage.start(0, 1)
    stage.join(0, 2)
    stage.run(5)
    stage.simulation.hosts[0].set_link(False)
    stage.run(stage.simulation.setup.claim_lifetime_s + 60)
    stage.join(1, 12)
    stage.run(60)
    stage.join(0, 4)
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S9", MONOTONIC_TIME, TINY, aside=(Remedy.REPLICATION, Remedy.PROBING))
def clock_step(stage: Stage) -> bool:
    """The wall clock steps forward by a day."""
    stage.start(0)
    stage.join(0, 3)
    stage.run(5)
    stage.simulation.hosts[0].step_wall_clock(86400)
    stage.run(10)
    stage.join(0, 60)
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S10", Remedy.PROMISE, aside=SURVIVORS)
def one_way_link(stage: Stage) -> bool:
    """A node receives but cannot send, and its peer takes its address block."""
    stage.start(0, 1)
    stage.join(1, 2)
    stage.run(5)
    stage.cut((1, 0))
    stage.join(0, 12)
    stage.run(100)
    stage.cut()
    stage.run(LEASE_S)
    return stage.duplicate_seconds() > 0


@_scenario("S11", Remedy.TIE_BREAK, ONE_BLOCK.replaced(same_ids=True), aside=(Remedy.MISSING_PEERS,))
def equal_ids(stage: Stage) -> bool:
    """Two nodes with the same id try to claim the same address block, and neither yields."""
    stage.simulation.start_all()
    stage.join(0, 2)
    stage.join(1, 2)
    stage.run(stage.simulation.setup.tentative_timeout_s + 1.0)
    return stage.has_two_owners()


@_scenario(
    "S12", Remedy.GUARDIAN, TINY.replaced(nodes=3, learning=True),
    aside=(Remedy.SYNC, Remedy.MISSING_PEERS, Remedy.REPLICATION),
)  # fmt: skip
def newcomer_after_a_death(stage: Stage) -> bool:
    """A new node claims a dead owner's address block because no survivor objects."""
    stage.start(0, 1)
    stage.run(30)
    stage.join(0, 2)
    stage.run(5)
    stage.simulation.crash(0)
    stage.run(60)
    stage.start(2)
    stage.join(2, 12)
    stage.run(100)
    return stage.duplicate_seconds() > 0


@_scenario("S13", Remedy.FENCING, aside=SURVIVORS)
def paused_owner(stage: Stage) -> bool:
    """An owner is suspended beyond address block claim expiry, and serves before it receives any message."""
    stage.start(0, 1)
    stage.join(0, 2)
    stage.run(5)
    host = stage.simulation.hosts[0]
    host.pause(hears=False)
    stage.run(stage.simulation.setup.claim_lifetime_s + 60)
    stage.join(1, 12)
    stage.run(60)
    stage.split(0, 1)  # the first messages after that get lost
    host.resume()
    stage.join(0, 12)
    stage.run(1)
    stage.cut()
    stage.run(60)
    return stage.duplicate_seconds() > 0


@_scenario("S14", Remedy.ONE_ADDRESS, ROOMY)
def one_client_two_addresses(stage: Stage) -> bool:
    """A simulated client that has lost its memory asks again and gets a second address."""
    stage.start(0)
    (client,) = stage.join(0)
    stage.run(5)
    first = client.address
    client.forget()
    stage.run(10)
    return client.address != first


@_scenario("simultaneous start", Remedy.BLOCK_CHOICE, ROOMY.replaced(nodes=8, block_bits=1))
def same_choice(stage: Stage) -> bool:
    """Nodes that start in one second want the same address blocks."""
    simulation = stage.simulation
    wanted: dict[int, set[int]] = {}

    def listen(sender: int, indices: list[int]) -> None:
        if simulation.now < 1.0:
            for index in indices:
                wanted.setdefault(index, set()).add(sender)

    simulation.observer.on_inquire.append(listen)
    simulation.start_all()
    stage.run(60)
    return sum(len(nodes) - 1 for nodes in wanted.values()) >= simulation.setup.nodes // 2


@_scenario("owner's death", Remedy.REPLICATION, ROOMY.replaced(nodes=3), aside=())
def clients_of_a_dead_owner(stage: Stage) -> bool:
    """An address block's owner fails permanently, and its client renews at another node."""
    (client,), (address,) = stage.crash_owner_of(1)
    stage.run(30)
    stage.move(client, 1)
    stage.run(60)
    return not (client.is_served and client.address == address)


@_scenario("dead owner from afar", Remedy.REPLICATION, ROOMY.replaced(nodes=8), aside=())
def clients_of_a_dead_owner_afar(stage: Stage) -> bool:
    """A dead address block owner's clients roam to nodes that must first find a replica."""
    clients, addresses = stage.crash_owner_of(2)
    failed = False
    for host in range(1, 8):
        for client in clients:
            stage.move(client, host)
        stage.run(20)
        failed = failed or not all(client.is_served for client in clients)
    return failed or [client.address for client in clients] != addresses


@_scenario("lost track", Remedy.REGISTRARS, ROOMY.replaced(nodes=8), aside=(Remedy.REPLICATION,))
def clients_that_say_nothing(stage: Stage) -> bool:
    """Clients roam and send DISCOVERs without option 50."""
    stage.start(*range(8))
    clients = stage.join(0, 7, behaviour=FORGETFUL)
    stage.run(LEASE_S)
    addresses = [client.address for client in clients]
    for node, client in enumerate(clients, 1):
        stage.move(client, node)
    stage.run(5)
    return [client.address for client in clients] != addresses


@_scenario("prolonged elsewhere", Remedy.ENDED_LEASES, TINY.replaced(nodes=3))
def lease_that_a_replica_prolonged(stage: Stage) -> bool:
    """A replica renews a lease during a partition; the owner's record expires while clients wait."""
    stage.start(0, 1, 2)
    (client,) = stage.join(0)
    stage.run(100)
    stage.split(0, 1, 2)
    stage.move(client, 1)
    stage.run(30)
    client.go_off()  # it keeps the address until expiry
    stage.join(0, 20)
    stage.run(LEASE_S - 60)
    return stage.duplicate_seconds() > 0


@_scenario("long after a death", Remedy.GUARDIAN, ROOMY.replaced(nodes=8))
def clients_of_a_dead_owner_for_long(stage: Stage) -> bool:
    """A dead owner's clients keep renewing long after its address block claim has expired."""
    clients, addresses = stage.crash_owner_of(2)
    for client, host in zip(clients, (1, 5), strict=True):
        stage.move(client, host)
    stage.run(2.0 * stage.simulation.setup.claim_lifetime_s)
    # A lease that outlasts the claim (I2) is unprotected from nodes that do not store it.
    return [client.address for client in clients] != addresses or "I2" in stage.invariants()


@_scenario("a squatter", Remedy.PROBING, ONE_BLOCK.replaced(nodes=1))
def address_in_use(stage: Stage) -> bool:
    """A simulated client goes on using its address after its lease has ended, when all others are taken."""
    simulation = stage.simulation
    stage.start(0)
    (squatter,) = stage.join(0)
    stage.run(5)
    address = squatter.address
    squatter.go_off()
    simulation.who_has = lambda host, asked: squatter.chaddr[:6] if asked == address else None  # type: ignore
    stage.run(LEASE_S + 20)
    clients = stage.join(0, 6)
    stage.run(60)
    return any(client.address == address for client in clients)


@_scenario("graceful stop", Remedy.HANDOVER, ROOMY.replaced(nodes=3), aside=(Remedy.REPLICATION,))
def clients_of_a_stopped_owner(stage: Stage) -> bool:
    """An address block's owner stops cleanly, and its client renews at another node."""
    stage.start(0, 1, 2)
    (client,) = stage.join(0)
    stage.run(30)
    address = client.address
    stage.simulation.stop(0)
    stage.run(30)
    stage.move(client, 1)
    stage.run(60)
    return not (client.is_served and client.address == address)


@_scenario(
    "newcomer", Remedy.SYNC, ROOMY.replaced(nodes=5, learning=True), aside=(Remedy.MISSING_PEERS, Remedy.BLOCK_CHOICE)
)
def ignorant_newcomer(stage: Stage) -> bool:
    """A node boots into a swarm whose next refresh is minutes away, and tries to claim blocks that are owned."""
    stage.start(0, 1, 2, 3)
    stage.run(40)
    for number in range(4):
        stage.join(number, 2)
    stage.run(100)
    host = stage.simulation.hosts[4]
    stage.start(4)
    stage.run(10)
    known = stage.known_to(host.number)
    owned = [i for i, record in stage.simulation.observer.blocks.items() if record.claimants(stage.simulation.now)]
    return not set(owned) <= known
