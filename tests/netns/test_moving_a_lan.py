"""The manual's steps for growing and moving a pair's subnet, judged by what devices with udhcpc reach afterwards."""

import json
import shlex
from ipaddress import IPv4Interface, IPv4Network

import pytest
from playwright.sync_api import expect

from ddhcp.testbed.waiting import wait_until
from support.browser import change, chromium, confirm, go, review, visit
from support.hosts import NAME_SERVER, ROUTER, TIMEOUT_S, Host, Switch
from support.machine import run
from support.setup_site import FIRST, SECOND, clients, switch

__all__ = ["switch"]  # fixtures

pytestmark = [pytest.mark.netns, pytest.mark.slow]

RESOLVER = "dnsmasq --conf-file=/dev/null --pid-file --no-resolv --no-hosts --address=/#/192.0.2.1"
CONFIGURE = """#!/bin/sh
[ "$1" = bound ] || [ "$1" = renew ] || exit 0
ip -4 address flush eth0
ip address add "$ip/$mask" dev eth0
ip route replace default via "$router"
echo "nameserver $dns" >/etc/resolv.conf
echo "$ip/$mask" >/run/leased
"""


class Device:
    def __init__(self, switch: Switch, name: str) -> None:
        self.host = switch.host(name, "192.168.1.99")
        self.host.write("/run/configure", CONFIGURE)
        self.host.run("chmod +x /run/configure; ip -4 address flush eth0")
        self.mac = json.loads(self.host.run("ip -json link show eth0").stdout)[0]["address"]

    def _leased_after(self, script: str) -> IPv4Interface:
        said = self.host.run(
            f"rm -f /run/leased; {script}; until test -s /run/leased; do sleep 0.1; done; cat /run/leased"
        )
        self.address = IPv4Interface(said.stdout.strip())
        return self.address

    def boot(self) -> IPv4Interface:
        return self._leased_after("udhcpc -i eth0 -t 60 -T 1 -s /run/configure -p /run/udhcpc.pid >/run/log 2>&1")

    def renew(self) -> IPv4Interface:
        return self._leased_after("kill -USR1 $(cat /run/udhcpc.pid)")

    def assert_reaches(self, *neighbours: Device) -> None:
        """Its router and its DNS server answer, and so do the neighbours."""
        self.host.run("ping -c1 -W10 $(ip route show default | cut -d' ' -f3)")
        assert "192.0.2.1" in self.host.run("getent ahostsv4 example.org").stdout
        for each in neighbours:
            self.host.run(f"ping -c1 -W10 {each.address.ip}")


def edit(server: Host, *replacements: tuple[str, str]) -> str:
    script = ";".join(f"s,{old},{new}," for old, new in replacements)
    editor = shlex.quote(f"sed -i {shlex.quote(script)}")
    return " ".join(server.run(f"EDITOR={editor} ddhcpctl config edit").stdout.split())


def problems(server: Host) -> set[str]:
    return {each["name"] for each in json.loads(server.run("ddhcpctl status --json || true").stdout)["problems"]}


def test_a_pairs_subnet_grows_and_then_moves(switch: Switch) -> None:
    attic, cellar, resolver = (
        switch.host("attic", FIRST),
        switch.host("cellar", SECOND),
        switch.host("dns", NAME_SERVER),
    )
    static = {attic: 2, cellar: 3, resolver: 53}
    resolver.run(RESOLVER)
    cellar.run(attic.json("ddhcp init --range 192.168.1.100-192.168.1.100")["join_command"])
    laptop, printer, phone = (Device(switch, name) for name in ("laptop", "printer", "phone"))
    attic.run(f"ddhcpctl reserve {printer.mac} 192.168.1.20")
    assert [str(each.boot()) for each in (laptop, printer)] == ["192.168.1.100/24", "192.168.1.20/24"]

    assert "need the mask /23" in edit(attic, ("192.168.1.0/24", "192.168.0.0/23"))
    run("ip", "address", "add", f"{ROUTER}/23", "dev", "switch0")
    run("ip", "address", "delete", f"{ROUTER}/24", "dev", "switch0")
    for host, last in static.items():
        host.run(f"ip address add 192.168.1.{last}/23 dev eth0; ip address delete 192.168.1.{last}/24 dev eth0")
    assert [str(each.renew()) for each in (laptop, printer)] == ["192.168.1.100/23", "192.168.1.20/23"]
    edit(attic, ('"192.168.1.100-192.168.1.100"', '"192.168.0.10-192.168.0.249"\\, "192.168.1.100-192.168.1.100"'))
    assert phone.boot().ip in IPv4Network("192.168.0.0/24")
    phone.assert_reaches(laptop, printer)
    assert phone.renew() == phone.address

    run("ip", "address", "add", "10.10.0.1/22", "dev", "switch0")
    for host, last in static.items():
        host.run(f"ip address add 10.10.0.{last}/22 dev eth0")
    moved = [("192.168.0.0/23", "10.10.0.0/22"), ("^ranges.*", 'ranges = "10.10.1.1-10.10.3.250"')]
    said = edit(attic, *moved, (f'{ROUTER}"', '10.10.0.1"'), (NAME_SERVER, "10.10.0.53"))
    assert f"1 reservation, {printer.mac} (192.168.1.20)" in said  # forgotten on purpose
    assert {each.renew().network for each in (laptop, phone, printer)} == {IPv4Network("10.10.0.0/22")}
    run("ip", "address", "delete", f"{ROUTER}/23", "dev", "switch0")
    for host, last in static.items():
        host.run(f"ip address delete 192.168.1.{last}/23 dev eth0")
    wait_until(lambda: "reservations-overruled" in problems(cellar), TIMEOUT_S, "the forgotten reservation")
    cellar.run(f"ddhcpctl reserve {printer.mac} 10.10.0.20")
    assert str(printer.renew()) == "10.10.0.20/22"
    laptop.assert_reaches(printer, phone)
    printer.assert_reaches(laptop)
    for server in (attic, cellar):
        wait_until(lambda server=server: not problems(server), TIMEOUT_S, "a healthy server")
        assert [each["network"] for each in server.json("ddhcpctl subnets")["subnets"]] == ["10.10.0.0/22"]
    assert attic.json("ddhcpctl check")["findings"] == []


@pytest.mark.repetition
def test_the_dashboard_warns_of_a_move_and_undoes_it(switch: Switch) -> None:
    printed = switch.host("attic", FIRST).json("ddhcp init")
    *residents, newcomer = clients(3)
    assert switch.lease(residents)
    with chromium() as browser, visit(browser, printed["dashboard"]) as page:
        expect(page.locator("#lease-total")).to_have_text("2 leases")
        expect(page.locator("#stop")).to_have_count(0)  # the server is alone
        go(page, "subnets/192.168.1.0%2F24")
        warnings = review(page, "Edit subnet", {"network": "10.10.0.0/22", "ranges": "10.10.1.1-10.10.3.250"})
        expect(warnings).to_contain_text(f"routers {ROUTER}, dns-servers {NAME_SERVER}")
        expect(warnings.get_by_text("Below: 5 warnings, 2 affected leases.")).to_be_in_viewport(ratio=1)
        confirm(page)
        go(page, "")
        expect(page.locator("#problems strong")).to_have_text(["failing: A change stopped the service"])
        change(page, "Undo the last change")
        expect(page.locator("main")).not_to_contain_text("Nobody is served")
    assert switch.lease([newcomer])
