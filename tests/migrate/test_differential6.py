"""Clients of the real dhcpd -6, dnsmasq and kea-dhcp6 keep their leases and options after the import."""

import json
import subprocess
from collections.abc import Iterator
from ipaddress import IPv6Address
from pathlib import Path

import pytest
from imported6 import LAN, LAN6, REQUESTED, Imported6, described, relayed, strings
from wire6 import Wire6, connected

from ddhcp.dhcp6 import Ia
from ddhcp.dhcp6 import constants as c
from ddhcp.testbed.waiting import wait_until
from support.dhcp6 import NA, PD, Client6
from support.server_lab import PATIENCE_S, ServerLab

pytestmark = [pytest.mark.netns, pytest.mark.slow]
DUID = "00:03:00:01:02:00:5e:00:00:01"
DHCPD = f"""
default-lease-time 8000; dhcpv6-set-tee-times true; option dhcp6.user-class code 15 = string;
option dhcp6.name-servers 2001:db8::53; option dhcp6.domain-search "a.example", "b.example";
if substring(option dhcp6.user-class, 2, 4) = "iPXE" {{ option dhcp6.bootfile-url "http://a/script"; }}
elsif option dhcp6.client-arch-type = 00:07 {{ option dhcp6.bootfile-url "tftp://a/efi"; }}
subnet6 2001:db8:1::/64 {{
  range6 2001:db8:1::100 2001:db8:1::ffff; prefix6 2001:db8:7:: 2001:db8:7:ff00:: /56;
}}
subnet6 2001:db8:2::/64 {{
  option dhcp6.name-servers 2001:db8::54; preferred-lifetime 3000;
  pool6 {{ range6 2001:db8:2::1:0/112; default-lease-time 4000; }}
}}
host a {{
  host-identifier option dhcp6.client-id {DUID}; option dhcp6.sntp-servers 2001:db8::123;
  fixed-address6 2001:db8:1::5; fixed-prefix6 2001:db8:8::/48;
}}
"""
DNSMASQ = f"""
dhcp-range=10.1.0.50,10.1.0.99
dhcp-range=::100,::ffff,constructor:eth0,2h
dhcp-range=set:far,2001:db8:2::1:0,2001:db8:2::1:ffff
dhcp-option=tag:far,option6:dns-server,[2001:db8::54]
dhcp-option=option6:domain-search,a.example,b.example
dhcp-option=option6:ntp-server,[2001:db8::123]
dhcp-match=set:efi,option6:61,0007
dhcp-userclass=set:ipxe,iPXE
dhcp-option=tag:efi,tag:!ipxe,option6:bootfile-url,tftp://a/efi
dhcp-option=tag:ipxe,option6:bootfile-url,http://a/script
dhcp-host=id:{DUID},[::5],3h
"""


def kea(directory: Path) -> str:
    def data(**options: str) -> dict:
        return {"option-data": [{"name": name.replace("_", "-"), "data": text} for name, text in options.items()]}

    host = {"duid": DUID, "ip-addresses": ["2001:db8:1::5"], "prefixes": ["2001:db8:8::/48"]}
    near = {
        "subnet": "2001:db8:1::/64", "interface": "eth0", "pools": [{"pool": "2001:db8:1:0:1::/80"}],
        "pd-pools": [{"prefix": "2001:db8:7::", "prefix-len": 48, "delegated-len": 56}],
        "reservations": [host | data(sntp_servers="2001:db8::123")],
    }  # fmt: skip
    far = {"subnet": "2001:db8:2::/64", "pools": [{"pool": "2001:db8:2::1 - 2001:db8:2:0:ffff::"}], "renew-timer": 900}
    server = {
        "interfaces-config": {"interfaces": ["eth0"]}, 
        "server-id": {"type": "LLT", "time": 1234, "identifier": "02005e000053", "persist": False},
        "lease-database": {"type": "memfile", "name": str(directory / "leases"), "lfc-interval": 0},
        "valid-lifetime": 8000, "preferred-lifetime": 6000, "subnet6": [near, far | data(bootfile_url="tftp://b/")],
        "client-classes": [
            {"name": "ipxe", "test": "substring(option[15].hex,2,4) == 'iPXE'"} | data(bootfile_url="http://a/script"),
            {"name": "efi", "test": "option[61].hex == 0x0007", "valid-lifetime": 7000} | data(bootfile_url="tftp://a/"),
        ],
    }  # fmt: skip
    return json.dumps({"Dhcp6": server | data(dns_servers="2001:db8::53", domain_search="a.example, b.example")})


@pytest.fixture(scope="module")
def lab(isolated: None) -> Iterator[ServerLab]:
    made = ServerLab(LAN)
    inside = ["link set eth0 arp on", "address add 2001:db8:1::1/64 dev eth0 nodad"]
    subprocess.run(["ip", "-n", "old", "-batch", "-"], input="\n".join(inside), text=True, check=True)
    for where in (["-n", "old"], []):
        usable = ["ip", *where, "-6", "address", "show", "scope", "link", "-tentative"]
        wait_until(lambda usable=usable: b"inet6" in subprocess.check_output(usable), PATIENCE_S, "link-local address")
    yield made
    made.close()


def clients(server: Wire6, kinds: tuple[int, ...]) -> list[Client6]:
    sent = [{}, {61: b"\0\7"}, {61: b"\0\7", 15: strings(b"iPXE")}]
    settings: list[dict] = [{"options": {c.OPT_ORO: REQUESTED} | each, "kinds": kinds} for each in sent]
    settings += [each | {"relays": relayed("2001:db8:2::1"), "kinds": (NA,)} for each in settings]
    settings.append(settings[0] | {"duid": bytes.fromhex(DUID.replace(":", ""))})
    found = [Client6(server, number, **each) for number, each in enumerate(settings, 1)]
    for number, client in enumerate(found):
        client.ias = [Ia(each.kind, 0xF1020300 + number) for each in client.ias]
    return found


@pytest.mark.parametrize("server", ["dhcpd6", "dnsmasq", "kea6"])
def test_clients_keep_what_they_had(lab: ServerLab, tmp_path: Path, server: str) -> None:
    text = {"dhcpd6": DHCPD, "dnsmasq": DNSMASQ, "kea6": kea(tmp_path)}[server]
    configuration, leases = tmp_path / "old.conf", tmp_path / "leases"
    configuration.write_text(text)
    with lab.running(server, configuration), connected() as old:
        everyone = clients(old, (NA,) if server == "dnsmasq" else (NA, PD))
        held = [client.boot() for client in everyone]
        assert [len(each) for each in held] == [len(client.ias) for client in everyone]
        stored = held[:-1] if server == "dhcpd6" else held  # ISC dhcpd writes no lease for a fixed address
        written = [address.partition("/")[0] for each in stored for address in each]
        wait_until(lambda: all(str(IPv6Address(x)) in leases.read_text() for x in written), PATIENCE_S, "the leases")
    result = Imported6(tmp_path, {"old.conf": text, "leases": leases.read_text()}, LAN, LAN6)
    for client, had in zip(everyone, held, strict=True):
        before, client.lan = described(client.reply), result
        assert client.renew() == had, "the server keeps its DUID"
        assert client.boot() == client.rebind() == had
        after = described(client.reply)
        if server == "dnsmasq":  # its T2 is 7/8 of the lifetime, and ddhcp's 4/5
            before["times"], after["times"] = before["times"][2:], after["times"][2:]
            after.pop("information-refresh-time", None)  # it sends that only after an Information-request
        assert after == before
