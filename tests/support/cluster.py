"""Virtual nodes with their management traffic and shared configuration."""

import json
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from ddhcp.core import NodeConfig, dotted
from ddhcp.core import events as e
from ddhcp.core.effects import HeardMemo
from ddhcp.daemon.runtime.deferred import Deferred
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings import parse
from ddhcp.swarm import Key, KeyRing
from support.api_host import CONFIG, SERVER_ID, Host, client
from support.virtual_swarm import VirtualSwarm

NAMES = ("roof-west", "cellar", "yard")
PRINTER, PHONE = "02:00:00:00:02:01", "02:00:00:00:02:02"
KEY = Key.derive(b"0123456789abcdef")
KEYED = replace(CONFIG, keys=KeyRing(KEY, (KEY,)))
POLICY = f"""
dhcp = {{ lease-time = "1h", deny = ["{PHONE}"] }}
options = {{ dns-servers = ["10.0.0.53"], domain-name = "lan" }}
class = [{{ name = "phones", vendor-class = "snom" }}, {{ name = "guests", none-of = "phones" }}]
subnet = [{{ network = "10.0.5.0/24", ranges = "10.0.5.10-10.0.5.99", only = "guests" }}, {{ network = "10.0.4.0/24" }}]
reservation = [
    {{ mac = "{PRINTER}", address = "10.0.4.9", lease-time = "2h" }}, {{ mac = "{PRINTER}", address = "10.0.5.9" }},
]
"""


class VirtualCluster:
    """Three virtual nodes that exchange management messages."""

    def __init__(self, config: NodeConfig = CONFIG) -> None:
        self.swarm = VirtualSwarm(3, config)
        self.hosts = [Host(self.swarm, number) for number in range(3)]
        self.swarm.on_memo = lambda node, effect: self.hosts[node].api.cluster.receive(effect, self.swarm.now)
        for number, name in enumerate(NAMES):
            self.swarm.feed(number, e.Reconfigure(replace(config, name=name)))
        self.swarm.run_for(10)

    def ask(self, node: int, **arguments: object) -> dict[str, object]:
        """Request the leases of all nodes, and advance time until the response arrives."""
        answer = self.hosts[node].api.answer({"command": "leases", "everywhere": True, **arguments})
        if not isinstance(answer, Deferred):
            return answer
        found: list[object] = []
        answer.then(found.append)
        while not found:
            self.swarm.run_for(0.01)
            self.hosts[node].api.cluster.run(self.swarm.now)
        assert isinstance(found[0], dict)
        return found[0]

    def move(self, address: str, number: int, node: int) -> None:
        """Have a client renew its address at another node."""
        wanted = int.from_bytes(bytes(map(int, address.split("."))), "big")
        options = {c.OPT_MESSAGE_TYPE: bytes((c.REQUEST,))}
        message = Message(xid=99, chaddr=client(number), ciaddr=wanted, options=options)
        self.swarm.client_sends(node, message, source=wanted, destination=SERVER_ID)
        self.swarm.run_for(2)


def pass_time(cluster: VirtualCluster, seconds: float) -> None:
    """Let time pass for the nodes and their daemons."""
    until = cluster.swarm.now + seconds
    while cluster.swarm.now < until:
        cluster.swarm.run_for(0.25)
        for host in cluster.hosts:
            host.api.cluster.run(cluster.swarm.now)


def command(cluster: VirtualCluster, host: Host, command_name: str, **arguments: object) -> Any:
    """Run a control command and let time pass until it is answered."""
    answer = host.api.answer({"command": command_name, **arguments})
    while isinstance(answer, Deferred):
        pass_time(cluster, 0.25)
        answer = answer.unwrapped()
    return json.loads(json.dumps(answer))


def reload(host: Host, text: str) -> None:
    """Reload a node with ``text`` as its local configuration file."""
    host.shared_config.prepare_reload(parse(text.encode(), "own.toml"))
    host.shared_config.finish_reload()
    host.shared_config.refresh()


def restart(cluster: VirtualCluster, number: int, store: Path) -> Host:
    """Replace a node's daemon by one that reads and writes ``store``."""
    host = cluster.hosts[number] = Host(cluster.swarm, number, store)
    host.shared_config.refresh()
    return host


def reserved(host: Host) -> dict[object, object]:
    """Return a node's effective reservations: the IP address by MAC address."""
    return {
        each.hardware_addresses[0].hex(":"): each.address and dotted(each.address) for each in host.node.reservations()
    }


class Cluster(VirtualCluster):
    def __init__(self, config: NodeConfig = KEYED) -> None:
        super().__init__(config)
        pass_time(self, 10)

    def run(self, node: int, command_name: str, **arguments: object) -> Any:
        return command(self, self.hosts[node], command_name, **arguments)

    def isolate(self, node: int | None) -> None:
        self.swarm.cut = lambda sender, receiver: (sender == node) != (receiver == node)

    def lease_times(self) -> list[int]:
        return [host.node.lease_time_s for host in self.hosts]

    def problems(self, node: int) -> dict[str, str]:
        """Return a node's health problems, after checking that its metrics report the same."""
        found = {problem["name"]: problem["text"] for problem in self.run(node, "status")["problems"]}
        assert set(re.findall(r'ddhcp_problem{name="(.+)"} 1', self.hosts[node].metrics())) == found.keys()
        return found


def unconfirmed(reply: Any) -> dict[str, str]:
    return {node["name"]: node["why"] for node in reply["nodes"]["unconfirmed"]}


def intercept(cluster: Cluster, node: int, is_lost: Callable[[HeardMemo], bool]) -> None:
    dispatcher = cluster.hosts[node].api.cluster
    receive = dispatcher.receive
    dispatcher.receive = lambda effect, now: None if is_lost(effect) else receive(effect, now)  # type: ignore[method-assign]
