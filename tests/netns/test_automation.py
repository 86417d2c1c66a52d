"""Real automation tools against a pair made by ``init`` and ``join``, and Kea's control API beside Kea's own."""

import base64
import contextlib
import json
import os
import random
import re
import shlex
import ssl
import subprocess
import sys
import urllib.error
import urllib.request
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from ddhcp.daemon.http.kea.commands import CHANGING, READING
from ddhcp.dhcp import OPTIONS, Kind
from ddhcp.testbed.waiting import wait_until
from support import kea3
from support.hosts import TIMEOUT_S, Host, Switch
from support.setup_site import FIRST, SECOND, Client, clients

pytestmark = [pytest.mark.netns, pytest.mark.slow]

ROOT = Path(__file__).resolve().parents[2]
TOOLS, KUBERNETES = ROOT / "build/automation", ROOT / "build/conda/envs/kubernetes/bin"
PAGE = (ROOT / "docs/how-to/automation.md").read_text()
MANIFEST = list(yaml.safe_load_all((ROOT / "packaging/container/daemonset.yaml").read_text()))
SUBNET_ID = int(IPv4Address("192.168.1.0")) // 4
KEA_PORT, EXPORTER_PORT, ETCD_PORT, KUBERNETES_PORT = 18000, 19547, 12379, 16443


@dataclass
class Site:
    switch: Switch
    first: Host
    second: Host
    token: str
    leased: list[Client]

    def addresses(self):
        return [str(IPv4Address(each)) for each in sorted(client.address for client in self.leased)]


@pytest.fixture(scope="module")
def site(isolated, tmp_path_factory):
    switch = Switch(tmp_path_factory.mktemp("site"))
    try:
        first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
        printed = first.run("ddhcp init").stdout
        second.run(re.findall(r"^  (ddhcp join .*)$", printed, re.MULTILINE)[0])
        leased = clients(5)
        assert switch.lease(leased)
        yield Site(switch, first, second, re.findall(r"#token=(\w+)", printed)[0], leased)
    finally:
        switch.close()


def environment(home, **more):
    """Return variables with which the tools find themselves, and no proxy or configuration of this machine."""
    assert TOOLS.exists(), "run `make build/automation.stamp` first"
    paths = {"PATH": f"{TOOLS}/bin:{os.environ['PATH']}", "PYTHONPATH": f"{TOOLS}:{kea3.SHELL_LIBRARY}"}
    return {**paths, "HOME": str(home), "LC_ALL": "C.UTF-8", **more}


def run(command, home, given="", **variables):
    done = subprocess.run(
        command, input=given, cwd=home, env=environment(home, **variables), capture_output=True, text=True,
        timeout=TIMEOUT_S, check=False,
    )  # fmt: skip
    assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
    return done.stdout


@contextlib.contextmanager
def running(command, home):
    log = home / f"{Path(command[0]).name}.log"
    with log.open("w") as file:
        process = subprocess.Popen(command, env=environment(home), stdout=file, stderr=file)
    try:
        yield
    finally:
        process.kill()
        process.wait()
        print(log.read_text()[-3000:])


