"""A virtual swarm with the mesh guide's flags, whose devices renew by themselves, and which records its traffic."""

from dataclasses import dataclass
from itertools import count

from ddhcp.core import NodeConfig, Pool
from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.sim.disk import Disk
from ddhcp.swarm import Extension, decode, read_extension
from ddhcp.swarm.identity import is_enveloped, open_envelope
from support.swarm_helpers import message
from support.virtual_swarm import VirtualSwarm

MESH = NodeConfig(Pool(0x0A000000, 20, 4), tentative_timeout_s=15)
FRAME_HEADERS = 14 + 40 + 8  # Ethernet, IPv6 and UDP
RETRY_S = 4


@dataclass
class Device:
    number: int
    node: int
    address: int = 0
    asks_at: float = 0.0
    expires_at: float = 0.0
    is_offered: bool = False


@dataclass
class Packet:
    at: float
    sender: int
    receiver: int | None  # None for a multicast
    data: bytes

    @property
    def size(self) -> int:
        return len(self.data) + FRAME_HEADERS

    @property
    def message(self) -> object:
        data = open_envelope(self.data)[0] if is_enveloped(self.data) else self.data
        decoded = decode(data)[1]
        return read_extension(decoded) if isinstance(decoded, Extension) else decoded


class VirtualMesh(VirtualSwarm):
    def __init__(self, nodes: int, config: NodeConfig = MESH, *, seed: int = 0) -> None:
        self.packets: list[Packet] = []
        self.devices: dict[int, Device] = {}
        self._numbers = count()
        self._xids = count(1)
        self._answers_read = 0
        super().__init__(nodes, config, seed=seed)
        self.run_for(30)

    def _perform(self, number: int, effect: f.Effect) -> None:
        if isinstance(effect, f.SendMulticast):
            self.packets.append(Packet(self.now, number, None, effect.data))
        elif isinstance(effect, f.SendUnicast) and effect.destination in self.addresses:
            self.packets.append(Packet(self.now, number, self.addresses.index(effect.destination), effect.data))
        super()._perform(number, effect)

    def arrive(self, *nodes: int, gap_s: int = 1) -> list[Device]:
        """Let a new device come to each of these nodes, one after the other."""
        new = [Device(next(self._numbers), node) for node in nodes]
        for device in new:
            self.devices[device.number] = device
            self.live(gap_s)
        return new

    def live(self, seconds: int) -> None:
        """Advance the time, while the devices ask for their leases."""
        for _ in range(seconds):
            for device in self.devices.values():
                if device.asks_at <= self.now and device.node not in self.stopped:
                    self._ask(device)
            self.run_for(1)
            self._read_answers()

    def _ask(self, device: Device) -> None:
        device.asks_at = self.now + RETRY_S
        xid = next(self._xids)
        if device.is_offered:
            device.is_offered = False
            request = message(
                c.REQUEST, device.number, xid, o50=device.address, o54=self.client_link(device.node).address
            )
        elif self.now < device.expires_at:
            request = message(c.REQUEST, device.number, xid, ciaddr=device.address)
        else:
            request = message(c.DISCOVER, device.number, xid)
        self.client_sends(device.node, request)

    def _read_answers(self) -> None:
        for answer in self.answers[self._answers_read :]:
            reply = answer.message
            device = self.devices.get(reply.chaddr[5])
            if device is None or not self.is_awaited(reply):
                continue
            lease_s = reply.lease_time_s if reply.message_type == c.ACK else 0
            device.address = reply.yiaddr
            device.is_offered = reply.message_type == c.OFFER
            device.expires_at = answer.at + lease_s
            device.asks_at = answer.at + lease_s / 2
        self._answers_read = len(self.answers)

    def held(self) -> dict[int, int]:
        """Return the address of each device that has a lease."""
        return {x.number: x.address for x in self.devices.values() if x.expires_at > self.now}

    def split(self, *island: int) -> None:
        """Cut these nodes off from the others. Without any, the mesh is whole again."""
        self.cut = lambda sender, receiver: (sender in island) != (receiver in island)

    def reboot(self, node: int, off_s: int, *, is_clean: bool = True, has_disk: bool = True) -> None:
        if is_clean:
            self.feed(node, e.Stop())
        else:
            self.stopped.add(node)
        self.live(off_s)
        self.restart(node, None if has_disk else Disk())

    def take_packets(self) -> list[Packet]:
        """Return the packets since the last call."""
        packets = self.packets
        self.packets = []
        return packets
