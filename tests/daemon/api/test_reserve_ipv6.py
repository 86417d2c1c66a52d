"""``ddhcpctl reserve`` with IPv6 addresses, prefixes and DUIDs, judged by what clients get."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from support.ipv6_settings import POOLS, SUBNET
from support.managed_lan6 import ManagedLan6

MAC, ADDRESS, PREFIX = "02:00:00:00:00:01", "2001:db8:1::1234", "2001:db8:ff00:100::/56"


@pytest.fixture
def lan(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ManagedLan6]:
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml=SUBNET + POOLS)
        lan.pass_time(10)
        yield lan


def reserved(lan: ManagedLan6) -> list[list[str | None]]:
    return [
        [row[name] for name in ("address", "address6", "prefix")] for row in lan.servers[1].json("reserve")["hosts"]
    ]


@pytest.mark.slow
def test_one_host_collects_both_families_and_loses_them_one_by_one(lan: ManagedLan6, tmp_path: Path) -> None:
    attic, cellar = lan.servers
    for each in (ADDRESS.upper(), "10.0.0.200", PREFIX):
        attic.ctl("reserve", MAC, each, "--name", "printer")
    assert reserved(lan) == [["10.0.0.200", ADDRESS, PREFIX]]
    assert lan.client(at=1).boot() == [ADDRESS, PREFIX]
    assert ADDRESS in cellar.ctl("reserve")
    (tmp_path / "hosts.csv").write_text(cellar.ctl("reserve", "--csv", "-4", "-6"))
    cellar.ctl("reserve", "--remove", ADDRESS)
    cellar.ctl("reserve", "--remove", "10.0.0.200")
    assert reserved(lan) == [[None, None, PREFIX]]
    cellar.ctl("reserve", "--remove", "printer")
    assert reserved(lan) == []
    attic.ctl("reserve", "--import", str(tmp_path / "hosts.csv"))
    assert reserved(lan) == [["10.0.0.200", ADDRESS, PREFIX]]


@pytest.mark.slow
def test_a_client_is_named_by_its_duid(lan: ManagedLan6) -> None:
    client = lan.client()
    held, _ = client.boot()
    duid = client.duid.hex(":")
    lan.servers[0].ctl("reserve", duid)
    lan.servers[0].ctl("reserve", client.duid.hex(), PREFIX)
    assert reserved(lan) == [[None, held, PREFIX]]
    assert client.boot() == [held, PREFIX]
    assert held in lan.servers[1].ctl("reserve")
    lan.servers[1].ctl("reserve", "--remove", PREFIX)
    assert reserved(lan) == [[None, held, None]]
    lan.servers[1].ctl("reserve", "--remove", duid)
    assert reserved(lan) == []


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("address", "message"),
    [
        (ADDRESS, "is taken by"),
        ("2001:db8:2::1", "in no subnet"),
        ("fe80::1", "link-local"),
        ("2001:db8::g", "such as"),
    ],
)
def test_a_refused_address_changes_nothing(lan: ManagedLan6, address: str, message: str) -> None:
    lan.servers[0].ctl("reserve", MAC, ADDRESS)
    assert message in lan.servers[1].ctl("reserve", "02:00:00:00:00:02", address, status=2)
    assert reserved(lan) == [[None, ADDRESS, None]]


@pytest.mark.slow
def test_a_followed_prefix_takes_suffixes_and_is_not_edited_itself(lan: ManagedLan6) -> None:
    attic, cellar = lan.servers
    attic.ask("config-apply", toml='[[subnet]]\nnetwork = "::/64"\n', prune=True)
    attic.ctl("reserve", MAC, "::9", "--name", "printer")
    printer, laptop = lan.client(), lan.client()
    assert printer.boot() == ["2001:db8:1::9"]
    assert "reserves it for host printer" in " ".join(cellar.ctl("explain", "2001:db8:1::9").split())
    assert "2001:db8:1::/64" in cellar.ctl("subnets")
    held = laptop.boot()
    cellar.ctl("reserve", laptop.duid.hex(":"))
    assert {row[1] for row in reserved(lan)} == {"::9", held[0].replace("2001:db8:1:0:", "::")}
    assert laptop.boot() == held
    attic.ctl("reserve", "--remove", "::9")
    assert len(reserved(lan)) == 1
    with pytest.raises(ValueError, match="change the subnet ::/64"):
        attic.ask("set-subnet", network="2001:db8:1::/64", lease_time=600)
