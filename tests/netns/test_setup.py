"""``ddhcp init`` and ``ddhcp join`` on hosts without systemd, judged by what clients get."""

import json
import os
import pty
import re
import socket
import ssl
import subprocess
import urllib.request
from collections.abc import Iterator
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.dhcp import constants as c
from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until
from support.hosts import NAME_SERVER, ROUTER, TIMEOUT_S, Host, Switch
from support.machine import run
from support.seeds import new_mac
from support.setup_site import AWAIT_EXIT, FIRST, SECOND, Client, clients, resolve, switch
from support.testbed.pair import has_lost_lease

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

UNANSWERED_S = 8.0  # a new node that does not wait for its policy answers after five seconds


def hosts_of(leased: list[Client]) -> set[int]:
    """Return the last bytes of the clients' addresses, which must be distinct."""
    found = {client.address & 255 for client in leased}
    assert len(found) == len(leased)
    return found


def wait_for_replica(host: Host) -> None:
    def is_replicated() -> bool:
        redundancy = host.json("ddhcpctl status")["redundancy"]
        return [peer["state"] for peer in redundancy["peers"]] == ["up"] and not redundancy["unreplicated"]

    wait_until(is_replicated, TIMEOUT_S, "a replica of every lease", 0.5)


def test_two_commands_make_a_keyed_pair_with_a_dashboard(switch: Switch) -> None:
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    printed = first.run("ddhcp init --domain home.arpa")
    assert "Warning" not in printed.stderr
    (command,) = re.findall(r"^  (ddhcp join .*)$", printed.stdout, re.MULTILINE)
    (token,) = re.findall(rf"http://{FIRST}:8067/#token=(\w+)", printed.stdout)
    assert "attic" in second.run(command).stdout
    assert second.json("ddhcpctl status")["key"] == first.json("ddhcpctl status")["key"] is not None
    assert first.run("find /etc/ddhcp -type f -perm /o=rwx").stdout == ""

    leased = clients(6)
    assert switch.lease(leased)
    assert hosts_of(leased) <= set(range(100, 250))
    assert {(each.option(c.OPT_ROUTER), each.option(c.OPT_DNS)) for each in leased} == {(ROUTER, NAME_SERVER)}

    first.run(f"ddhcpctl reserve {leased[0].mac.hex(':')} {IPv4Address(leased[0].address)} --name printer")
    for server in (FIRST, SECOND):
        assert wait_until(partial(resolve, "printer.home.arpa", server), TIMEOUT_S, "the name") == [leased[0].address]

    second.run("ddhcpctl config set dns-servers=9.9.9.9 router=192.168.1.254")
    edit = urllib.request.Request(
        f"http://{SECOND}:8067/api/v1/subnets/192.168.1.0/24",
        json.dumps({"ranges": ["192.168.1.100-192.168.1.253"]}).encode(),
        {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}, method="PATCH",
    )  # fmt: skip
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(edit, timeout=TIMEOUT_S).close()

    again = first.run("ddhcp init --range 192.168.1.10-20 --http 127.0.0.1:8068")
    assert command in again.stdout
    assert "192.168.1.100-192.168.1.253" in again.stdout
    assert "Not applied again: --range" in again.stderr
    assert "Not applied again: --http. Set http.listen in" in again.stderr
    second.run(f"ddhcp join {FIRST}", given=f"{command.split()[3]}\r\n")

    wait_for_replica(first)
    first.close()
    newcomers = clients(3, first=6)
    assert switch.lease(leased + newcomers)
    assert not any(map(has_lost_lease, leased))
    assert hosts_of(leased + newcomers) <= set(range(100, 254))
    assert {(each.option(c.OPT_ROUTER), each.option(c.OPT_DNS)) for each in leased} == {("192.168.1.254", "9.9.9.9")}


@pytest.fixture
def other_site(switch: Switch, tmp_path: Path) -> Iterator[Switch]:
    """A second LAN, with a router between it and the first."""
    made = Switch(tmp_path, "switch1", "192.168.2.1")
    for name in ("switch0", "switch1"):
        Path(f"/proc/sys/net/ipv4/conf/{name}/forwarding").write_text("1")
    yield made
    made.close()


GUESTS = '[[subnet]]\nnetwork = "192.168.2.0/24"\nranges = "192.168.2.50-192.168.2.59"\nrouters = "192.168.2.1"\n'


