"""What the old server calls a device becomes its label, and not its host name."""

import json
from pathlib import Path

import pytest
from imported6 import LAN6, Imported6

MAC = "02:00:5e:10:00:01"
LAN = "eth0 10.0.0.1/24"
DHCPD = "subnet 10.0.0.0 netmask 255.255.255.0 { range 10.0.0.100 10.0.0.199; }\n"
DHCPD6 = "subnet6 2001:db8:1::/64 { range6 2001:db8:1::100 2001:db8:1::1ff; }\n"
OPENWRT = """config interface lan
option device eth0
option ipaddr 10.0.0.1/24
config dnsmasq
config dhcp lan
option interface lan
"""
OPNSENSE = f"""<opnsense><interfaces>
<lan><enable>1</enable><if>eth0</if><ipaddr>10.0.0.1</ipaddr><subnet>24</subnet></lan>
</interfaces><dnsmasq><enable>1</enable><dhcp_ranges><interface>lan</interface><start_addr>10.0.0.100</start_addr>
<end_addr>10.0.0.199</end_addr></dhcp_ranges><hosts><hwaddr>{MAC}</hwaddr><ip>10.0.0.11</ip><descr>pump</descr></hosts>
</dnsmasq></opnsense>"""


def kea(family: int, network: str, host: dict[str, object]) -> str:
    subnet = {"subnet": network, "reservations": [{"hw-address": MAC, **host}]}
    return json.dumps({f"Dhcp{family}": {f"subnet{family}": [subnet]}})


FILES = {
    "dhcpd": f"{DHCPD}host pump {{ hardware ethernet {MAC}; fixed-address 10.0.0.11; }}",
    "dhcpd6": f'{DHCPD6}host "pump" {{ hardware ethernet {MAC}; fixed-address6 2001:db8:1::11; }}',
    "kea": kea(4, "10.0.0.0/24", {"ip-address": "10.0.0.11", "comment": "pump"}),
    "kea6": kea(6, "2001:db8:1::/64", {"ip-addresses": ["2001:db8:1::11"], "user-context": {"description": "pump"}}),
    "dnsmasq": f"dhcp-range=10.0.0.100,10.0.0.199\ndhcp-host={MAC},10.0.0.11  # pump\n",
    "dnsmasq6": f"dhcp-range=2001:db8:1::100,2001:db8:1::1ff\ndhcp-host={MAC},[2001:db8:1::11] #pump\n",
    "openwrt": f"{OPENWRT}config host pump\noption mac {MAC}\noption ip 10.0.0.11\n",
    "opnsense": OPNSENSE,
}


@pytest.mark.parametrize("server", FILES)
def test_the_name_becomes_the_label(server: str, tmp_path: Path) -> None:
    (host,) = Imported6(tmp_path, {"old.conf": FILES[server]}, LAN6, LAN).document["reservation"]
    assert (host["name"], host.get("hostname")) == ("pump", None)
