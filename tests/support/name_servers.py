"""Real BIND and Knot servers for tests, in the test process's own network namespace."""

import subprocess
import tempfile
from pathlib import Path

from ddhcp.testbed import kernel
from ddhcp.testbed.waiting import wait_until

PATIENCE_S = 60
ZONES = ("home.example", "10.in-addr.arpa", "8.b.d.0.1.0.0.2.ip6.arpa")
READ_ONLY_ZONE = "fixed.example"
_APEX = "$TTL 60\n@ SOA ns.test. root.test. 1 60 60 60 60\n@ NS ns.test.\n"
_STATIC = {
    "home.example": "www A 10.9.9.9\nalias CNAME www\n*.wild A 10.9.9.9\n",
    "10.in-addr.arpa": "9.9.9 PTR www.home.example.\n8.9.9 PTR gone.home.example.\n",
    "8.b.d.0.1.0.0.2.ip6.arpa": "",
    READ_ONLY_ZONE: "",
}


def dig(address: str, *question: str) -> list[str]:
    """Return the answers of the server at ``address``. Raises CalledProcessError if it does not answer."""
    command = ["dig", "+short", "+tcp", "+norecurse", f"@{address}", *question]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()


def is_serving(address: str, *question: str) -> bool:
    """Return whether the server at ``address`` is up and has an answer."""
    try:
        return bool(dig(address, *question))
    except subprocess.CalledProcessError:
        return False


class NameServer:
    """A primary for ``ZONES``; ``kind`` is "bind" or "knot". ``key_file`` comes from that server's own tool."""

    def __init__(self, kind: str, address: str, *, is_writable: bool = True) -> None:
        self.address = address
        self._is_writable = is_writable
        self._temporary = tempfile.TemporaryDirectory()  # short enough for Knot's control socket
        self._directory = Path(self._temporary.name)
        self._process: subprocess.Popen[bytes] | None = None
        self.key_file = self._directory / "ddns.key"
        self.key_file.touch(0o600)
        make_key = ["tsig-keygen", "ddhcp"] if kind == "bind" else ["keymgr", "-t", "ddhcp"]
        self.key_file.write_bytes(subprocess.check_output(make_key))
        for zone, records in _STATIC.items():
            (self._directory / f"{zone}.zone").write_text(_APEX + records)
        config = self._directory / "server.conf"
        config.write_text(self._bind_config() if kind == "bind" else self._knot_config())
        self._command = [*(["named", "-g", "-n", "1"] if kind == "bind" else ["knotd"]), "-c", str(config)]

    def _bind_config(self) -> str:
        policy = "update-policy { grant ddhcp zonesub A AAAA PTR DHCID; };" if self._is_writable else ""
        return f"""
include "{self.key_file}";
controls {{ }};
options {{
    directory "{self._directory}"; pid-file none; session-keyfile none; listen-on {{ {self.address}; }};
    listen-on-v6 {{ none; }}; recursion no; notify no; dnssec-validation no;
}};
""" + "".join(f'zone "{z}" {{ type primary; file "{z}.zone"; {policy if z in ZONES else ""} }};\n' for z in _STATIC)

    def _knot_config(self) -> str:
        return f"""
server:
  rundir: {self._directory}
  listen: {self.address}
database:
  storage: {self._directory}
include: {self.key_file}
acl:
  - id: ddhcp
    key: ddhcp
    action: update
template:
  - id: default
    storage: {self._directory}
zone:
  - domain: {READ_ONLY_ZONE}
""" + "".join(f"  - domain: {zone}\n    acl: ddhcp\n" for zone in ZONES)

    def start(self) -> None:
        """Start the server and wait until it serves all zones."""
        self._process = subprocess.Popen(self._command, preexec_fn=kernel.die_with_parent)
        wait_until(lambda: all(is_serving(self.address, z, "SOA") for z in _STATIC), PATIENCE_S, "the zones", 0.2)

    def stop(self) -> None:
        """Stop the server; its zones keep their updates."""
        if self._process is not None:
            self._process.terminate()
            self._process.wait(PATIENCE_S)

    def close(self) -> None:
        """Stop the server and delete its files."""
        self.stop()
        self._temporary.cleanup()

    def dig(self, *question: str) -> list[str]:
        """Return the answers to a question in dig's syntax."""
        return dig(self.address, *question)
