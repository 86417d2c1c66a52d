"""Turn the test network into routed sites, whose nodes record their address blocks in etcd.

Normally a bridge connects the nodes, and they coordinate by multicast. Here each node is in its own subnet, and the
main namespace routes between them. A site is named by its *realm*, the number of its node's client network.
"""

import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

from ddhcp.testbed import layout
from ddhcp.testbed.nodes import enter_realm

from .mesh import Mesh


def _ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True, capture_output=True)


class Sites:
    """The sites of a mesh, with the etcd members that run in some of them.

    ``place``: a directory for files. ``net``: the first 16 bits of all addresses, such as "10.9" or "fd00". The
    argument ``members``: the realms that run etcd. The attribute ``members``: their processes, once started.
    """

    def __init__(self, mesh: Mesh, place: Path, net: str, members: Sequence[int]) -> None:
        self.mesh = mesh
        self.place = place
        self.net = net
        self._member_realms = members
        self.members: dict[int, subprocess.Popen[bytes]] = {}
        (place / "key").write_text("a key for all of these nodes")
        (place / "key").chmod(0o600)
        is_ipv6 = ":" in net
        forwarding = "ipv6/conf/all/forwarding" if is_ipv6 else "ipv4/ip_forward"
        Path("/proc/sys/net", forwarding).write_text("1")
        for realm in mesh.network.realm_numbers():
            port = layout.server_port(realm)
            inside = ("-n", layout.node_namespace(realm))
            router = self.address(realm, 1)
            size = 64 if is_ipv6 else 24
            nodad = ["nodad"] if is_ipv6 else []
            _ip("link", "set", port, "nomaster")
            _ip("address", "add", f"{router}/{size}", "dev", port, *nodad)
            _ip(*inside, "address", "add", f"{self.address(realm)}/{size}", "dev", layout.SERVER_INTERFACE, *nodad)
            _ip(*inside, "route", "add", f"{net}::/16" if is_ipv6 else f"{net}.0.0/16", "via", router)

    def address(self, realm: int, host: int = 2) -> str:
        """Return the address of a site's node, or of its router (host 1)."""
        return f"{self.net}:{realm}::{host}" if ":" in self.net else f"{self.net}.{realm}.{host}"

    def url(self, realm: int, port: int) -> str:
        """Return the URL of a site's etcd member."""
        address = self.address(realm)
        return f"http://[{address}]:{port}" if ":" in address else f"http://{address}:{port}"

    def start_member(self, realm: int) -> None:
        """Start an etcd member, keeping its existing data."""
        client_url = self.url(realm, 2379)
        peer_url = self.url(realm, 2380)
        cluster = ",".join(f"m{member}={self.url(member, 2380)}" for member in self._member_realms)
        with (self.place / f"etcd{realm}.log").open("ab") as log:
            self.members[realm] = subprocess.Popen(
                ["etcd", "--name", f"m{realm}", "--data-dir", str(self.place / f"etcd{realm}"),
                 "--listen-client-urls", client_url, "--advertise-client-urls", client_url,
                 "--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url,
                 "--initial-cluster", cluster],
                stdout=log, stderr=log, preexec_fn=enter_realm(self.mesh.network.require_realm(realm)),
            )  # fmt: skip

    def start_node(self, realm: int, *arguments: str, environment: Mapping[str, str] | None = None) -> None:
        """Start a node that claims its blocks in etcd."""
        registry_flags = [word for member in self._member_realms for word in ("--registry", self.url(member, 2379))]
        flags = ("-c", layout.CLIENT_INTERFACE, "--key-file", str(self.place / "key"), *registry_flags, *arguments)
        self.mesh.start(realm, *flags, environment=environment)
