"""The shipped Prometheus alert rules, evaluated by promtool on the metrics of a failover pair in virtual time."""

import json
import subprocess
from collections import defaultdict
from pathlib import Path

import pytest

from ddhcp.core import Pool
from ddhcp.core import events as e
from ddhcp.core.policy import AddressRange, Network, Policy, Subnet
from ddhcp.sim.disk import Disk
from support.api_host import Host
from support.virtual_lan import FIRST_SERVER, VirtualLan

pytestmark = pytest.mark.slow

RULES = Path(__file__).parents[3] / "packaging" / "prometheus" / "ddhcp.rules.yml"
PEER_UNREACHABLE, UNREPLICATED = "DdhcpPeerUnreachable", "DdhcpLeasesUnreplicated"


class MonitoredPair:
    """Two servers on one LAN with ``clients`` leases. Running servers are scraped once per virtual minute."""

    def __init__(self, directory: Path, clients: int = 10, **settings: object) -> None:
        self.lan = VirtualLan(**settings)
        assert len(self.lan.arrive(clients)) == clients
        self._file = directory / "alerts.yml"
        self._series: dict[str, dict[int, str]] = defaultdict(dict)
        self._minutes = 0

    def scrape_for(self, minutes: int) -> None:
        for _ in range(minutes):
            self.lan.run_for(60)
            for node in {0, 1} - self.lan.stopped:
                host = Host(self.lan, node)
                host.uptime_s = self.lan.now
                for line in host.metrics().splitlines():
                    if not line.startswith("#"):
                        series, _, value = line.rpartition(" ")
                        name, _, labels = series.removesuffix("}").partition("{")
                        self._series[f'{name}{{job="ddhcp",instance="{node}",{labels}}}'][self._minutes] = value
            self._minutes += 1

    def assert_firing(self, *alerts: str, on: tuple[int, ...] = (0, 1), ever: bool = False) -> None:
        """Assert that exactly ``alerts`` fire, on exactly the nodes ``on``: at the last scrape, or at any."""
        firing = 'ALERTS{alertstate="firing"}'
        if ever:
            firing = f"max_over_time({firing}[{self._minutes}m])"
        query = {
            "expr": f"count by (alertname, instance) ({firing})",
            "eval_time": f"{self._minutes - 1}m",
            "exp_samples": [
                {"labels": f'{{alertname="{alert}",instance="{node}"}}', "value": 1} for alert in alerts for node in on
            ],
        }
        inputs = [
            {"series": series, "values": " ".join(values.get(minute, "stale") for minute in range(self._minutes))}
            for series, values in self._series.items()
        ]
        test = {"interval": "1m", "input_series": inputs, "promql_expr_test": [query]}
        self._file.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}))  # JSON is valid YAML
        result = subprocess.run(["promtool", "test", "rules", self._file], capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr


@pytest.mark.first_case_in_ci
@pytest.mark.parametrize(("clients", "lease_time_s"), [(0, 300), (10, 300), (10, 12 * 3600), (90, 12 * 3600)])
def test_a_healthy_pair_raises_no_alert(tmp_path: Path, clients: int, lease_time_s: int) -> None:
    pair = MonitoredPair(tmp_path, clients, lease_time_s=lease_time_s)
    pair.scrape_for(30)
    pair.assert_firing(ever=True)


def test_a_quick_restart_raises_no_alert(tmp_path: Path) -> None:
    pair = MonitoredPair(tmp_path)
    pair.lan.kill(1)
    pair.scrape_for(1)
    pair.lan.restart(1)
    pair.scrape_for(10)
    pair.assert_firing(ever=True)


def test_a_dead_partner_raises_alerts_until_it_returns(tmp_path: Path) -> None:
    pair = MonitoredPair(tmp_path, 60)
    pair.lan.kill(1)
    pair.scrape_for(3)
    pair.assert_firing(PEER_UNREACHABLE, on=(0,))
    pair.scrape_for(3)
    pair.assert_firing(PEER_UNREACHABLE, UNREPLICATED, on=(0,))
    pair.lan.restart(1)
    pair.scrape_for(2)
    pair.assert_firing()


def test_missing_replicas_still_raise_an_alert_after_peer_down(tmp_path: Path) -> None:
    pair = MonitoredPair(tmp_path)
    pair.lan.kill(1)
    Host(pair.lan, 0).ask("peer-down", node="fe80::2")
    pair.scrape_for(30)
    pair.assert_firing(UNREPLICATED, "DdhcpNoPeers", on=(0,))


def test_a_broken_server_link_raises_alerts_on_both_nodes(tmp_path: Path) -> None:
    pair = MonitoredPair(tmp_path)
    pair.lan.partition(splits_lan=False)
    pair.scrape_for(15)
    pair.assert_firing(PEER_UNREACHABLE, UNREPLICATED, "DdhcpNoPeers")


def test_a_nearly_full_range_in_a_larger_network_raises_an_alert(tmp_path: Path) -> None:
    policy = Policy(ranges=(AddressRange(FIRST_SERVER + 100, FIRST_SERVER + 119),))
    pair = MonitoredPair(tmp_path, 19, pool=Pool(0x0A000000, 24, 32), policy=policy)
    for _ in range(10):
        pair.lan.renew(pair.lan.held)  # the last addresses of a range get short leases
        pair.scrape_for(1)
    pair.assert_firing("DdhcpPoolNearlyFull")


def test_subnets_with_one_server_or_none_raise_alerts(tmp_path: Path) -> None:
    vlans = tuple(Subnet(Network(0x0A140000 + (number << 8), 24)) for number in range(2))
    pair = MonitoredPair(tmp_path, policy=Policy(subnets=vlans))
    pair.lan.feed(0, e.ClientLinkUp(e.ClientLink("vlan0", 0x0A140002, 24, b"\x02\0\0\0\x02\0")))
    pair.scrape_for(7)
    pair.assert_firing("DdhcpSubnetNotRedundant", "DdhcpSubnetUnserved")


def test_a_split_pair_raises_alerts_and_then_one_for_its_duplicates(tmp_path: Path) -> None:
    pair = MonitoredPair(tmp_path, clients=0)
    lan = pair.lan
    lan.expects_duplicates = True
    lan.partition(splits_lan=False)
    for node in (0, 1):
        lan.restart(node, Disk())
    lan.run_for(30)
    lan.arrive(1)
    for node in (0, 1):
        lan.arrive(70, node)
    pair.scrape_for(4)
    pair.assert_firing("DdhcpOtherServer")
    assert lan.duplicates
    lan.partition(False)
    pair.scrape_for(20)
    pair.assert_firing("DdhcpAddressesContested")
