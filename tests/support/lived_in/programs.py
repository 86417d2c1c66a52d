"""Real DHCP clients, each on a host of the lived-in network."""

from ddhcp.testbed.waiting import wait_until
from support.hosts import TIMEOUT_S, Switch

from .network import HOME

# One hook for all programs. It writes a line for each address or prefix that is granted, and for each loss.
_HOOK = """#!/bin/sh
case ${reason:-$1} in
BOUND6 | RENEW6 | REBIND6) echo "$new_ip6_address$new_ip6_prefix" ;;
BOUND | RENEW | REBIND | REBOOT | bound | renew)
    ip address replace "$new_ip_address$ip/24" dev eth0
    echo "$new_ip_address$ip" ;;
EXPIRE | EXPIRE6 | NAK | nak) echo lost ;;
esac >>/run/granted
"""
_DHCLIENT = "dhclient -d -cf /run/dhclient.conf -sf /run/hook -lf /run/leases -pf /run/dhclient.pid"
_DHCPCD = "dhcpcd -4 -B -f /dev/null -c /run/hook --duid --noarp --noipv4ll --nodelay"
_START = "{} eth0 >>/run/log 2>&1 & echo $! >/run/pid"
_RESTART = "kill -KILL $(cat /run/pid); while kill -0 $(cat /run/pid); do sleep 0.1; done; " + _START
# The command, the script that makes it confirm its leases at once, and how many leases it takes.
PROGRAMS = {
    "dhclient": (_DHCLIENT, _RESTART, 1),
    "udhcpc": ("udhcpc -f -s /run/hook -T 2 -t 30 -i", "kill -USR1 $(cat /run/pid)", 1),
    "dhcpcd": (_DHCPCD, "kill -HUP $(cat /run/pid)", 1),
    "dhclient6": (f"{_DHCLIENT} -6 -N -P", _RESTART, 2),
}


class RealClient:
    """One of :data:`PROGRAMS`, started at once on the home link."""

    def __init__(self, switch: Switch, name: str) -> None:
        self._command, self._confirm, self._leases = PROGRAMS[name]
        self._seen = 0
        self.host = switch.host(name, f"{HOME}254")
        self.host.write("/run/hook", _HOOK)
        self.host.write("/run/dhclient.conf", "initial-interval 2;")
        self.host.run("ip -4 address flush dev eth0; chmod +x /run/hook; touch /run/granted /run/leases")
        self.host.run("until ip -6 address show eth0 -tentative | grep -q fe80; do sleep 0.1; done")
        self.host.run(_START.format(self._command))

    def confirm(self) -> None:
        """Make the client ask for its leases again."""
        self._seen = len(self._granted())
        self.host.run(self._confirm.format(self._command))

    def wait_for_leases(self) -> set[str]:
        """Wait for the answer to the start or to :meth:`confirm`. Returns all that the client has ever held."""
        wanted = self._seen + self._leases
        wait_until(lambda: len(self._granted()) >= wanted, TIMEOUT_S, f"an answer to {self.host.name}", 0.2)
        return set(self._granted())

    def _granted(self) -> list[str]:
        return self.host.run("cat /run/granted").stdout.split()
