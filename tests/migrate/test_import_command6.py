"""ddhcp-import with DHCPv6 files: its arguments and output, and that it writes only valid configurations."""

import json
import tomllib
from ipaddress import IPv4Interface
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from imported import read_model
from imported6 import LAN, LAN6, TOMORROW

from ddhcp.migrate import main as command
from ddhcp.migrate.host_network import HostNetwork
from ddhcp.migrate.model import ImportFailed
from ddhcp.migrate.writer import Overrides, write
from ddhcp.settings import parse

CONFIGURATION = "dhcp-range=10.1.0.50,10.1.0.99\ndhcp-range=::100,::1ff,constructor:eth0\n"
LEASES = f"duid 00:01\n{TOMORROW} 1 2001:db8:1::177 * 00:03:00:09\n{TOMORROW} 2 2001:db8:1::999 * 00:03:00:09\n"


@pytest.fixture
def files(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(command, "local_host_network", lambda: HostNetwork([("eth0", IPv4Interface("10.1.0.1/24"))]))
    monkeypatch.chdir(tmp_path)
    Path("dnsmasq.conf").write_text(CONFIGURATION)
    Path("dnsmasq.leases").write_text(LEASES)


@pytest.mark.parametrize("address", ["2001:db8:1::1/64", "2001:db8:1::1%eth0/64"])
def test_configuration_first_and_leases_later(files: None, capsys: pytest.CaptureFixture[str], address: str) -> None:
    assert command.main(["dnsmasq.conf", "--address", address, "--store", "db"]) == 0
    assert "ddhcp.toml: 2 subnets" in capsys.readouterr().out
    assert tomllib.loads(Path("ddhcp.toml").read_text())["subnet"][1]["ranges"] == ["::100-::1ff"]
    assert command.main(["dnsmasq.leases"]) == 0
    out = capsys.readouterr().out
    assert "1 active DHCPv6 lease\n  1 lease skipped" in out
    assert "dnsmasq.leases:3: 2001:db8:1::999" in out
    assert command.main(["dnsmasq.leases", "--json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert (result["subnets"], result["subnets6"]) == (["10.1.0.0/24"], ["::/64"])
    assert (result["leases"]["running"], result["leases6"]["running"], result["leases6"]["elsewhere"]) == (0, 1, 1)


def test_dhcpv6_can_stay_with_dnsmasq(files: None, capsys: pytest.CaptureFixture[str]) -> None:
    assert command.main(["dnsmasq.conf", "--address", "2001:db8:1::1/64", "--network", "0.0.0.0/0", "--json"]) == 0
    result = json.loads(capsys.readouterr().out)
    assert (result["subnets6"], result["notes"]) == ([], [])
    assert "provides DNS, IPv6" in result["next_steps"][0]["text"]
    assert "constructor" not in str(result["next_steps"])


def test_leases_without_their_subnet_are_reported(files: None, capsys: pytest.CaptureFixture[str]) -> None:
    Path("dnsmasq.conf").write_text(CONFIGURATION.replace("eth0", "wlan*"))
    assert command.main(["dnsmasq.conf", "dnsmasq.leases", "--store", "db", "--json"]) == 0
    notes = " ".join(each["text"] for each in json.loads(capsys.readouterr().out)["notes"])
    assert "no known IPv6 prefix" in notes
    assert "the configuration has no IPv6 subnet" in notes


@pytest.mark.parametrize(("last", "added"), [("::5", ["::1-::5"]), ("2001:db8:1::5", [])])
def test_a_range_that_starts_at_the_zero_suffix(files: None, last: str, added: list[str]) -> None:
    Path("dnsmasq.conf").write_text(f"{CONFIGURATION}dhcp-range=::,{last}\n")
    assert command.main(["dnsmasq.conf", "--address", "2001:db8:1::9%eth0/64", "--store", "db"]) == 0
    assert tomllib.loads(Path("ddhcp.toml").read_text())["subnet"][1]["ranges"] == [*added, "::100-::1ff"]


ADDRESSES = st.sampled_from(
    ["::", "::5", "fe80::", "ff02::", "2001:db8::", "2001:db8:1::", "2001:db8:1::5", "2001:db8:1:8::"]
)
LENGTHS = st.sampled_from([0, 3, 32, 48, 56, 64, 120, 127, 128, 129])
PREFIXES = st.builds("{}/{}".format, ADDRESSES, LENGTHS)
SECONDS = st.sampled_from([0, 1, 2, 600, 4000, 0xFFFFFFFF])
MACS = st.sampled_from(["02:00:5e:00:00:01", "02:00:5e:00:00:02"])
VALUES = st.sampled_from(["", "a", "a..b", "7", "99999999999", "0:1", "[::]", "2001:db8::1", "ü y", "a" * 300])
CODES = st.sampled_from(["0", "3", "7", "17", "23", "24", "32", "56", "59", "60", "82", "900", "70000"])


def texts(*forms: tuple[str, ...] | tuple[object, ...]) -> st.SearchStrategy[str]:
    """Draw lines, each from a format string and the strategies of its fields."""
    return st.lists(st.one_of(*(st.builds(form.format, *fields) for form, *fields in forms)), max_size=6).map("\n".join)


DNSMASQ = texts(
    ("dhcp-range={},{},{},{}", ADDRESSES, ADDRESSES, LENGTHS, SECONDS),
    ("dhcp-range=tag:known,set:a,{},{},constructor:eth0", ADDRESSES, ADDRESSES),
    ("dhcp-range={},ra-stateless", ADDRESSES),
    ("dhcp-host={},[{}],{}", MACS, ADDRESSES, SECONDS),
    ("dhcp-host={},id:{},10.1.0.5", MACS, VALUES),
    ("dhcp-host={},{},set:a,{}", MACS, MACS, VALUES),
    ("dhcp-option=tag:a,option6:{},{}", CODES, VALUES),
    ("dhcp-option-force=vi-encap:{},option6:{},{}", VALUES, CODES, VALUES),
).map((CONFIGURATION + "{}").format)
_INSIDE = texts(
    ("range6 {} {};", ADDRESSES, ADDRESSES),
    ("pool6 {{ deny known-clients; range6 {}; }}", PREFIXES),
    ("prefix6 {} {};", ADDRESSES, PREFIXES),
    ("default-lease-time {}; option dhcp-renewal-time {};", SECONDS, SECONDS),
    ("preferred-lifetime {}; option dhcp-rebinding-time {};", SECONDS, SECONDS),
    ("option dhcp6.unknown-{} {};", CODES, VALUES),
    ("host a {{ hardware ethernet {}; fixed-address6 {}; fixed-prefix6 {}; }}", MACS, ADDRESSES, PREFIXES),
    ("host a {{ hardware ethernet {}; fixed-prefix6 {}; default-lease-time {}; }}", MACS, PREFIXES, SECONDS),
)
DHCPD = st.builds(
    "subnet6 2001:db8:1::/{} {{ {} }} subnet6 {} {{ {} }} subnet 10.1.0.0 netmask 24 {{ range 10.1.0.9; }}".format,
    st.sampled_from([48, 64]), _INSIDE, PREFIXES, _INSIDE,
)  # fmt: skip


def listed(**fields: st.SearchStrategy) -> st.SearchStrategy:
    spelled = {key.replace("_", "-"): each for key, each in fields.items()}
    return st.lists(st.fixed_dictionaries(spelled), max_size=2)


_OPTIONS = listed(code=CODES.map(int), data=VALUES, space=st.sampled_from(["dhcp6", "vendor-9"]))
KEA = listed(
    subnet=PREFIXES | st.just("2001:db8:1::/48"), pools=listed(pool=PREFIXES, option_data=_OPTIONS),
    pd_pools=listed(prefix=ADDRESSES, prefix_len=LENGTHS, delegated_len=LENGTHS), valid_lifetime=SECONDS,
    renew_timer=SECONDS, preferred_lifetime=SECONDS,
    reservations=listed(hw_address=MACS, ip_addresses=st.lists(ADDRESSES), prefixes=st.lists(PREFIXES)),
).map(lambda subnets: json.dumps({"Dhcp6": {"subnet6": subnets}}))  # fmt: skip


@pytest.mark.slow
@settings(max_examples=100)
@given(DNSMASQ | DHCPD | KEA)
def test_any_settings_make_a_valid_file(tmp_path_factory: pytest.TempPathFactory, text: str) -> None:
    try:
        model, host_network, _ = read_model(tmp_path_factory.getbasetemp() / "any6", {"old.conf": text}, LAN, LAN6)
        written = write(model, host_network, Overrides()).configuration
    except ImportFailed:
        return
    command._config(parse(written.encode(), "ddhcp.toml"))
