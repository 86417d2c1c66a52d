"""Both layouts of the mesh guides by their commands, as in tests/netns, but on real batman-adv."""

import compileall
import subprocess
import sys

import pytest

from support.emulated.machine import Client, Host
from support.emulated.radio import Air, Router
from support.machine import ROOT
from support.mesh_guide import LAYOUTS, command, join_command

pytestmark = [pytest.mark.slow, pytest.mark.emulated, pytest.mark.repetition]

OUTSIDE = "198.51.100.1"
RESOLVER = f"dnsmasq --conf-file=/dev/null --pid-file --no-resolv --no-hosts --address=/#/{OUTSIDE}"


def told(client):
    """Return the client's router and DNS server."""
    return client.read("options").strip().split("/")


def test_a_mesh_built_by_the_guide_keeps_its_devices_online_on_radios():
    compileall.compile_dir(ROOT / "src", quiet=1)  # or the machine would, slowly
    path = f"PATH=/usr/bin:/usr/sbin:{ROOT}/build/programs/bin"
    modules = f"PYTHONPATH={ROOT}/src:{ROOT}/tests"
    story = ("env", path, modules, sys.executable, "-m", "support.mesh_recipe.radio_story")
    subprocess.run([ROOT / "tools" / "vm", "--virtual-time", *story], stdin=subprocess.DEVNULL, check=True)


def test_a_client_reaches_the_outside_again_after_its_gateway_dies(machine):
    """Node b is between the gateways a and c, each of which masquerades on its own uplink."""
    air = Air(machine, "air", [("a", "b"), ("b", "c")])
    a, b, c = (Router(air, name, originator_interval_ms=1000) for name in "abc")
    outside = Host(machine, "outside")
    outside.run(f"ip address add {OUTSIDE}/32 dev lo")
    b.bridge_clients()
    b.run("batctl gw_mode client")
    gateways = {"10.0.0.2": a, "10.0.0.3": c}
    for number, (address, gateway) in enumerate(gateways.items()):
        gateway.run(f"""
            ip address add {address}/20 dev bat0
            ip link add wan up type veth peer name to-{gateway.name} netns outside
            ip address add 192.0.2.{4 * number + 2}/30 dev wan
            ip -n outside address add 192.0.2.{4 * number + 1}/30 dev to-{gateway.name}
            ip -n outside link set to-{gateway.name} up
            ip route add default via 192.0.2.{4 * number + 1}
            nft 'table ip nat {{ chain out {{ type nat hook postrouting priority 100; oifname wan masquerade; }}; }}'
            echo 1 >/proc/sys/net/ipv4/ip_forward
            {RESOLVER}
        """)
    printed = a.operate(command("ddhcp init -c bat0", LAYOUTS))
    a.run("batctl gw_mode server")
    printed += c.operate(join_command(printed))
    c.run("batctl gw_mode server")
    printed += a.operate("ddhcpctl check")
    print(printed)
    assert "warning" not in printed.lower()
    assert c.ask("status")["failover"]["headline"] == "Redundant"

    phone = Client(machine, "phone", b)
    address = phone.lease()

    def is_online():
        return "1 received" in phone.run(f"ping -c 1 -W 4 {OUTSIDE} || true")

    phone.eventually(is_online, "the outside")
    router, resolver = told(phone)
    assert resolver == router
    dead = gateways.pop(router)
    dead.set_in_range(False)
    died_at = machine.sleep(0)
    machine.run(f"kill -KILL $(ip netns pids {dead.name})")
    assert not is_online()
    phone.eventually(is_online, "the outside")
    print(f"The client was offline for {machine.sleep(0) - died_at:.0f} s.")
    assert told(phone) == [*gateways, *gateways]
    assert {event[-1] for event in phone.events()[1:]} == {address}
