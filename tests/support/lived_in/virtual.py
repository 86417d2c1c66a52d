"""The lived-in network in virtual time, with ddhcpctl and HTTP. Import the fixture ``lived_in`` to use it."""

import contextlib
import random
from collections.abc import Iterator
from dataclasses import replace
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.core import Node, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.policy import Policy
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.managed_lan6 import ManagedLan6, Server

from .network import GUESTS, HOME, SERVERS, Device, shared_configuration
from .residents import Residents, answers

_LINKS = {"client0": HOME, "guest0": GUESTS}


def _link(name: str, server: int) -> e.ClientLink:
    return e.ClientLink(name, int(IPv4Address(f"{_LINKS[name]}{server + 2}")), 24, b"\2\0\0\0\1" + bytes((server,)))


class LivedInLan(ManagedLan6):
    """A keyed pair whose devices have their leases. ``router``: a DHCPv6 client with an address and a prefix."""

    def __init__(
        self, directory: Path, patch: pytest.MonkeyPatch, resources: contextlib.ExitStack, toml: str = ""
    ) -> None:
        pool = Pool(int(IPv4Address(f"{HOME}0")), 24, 32)
        super().__init__(directory, patch, resources, SERVERS, pool=pool, policy=Policy(serves_prefix=False))
        self._blank = self.nodes[0].config
        self.servers[0].ask("config-apply", toml=toml or shared_configuration("client0"))
        self.pass_time(30)
        self.residents = Residents(self.deliver)
        self.residents.move_in()
        self.router = self.client()
        self.router.boot()
        self.pass_time(15)
        self.residents.renew_short_leases()
        self.pass_time(5)

    def retire_after_service_alone(self) -> Server:
        """Let "cellar" die while "attic" is stopped, and retire it there. Returns the survivor."""
        self.stop(0)
        self.kill(1)
        self.start(0)
        survivor = self.manage_anew(0)
        survivor.ask("config-apply", toml=shared_configuration("client0"))
        survivor.json("retire", "cellar")
        return survivor

    def join(self, unconfigured_s: float = 5) -> None:
        """Add the server "garage", which gets the shared configuration from its peers before it serves its links."""
        new = len(self.nodes)
        self.add(Node(replace(self._blank, name="garage"), random.Random(1)))
        self.servers.append(Server(self, new, self._directory, self._resources))
        self.feed(new, self.disks[new].start_event())
        self.feed(new, e.ServerLinkUp(self.server_mac(new), self.addresses[new]))
        self.pass_time(unconfigured_s)
        for name in _LINKS:
            self.feed(new, e.ClientLinkUp(_link(name, new)))
        self.pass_time(20)

    def client_link(self, number: int) -> e.ClientLink:
        return _link("client0", number)

    def _boot(self, number: int, *, has_carrier: bool = True) -> None:
        self.feed(number, e.ClientLinkUp(_link("guest0", number)))
        super()._boot(number, has_carrier=has_carrier)

    def _on_beacon(self, effect: f.SendDhcp) -> None:
        for number in self.running():
            if _link(effect.link, number).address == effect.address and not self.is_lan_split:
                self.feed(number, e.DhcpReceived(effect.link, effect.payload, effect.source, effect.address))

    def deliver(self, device: Device, message: Message, to: int) -> Message | None:
        """Send a device's message on its link, and return the first reply."""
        name = "guest0" if device.link == GUESTS else "client0"
        self.answers.clear()
        for number in self.running():
            own = _link(name, number).address
            if to in (own, c.BROADCAST_ADDRESS):
                ends = (message.giaddr, own) if message.giaddr else (message.ciaddr, to)
                self.feed(number, e.DhcpReceived(name, message.encode(), *ends))
        for wait_s in (0.01, 0.3, 0.7, 3):
            self.pass_time(wait_s)
            for answer in self.answers:
                if answers(answer.message, message):
                    return answer.message
        return None


@pytest.fixture
def lived_in(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[LivedInLan]:
    with contextlib.ExitStack() as resources:
        yield LivedInLan(tmp_path, monkeypatch, resources)
