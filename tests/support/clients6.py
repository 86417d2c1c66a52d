"""Real DHCPv6 clients. Each puts its address on its link, and one from its delegated prefix on ``down0``."""

import json
import shutil
from dataclasses import dataclass
from ipaddress import IPv6Network

from .ipv6_site import Site

# dhclient leaves the configuration of the interfaces to a script.
_DHCLIENT = """
cat > script <<'END'
#!/bin/sh
case $reason in
BOUND6 | RENEW6 | REBIND6)
    lifetimes="valid_lft $new_max_life preferred_lft $new_preferred_life"
    [ -z "$new_ip6_address" ] || ip address replace "$new_ip6_address/128" dev "$interface" $lifetimes
    [ -z "$new_ip6_prefix" ] || ip address replace "${new_ip6_prefix%/*}1/64" dev down0 $lifetimes ;;
esac
exit 0
END
chmod +x script; touch leases
exec dhclient -6 -N -P -d -v -cf /dev/null -sf $PWD/script -lf $PWD/leases -pf $PWD/pid LINK
"""
_DHCPCD = """
printf '%s\\n' ipv6only duid nodelay noipv6rs 'allowinterfaces LINK' 'interface LINK' > conf
printf '%s\\n' 'ia_na 1' 'ia_pd 2 down0/1/64' >> conf
mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /var/lib/dhcpcd
exec dhcpcd -6 -B -d -f $PWD/conf -c /bin/true LINK
"""
# With a read-only /sys it does not wait for udev. Its user may not exist on this machine or in this namespace.
_NETWORKD = """
mount -t tmpfs tmpfs /run; mount -t sysfs -o ro sysfs /sys; mkdir -p etc/systemd/network
echo systemd-network:x:0:0::/:/bin/false > etc/passwd; tr -d - < /proc/sys/kernel/random/uuid > etc/machine-id
printf '%s\\n' '[Match]' Name=LINK '[Network]' DHCP=ipv6 '[DHCPv6]' WithoutRA=solicit > etc/systemd/network/up.network
printf '%s\\n' '[Match]' Name=down0 '[Network]' DHCPPrefixDelegation=yes IPv6AcceptRA=no > etc/systemd/network/d.network
mount --bind etc /etc
SYSTEMD_LOG_TARGET=console exec 'PROGRAM'
"""
_AS_HOST = (
    (" -N -P ", " -N "), (" 'ia_pd 2 down0/1/64'", ""), ("DHCP=ipv6", "DHCP=ipv6 IPv6AcceptRA=no"),
    ("DHCPPrefixDelegation=yes", ""),
)  # fmt: skip
PROGRAMS = {"dhclient": _DHCLIENT, "dhcpcd": _DHCPCD, "networkd": _NETWORKD}


@dataclass(frozen=True)
class Held:
    """An address that a client has configured, and its remaining lifetimes."""

    address: str
    valid_s: int
    preferred_s: int


class Client:
    """A requesting router, started at once. Unless it ``is_router``, it asks for no prefix and makes no address."""

    def __init__(self, site: Site, machine: int, link: int, program: str, *, is_router: bool = True) -> None:
        self.site, self.machine, self.link, self.program = site, machine, link, program
        site.plug(machine, link)
        site.run(machine, "ip link add down0 up type veth peer name down1; ip link set down1 up")
        networkd = shutil.which("systemd-networkd") or "/lib/systemd/systemd-networkd"
        script = PROGRAMS[program]
        for as_router, as_host in () if is_router else _AS_HOST:
            script = script.replace(as_router, as_host)
        self.home = site.start(machine, script.replace("LINK", f"lan{link}").replace("PROGRAM", networkd))

    def __repr__(self) -> str:
        return f"{self.program} on link {self.link}"

    def held(self) -> tuple[list[Held], list[Held]]:
        """Return the leased addresses, and those taken from delegated prefixes."""
        found = {
            interface["ifname"]: [
                Held(each["local"], each["valid_life_time"], each["preferred_life_time"])
                for each in interface["addr_info"]
                if each.get("scope") == "global" and not each.get("tentative")
            ]
            for interface in json.loads(self.site.run(self.machine, "ip -6 -json address show"))
        }
        return found.get(f"lan{self.link}", []), found.get("down0", [])

    def addresses(self) -> tuple[str, str] | None:
        """Return the preferred address of each kind, if there is just one."""
        leased, delegated = ([each.address for each in kind if each.preferred_s] for kind in self.held())
        return (leased[0], delegated[0]) if len(leased) == len(delegated) == 1 else None


def prefix_of(address: str, length: int = 56) -> str:
    return str(IPv6Network((address, length), strict=False))
