"""Merging, removing and editing the shared configuration, and what the operator is told before clients suffer."""

import contextlib
import io
import json
import shlex
import tempfile
import tomllib

import pytest

from ddhcp.ctl import config_commands, config_editor
from ddhcp.daemon.api import affected_clients
from ddhcp.daemon.api.arguments import RequestError
from support.api_host import client, lease
from support.cluster import POLICY, PRINTER, Cluster, pass_time, reload
from support.dhcp6 import NA, PD
from support.managed_lan6 import ManagedLan6

BOOT = '[[class]]\nname = "boot"\nvendor-class = "PXEClient"\nnone-of = "guests"\nboot-file = "ipxe.efi"\n'
LAN = 'swarm.wait-for-policy = true\n[[subnet]]\nname = "lan"\nnetwork = "10.0.0.0/20"\n'
LAN6 = '[[subnet]]\nnetwork = "2001:db8:1::/64"\nprefix-pools = [{ prefix = "2001:db8:1000::/48", length = 56 }]\n'


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.run(0, "config-apply", toml=POLICY)
    return cluster


def shown(cluster):
    return tomllib.loads(cluster.run(2, "config-show")["toml"])


def test_a_file_without_subnets_keeps_them_unless_it_is_pruned(cluster):
    cluster.run(0, "config-remove", keys=["subnet 10.0.5.0/24"])
    cluster.run(0, "config-set", values={"ranges": "10.0.4.20-10.0.4.30"})
    before = shown(cluster)
    cluster.run(1, "config-apply", toml="dhcp.lease-time = 99")
    assert (shown(cluster)["subnet"], shown(cluster)["dhcp"]["ranges"]) == (before["subnet"], before["dhcp"]["ranges"])
    cluster.run(1, "config-apply", toml="dhcp.lease-time = 99", prune=True)
    assert shown(cluster) == {"dhcp": {"lease-time": 99}}


def test_a_fragment_builds_on_the_configuration_and_removes_nothing(cluster):
    before = shown(cluster)
    assert cluster.run(1, "config-merge", toml=BOOT)["counts"]["removed"] == 0
    assert shown(cluster) == before | {"class": [*before["class"], *tomllib.loads(BOOT)["class"]]}
    assert cluster.run(1, "config-merge", toml=BOOT)["changes"] == []
    assert cluster.run(1, "config-remove", keys=["class boot"])["counts"]["removed"] == 1
    assert shown(cluster) == before


def test_a_fragment_changes_single_fields_and_options_in_any_spelling(cluster):
    subnet = '[[subnet]]\nnetwork = "10.0.5.0/24"\n'
    cluster.run(0, "config-merge", toml=subnet + 'options = { 6 = "10.0.5.53", ntp-servers = "10.0.5.1" }')
    cluster.run(0, "config-merge", toml=subnet + 'lease-time = "2h"\noptions.dns-servers = "10.0.5.54"')
    assert shown(cluster)["subnet"][0] == {
        "network": "10.0.5.0/24", "ranges": "10.0.5.10-10.0.5.99", "only": "guests", "lease-time": "2h",
        "options": {"ntp-servers": "10.0.5.1", "dns-servers": "10.0.5.54"},
    }  # fmt: skip
    cluster.run(0, "config-merge", toml=LAN6 + f'[[reservation]]\nmac = "{PRINTER}"\nprefix = "2001:db8:1000::/56"')
    assert {"mac": PRINTER, "address": "10.0.4.9", "lease-time": "2h", "prefix": "2001:db8:1000::/56"} in (
        shown(cluster)["reservation"]
    )


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("keys", "kind", "why"),
    [
        (["class phones"], "bad-request", "no class phones"),
        (["subnet 10.0.4.0/24", "subnet 10.9.0.0/24"], "not-found", "10.9.0.0/24.* is not shared"),
        (["subnet cellar"], "conflict", "own file"),
        (["dhcp.lease-time"], "bad-request", 'write "subnet NETWORK"'),
        ("class phones", "bad-request", "must list"),
    ],
)
def test_a_removal_that_cannot_be_made_changes_nothing(cluster, keys, kind, why):
    before = shown(cluster)
    reload(cluster.hosts[0], '[[subnet]]\nnetwork = "10.0.6.0/24"\nname = "cellar"')
    with pytest.raises(RequestError, match=why) as refused:
        cluster.run(0, "config-remove", keys=keys)
    assert (refused.value.kind, shown(cluster)) == (kind, before)


