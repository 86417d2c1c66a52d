"""``ddhcp init`` and ``ddhcp join`` on a backbone without Ethernet addresses, such as OpenVPN's or WireGuard's."""

from contextlib import closing

import pytest

from support.hosts import Switch
from support.setup_site import FIRST, clients, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

# Carries the packets of tun0 in UDP. The numbers are TUNSETIFF and IFF_TUN | IFF_NO_PI, of <linux/if_tun.h>.
TUNNEL = """
import fcntl, os, select, socket, struct, sys
tun = os.open("/dev/net/tun", os.O_RDWR)
fcntl.ioctl(tun, 0x400454CA, struct.pack("16sH22x", b"tun0", 0x1001))
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 1194))
if os.fork():
    sys.exit()
while True:
    if tun in select.select([tun, udp], [], [])[0]:
        udp.sendto(os.read(tun, 2000), (sys.argv[1], 1194))
    else:
        os.write(tun, udp.recv(2000))
"""


@pytest.mark.repetition
def test_a_device_roams_between_nodes_that_were_set_up_through_a_tunnel(switch, tmp_path):
    with closing(Switch(tmp_path, "wan", "192.168.2.1")) as wan, closing(Switch(tmp_path, "far", "192.168.3.1")) as far:
        attic, cellar = wan.host("attic", "192.168.2.2"), wan.host("cellar", "192.168.2.3")
        for node, lan, own, other in ((attic, switch, 2, 3), (cellar, far, 3, 2)):
            lan.add_interface(node, "client0", FIRST)
            node.write("/run/tunnel.py", TUNNEL)
            node.run(f"""
                ip tuntap add tun0 mode tun; ip address add 10.99.0.{own}/24 dev tun0; ip link set tun0 up
                python /run/tunnel.py 192.168.2.{other} &>/dev/null
                echo 1 >/proc/sys/net/ipv4/ip_forward
            """)
        first = attic.json("ddhcp init --mesh -c client0 -i tun0")
        (device,) = clients(1, 0)
        assert switch.lease([device])
        address = device.address

        unnamed = cellar.run(f"ddhcp join --mesh -c client0 -i tun0 {first['join_token']}", status=2)
        assert "put a running node's address before the token" in unnamed.stderr
        second = cellar.json(first["join_command"])
        assert second["peers"] == ["attic"]
        assert far.lease([device])
        assert device.address == address
