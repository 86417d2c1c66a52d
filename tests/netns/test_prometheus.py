"""A real Prometheus scrapes real nodes: the Grafana queries return data, and an alert fires."""

import json
import math
import re
import socket
import subprocess
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

import pytest
import yaml
from scapy.layers.inet import UDP
from scapy.layers.inet6 import IPv6
from scapy.layers.l2 import Ether

from ddhcp.dhcp import udp_frame
from ddhcp.dhcp6 import Ia, Message
from ddhcp.dhcp6.constants import OPT_CLIENT_ID, OPT_IA_NA, SOLICIT
from ddhcp.testbed import layout
from ddhcp.testbed.forwarder import Forwarder
from ddhcp.testbed.programs import UDHCPC
from ddhcp.testbed.waiting import wait_until
from support.hosts import Switch
from support.setup_site import FIRST, SECOND, switch
from support.testbed.mesh import Mesh

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"
GUIDE = PACKAGING.parent / "docs/how-to/metrics.md"
TIMEOUT_S = 60
INTERVAL = "500ms"  # for scrapes and rule evaluation


class Prometheus:
    """A Prometheus server that scrapes ``targets`` as job "ddhcp" and evaluates ``rules``."""

    def __init__(self, directory: Path, targets: list[str], rules: list[Path], **job: object) -> None:
        directory.mkdir()
        settings = {
            "global": {"scrape_interval": INTERVAL, "scrape_timeout": INTERVAL, "evaluation_interval": INTERVAL},
            "rule_files": [str(path) for path in rules],
            "scrape_configs": [{**job, "job_name": "ddhcp", "static_configs": [{"targets": targets}]}],
        }
        (directory / "prometheus.yml").write_text(json.dumps(settings))  # which is YAML as well
        with socket.create_server(("127.0.0.1", 0)) as free:
            self._port = free.getsockname()[1]
        with (directory / "log").open("wb") as log:
            self._process = subprocess.Popen(
                ["prometheus", f"--config.file={directory}/prometheus.yml", f"--storage.tsdb.path={directory}/data",
                 f"--web.listen-address=127.0.0.1:{self._port}"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            )  # fmt: skip

    def ask(self, path: str, **parameters: str) -> Any:
        """Query the Prometheus HTTP API. Returns None while the server is starting; an error fails the test."""
        url = f"http://127.0.0.1:{self._port}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        try:
            with urllib.request.urlopen(url, timeout=TIMEOUT_S) as answer:
                return json.load(answer)["data"]
        except urllib.error.HTTPError as error:
            if error.code == 503:  # it is starting
                return None
            raise AssertionError(f"{parameters}: {error.read().decode()}") from None
        except urllib.error.URLError:
            return None

    def values(self, expression: str) -> list[float]:
        """Return the current finite values of a PromQL expression."""
        found = self.ask("query", query=expression)
        numbers = [float(series["value"][1]) for series in found["result"]] if found else []
        return [number for number in numbers if math.isfinite(number)]

    def alerts(self, group: str) -> dict[str, str]:
        """The state of every alert of a group of rules."""
        found = self.ask("rules")
        rules = [
            rule for each in (found or {"groups": []})["groups"] if each["name"] == group for rule in each["rules"]
        ]
        return {rule["name"]: rule["state"] for rule in rules}

    def close(self) -> None:
        self._process.terminate()
        self._process.wait()


@pytest.fixture
def watched(make_mesh: Callable[[int], Mesh], tmp_path: Path) -> Iterator[tuple[Mesh, Prometheus]]:
    """Two nodes, and Prometheus with the shipped rules and a copy of them with shorter delays."""
    mesh, ipv6 = make_mesh(2), tmp_path / "ipv6.toml"
    ipv6.write_text('[[subnet]]\nnetwork = "2001:db8:1::/64"\ninterface = "client0"\n')
    with ExitStack() as stack:
        targets = []
        for realm in (0, 1):
            http = tmp_path / f"{realm}.sock"
            mesh.start(realm, "-L", "-t", "2", "-b", "3", "--http", f"unix:{http}", "-F", str(ipv6))
            forwarder = Forwarder(http)
            stack.callback(forwarder.close)
            targets.append(f"127.0.0.1:{forwarder.port}")
        mesh.wait_for_blocks(TIMEOUT_S)
        shipped = (PACKAGING / "prometheus" / "ddhcp.rules.yml").read_text()
        rules = [tmp_path / "shipped.yml", tmp_path / "hasty.yml"]
        rules[0].write_text(shipped)
        rules[1].write_text(shipped.replace("name: ddhcp", "name: hasty").replace("for: 2m", "for: 1s"))
        prometheus = Prometheus(tmp_path / "prometheus", targets, rules)
        stack.callback(prometheus.close)
        yield mesh, prometheus


def panels() -> list[tuple[str, str]]:
    """Return the title and expression of each Grafana query, with variables expanded and without a final "> 0"."""
    dashboard = json.loads((PACKAGING / "grafana" / "ddhcp.json").read_text())
    found = []
    for panel in dashboard["panels"]:
        for target in panel["targets"]:
            expression = target["expr"].replace("$job", "ddhcp").replace("$instance", ".*")
            expression = expression.replace("$__rate_interval", "15s").removesuffix(" > 0")
            found.append((panel["title"], expression))
    return found


def send_malformed_packet(realm: int) -> None:
    """Send a malformed DHCP packet to the node of a realm."""
    frame = udp_frame(b"\x02\0\0\0\0\1", b"\xff" * 6, 0, 0xFFFFFFFF, 68, 67, b"no DHCP message")
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as link:
        link.bind((layout.realm_bridge(realm), 0))
        link.send(frame)


def send_solicit(realm: int) -> None:
    """Send a DHCPv6 Solicit to the node of a realm."""
    solicit = Message(SOLICIT, 1, {OPT_CLIENT_ID: b"\0\3\0\1\2\0\0\0\0\1"}, [Ia(OPT_IA_NA, 1)])
    head = Ether(src="02:00:00:00:00:01", dst="33:33:00:01:00:02") / IPv6(src="fe80::1", dst="ff02::1:2")
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as link:
        link.bind((layout.realm_bridge(realm), 0))
        link.send(bytes(head / UDP(sport=546, dport=547) / solicit.encode()))


def test_the_dashboard_has_data_and_an_alert_fires(watched: tuple[Mesh, Prometheus]) -> None:
    mesh, prometheus = watched
    wait_until(lambda: prometheus.values('up{job="ddhcp"}') == [1, 1], TIMEOUT_S, "both nodes to be scraped")
    mesh.wait_for_lease(mesh.join(0, UDHCPC), TIMEOUT_S)

    def empty() -> set[str]:
        send_solicit(0)  # repeated, as the link-local address may still be tentative
        without = {expression for _, expression in panels() if not prometheus.values(expression)}
        # A healthy mesh drops no peer packets, so that query only has to be valid.
        return {expression for expression in without if "ddhcp_swarm_drops_total" not in expression}

    send_malformed_packet(0)
    wait_until(lambda: empty() == set(), TIMEOUT_S, "an answer to every question")
    wait_until(lambda: prometheus.values('sum(ddhcp_leases{state="leased"})') == [1], TIMEOUT_S, "the lease")

    def active() -> set[str]:
        """A late scrape, or one just before the lease's replication, makes an alert pending for a moment."""
        return {name for name, state in prometheus.alerts("ddhcp").items() if state != "inactive"}

    wait_until(lambda: active() <= {"DdhcpNoRouterAdvertisement"}, TIMEOUT_S, "no alert but for the missing router")

    mesh.nodes[1].process.kill()
    wait_until(lambda: prometheus.alerts("ddhcp")["DdhcpDown"] == "pending", TIMEOUT_S, "the alert to be pending")
    wait_until(lambda: prometheus.alerts("hasty")["DdhcpDown"] == "firing", TIMEOUT_S, "the alert to fire")


@pytest.mark.repetition
def test_the_guides_monitors_reach_a_pair_with_tls(switch: Switch, tmp_path: Path) -> None:
    first = switch.host("attic", FIRST)
    second = switch.host("cellar", SECOND)
    printed = first.json("ddhcp init --tls")
    second.run(printed["join_command"])
    certificates = tmp_path / "ddhcp.crt"
    certificates.write_text("".join(host.run("cat /etc/ddhcp/lan.crt").stdout for host in (first, second)))
    (tmp_path / "ddhcp.token").write_text(printed["dashboard"].partition("#token=")[2])

    guide = GUIDE.read_text().replace("/etc/prometheus", str(tmp_path))
    plain, added = re.findall(r"^```yaml.*?\n(.*?)^```", guide, re.MULTILINE | re.DOTALL)
    (job,) = yaml.safe_load(plain.replace("job_name: ddhcp\n", f"job_name: ddhcp\n{added}"))["scrape_configs"]
    with closing(Prometheus(tmp_path / "prometheus", [f"{FIRST}:8067", f"{SECOND}:8067"], [], **job)) as prometheus:
        wait_until(lambda: prometheus.values("ddhcp_info") == [1, 1], TIMEOUT_S, "both servers to be scraped")

    (curl,) = re.findall(r"`(curl --fail --cacert .*?)`", guide)

    def is_redundant(address: str) -> bool:
        words = [word.replace("ADDRESS", address).replace("FILE", str(certificates)) for word in curl.split()]
        return subprocess.run([*words, "--noproxy", "*"], check=False).returncode == 0

    wait_until(lambda: is_redundant(FIRST) and is_redundant(SECOND), TIMEOUT_S, "the uptime monitor", 0.5)
