"""``check`` names the services that end with one partner, and none that run on a third machine."""

from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import ClientClass, Profile, Reservation
from ddhcp.daemon.cluster.reports import LocalSetting
from ddhcp.daemon.health import single_points
from ddhcp.dhcp import constants as c
from support.subnet_redundancy import compare, lan

__all__ = ["lan"]  # fixtures

ATTIC, CELLAR, THIRD = "10.0.0.2", "10.0.0.3", "10.0.0.9"


def findings(lan, resolvers=(THIRD,), everyone=None, switched_on=((), ()), **more):
    """Return the single points by name. ``switched_on``: each server's settings for names."""
    for server, address, keys in zip(lan.servers, (ATTIC, CELLAR), switched_on, strict=True):
        evidence = server.api.cluster.evidence
        evidence.addresses = [address].copy
        described = evidence.settings()
        evidence.settings = [LocalSetting(x.key, "on") if x.key in keys else x for x in described].copy
        config = server.node.config
        options = {c.OPT_DNS: b"".join(IPv4Address(each).packed for each in resolvers)}
        policy = replace(config.policy, everyone=everyone or Profile(), **more)
        server.feed_event(e.Reconfigure(replace(config, options=options, policy=policy)))
    compare(lan)
    found = {each["name"]: each["text"] for each in lan.servers[1].ask("check")["findings"]}
    assert "names.file" not in found.get("settings-differ", "")
    return {name: text for name, text in found.items() if name.endswith("-not-redundant")}


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("boot", "is_tied"),
    [
        (Profile(next_server=int(IPv4Address(ATTIC))), True),
        (Profile(server_name=ATTIC.encode()), True),
        (Profile(boot_file=f"http://{ATTIC}:8080/menu.ipxe".encode()), True),
        (Profile(next_server=int(IPv4Address(THIRD)), boot_file=b"http://[broken"), False),
        (Profile(boot_file=b"undionly.kpxe"), False),
        (Profile(boot_file=b"attic.kpxe"), False),
        (Profile(boot_file=b"http://attic.corp.example/menu.ipxe"), True),
        (Profile(boot_file=b"undionly.kpxe", server_name=b"Attic"), True),
        (Profile(server_name=b"alias.corp.example"), True),
        (Profile(server_name=b"both"), False),
        (Profile(server_name=b"unknown"), False),
    ],
)
def test_a_boot_server_is_reported_if_it_is_one_partner(lan, boot, is_tied, tmp_path, monkeypatch):
    monkeypatch.setattr(single_points, "ETC_HOSTS", tmp_path / "hosts")
    (tmp_path / "hosts").write_text(f"{ATTIC} alias.corp.example both\n{CELLAR} both\n")
    assert set(findings(lan, everyone=boot)) == ({"boot-not-redundant"} if is_tied else set())


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("resolvers", "of_cellar", "expected"),
    [
        ((ATTIC,), (), {"dns-not-redundant"}),
        ((ATTIC, CELLAR), (), {"names-not-redundant"}),
        ((ATTIC, CELLAR), ("names.file",), set()),
        ((ATTIC, CELLAR), ("names.listen",), set()),
        ((ATTIC, THIRD), (), set()),
    ],
)
def test_each_partner_with_a_resolver_needs_the_file_of_names(lan, resolvers, of_cellar, expected):
    found = findings(lan, resolvers, switched_on=(("names.file",), of_cellar))
    assert set(found) == expected
    assert all("`names.file`" in text for text in found.values())


def test_resolvers_need_no_file_if_no_server_writes_one(lan):
    assert findings(lan, (ATTIC, CELLAR)) == {}


@pytest.mark.parametrize(
    ("own", "expected"),
    [((ATTIC,), {"dns-not-redundant"}), ((ATTIC, CELLAR), {"names-not-redundant"}), ((THIRD,), set())],
)
def test_the_dns_servers_of_a_class_count_too(lan, own, expected):
    profile = Profile(options={c.OPT_DNS: b"".join(IPv4Address(each).packed for each in own)})
    phones = ClientClass("phones", mac_prefixes=(b"\2",), profile=profile)
    assert set(findings(lan, switched_on=(("names.file",), ()), classes=(phones,))) == expected


def test_a_reservation_with_one_partner_as_its_resolver_is_named(lan):
    profile = Profile(options={c.OPT_DNS: IPv4Address(CELLAR).packed})
    host = Reservation(hardware_addresses=(b"\2" * 6,), hostname=b"tv", profile=profile)
    assert "the reservation tv are on cellar" in findings(lan, reservations=(host,))["dns-not-redundant"]
