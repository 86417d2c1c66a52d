"""Give a machine what ``apt install`` would, without a network."""

from support.machine import ROOT, Machine, run

UNPACKED = (ROOT / "build" / "programs").resolve()
PROGRAMS = "/opt/programs"  # where a machine must show UNPACKED; a unit with ProtectHome= might not see the checkout
_PACKAGED_FILES = (
    "etc/default/dnsmasq", "etc/dnsmasq.conf", "etc/dnsmasq.d", "usr/share/dnsmasq", "etc/nftables.conf",
    "usr/lib/systemd/system/dnsmasq.service", "usr/lib/systemd/system/nftables.service",
    "etc/hostapd", "usr/lib/systemd/system/hostapd.service",
)  # fmt: skip


def install(machine: Machine) -> None:
    """Install into a machine that has not booted yet. What tools/unpack has left out, this host has installed."""
    if names := [name for name in _PACKAGED_FILES if (UNPACKED / "root" / name).exists()]:
        run("env", "-C", str(UNPACKED / "root"), "cp", "-r", "--parents", *names, str(machine.root))
    for name in ("batctl", "bridge", "dnsmasq", "hostapd", "ip", "iw", "keepalived", "nft", "ping", "wpa_supplicant"):
        if (wrapper := UNPACKED / "bin" / name).exists():
            add_program(machine, f"/usr/sbin/{name}", wrapper.read_text().replace(str(UNPACKED), PROGRAMS))
    with machine.path("/etc/passwd").open("a") as users:
        users.write("dnsmasq:x:853:65534::/var/lib/misc:/usr/sbin/nologin\n")


def add_program(machine: Machine, path: str, text: str) -> None:
    machine.path(path).write_text(text)
    machine.path(path).chmod(0o755)
