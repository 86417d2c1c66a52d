"""``check`` names the services that end with one partner, and none that run on a third machine."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv4Address

import pytest

from ddhcp.core import events as e
from ddhcp.core.policy import Profile
from ddhcp.daemon.cluster.reports import LocalSetting
from ddhcp.dhcp import constants as c
from support.subnet_redundancy import compare, lan

__all__ = ["lan"]  # fixtures

ATTIC, CELLAR, THIRD = "10.0.0.2", "10.0.0.3", "10.0.0.9"


def findings(lan, resolvers=(THIRD,), everyone=None, switched_on=((), ())):
    """Return the single points by name. ``switched_on``: each server's settings for names."""
    for server, address, keys in zip(lan.servers, (ATTIC, CELLAR), switched_on, strict=True):
        evidence = server.api.cluster.evidence
        evidence.addresses = [address].copy
        described = evidence.settings()
        evidence.settings = [LocalSetting(x.key, "on") if x.key in keys else x for x in described].copy
        config = server.node.config
        options = {c.OPT_DNS: b"".join(IPv4Address(each).packed for each in resolvers)}
        policy = replace(config.policy, everyone=everyone or Profile())
        server.feed_event(e.Reconfigure(replace(config, options=options, policy=policy)))
    compare(lan)
    found = {each["name"]: each["text"] for each in lan.servers[1].ask("check")["findings"]}
    assert "names.file" not in found.get("settings-differ", "")
    return {name: text for name, text in found.items() if name.endswith("-not-redundant")}


@pytest.mark.parametrize(
    ("boot", "is_tied"),
    [
        (Profile(next_server=int(IPv4Address(ATTIC))), True),
        (Profile(server_name=ATTIC.encode()), True),
        (Profile(boot_file=f"http://{ATTIC}:8080/menu.ipxe".encode()), True),
        (Profile(next_server=int(IPv4Address(THIRD)), boot_file=b"http://[broken"), False),
        (Profile(boot_file=b"undionly.kpxe"), False),
    ],
)
def test_a_boot_server_is_reported_if_it_is_one_partner(lan, boot, is_tied):
    assert set(findings(lan, everyone=boot)) == ({"boot-not-redundant"} if is_tied else set())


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