def problems(host: Host) -> dict[str, str]:
    return {each["name"]: each["text"] for each in host.json("ddhcpctl status")["problems"]}


def serves_vlan(host: Host) -> bool:
    return "vlan0" in host.json("ddhcpctl status")["client_interfaces"]


@pytest.mark.repetition
def test_servers_serve_each_subnet_in_which_they_have_an_address(switch: Switch, other_site: Switch) -> None:
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    foreign = other_site.host("router", "192.168.2.9")
    dnsmasq = "dnsmasq --conf-file=/dev/null --port=0 --leasefile-ro --no-ping --dhcp-range=192.168.2.70,192.168.2.79"
    foreign.run(f"{dnsmasq} --pid-file=/run/dnsmasq.pid")
    other_site.add_interface(first, "vlan0", "192.168.2.2")
    other_site.add_interface(second, "vlan0", "192.168.2.3")
    command = first.json("ddhcp init -c eth0")["join_command"]
    first.run("ddhcpctl config merge -", given=GUESTS)
    assert "192.168.2.9" in wait_until(lambda: problems(first).get("interface-held-back"), TIMEOUT_S, "the warning", 1)
    assert not serves_vlan(first)
    foreign.run("kill $(cat /run/dnsmasq.pid)")
    wait_until(partial(serves_vlan, first), TIMEOUT_S, "the service", 1)

    # The first server answers the second's search for foreign servers.
    joined = second.json(f"{command} -c eth0")
    assert [(x["network"], x["interfaces"]) for x in joined["further_subnets"]] == [("192.168.2.0/24", ["vlan0"])]
    guests = clients(2)
    assert other_site.lease(guests[:1])
    wait_for_replica(first)
    first.close()

    # A foreign server that appears later stops nothing, not even at a restart.
    foreign.run(f"{dnsmasq} --dhcp-ignore=tag:!known --dhcp-host={mac_of(second, 'vlan0')}")
    second.run(f"ddhcpctl drain; {AWAIT_EXIT}; ddhcp -d -F /etc/ddhcp/lan.toml")
    assert other_site.lease(guests)
    assert hosts_of(guests) <= set(range(50, 60))
    assert not has_lost_lease(guests[0])
    assert "2 clients lose their addresses" in second.run("ddhcpctl config remove subnet 192.168.2.0/24").stdout
    assert not serves_vlan(second)


def mac_of(host: Host, interface: str) -> str:
    return json.loads(host.run(f"ip -json link show {interface}").stdout)[0]["address"]


@pytest.mark.repetition
def test_several_interfaces_later_switches_and_a_purge(switch: Switch, other_site: Switch) -> None:
    host = switch.host("attic", FIRST)
    other_site.add_interface(host, "vlan0", "192.168.2.2")
    init = "ddhcp init -c eth0 -c vlan0 --router 192.168.2.1 --range 192.168.2.50-192.168.2.59"
    assert re.search(f"^Resolvers +{NAME_SERVER}$", host.run(init).stdout, re.MULTILINE)

    def check_service(first: int) -> None:
        near, far = clients(1, first), clients(1, first + 1)
        assert switch.lease(near)
        assert other_site.lease(far)
        assert (hosts_of(near) <= set(range(100, 250)), hosts_of(far) <= set(range(50, 60))) == (True, True)
        assert [each.option(c.OPT_ROUTER) for each in near + far] == [ROUTER, "192.168.2.1"]

    check_service(0)
    before = host.run("cat /etc/ddhcp/lan.toml").stdout
    with kernel.entered(Path(f"/proc/{host.pid}/ns/net")), socket.create_server((FIRST, 1053)):
        assert "runs as before" in host.run("ddhcp init --answer-dns", status=2).stderr
    assert host.run("ddhcpctl status >&2; cat /etc/ddhcp/lan.toml").stdout == before

    result = host.json("ddhcp init --domain home.arpa --tls")
    url, token = result["dashboard"].split("#token=")
    trust = ssl.create_default_context(cadata=host.run("cat /etc/ddhcp/lan.crt").stdout)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust))
    request = urllib.request.Request(f"{url}api/v1/status", headers={"Authorization": f"Bearer {token}"})
    opener.open(request, timeout=TIMEOUT_S).close()
    assert url.startswith("https://")
    assert FIRST in map(str, map(IPv4Address, wait_until(partial(resolve, "attic.home.arpa", FIRST), 60, "the name")))

    # As on a clone of another machine.
    foreign = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=other -addext subjectAltName=IP:192.0.2.9"
    host.run(f"cd /run; {foreign} -out crt -keyout key; cat key >/etc/ddhcp/lan.crt-key; cat crt >/etc/ddhcp/lan.crt")
    assert f"is not for {FIRST}" in " ".join(host.run("ddhcp init").stderr.split())
    host.run("cmp /run/crt /etc/ddhcp/lan.crt")
    assert "is not for" not in " ".join(host.run("ddhcp init --tls").stderr.split())
    host.run(f"curl --fail --noproxy '*' --cacert /etc/ddhcp/lan.crt {url}")

    assert host.run("ddhcp --check-config /etc/ddhcp/lan.toml").stderr == ""
    host.run("""cp /etc/ddhcp/lan.toml /run/new.toml; echo 'dhcp.lease-time = "2h"' >>/run/new.toml""")
    assert "the shared dhcp.lease-time would not be in force" in host.run("ddhcp --check-config /run/new.toml").stderr

    host.run("mv /etc/ddhcp/lan.token /run")
    assert "removed tokens still work" in problems(host)["http-file-ignored"]
    host.run("mv /run/lan.token /etc/ddhcp")
    assert "http-file-ignored" not in problems(host)

    host.run(f"ddhcpctl drain; {AWAIT_EXIT}; rm -r /var/lib/ddhcp")
    assert "shared configuration is gone" in host.run(init).stderr
    check_service(2)


