"""The story in the emulator, where the nodes 2, 3 and 4 form a chain of 802.11s and batman-adv.

The limits are in virtual time.
"""

import tempfile
import time
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from support.mesh_guide import block

from . import steps
from .on_radios import RadioNode, Station, keep_programs_in_memory, load_drivers
from .steps import await_test, expect_alive, expect_online
from .village import OUTSIDE, Village, eventually, step

recovery = partial(steps.recovery, limit_s=60)


class Story:
    """Both ends of the chain have a line. The phone stays in the middle between the chapters."""

    def __init__(self, village: Village) -> None:
        self.village = village
        self.nodes = [RadioNode(village, number, has_line=number != 3) for number in (2, 3, 4)]
        self.first, self.middle, self.second = self.nodes
        for node in self.nodes:
            steps.wire(node, 'MESH_PORTS="wlan1 eth1"')
            node.run(block("unmask hostapd"))
        steps.set_up_ddhcp(self.nodes)
        self.phone, self.printer = Station(village, 1, at=self.middle), Station(village, 2, at=self.second)
        self.devices = [self.phone, self.printer]
        expect_online(self.devices)

    def upgrade(self) -> None:
        with recovery("The middle node is upgraded", self.devices):
            steps.upgrade(self.middle)
        steps.expect_answers_to_probes(self.printer, self.first)

    def cut_power(self) -> None:
        self.phone.run(f"ping -q -c 1500 -i 0.01 {OUTSIDE}")  # the neighbour now expects high sequence numbers
        self.middle.cut_power()
        time.sleep(30)
        with recovery("The middle node boots after 30 s without power", self.devices):
            self.middle.switch_on()

    def close_the_link(self) -> None:
        closing = block("YOUR PASSPHRASE").replace("YOUR PASSPHRASE", 'Tür "auf" #1 $HOME')
        with recovery("Two nodes get a passphrase", [self.phone]):
            self.middle.run(closing)
            self.first.run(closing)
        assert not self.first.run("find /etc/mesh-node.passphrase /run/mesh-node/radio-* -perm /077")
        for what, attempt in (("none", "systemctl restart mesh-radio@wlan1"), ("another", block("YOUR PASSPHRASE"))):
            step(f"The node with {what} stays out")
            self.second.run(attempt)
            assert " 0 received" in self.second.network.run(f"ping -q -c 60 {self.middle.address} || true")
        with recovery("That node gets the passphrase too", self.devices):
            self.second.run(closing)

    def disturb_radios(self) -> None:
        for name, radio in (("mesh radio", self.middle.mesh_radio), ("access point", self.middle.access_point)):
            for what, mishap in (("replugged", radio.replug), ("blocked for 2 s", radio.block_briefly)):
                with recovery(f"The {name} is {what}", self.devices):
                    mishap()
                eventually(lambda: " 0% " in self.phone.run(f"ping -q -c 15 {OUTSIDE} || true"), "a steady link")
            radio.unplug()
            time.sleep(30)  # the unit fails several times
            with recovery(f"The {name} returns after 30 s", self.devices):
                radio.plug(self.middle.network)
        assert "hairpin on" in self.middle.run("bridge -details link show dev wlan0")

    def roam(self) -> None:
        for node in (self.first, self.second):
            steps.offer_uplink(node)
            await_test(node, "reaches_hosts", "succeeded")
        connection = self.village.connect(self.phone)
        for node in (self.second, self.first, self.second, self.middle):
            with recovery(f"The phone roams to node {node.number}", [self.phone], limit_s=10):
                self.phone.roam(node)
            expect_alive(connection)
            assert any(self.phone.reaches(self.printer.address) for _ in range(5))
            self.phone.renew()
            self.phone.run(f"ping -n -c 4 {OUTSIDE}")  # batman-adv announces a move only once a second

    def lose_uplinks(self) -> None:
        assert self.village.connect(self.phone)[1].getpeername()[0] == self.first.line_address
        with recovery("The first uplink dies", self.devices):
            self.first.cut_power()
        self._boot_beside(self.first, active=self.second)
        with recovery("The second uplink's line fails", self.devices):
            self.village.set_silent(self.second.line_address, True)
        self.second.cut_power()
        self.village.set_silent(self.second.line_address, False)
        self._boot_beside(self.second, active=self.first)

    def _boot_beside(self, node: RadioNode, active: RadioNode) -> None:
        await_test(active, "is_established", "succeeded")
        step(f"Node {node.number} returns, and stands by")
        connection = self.village.connect(self.phone)
        node.switch_on()
        eventually(partial(self.phone.reaches, node.address), "the node's return")
        self.phone.run(f"ping -q -c 40 {OUTSIDE}")  # longer than an election
        expect_alive(connection)

    def lay_a_cable(self) -> None:
        with recovery("A cable replaces the middle node", [self.printer]):
            self.village.cables.run("ip link set mesh2 master air; ip link set mesh4 master air")
            self.middle.cut_power()

    def play(self) -> None:
        self.upgrade()
        self.cut_power()
        self.close_the_link()
        self.cut_power()
        self.disturb_radios()
        self.roam()
        self.lose_uplinks()
        expect_online(self.devices)
        self.lay_a_cable()
        step("The end")


if __name__ == "__main__":
    keep_programs_in_memory()
    load_drivers()
    with ExitStack() as stack:
        Story(Village(stack, Path(tempfile.mkdtemp(dir="/run")))).play()
