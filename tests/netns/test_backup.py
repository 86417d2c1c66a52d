"""``ddhcp backup`` and ``ddhcp init --from`` after the loss of all servers. tests/docs repeats it under systemd."""

import json
import urllib.request
from contextlib import closing
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.dhcp import constants as c
from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Host, Switch
from support.setup_site import FIRST, SECOND, clients, resolve, switch
from support.testbed.pair import has_lost_lease

__all__ = ["switch"]
pytestmark = [pytest.mark.netns, pytest.mark.slow]

INIT = "ddhcp init --range 192.168.1.30-192.168.1.99 --dns 192.168.1.54"
RESERVED = IPv4Address("192.168.1.20")
UNANSWERED_S = 3.0


def refusal(host: Host, arguments: object) -> str:
    """Return the message of a restore that must fail and change nothing."""
    files = "find /etc/ddhcp /var/lib/ddhcp -type f 2>/dev/null | sort"
    before = host.run(files).stdout
    message = host.run(f"ddhcp init --from {arguments}", status=2).stderr
    assert host.run(files).stdout == before
    return message


def waits(host: Host) -> set[str]:
    return {each["reason"] for each in host.json("ddhcpctl status")["redundancy"]["waits"]}


def dashboard_export(dashboard: str) -> str:
    """Return what the button "Export settings" saves."""
    address, _, token = dashboard.partition("#token=")
    request = urllib.request.Request(f"{address}api/v1/config", headers={"Authorization": f"Bearer {token}"})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=TIMEOUT_S) as reply:
        return json.load(reply)["toml"]


def test_a_lost_pair_is_restored_on_other_hardware(switch: Switch, tmp_path: Path) -> None:
    first, second = switch.host("attic", FIRST), switch.host("cellar", SECOND)
    original = first.json(f"{INIT} --domain home.arpa --tls")
    second.run(original["join_command"])
    printer, blocked, newcomer, *residents = clients(15)
    first.run(
        f"ddhcpctl reserve {printer.mac.hex(':')} {RESERVED} --name printer; ddhcpctl deny {blocked.mac.hex(':')}"
    )
    first.run("""touch /run/hook; echo 'hook.command = "/run/hook"' >>/etc/ddhcp/lan.toml""")
    assert switch.lease(residents[:6])
    backup = tmp_path / "backup"
    first.run(f"umask 0; ddhcp backup {backup}; ddhcp backup {backup}")
    assert backup.stat().st_mode & 0o777 == 0o600
    assert "not a backup" in first.run("ddhcp backup /etc/ddhcp/lan.key", status=2).stderr
    assert switch.lease(residents)
    addresses = [each.address for each in residents]

    spare = switch.host("spare", "192.168.1.4")
    spare.run("ip address flush eth0; ip address add 192.168.7.4/24 dev eth0")
    assert "in that network" in refusal(spare, backup)
    spare.run("ip link delete eth0")
    switch.add_interface(spare, "lan0", "192.168.1.4")
    assert "set up before" in refusal(second, backup)
    assert "ddhcp join" in refusal(spare, backup)
    first.close()
    second.close()
    (tmp_path / "cut").write_bytes(backup.read_bytes()[:-5])
    assert "damaged" in refusal(spare, tmp_path / "cut")
    assert "did not start" in refusal(spare, f"{backup} --http 192.168.1.250:8067")

    restored = spare.json(f"ddhcp init --from {backup}")
    assert restored["dashboard"] == original["dashboard"].replace(FIRST, "192.168.1.4")
    assert restored["join_token"] == original["join_token"]
    assert "lost-store" in waits(spare)
    assert "answers on eth0: 192.168.1.4" in refusal(switch.host("twin", "192.168.1.5"), backup)
    assert switch.lease([printer, *residents[:6]])
    spare.run("until ddhcpctl retire cellar; do sleep 0.5; done")  # until then, that server may have the later leases
    assert switch.lease(residents)
    assert [each.address for each in residents] == addresses
    assert not any(map(has_lost_lease, residents))
    assert wait_until(partial(resolve, "printer.home.arpa", "192.168.1.4"), TIMEOUT_S, "the name") == [int(RESERVED)]

    spare.run("ddhcpctl end-wait")
    assert switch.lease([newcomer])
    assert newcomer.address not in addresses
    assert not switch.lease([blocked], UNANSWERED_S)