@pytest.mark.repetition
def test_a_server_joins_from_another_network(switch: Switch, other_site: Switch) -> None:
    first, second = switch.host("attic", FIRST), other_site.host("branch", "192.168.2.2")
    command = first.json("ddhcp init")["join_command"]
    assert second.json(f"{command} --range 192.168.2.50-192.168.2.59")["peers"] == ["attic"]
    near, far = clients(2), clients(2, first=2)
    assert switch.lease(near)
    assert other_site.lease(far)
    assert hosts_of(near) <= set(range(100, 250))
    assert hosts_of(far) <= set(range(50, 60))
    assert [each.option(c.OPT_ROUTER) for each in near + far] == [ROUTER] * 2 + ["192.168.2.1"] * 2
    first.run("ddhcpctl config set dns-servers=9.9.9.9")
    assert other_site.lease(far)
    assert {each.option(c.OPT_DNS) for each in far} == {"9.9.9.9"}


@pytest.mark.repetition
def test_a_joining_or_restored_server_serves_nothing_before_it_has_the_policy(switch: Switch) -> None:
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    printer, *others = clients(4)
    command = first.json("ddhcp init --range 192.168.1.40-192.168.1.49")["join_command"]
    first.run(f"ddhcpctl reserve {printer.mac.hex(':')} 192.168.1.7")
    backup = first.run("ddhcpctl config show").stdout
    first.run(f"ddhcpctl drain; {AWAIT_EXIT}")

    with subprocess.Popen(second.command(f"exec {command} --timeout 3"), stdout=subprocess.PIPE, text=True) as join:
        wait_until(lambda: second.run("ls /etc/ddhcp || true").stdout, TIMEOUT_S, "the files")
        processes = second.run("cat /proc/[0-9]*/cmdline || true").stdout
        assert f"join\0{FIRST}" in processes
        assert command.split(".")[-2] not in processes
        assert "serves no clients yet" in join.communicate()[0]
    assert join.returncode == 1
    switch.lease([printer, *others], UNANSWERED_S)
    assert not any(hasattr(each, "reply") for each in (printer, *others))
    status = second.json("ddhcpctl status")
    assert (status["health"], status["problems"][0]["name"]) == ("failing", "policy-missing")

    first.run("ddhcp init")
    wait_until(lambda: second.json("ddhcpctl status")["health"] != "failing", TIMEOUT_S, "the policy", 0.5)
    assert "set up already" in second.run(command).stderr

    first.close()
    second.run(f"ddhcpctl drain; {AWAIT_EXIT}; rm -r /var/lib/ddhcp")
    second.run("ddhcp -d -F /etc/ddhcp/lan.toml")
    switch.lease([printer, *others], UNANSWERED_S)
    assert not any(hasattr(each, "reply") for each in (printer, *others))
    second.run("ddhcpctl config apply -", given=backup)
    assert switch.lease([printer, *others])
    assert hosts_of([printer]) == {7}
    assert hosts_of(others) <= set(range(40, 50))


