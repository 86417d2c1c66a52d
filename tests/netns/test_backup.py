"""``ddhcp backup`` and ``ddhcp init --from`` after the loss of all servers. tests/docs repeats it under systemd."""

from __future__ import annotations

from functools import partial
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from ddhcp.dhcp import constants as c
from ddhcp.testbed.pair import has_lost_lease
from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Host, Switch
from support.setup_site import FIRST, SECOND, clients, resolve, switch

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
    assert switch.lease([printer, *residents])
    assert [each.address for each in residents] == addresses
    assert not any(map(has_lost_lease, residents))
    assert wait_until(partial(resolve, "printer.home.arpa", "192.168.1.4"), TIMEOUT_S, "the name") == [int(RESERVED)]

    spare.run("until ddhcpctl retire cellar; do sleep 0.5; done; ddhcpctl end-wait")
    assert switch.lease([newcomer])
    assert newcomer.address not in addresses
    assert not switch.lease([blocked], UNANSWERED_S)


def test_an_export_is_restored_with_or_without_the_old_settings(switch: Switch, tmp_path: Path) -> None:
    host = switch.host("attic", FIRST)
    original = host.json(INIT)
    blocked, *residents = clients(5)
    host.run(f"ddhcpctl deny {blocked.mac.hex(':')}; cp -a /etc/ddhcp {tmp_path}/etc")
    assert switch.lease(residents)
    text = host.run("ddhcpctl config show").stdout
    export = tmp_path / "export.txt"
    export.write_text(text, encoding="utf-8-sig", newline="\r\n")
    assert "config apply" in refusal(host, export)

    for has_settings in (False, True):
        host.close()
        host = switch.host(f"new{has_settings}", FIRST)
        wrong = tmp_path / "wrong.toml"
        for content in ("", text[:-4], text.replace("192.168.1.", "192.168.9."), '[project]\nname = "other"'):
            wrong.write_text(content)
            assert "wrong.toml" in refusal(host, wrong)
        if has_settings:
            host.run(f"cp -a {tmp_path}/etc /etc/ddhcp")
        restored = host.json(f"ddhcp init --from {export}")
        assert (restored["join_token"] == original["join_token"]) == has_settings
        assert waits(host) == {"forgotten"}
        host.run("ddhcpctl end-wait")
        assert switch.lease(residents)
        assert not any(map(has_lost_lease, residents))
        assert {each.option(c.OPT_DNS) for each in residents} == {"192.168.1.54"}
        assert not switch.lease([blocked], UNANSWERED_S)