@pytest.mark.repetition
def test_an_export_is_restored_with_or_without_the_old_settings(switch: Switch, tmp_path: Path) -> None:
    host = switch.host("attic", FIRST)
    original = host.json(INIT)
    blocked, *residents = clients(5)
    host.run(f"ddhcpctl deny {blocked.mac.hex(':')}; cp -a /etc/ddhcp {tmp_path}/etc")
    assert switch.lease(residents)
    text = host.run("ddhcpctl config show").stdout
    downloaded = tmp_path / "ddhcp-2026-01-31.toml"
    downloaded.write_text(dashboard_export(original["dashboard"]))
    export = tmp_path / "export.txt"
    export.write_text(text, encoding="utf-8-sig", newline="\r\n")
    assert "config apply" in refusal(host, export)

    for has_settings, file in ((False, downloaded), (True, export)):
        host.close()
        host = switch.host(f"new{has_settings}", FIRST)
        wrong = tmp_path / "wrong.toml"
        for content in ("", text[:-4], text.replace("192.168.1.", "192.168.9."), '[project]\nname = "other"'):
            wrong.write_text(content)
            assert "wrong.toml" in refusal(host, wrong)
        if has_settings:
            host.run(f"cp -a {tmp_path}/etc /etc/ddhcp")
        restored = host.json(f"ddhcp init --from {file}")
        assert (restored["join_token"] == original["join_token"]) == has_settings
        assert waits(host) == {"forgotten"}
        host.run("ddhcpctl end-wait")
        assert switch.lease(residents)
        assert not any(map(has_lost_lease, residents))
        assert {each.option(c.OPT_DNS) for each in residents} == {"192.168.1.54"}
        assert not switch.lease([blocked], UNANSWERED_S)


@pytest.mark.repetition
def test_a_restore_looks_for_other_servers_wherever_it_will_serve(switch: Switch, tmp_path: Path) -> None:
    export, backup = tmp_path / "export.toml", tmp_path / "backup"
    export.write_text('[[subnet]]\nnetwork = "192.168.1.0/24"\n[[subnet]]\nnetwork = "10.9.0.0/24"\n')
    with closing(Switch(tmp_path, "switch1", "10.9.0.1")) as vlan:
        waiting = vlan.host("attic", "10.9.0.2")
        waiting.run(f"ddhcp init --from {export}; ddhcp backup {backup}; cp -a /etc/ddhcp {tmp_path}/etc")
        waiting.run("ip link delete eth0")
        switch.plug_in(waiting, FIRST)
        host = vlan.host("cellar", "10.9.0.3")
        switch.add_interface(host, "eth1", SECOND)
        assert f"answers on eth1: {FIRST}" in refusal(host, backup)
        host.run(f"cp -a {tmp_path}/etc /etc/ddhcp")
        assert f"answers on eth1: {FIRST}" in refusal(host, export)
        host.run("rm -r /etc/ddhcp")
        assert f"answers on eth1: {FIRST}" in refusal(host, f"{export} -c eth0 -c eth1")

        waiting.close()
        for file, served, left_out in ((export, "eth0", "eth1"), (backup, "eth1", "eth0")):
            host.close()
            host = vlan.host(f"only-{served}", "10.9.0.3")
            switch.add_interface(host, "eth1", SECOND)
            warnings = host.json(f"ddhcp init --from {file} -c {served}")["warnings"]
            assert list(host.json("ddhcpctl status")["client_interfaces"]) == [served]
            assert f"leaves out {left_out}" in warnings[0]
