"""The import carries the old DHCPv6 server's DUID over, from its configuration or from where it has stored it."""

import json
import os
from pathlib import Path

import pytest
from imported6 import LAN6, TOMORROW, Imported6

from ddhcp.migrate.main import main

DHCPD = "subnet6 2001:db8:1::/64 { range6 2001:db8:1::100 2001:db8:1::1ff; }\n"
DNSMASQ = "dhcp-range=2001:db8:1::100,2001:db8:1::1ff\n"
LEASES = f"duid 00:03:00:01:02:00:5e:00:00:53\n{TOMORROW} 1 2001:db8:1::100 * 00:03:00:01:02:00:5e:00:00:01\n"


def kea(**settings: object) -> str:
    subnet = {"subnet": "2001:db8:1::/64", "pools": [{"pool": "2001:db8:1::100/120"}]}
    return json.dumps({"Dhcp6": {"subnet6": [subnet]} | {key.replace("_", "-"): x for key, x in settings.items()}})


@pytest.mark.parametrize(
    ("text", "duid"),
    [
        (f'{DHCPD}server-duid EN 9 "ab";', "0002000000096162"),
        (f"{DHCPD}server-duid LLT ethernet 258 2:0:5e:0:0:53;", "000100010000010202005e000053"),
        (f"{DHCPD}server-duid LL;", ""),
        (f"{DNSMASQ}dhcp-duid=9,61:62", "0002000000096162"),
        (f"{DNSMASQ}dhcp-duid=9,61:62\ndhcp-leasefile=DIR/state/leases", "0003000102005e000053"),
        (kea(server_id={"type": "EN", "identifier": "6162"}), "0002000009bf6162"),
        (kea(server_id={"type": "LLT", "identifier": "6162"}), ""),
        (kea(lease_database={"name": "DIR/kea/leases6.csv"}), "000400ff"),
    ],
)
def test_the_duid_is_kept_or_reported(tmp_path: Path, text: str, duid: str, monkeypatch: pytest.MonkeyPatch) -> None:
    isfile = os.path.isfile
    monkeypatch.setattr("os.path.isfile", lambda path: Path(path).is_relative_to(tmp_path) and isfile(path))
    stored = {"state/leases": LEASES, "kea/kea-dhcp6-serverid": "00:04:00:ff"}
    result = Imported6(tmp_path, {"old.conf": text.replace("DIR", str(tmp_path)), **stored}, LAN6)
    client = result.client()
    assert client.boot()
    assert (client.server_id.hex() == duid) == (not result.noted("DUID changes")) == bool(duid)


def test_a_later_import_of_the_leases_names_the_setting(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "new.toml").write_text('[[subnet]]\nnetwork = "2001:db8:1::/64"\nranges = "2001:db8:1::100/120"\n')
    (tmp_path / "leases").write_text(LEASES)
    assert main(["-n", "-o", str(tmp_path / "new.toml"), str(tmp_path / "leases")]) == 0
    assert 'server-duid = "00:03:00:01:02:00:5e:00:00:53"' in capsys.readouterr().out
