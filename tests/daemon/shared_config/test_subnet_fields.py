"""Every setting of subnets can be changed by itself, and is named when it overrides a global one."""

import pytest

from ddhcp.daemon.http.openapi import description
from ddhcp.daemon.shared_config import overrides
from ddhcp.daemon.shared_config.subnet_fields import SUBNET_FIELDS, SubnetField
from ddhcp.settings import Entry, Setting, Settings, dhcp
from ddhcp.settings.value_types import Integer
from support.cluster import Cluster

LAN, LAN6 = "10.0.5.0/24", "2001:db8:1::/64"
NOT_PATCHED = (dhcp.SUBNET_NETWORK, dhcp.SUBNET_INTERFACE, dhcp.OWN_OPTIONS, dhcp.OWN_OPTIONS6)


@pytest.fixture
def cluster() -> Cluster:
    return Cluster()


def test_openapi_has_every_setting() -> None:
    path = description()["paths"]["/subnets/{network}"]
    settings = (each for each in (*dhcp.SUBNET.settings, *dhcp.SUBNET.profile) if each not in NOT_PATCHED)
    names = {each.name.replace("-", "_") for each in settings}
    for part in (path["patch"]["requestBody"], path["get"]["responses"]["200"]):
        assert names <= part["content"]["application/json"]["schema"]["properties"].keys()


@pytest.mark.parametrize(
    ("network", "given"),
    [
        (LAN, {"name": "hall", "reservations_only": False, "only": ["known"], "next_server": "10.0.5.9"}),
        (LAN, {"min_lease_time": "2m", "renewal_time": 600, "force_options": [119], "dns_domain": "hall.example"}),
        (LAN6, {"prefix_pools": [{"prefix": "2001:db8:100::/48", "length": 56}], "interface_id": ["00:07"]}),
    ],
)
def test_settings_are_set_read_and_reset(cluster: Cluster, network: str, given: dict[str, object]) -> None:
    cluster.run(0, "set-subnet", network=network, lease_time="1h")
    before = cluster.run(1, "subnet-settings", network=network)
    cluster.run(0, "set-subnet", network=network, **given)
    assert cluster.run(1, "subnet-settings", network=network) == before | given
    cluster.run(0, "set-subnet", network=network, **dict.fromkeys(given, ""))
    assert cluster.run(1, "subnet-settings", network=network) == before


@pytest.mark.parametrize(
    ("network", "given"), [("::/64", {"name": "hall"}), (LAN, {"boot_url": "tftp://a/b"}), (LAN, {"only": [{}]})]
)
def test_an_unfit_setting_is_refused(cluster: Cluster, network: str, given: dict[str, object]) -> None:
    with pytest.raises(ValueError, match=r"name|boot-url|text"):
        cluster.run(0, "set-subnet", network=network, **given)


def test_a_new_key_that_gives_an_option_overrides_it(monkeypatch: pytest.MonkeyPatch) -> None:
    mtu = Setting("interface-mtu", Integer(68, 9000), 0, "")
    monkeypatch.setattr(overrides, "SUBNET_FIELDS", {**SUBNET_FIELDS, "interface_mtu": SubnetField(mtu, 26)})
    subnets = (Entry({"network": LAN, mtu.name: 1400}, ()), Entry({"network": LAN6}, ()))
    found = overrides.overrides_of(Settings(entries={"subnet": subnets}), ["options.interface-mtu", "options.routers"])
    assert list(found) == [{"key": "options.interface-mtu", "where": f"subnet {LAN}", "value": "1400"}]
