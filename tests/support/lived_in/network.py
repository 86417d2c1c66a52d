"""The shared configuration and the devices of the lived-in network."""

from dataclasses import dataclass

WEEK_S, GUEST_S, INFINITE_S = 7 * 86400, 600, 0xFFFFFFFF
DOMAIN = "home.arpa"
SERVERS = ("attic", "cellar")
# The links, by the beginning of their addresses. The router has .1 on each, the servers .2 and .3 on the first two.
HOME, GUESTS, ANNEX = "192.168.1.", "192.168.2.", "192.168.3."
RELAY, GATEWAY = f"{ANNEX}1", f"{GUESTS}1"
PREFIX = "2001:db8:1::"  # of the home link, which the servers follow
HOME_RANGE = f"{HOME}100-{HOME}139"
FREE_AT_HOME = 7  # addresses of that range, once all scripted devices have theirs
ETHERNET, IEEE_802, INFINIBAND = 1, 6, 32


def shared_configuration(interface: str = "eth0") -> str:
    """Return the TOML for servers that have this interface on the home link."""
    return f"""\
[dhcp]
lease-time = "7d"

[options]
dns-servers = ["{HOME}53"]

[names]
domain = "{DOMAIN}"

[labels]
"02:00:5e:10:00:01" = "Living room TV"

[[subnet]]
network = "{HOME}0/24"
name = "home"
ranges = "{HOME_RANGE}"
routers = "{HOME}1"

[[subnet]]
network = "{GUESTS}0/24"
name = "guests"
ranges = "{GUESTS}50-{GUESTS}89"
routers = "{GUESTS}1"
lease-time = {GUEST_S}

[[subnet]]
network = "{ANNEX}0/24"
name = "annex"
ranges = "{ANNEX}10-{ANNEX}12"
routers = "{RELAY}"
relays = "{RELAY}"

[[subnet]]
network = "192.168.4.0/24"
name = "annex-overflow"
ranges = "192.168.4.10-192.168.4.29"
routers = "192.168.4.1"
relays = "{RELAY}"

[[subnet]]
network = "::/64"
interface = "{interface}"
prefix-pools = [{{ prefix = "2001:db8:1000::/48", length = 56 }}]

[[class]]
name = "phones"
vendor-class = "yealink"
ranges = "{HOME}200-{HOME}207"
options = {{ ntp-servers = "{HOME}1" }}

[[reservation]]
mac = "02:00:5e:10:00:11"
address = "{HOME}110"
hostname = "printer"

[[reservation]]
mac = "02:00:5e:10:00:12"
address = ["{HOME}10", "::10"]
hostname = "nas"
lease-time = "infinite"

[[reservation]]
client-id = "text:camera"
address = "{HOME}11"

[[reservation]]
duid = "00:03:00:01:02:00:5e:10:00:14"
address = "{HOME}12"

[[reservation]]
called = "doorbell"
address = "{HOME}13"

[[reservation]]
circuit-id = "text:port22"
address = "{ANNEX}5"
"""


@dataclass(frozen=True)
class Device:
    """What a device sends, and what the configuration promises it."""

    name: str  # which it sends as its host name
    number: int  # the end of its MAC address; behind the relay, also its port
    link: str = HOME
    client_id: bytes = b""
    hardware_type: int = ETHERNET
    vendor_class: bytes = b""
    sleeps: bool = False  # it takes a lease, and then stays silent
    reserved: str = ""
    lease_s: int = WEEK_S  # while both servers run
    port: tuple[bytes, ...] = ()  # behind the relay: its circuit ID and any remote ID, in place of those by its number
    repeater: bytes = b""  # the source of its frames, if that is not its own MAC address
    is_tunnelled: bool = False  # a guest for which the router relays on the guests' link, as a VPN gateway does

    @property
    def mac(self) -> bytes:
        return _mac(self.number)


def _mac(number: int) -> bytes:
    return bytes.fromhex("02005e10") + number.to_bytes(2, "big")


def _with_duid(number: int, iaid: int = 1) -> bytes:
    """Return a client identifier of RFC 4361."""
    return b"\xff" + iaid.to_bytes(4, "big") + b"\0\3\0\1" + _mac(number)


def newcomer(number: int, link: str = HOME) -> Device:
    """Return a device that is not in :data:`DEVICES`."""
    return Device(f"newcomer{number}", 0x100 + number, link, lease_s=GUEST_S if link == GUESTS else WEEK_S)


DEVICES = (
    Device("tv", 1),
    Device("laptop", 2, client_id=b"\1" + _mac(2)),
    Device("tablet", 3, client_id=b"\1" + _mac(3), sleeps=True),
    Device("workstation", 4, client_id=_with_duid(4)),
    Device("container", 4, client_id=_with_duid(4, iaid=2)),  # on the workstation's interface
    Device("switch", 5, client_id=b"\0switch-vlan1"),
    Device("extender", 6, client_id=b"\1" + _mac(6)),
    Device("speaker", 6, client_id=b"\1" + _mac(7)),  # behind the extender, which rewrites chaddr
    Device("terminal", 8, hardware_type=IEEE_802),
    Device("phone", 9, vendor_class=b"yealink-t46"),
    Device("printer", 0x11, reserved=f"{HOME}110", sleeps=True),
    Device("nas", 0x12, client_id=b"\1" + _mac(0x12), reserved=f"{HOME}10", lease_s=INFINITE_S),
    Device("camera", 0x13, client_id=b"camera", reserved=f"{HOME}11"),
    Device("backup", 0x14, client_id=_with_duid(0x14), reserved=f"{HOME}12"),
    Device("doorbell", 0x15, reserved=f"{HOME}13"),
    Device("till", 22, ANNEX, reserved=f"{ANNEX}5"),
    Device("compute", 23, ANNEX, client_id=_with_duid(23), hardware_type=INFINIBAND),
    *(Device(f"desk{n}", 0x20 + n, ANNEX, sleeps=n == 0) for n in range(4)),
    *(Device(f"guest{n}", 0x30 + n, GUESTS, sleeps=n == 0, lease_s=GUEST_S) for n in range(3)),
    *(Device(f"sensor{n}", 0x40 + n, sleeps=n >= 3) for n in range(23)),
)