def test_a_subnet_goes_with_its_reservations_only_if_pruned(cluster):
    before = shown(cluster)
    vlan = '[[subnet]]\nnetwork = "172.16.0.0/24"\n[[reservation]]\nmac = "02:00:00:00:09:09"\naddress = "172.16.0.9"'
    cluster.run(0, "config-merge", toml=vlan)
    with pytest.raises(RequestError, match="--prune"):
        cluster.run(0, "config-remove", keys=["subnet 172.16.0.0/24"])
    cluster.run(0, "config-remove", keys=["subnet 172.16.0.0/24"], prune=True)
    assert shown(cluster) == before


def test_an_upload_is_refused_if_its_base_is_outdated(cluster):
    base = cluster.run(0, "config-show")["version"]
    cluster.run(1, "config-set", values={"lease-time": 99}, base_version=base)
    with pytest.raises(RequestError, match=f"changed since version {base}") as refused:
        cluster.run(0, "config-apply", toml=POLICY, base_version=base)
    assert (refused.value.kind, cluster.lease_times()) == ("conflict", [99] * 3)


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("toml", "lines"),
    [
        ('\ndhcp.lease-time = "soon"\n\noptions.routers = "gate; input:9: way"', [2, 4]),
        ("\n\n[[subnet", [3]),
        ('\n[[class]]\nname = "a"\nany-of = "nobody"', [2]),
        ('\n\n[[reservation]]\nmac = "02:00:00:00:09:09"\naddress = "10.0.4.9"', [3]),
    ],
)
def test_the_errors_of_a_document_have_line_numbers(cluster, toml, lines):
    with pytest.raises(RequestError) as refused:
        cluster.run(0, "config-merge", toml=toml)
    assert [each["line"] for each in refused.value.problems] == lines


def test_a_change_counts_the_clients_of_all_nodes_that_lose_their_address(monkeypatch):
    monkeypatch.setattr(affected_clients, "ROWS_PER_STEP", 2)
    cluster = Cluster()
    reload(cluster.hosts[0], "swarm.wait-for-policy = true")
    cluster.run(0, "config-apply", toml=LAN)
    addresses = [lease(cluster.swarm, number % 3, number) for number in range(1, 6)]
    pass_time(cluster, 2)
    first, second = (client(number)[:6].hex(":") for number in (1, 2))

    def affected(toml):
        return cluster.run(0, "config-merge", toml=toml, dry_run=True)["clients_affected"]

    assert affected(LAN + 'lease-time = "3h"') == 0
    assert affected(LAN + f"ranges = {json.dumps([f'{each}-{each}' for each in addresses[:2]])}") == 3
    assert affected(LAN + 'only = "known"') == 5
    assert affected(f'dhcp.deny = ["{first}"]') == 1
    assert affected(f'[[reservation]]\nmac = "{first}"\naddress = "{addresses[0]}"') == 0
    assert affected(f'[[reservation]]\nmac = "{second}"\naddress = "{addresses[0]}"') == 2
    monkeypatch.setattr(affected_clients, "MAX_NAMED", 3)
    removal = cluster.run(0, "config-remove", keys=["subnet lan"])
    assert (removal["clients_affected"], len({row["address"] for row in removal["affected"]} & {*addresses})) == (5, 3)
    assert cluster.run(0, "config-rollback")["clients_affected"] == 0