def fetch(url, body=None, headers=None, context=None):
    """Return the status and the text of a response; status 0 if nothing listens."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"} | (headers or {}))
    try:
        response = opener.open(request, timeout=TIMEOUT_S)
    except urllib.error.HTTPError as error:
        response = error
    except OSError:
        return 0, ""
    with response:
        return response.status, response.read().decode()


def boot(site, mac):
    """Return the address and the boot file that a device gets, and release its lease."""
    client = Client(bytes.fromhex(mac.replace(":", "")), random.Random(1))
    assert site.switch.lease([client])
    del site.switch.crowd.clients[client.mac]
    site.first.run(f"ddhcpctl release {IPv4Address(client.address)}; ddhcpctl reserve --remove {mac}")
    return str(IPv4Address(client.address)), client.reply.file.rstrip(b"\0").decode()


def test_the_page_lists_the_commands():
    table = "".join(re.findall(r"^\| .*", PAGE[PAGE.index("| subject | commands") :], re.MULTILINE))
    assert set(re.findall("`(.+?)`", table)) == {*READING, *CHANGING}


def test_ansible_checks_applies_and_then_changes_nothing(site, tmp_path):
    (tmp_path / "reservations.yaml").write_text(re.findall(r'title="reservations.yaml"\n(.*?)```', PAGE, re.DOTALL)[0])
    check, apply = map(shlex.split, re.findall("^ansible-playbook .*", PAGE, re.MULTILINE))

    def changes(command):
        return int(re.findall(r"changed=(\d+)", run(command, tmp_path, DDHCP_TOKEN=site.token))[-1])

    assert changes(check) == 1
    assert site.second.json("ddhcpctl reserve")["hosts"] == []
    assert [changes(apply), changes(apply)] == [1, 0]
    assert "Rack 3 top (node1)" in site.second.run("ddhcpctl reserve").stdout
    assert boot(site, "02:00:5e:10:00:21") == ("192.168.1.21", "ipxe.efi")


def test_kea_shell_provisions_a_host(site, tmp_path):
    def shell(server, command, arguments):
        flags = f"--host {server} --port 8067 --service dhcp4 --auth-user ann --auth-password {site.token}"
        (answer,) = json.loads(run([sys.executable, kea3.SHELL, *flags.split(), command], tmp_path, arguments))
        assert answer["result"] == 0, answer
        return answer.get("arguments")

    host = {"subnet-id": SUBNET_ID, "hw-address": "02:00:5e:10:00:22", "ip-address": "192.168.1.22"}
    host |= {"next-server": "192.168.1.5", "boot-file-name": "grub2/shim.efi"}
    shell(FIRST, "reservation-add", f'"reservation": {json.dumps(host)}')
    (listed,) = shell(SECOND, "reservation-get-all", f'"subnet-id": {SUBNET_ID}')["hosts"]
    assert host.items() <= listed.items()
    assert site.second.json("ddhcpctl config log")["log"][0]["by"].startswith("ann (")
    assert boot(site, host["hw-address"]) == ("192.168.1.22", "grub2/shim.efi")


def test_kea_exporter_reports_the_pairs_leases(site, tmp_path):
    target = f"http://exporter:{site.token}@{SECOND}:8067/"
    with running([TOOLS / "bin/kea-exporter", "-a", "127.0.0.1", "-p", str(EXPORTER_PORT), target], tmp_path):

        def scrape():
            families = text_string_to_metric_families(fetch(f"http://127.0.0.1:{EXPORTER_PORT}/metrics")[1])
            return {x.name: x.value for each in families for x in each.samples if "subnet" in x.labels}

        wait_until(lambda: scrape().get("kea_dhcp4_addresses_assigned_total") == 5, TIMEOUT_S, "five leases")
        assert scrape()["kea_dhcp4_addresses_total"] == 150
    assert "Unhandled" not in (tmp_path / "kea-exporter.log").read_text()


def test_netbox_kea_ng_reads_and_changes_hosts_and_leases(site, tmp_path):
    script = Path(__file__).with_name("netbox_session.py")
    found = json.loads(run([sys.executable, script, f"http://{SECOND}:8067/kea/", site.token], tmp_path))
    assert found.pop("version").startswith("ddhcp ")
    assert found == {
        "has status": True,
        "added as wanted": True,
        "saved": "persisted",
        "hosts": ["n2"],
        "leases": site.addresses(),
        "leases in the subnet": 5,
        "usage": [150, 5],
        "problems": [],
        "host deleted": [True, False],
        "lease deleted": [True, False],
    }
    assert site.switch.lease(site.leased)


@pytest.mark.repetition
def test_ddhcpctl_sets_a_hosts_label_and_boot_file(site):
    mac, ctl = "02:00:5e:10:00:23", lambda text, **more: site.first.run(f"ddhcpctl {text}", **more).stdout
    sheet = f"Name,MAC,IP\nAnn's iPad,{mac},192.168.1.23\n"
    assert "Dry run" in ctl("reserve --import - --dry-run", given=sheet)
    ctl("reserve --import -", given=sheet)
    assert '+     boot-file = "a.efi"' in ctl('reserve "ann\'s ipad" --boot-file a.efi --dry-run')
    assert "a.efi" not in ctl("reserve")
    ctl('reserve "ann\'s ipad" --boot-file b.efi --option ntp-servers=192.168.1.1')
    assert f"{mac.upper()},192.168.1.23,,Ann's iPad,b.efi,192.168.1.1" in ctl("reserve --csv")
    assert boot(site, mac) == ("192.168.1.23", "b.efi")
    ctl(f"label {site.addresses()[0]} 'Living room TV'")
    assert "Living room TV" in site.second.run("ddhcpctl leases").stdout
    assert "Dry run" in ctl("release 'living room tv' --dry-run")
    assert 'name = "Living room TV"' in ctl("leases --csv | ddhcpctl reserve --import - --dry-run")


def test_a_dry_run_of_a_reload_applies_nothing(site):
    (path,) = site.first.run("ls /etc/ddhcp/*.toml").stdout.split()
    site.first.run(f"cp {path} /run/saved; printf '[[reservation]]\\nmac = \"02:00:5e:10:00:24\"\\n' >>{path}")
    answer = fetch(f"http://{FIRST}:8067/api/v1/reload", {"dry_run": True}, {"Authorization": f"Bearer {site.token}"})
    site.first.run(f"cat /run/saved >{path}")
    assert json.loads(answer[1])["applied"] == ["reservation"]
    assert site.first.json("ddhcpctl reserve")["hosts"] == []


# --- beside Kea ---------------------------------------------------------------------------------------------

SAMPLES = {
    Kind.ADDRESS: "10.0.0.1", Kind.ADDRESSES: "10.0.0.1, 10.0.0.2", Kind.PAIRS: "10.0.0.0, 10.0.0.2", Kind.U8: "1",
    Kind.U16: "600", Kind.U32: "70000", Kind.I32: "-5", Kind.U16S: "600, 700", Kind.BOOL: "true",
    Kind.STRING: "a\\,b", Kind.DOMAIN: "a.example", Kind.DOMAINS: "a.example, b.example",
    Kind.ROUTES: "10.1.0.0/16 - 10.0.0.1, 0.0.0.0/0 - 10.0.0.2",
}  # fmt: skip
NOT_COMPARED = {
    *range(50, 60),  # the server sets them
    *(95, 142, 147, 148, 150, 161, 209, 210, 211, 249, 252),  # Kea has no definition
}
VARYING = {"text", "cltt", "valid-lft", "next", "timestamp", "extended", "pid", "uptime", "reload"}


def comparable(value, model):
    """Reduce an answer to the keys that ``model`` has, and values that vary to their types."""
    if isinstance(value, dict) and isinstance(model, dict):
        return {k: type(value.get(k)) if k in VARYING else comparable(value.get(k), model[k]) for k in model}
    if isinstance(value, list) and isinstance(model, list) and len(value) == len(model):
        return [comparable(*pair) for pair in zip(value, model, strict=True)]
    return value


def conversation(lease):
    """Yield each command with its arguments, and whether Kea's answer has further keys."""
    subnet = {"subnet-id": SUBNET_ID}
    host = subnet | {"hw-address": "02:00:5e:10:00:41", "ip-address": "192.168.1.41", "hostname": "node1.example"}
    host |= {"next-server": "192.168.1.5", "boot-file-name": "a.efi", "server-hostname": "boot"}
    named = subnet | {"identifier-type": "hw-address", "identifier": "02005E100041"}
    options = [{"code": n, "data": SAMPLES[x.kind]} for n, x in OPTIONS.items() if x.kind in SAMPLES]
    options = [each for each in options if each["code"] not in NOT_COMPARED]
    options += [{"code": 224, "data": "0A0B", "csv-format": False}]
    for command, arguments in (
        ("subnet4-list", {}), ("subnet4-get", {"id": 7}), ("no-such-command", {}), ("version-get", {}),
        ("reservation-get-all", subnet), ("reservation-get-all", {"subnet-id": 7}), ("reservation-get", named),
        ("reservation-update", {"reservation": host}), ("reservation-add", {"reservation": host}),
        ("reservation-add", {"reservation": host}),
        ("reservation-add", {"reservation": host | {"hw-address": "02:00:5e:10:00:42"}}),
        ("reservation-add", {"reservation": host | {"hw-address": "02:00:5e:10:00:42", "ip-address": "10.0.0.1"}}),
        ("reservation-get", named), ("reservation-get", subnet | {"ip-address": "192.168.1.41"}),
        ("reservation-get", named | {"subnet-id": 7}), ("reservation-get", {"ip-address": "192.168.1.41"}),
        ("reservation-get-all", subnet), ("reservation-get-page", {"limit": 9}), ("reservation-get-page", {"limit": 0}),
        ("reservation-get-by-hostname", {"hostname": "NODE1.example"}),
        ("reservation-update", {"reservation": subnet | {"hw-address": host["hw-address"], "option-data": options}}),
        ("reservation-get", named), ("reservation-del", named), ("reservation-del", named),
        ("reservation-get-page", {"limit": 9}),
        ("lease4-get", {"ip-address": lease["ip-address"]}), ("lease4-get", {"ip-address": "192.168.1.99"}),
        ("lease4-get", {"ip-address": "none"}), ("lease4-get", named | {"identifier": lease["hw-address"]}),
        ("lease4-get-all", {}), ("lease4-get-all", {"subnets": [SUBNET_ID]}), ("lease4-get-all", {"subnets": [7]}),
        ("lease4-get-page", {"from": "start", "limit": 2}), ("lease4-get-page", {"from": "192.168.1.255", "limit": 2}),
        ("lease4-get-page", {"from": lease["ip-address"], "limit": 9}), ("lease4-get-page", {"limit": 2}),
        ("lease4-get-by-hw-address", {"hw-address": lease["hw-address"]}),
        ("lease4-get-by-client-id", {"client-id": lease.get("client-id", "01:02")}),
        ("lease4-get-by-hostname", {"hostname": "nobody"}), ("stat-lease4-get", {"subnet-id": 7}),
        ("statistic-get", {"name": "none"}), ("lease4-del", {"ip-address": "192.168.1.99"}),
    ):  # fmt: skip
        yield command, arguments, False
    yield from (("status-get", {}, True), ("subnet4-get", {"id": SUBNET_ID}, True))