@pytest.mark.repetition
@pytest.mark.parametrize("earlier", ["running", "stopped", "file"])
def test_init_takes_over_from_an_earlier_daemon(switch: Switch, earlier: str) -> None:
    host = switch.host("attic", FIRST)
    printer, *leased = clients(4)
    if earlier == "file":
        host.write(
            "/etc/ddhcp/lan.toml",
            'server-interface = "eth0"\nclient-interfaces = ["eth0"]\nname = "roof"\n'
            'dhcp.ranges = "192.168.1.20-192.168.1.29"\noptions.dns-servers = "1.1.1.1"\n',
        )
    flags = "-c eth0 -i eth0 --range 192.168.1.20-192.168.1.29 -o dns-servers=1.1.1.1"
    started = host.run(f"ddhcp -d {'-F /etc/ddhcp/lan.toml' if earlier == 'file' else flags} --http 8067")
    assert re.search(r"ddhcpctl status\n.*http://127.0.0.1:8067/", started.stdout)
    assert switch.lease(leased)
    host.run(f"ddhcpctl reserve {printer.mac.hex(':')} 192.168.1.7")
    if earlier == "stopped":
        host.run(f"ddhcpctl drain; {AWAIT_EXIT}")

    assert "Took over the leases" in host.run("ddhcp init").stderr
    listed = host.run("ddhcpctl leases --json").stdout
    assert all(each.mac.hex(":") in listed for each in leased)
    assert switch.lease([printer, *leased])
    assert not any(map(has_lost_lease, leased))
    assert hosts_of([printer]) == {7}
    assert printer.option(c.OPT_DNS) == (NAME_SERVER if earlier == "stopped" else "1.1.1.1")
    host.run("ddhcpctl config set dns-servers=9.9.9.9")
    assert switch.lease([printer])
    assert printer.option(c.OPT_DNS) == "9.9.9.9"
    assert host.json("ddhcpctl status")["name"] == ("roof" if earlier == "file" else "attic")

    host.run(f"ddhcpctl drain; {AWAIT_EXIT}")
    assert "/var/lib/ddhcp/lan/leases.sqlite has leases" in host.run(f"ddhcp -d {flags}").stderr


@pytest.mark.repetition
def test_questions_another_server_and_a_failed_start(switch: Switch) -> None:
    router, host = switch.host("router", "192.168.1.9"), switch.host("attic", FIRST)
    router.run("dnsmasq --conf-file=/dev/null --port=0 --leasefile-ro --dhcp-range=192.168.1.50,192.168.1.60")
    host.run("ip link add wan0 type veth peer name far0; ip address add 10.9.0.2/24 dev wan0")
    host.run("ip link set wan0 up; ip link set far0 up")
    assert "-c: eth0 (192.168.1.2/24), wan0" in host.run("ddhcp init", status=2).stderr

    def answer(*lines: str) -> subprocess.CompletedProcess[str]:
        keyboard, terminal = pty.openpty()
        os.write(keyboard, "".join(f"{line}\n" for line in lines).encode())
        try:
            return subprocess.run(
                host.command("ddhcp init"), stdin=terminal, capture_output=True, text=True, timeout=TIMEOUT_S,
                check=False,
            )  # fmt: skip
        finally:
            os.close(keyboard)
            os.close(terminal)

    answers = ("eth0", "10.0.0.1-10.0.0.9", "192.168.1.70 - 79", "", "9.9.9.9", "", "")
    declined = answer(*answers, "")
    assert "is not in 192.168.1.0/24" in declined.stderr
    assert "another DHCP server answers on eth0: 192.168.1.9" in declined.stderr
    assert declined.returncode == 2
    host.run("[ ! -e /etc/ddhcp ]")
    with kernel.entered(Path(f"/proc/{host.pid}/ns/net")), socket.create_server((FIRST, 8067)):
        failed = answer(*answers, "yes")
        assert (failed.returncode, "8067" in failed.stderr) == (2, True)
        assert "192.168.1.9" in host.json(f"ddhcp init --http {FIRST}:8068")["warnings"][0]
    host.run("ddhcp init --history 7d")
    assert host.json("ddhcpctl history 192.168.1.70")["kept_s"] == 7 * 86400
    router.close()
    (client,) = clients(1)
    assert switch.lease([client])
    assert hosts_of([client]) <= set(range(70, 80))
    assert (client.option(c.OPT_ROUTER), client.option(c.OPT_DNS)) == (ROUTER, "9.9.9.9")


