"""With the file of the guide to sites, a site serves its devices for more than a day without etcd and other sites."""

import re
from pathlib import Path

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.daemon.core_config import node_config, pool_network
from support.ailing_swarm import AilingMesh
from support.ipv6_settings import settings_of

PAGE = Path(__file__).resolve().parents[3] / "docs" / "how-to" / "sites.md"
DAY_S = 86400


class Sites(AilingMesh):
    """Three sites, whose etcd answers while all of them run."""

    def __init__(self, config):
        self._owners = {}
        super().__init__(3, config)

    def _perform(self, number, effect):
        if not isinstance(effect, f.AskRegistry):
            super()._perform(number, effect)
        elif not self.stopped:
            self._owners = {index: number for index, _ in effect.wanted} | self._owners
            own = tuple(index for index, owner in self._owners.items() if owner == number)
            self.feed(number, e.RegistryAnswered(effect.number, "", effect.ttl_s, own, (), tuple(self.addresses)))


@pytest.mark.slow
def test_a_site_serves_known_and_new_devices_after_a_day_and_says_how_much_longer(tmp_path):
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_text("a-key-for-all-of-these-sites")
    text = re.search(r'sites.toml"\n(.*?)```', PAGE.read_text(), re.DOTALL)[1]
    settings = settings_of(text.replace("/etc/ddhcp/keys", str(key)))
    sites = Sites(node_config(settings, pool_network(settings, [])))
    sites.come(10, at=0)
    sites.stopped |= {1, 2}
    sites.come(1, at=0, then_s=1.1 * DAY_S)
    sites.come(120, at=0)
    assert all(device.lease for device in sites.devices.values())
    assert sites.losses() == 0
    last_end_at = max(device.ends_at for device in sites.devices.values())
    assert sites.nodes[0].inspect.registry(sites.now).left_s == pytest.approx(last_end_at - sites.now, abs=60)
