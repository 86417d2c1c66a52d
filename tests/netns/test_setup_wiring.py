"""The set-up names a wrong wiring before it writes a file, and ``check`` does so later."""

import json

import pytest

from ddhcp.ctl import join_token
from support.hosts import Host, Switch
from support.setup_site import FIRST, SECOND, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

TOKEN = join_token.encode(b"the-key-of-this-test-only")
RESOLVER = "dnsmasq --conf-file=/dev/null --pid-file --no-resolv --no-hosts --address=/#/192.0.2.1"
INIT = "ddhcp init --yes --mesh -c br-client -i eth0"


def node(switch: Switch, name: str, address: str) -> Host:
    """Return a node whose mesh interface is eth0."""
    host = switch.host(name, address)
    host.run("""
        ip -4 address flush eth0; ip link add br-client up type bridge; ip address add 10.0.128.1/17 dev br-client
        ip link add lan0 master br-client up type veth peer name device; ip link set device up
        echo 1 >/proc/sys/net/ipv4/ip_forward
        until ip link show br-client | grep -q 'state UP'; do sleep 0.1; done
    """)
    return host


def refusal(host: Host, command: str) -> str:
    said = host.run(command, status=2).stderr
    host.run("test ! -e /etc/ddhcp")
    return " ".join(said.split())


@pytest.mark.repetition
def test_what_cannot_work_is_refused(switch: Switch) -> None:
    host = node(switch, "attic", FIRST)
    assert "write -c br-client -i eth0" in refusal(host, "ddhcp init --mesh -c eth0 -i br-client")
    assert "add --mesh" in refusal(host, f"ddhcp join -c br-client -i eth0 {TOKEN}")
    host.run("""
        ip link set eth0 master br-client; ip link add anygw link br-client type macvlan
        ip link set anygw addrgenmode none; ip link set anygw up; ip address add 10.0.128.2/17 dev anygw
    """)
    assert "eth0 is a port of the bridge br-client" in refusal(host, INIT)
    assert "serve a macvlan" in refusal(host, "ddhcp init --mesh -c lan0 -i br-client")
    assert "write -c anygw -i br-client" in refusal(host, f"ddhcp join --mesh -c br-client -i anygw {TOKEN}")
    # The range ends the run after the warning.
    assert "like a mesh node" in refusal(host, "ddhcp init -c anygw -i br-client --range 10.9.0.1-10.9.0.9")


@pytest.mark.repetition
def test_the_rest_gets_a_warning_and_check_finds_later_faults(switch: Switch) -> None:
    first, second = node(switch, "attic", FIRST), node(switch, "cellar", SECOND)
    made = first.json(f"{RESOLVER}; {INIT}")
    assert made["warnings"] == made["check"]["findings"] == []

    second.run("echo 0 >/proc/sys/net/ipv4/ip_forward")
    # As on a terminal, where the operator accepts each default, and so declines the second mesh.
    asking = "import sys; from ddhcp.daemon.main import main; sys.stdin.isatty = lambda: True; sys.exit(main())"
    said = refusal(second, f"yes '' | python -c '{asking}' init --mesh -c br-client -i eth0")
    assert "IP forwarding is off" in said
    assert "a mesh runs on eth0 already" in said

    found = {each["name"]: each["text"] for each in second.json(made["join_command"])["check"]["findings"]}
    assert "IP forwarding is off" in found["wiring-wrong"]
    assert "10.0.128.1 on cellar" in found["dns-failing"]

    checked = json.loads(first.run("ip link set eth0 master br-client; ddhcpctl check --json || true").stdout)
    assert any("eth0 is a port of the bridge" in each["text"] for each in checked["findings"])
