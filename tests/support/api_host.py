"""The management API on a virtual node, and clients of that node."""

import json
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import events as e
from ddhcp.daemon.api.commands import API_VERSION, Answer
from ddhcp.daemon.health.daemon_checks import DaemonState
from ddhcp.daemon.http.metrics import exposition
from ddhcp.daemon.logs.recent import RecentEvents
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.primitives.histogram import COMMIT_BOUNDS_S, Histogram
from ddhcp.testbed.virtual.host import VirtualHost
from support.shared_config import config_manager
from support.virtual_swarm import VirtualSwarm

POOL = Pool(0x0A000000, 20, 32)
CONFIG = NodeConfig(POOL, tentative_timeout_s=3, learning_phase=False)
SERVER_ID = 0x0A000001
CLASSIC = b"\xfe\x80" + bytes(13) + b"\x99"


class Host(VirtualHost):
    """A node of a virtual swarm, whose store and names a test can make fail."""

    def __init__(self, swarm: VirtualSwarm, number: int, store: Path | None = None) -> None:
        self.recent = RecentEvents()
        self.drained = False
        self.uptime_s = 10.0
        self.store_error: str | None = None
        self.names_error: str | None = None
        super().__init__(swarm, number, config_manager(swarm.nodes[number], self.feed_event, store), self.recent)

    def daemon_state(self) -> DaemonState:
        healthy = super().daemon_state()
        return replace(healthy, store_error=self.store_error, uptime_s=self.uptime_s, names_error=self.names_error)

    def drain(self) -> None:
        self.drained = True

    def reload(self, *, dry_run: bool = False) -> Answer:
        return {"changed": []}

    def status(self) -> Answer:
        return self.ask("status")

    def ask(self, command: str, **arguments: object) -> Answer:
        answer = self.api.answer({"command": command, **arguments})
        assert answer["api"] == API_VERSION
        return dict(json.loads(json.dumps(answer)))

    def metrics(self) -> str:
        """Return the node's metrics in the Prometheus text format."""
        histograms = dict.fromkeys(("handling", "commit"), Histogram(COMMIT_BOUNDS_S))
        return exposition(self.ask("status") | self.ask("subnets"), histograms, {}).decode()

    def all(self, command: str, key: str, **arguments: object) -> list[dict[str, object]]:
        """Every row of a list, page by page."""
        rows: list[dict[str, object]] = []
        after = None
        while True:
            answer = self.ask(command, **arguments, **({} if after is None else {"after": after}))
            rows += answer[key]  # type: ignore[arg-type]
            after = answer["next"]
            if after is None:
                return rows


def client(number: int) -> bytes:
    return (b"\x02\0\0\0\x02" + bytes((number,))).ljust(16, b"\0")


def lease(swarm: VirtualSwarm, node: int, number: int, hostname: bytes = b"") -> str:
    """Have a client lease an address at ``node``."""

    def message(kind: int, **options: bytes) -> Message:
        given = {c.OPT_MESSAGE_TYPE: bytes((kind,))} | {int(k[1:]): v for k, v in options.items()}
        if hostname:
            given[c.OPT_HOSTNAME] = hostname
        return Message(xid=number + 1, chaddr=client(number), options=given)

    (offer,) = swarm.client_sends(node, message(c.DISCOVER))
    wanted = offer.yiaddr.to_bytes(4, "big")
    before = len(swarm.answers)
    if not swarm.client_sends(node, message(c.REQUEST, o50=wanted, o54=SERVER_ID.to_bytes(4, "big"))):
        swarm.run_for(0.1)  # the ACK of a long lease waits for a replica
    (ack,) = (answer.message for answer in swarm.answers[before:])
    assert ack.message_type == c.ACK
    return str(IPv4Address(ack.yiaddr))


def problem_names(host: Host) -> set[str]:
    return {problem["name"] for problem in host.ask("status")["problems"]}  # type: ignore[attr-defined]


def problems(lan, node=0):
    return {each["name"]: each for each in Host(lan, node).ask("status")["problems"]}


def configure(lan, node, **settings):
    lan.feed(node, e.Reconfigure(replace(lan.nodes[node].config, **settings)))
    lan.run_for(5)