@pytest.fixture
def server(tmp_path, monkeypatch):
    """One of two servers; the other has leased an address and a prefix."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    monkeypatch.delenv("VISUAL", raising=False)
    with contextlib.ExitStack() as resources:
        lan = ManagedLan6(tmp_path, monkeypatch, resources)
        lan.servers[0].ask("config-apply", toml='dhcp.lease-time = "1h"\n' + LAN6)
        lan.pass_time(20)
        assert len(lan.client(kinds=(NA, PD), at=1).boot()) == 2
        yield lan.servers[0]


@pytest.fixture
def answers(monkeypatch):
    """Put ddhcpctl on a terminal, and return the function that types its input."""
    for module in (config_commands, config_editor):
        monkeypatch.setattr(module, "is_interactive", lambda options: not options.yes)
    return lambda text: monkeypatch.setattr("sys.stdin", io.StringIO(text))


@pytest.mark.slow
def test_a_terminal_is_asked_only_before_clients_lose_their_addresses(server, answers):
    answers("")
    assert "Confirmed by 2 of 2" in server.ctl("config", "set", "lease-time=2h")
    answers("\n")
    assert "cancelled" in server.ctl("config", "remove", "subnet", "2001:DB8:1:0::/64", status=2)
    answers("yes\n")
    output = server.ctl("config", "remove", "subnet", "2001:db8:1::/64")
    assert "2 clients lose their addresses.\n  2001:db8:" in output
    assert "\nApply on all servers? [y/N] Confirmed by 2 of 2" in output
    assert not server.node.config.policy.subnets6


def editor(monkeypatch, script):
    monkeypatch.setenv("EDITOR", f"sed -i {shlex.quote(script)}")


@pytest.mark.slow
def test_edit_shows_the_difference_before_it_applies(server, answers, monkeypatch, tmp_path):
    editor(monkeypatch, 's/"soon"/"2h"/; s/"1h"/"soon"/')
    answers("\ny\n")
    output = server.ctl("config", "edit")
    assert output.index("Edit again?") < output.index('+ dhcp.lease-time = "2h"') < output.index("Apply on all")
    assert (server.node.lease_time_s, list(tmp_path.glob("*.toml"))) == (7200, [])
    assert server.ctl("config", "edit") == "No changes.\n"


@pytest.mark.slow
def test_edit_refuses_a_mistyped_mac_address(server, answers, monkeypatch):
    editor(monkeypatch, '$a [labels]\\n"3c:d9:2b:1:00:13" = "TV"')
    answers("n\n")
    assert "may lack a digit" in server.ctl("config", "edit", status=2)


@pytest.mark.slow
@pytest.mark.parametrize(("script", "why"), [("d", "empty"), ("q1", "ended with status 1"), ("s/1h/2h/", "cancelled")])
def test_an_abandoned_edit_changes_nothing(server, answers, monkeypatch, script, why):
    editor(monkeypatch, script)
    answers("n\n")
    assert why in server.ctl("config", "edit", status=2)
    assert server.node.lease_time_s == 3600


@pytest.mark.slow
def test_an_edit_does_not_undo_a_change_made_meanwhile_and_is_kept(server, monkeypatch, tmp_path):
    def edit_slowly(path):
        path.write_text(path.read_text().replace("1h", "2h"))
        server.ask("config-set", values={"lease-time": "3h"})

    monkeypatch.setattr(config_editor, "_run_editor", edit_slowly)
    error = server.ctl("config", "edit", status=2)
    (kept,) = tmp_path.glob("*.toml")
    assert ("has changed since" in error, str(kept) in error, "2h" in kept.read_text()) == (True, True, True)
    assert server.node.lease_time_s == 3 * 3600


@pytest.mark.slow
def test_an_edit_on_a_terminal_is_reviewed_again_after_each_change_by_somebody_else(server, monkeypatch):
    others = [{"ntp-servers": "10.0.0.5"}]

    def ask(question):
        if others:
            server.ask("config-set", values=others.pop())
        return "y"

    monkeypatch.setattr(config_editor, "_run_editor", lambda x: x.write_text(x.read_text().replace("1h", "2h")))
    monkeypatch.setattr(config_editor, "is_interactive", lambda options: True)
    monkeypatch.setattr(config_editor, "ask", ask)
    printed = server.ctl("config", "edit")
    assert (printed.count('+ dhcp.lease-time = "2h"'), printed.count("Somebody else")) == (2, 1)
    assert (server.node.lease_time_s, "ntp-servers" in server.ask("config-show")["toml"]) == (7200, True)