@pytest.mark.repetition
def test_the_advice_of_key_generate_keeps_a_running_pair_together(switch: Switch) -> None:
    pair = first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    file = "/etc/ddhcp/lan.toml"
    leased: list[Client] = []

    def start(host: Host) -> None:
        host.run(f"ddhcp -d -F {file}")

    def check() -> None:
        """New clients get unused addresses, and both servers store their leases."""
        leased.extend(newcomers := clients(4, first=len(leased)))
        assert switch.lease(newcomers)
        hosts_of(leased)
        for host in pair:
            wait_for_replica(host)

    for host in pair:
        host.write(file, 'server-interface = "eth0"\nclient-interfaces = ["eth0"]\n')
        start(host)
    check()
    advice = first.run("ddhcpctl key generate").stdout
    copy, setting, stop = re.findall(r"^ {5}(?:ssh NODE )?(.+)$", advice, re.MULTILINE)
    remote, _, source = copy.partition(" < ")
    second.run(remote, given=first.run(f"cat {source}").stdout)
    for host in pair:
        host.write(file, f"{setting}\n{host.run(f'cat {file}').stdout}")
    for host in (second, first):
        host.run(f"{stop}; {AWAIT_EXIT}")
    start(first)
    assert switch.lease(leased)
    start(second)
    check()
    statuses = [host.json("ddhcpctl status") for host in pair]
    assert [(each["key"]["mode"], each["redundancy"]["recovering_s"]) for each in statuses] == [("strict", 0)] * 2
    assert switch.lease(leased)
    assert not any(map(has_lost_lease, leased))


@pytest.mark.repetition
def test_a_later_run_adds_the_dashboard_under_the_servers_name(switch: Switch) -> None:
    host = switch.host("attic", FIRST)
    host.run("ddhcp init --domain lan")
    host.run("sed -i '/^http[.]/d' /etc/ddhcp/lan.toml")
    host.run(f"ddhcpctl drain; {AWAIT_EXIT}; ddhcp -d -F /etc/ddhcp/lan.toml")
    assert "ddhcp init --http" in host.run("ddhcp init 2>&1").stdout
    added = host.run("ddhcp init --http")
    assert "Not applied" not in added.stderr
    (token,) = re.findall(rf"http://{FIRST}:8067/#token=(\w+)", added.stdout)
    headers = {"Authorization": f"Bearer {token}", "Host": "attic.lan:8067"}
    request = urllib.request.Request(f"http://{FIRST}:8067/api/v1/token", headers=headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as response:
        assert json.load(response)["may_change"]


@pytest.mark.repetition
def test_the_survivor_of_a_pair_on_a_direct_cable_prints_how_to_add_a_replacement(switch: Switch) -> None:
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    run(
        "ip", "link", "add", "sync0", "netns", str(first.pid), "type", "veth", "peer", "sync0", "netns", str(second.pid)
    )
    for host in (first, second):
        host.run(f"echo 0 >/proc/sys/net/ipv6/conf/sync0/accept_dad; ip link set sync0 address {new_mac()} up")
    second.run(first.json("ddhcp init -c eth0 -i sync0")["join_command"] + " -i sync0")
    known = clients(2)
    assert switch.lease(known)
    wait_for_replica(first)

    second.run("ip link set sync0 down; ip link set eth0 down")
    wait_until(lambda: "retired" in first.run("ddhcpctl retire cellar || true").stdout, TIMEOUT_S, "the verdict", 0.5)
    printed = first.run("ddhcp init").stdout
    assert "Set up for 192.168.1.0/24" in printed
    assert "Add -i with that server's interface on the link to sync0." in printed
    with urllib.request.urlopen(f"http://{FIRST}:8067/readyz", timeout=TIMEOUT_S) as answer:
        assert answer.status == 200
    assert switch.lease([*known, *clients(1, first=2)])