@pytest.mark.repetition
def test_answers_are_those_of_kea(site, tmp_path):
    credentials = {"Authorization": "Basic " + base64.b64encode(f"ipam:{site.token}".encode()).decode()}

    def ask(url, command, arguments):
        return json.loads(
            fetch(url, {"command": command} | ({"arguments": arguments} if arguments else {}), credentials)[1]
        )[0]

    def all_leases():
        found = ask(ours, "lease4-get-all", {})["arguments"]["leases"]
        return found if [each["ip-address"] for each in found] == site.addresses() else None

    def table(answer):
        found = answer["arguments"]["result-set"]
        return [dict(zip(found["columns"], row, strict=True)) for row in found["rows"]]

    ours, theirs = f"http://{FIRST}:8067/", f"http://127.0.0.1:{KEA_PORT}/"
    options = [{"name": "routers", "data": "192.168.1.1"}, {"name": "domain-name-servers", "data": "192.168.1.53"}]
    subnet = {"id": SUBNET_ID, "subnet": "192.168.1.0/24", "pools": [{"pool": "192.168.1.100-192.168.1.249"}]}
    lease_time_s = site.first.json("ddhcpctl subnets")["subnets"][0]["lease_time_s"]
    with kea3.running_kea(tmp_path, KEA_PORT, [subnet | {"option-data": options, "valid-lifetime": lease_time_s}]):
        leases = wait_until(all_leases, TIMEOUT_S, "the leases of both servers", 0.5)
        for lease in leases:
            assert ask(theirs, "lease4-add", lease)["result"] == 0
        for command, arguments, has_more in conversation(leases[1]):
            target = {"operation-target": "memory"} if command.startswith("reservation") else {}
            expected, found = ask(theirs, command, arguments | target), ask(ours, command, arguments | target)
            model = found if has_more else found | expected
            assert comparable(found, model) == comparable({"text": ""} | expected, model), (command, found, expected)
        (found,), (expected,) = (table(ask(each, "stat-lease4-get", {})) for each in (ours, theirs))
        assert found.items() <= expected.items()


# --- Kubernetes ---------------------------------------------------------------------------------------------


def test_the_api_server_accepts_the_manifest(isolated, tmp_path):
    (tmp_path / "tokens").write_text("secret,admin,admin,system:masters\n")
    run(["openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", "key"], tmp_path)
    client_url, peer_url = (f"http://127.0.0.1:{ETCD_PORT + n}" for n in (0, 1))
    etcd = f"etcd --data-dir {tmp_path}/etcd --listen-peer-urls {peer_url}"
    etcd += f" --listen-client-urls {client_url} --advertise-client-urls {client_url}"
    server = (
        f"--etcd-servers {client_url} --cert-dir {tmp_path} --bind-address 127.0.0.1 "
        f"--secure-port {KUBERNETES_PORT} --advertise-address 127.0.0.1 --endpoint-reconciler-type none "
        f"--token-auth-file {tmp_path}/tokens --service-account-issuer test --service-cluster-ip-range 10.96.0.0/24 "
        f"--service-account-key-file {tmp_path}/key --service-account-signing-key-file {tmp_path}/key"
    )

    def ask(path, body=None):
        if not (certificate := tmp_path / "apiserver.crt").exists() or not (tmp_path / "apiserver.key").exists():
            return 0, ""
        url, trust = f"https://127.0.0.1:{KUBERNETES_PORT}{path}", ssl.create_default_context(cafile=certificate)
        return fetch(url, body, {"Authorization": "Bearer secret"}, trust)

    def create(resource):
        group = "/api/v1" if resource["apiVersion"] == "v1" else f"/apis/{resource['apiVersion']}"
        scope = f"/namespaces/{name}" if (name := resource["metadata"].get("namespace")) else ""
        return ask(f"{group}{scope}/{resource['kind'].lower()}s?fieldValidation=Strict", resource)

    with running(etcd.split(), tmp_path), running([KUBERNETES / "kube-apiserver", *server.split()], tmp_path):
        wait_until(lambda: ask("/readyz")[0] == 200, TIMEOUT_S, "the API server", 0.5)
        for resource in MANIFEST:
            status, text = create(resource)
            assert status == 201, text
        account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "ddhcp"}}
        assert create(account)[0] == 201  # as the controller manager would
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one", "namespace": "ddhcp"}}
        spec = MANIFEST[-1]["spec"]["template"]["spec"]
        assert create(pod | {"spec": spec | {"hostNetwrk": True}})[0] == 400
        status, text = create(pod | {"spec": spec})  # which the namespace's security level must admit
        assert status == 201, text


@pytest.mark.repetition
def test_the_manifests_configuration_serves_clients_and_probes(isolated, tmp_path):
    switch = Switch(tmp_path, "switch7", "192.168.7.1")
    (container,) = MANIFEST[-1]["spec"]["template"]["spec"]["containers"]
    try:
        host = switch.host("node", "192.168.7.2")
        host.write("/etc/ddhcp/ddhcp.toml", MANIFEST[1]["data"]["ddhcp.toml"].replace("192.168.1.", "192.168.7."))
        arguments = json.loads(
            re.findall("^CMD (.*)", (ROOT / "packaging/container/Containerfile").read_text(), re.M)[0]
        )
        host.run("mkdir /etc/ddhcp-key /var/lib/ddhcp; ddhcpctl key generate /etc/ddhcp-key/swarm.key")
        host.run(f"ddhcp {shlex.join(arguments)} >/run/log 2>&1 &")
        leased = clients(1)
        assert switch.lease(leased)
        assert 100 <= leased[0].address & 255 < 250
        for probe in (container[name]["httpGet"] for name in ("livenessProbe", "readinessProbe")):
            host.run("curl --silent --fail --retry 9 http://{host}:{port}{path}".format_map(probe))
    finally:
        switch.close()
