"""Compare the offers of dhcpd, dnsmasq or Kea with those of the imported configuration."""

import select
from ipaddress import IPv4Interface

from imported import Imported, Probe, readable

from ddhcp.dhcp import Message, parse_udp_frame, udp_frame
from support.server_lab import CLIENT_MAC, PATIENCE_S, SERVER_MAC, ServerLab

QUIET_S = 0.2  # for a reply that is not expected; on a busy machine this can hide a difference, but never invent one


class Lab(ServerLab):
    def offers(self, probes: list[Probe], expected: list[bool]) -> list[Message | None]:
        replies: dict[int, Message] = {}
        with self.sockets() as sockets:

            def receive(timeout_s: float) -> bool:
                ready = select.select(list(sockets.values()), [], [], timeout_s)[0]
                for frame in filter(None, (parse_udp_frame(each.recv(2048)) for each in ready)):
                    if frame.source_port == 67:
                        reply = Message.decode(frame.payload)
                        replies[reply.xid] = reply
                return bool(ready)

            timeout_s: float = PATIENCE_S
            for xid, probe in enumerate(probes, 1):
                sockets[probe.interface].send(self.frame(probe, xid))
                while expected[xid - 1] and xid not in replies:
                    if not receive(timeout_s):
                        timeout_s = QUIET_S  # the comparison has failed already
                        break
            while receive(QUIET_S):
                pass
        return [replies.get(xid) for xid in range(1, len(probes) + 1)]

    def frame(self, probe: Probe, xid: int) -> bytes:
        request = probe.message(xid)
        if request.giaddr:
            server = int(self.links[probe.interface].ip)
            return udp_frame(CLIENT_MAC, SERVER_MAC, request.giaddr, server, 67, 67, request.encode())
        return udp_frame(CLIENT_MAC, b"\xff" * 6, 0, 0xFFFFFFFF, 68, 67, request.encode())


def differences(probe: Probe, theirs: Message | None, ours: Message | None, result: Imported) -> dict[str, object]:
    """Compare two offers, except for the general differences that the manual lists."""
    old, new = readable(theirs), readable(ours)
    if theirs is None or ours is None:
        return {"address": (old.get("address"), new.get("address"))} if old or new else {}
    ignored = {name for name in ("broadcast-address", "microsoft-routes") if name not in old}
    ignored |= (
        {"next-server"}
        if "boot-file-name" not in old and not ours.siaddr and theirs.siaddr == theirs.server_identifier
        else set()
    )
    ignored |= {
        name
        for name, code in (("host-name", 12), ("vendor-class", 60))
        if name not in new and theirs.options.get(code) == probe.options.get(code)
    }
    lease_s = theirs.lease_time_s or 0
    for name, code, share in (("renewal-time", 58, 0.5), ("rebinding-time", 59, 0.875)):
        was, now = (int.from_bytes(each.options.get(code, b"")) or lease_s * share for each in (theirs, ours))
        is_default = abs(was - lease_s * share) <= 1
        if was == now or (is_default and abs(was - now) <= 0.05 * lease_s + 2) or 51 in probe.options:
            ignored.add(name)
    if _owner(old["address"], result) == _owner(new["address"], result):
        ignored.add("address")
    return {key: (old.get(key), new.get(key)) for key in (old | new).keys() - ignored if old.get(key) != new.get(key)}


def _owner(address: str, result: Imported) -> object:
    """Return the subnet or class whose ranges contain a dynamic address, else the address."""
    document = result.document
    if not any(each.get("address") == address for each in document.get("reservation", ())):
        for table in (*document["subnet"], *document.get("class", ())):
            for first, last in (map(IPv4Interface, span.split("-")) for span in table.get("ranges", ())):
                if first <= IPv4Interface(address) <= last:
                    return table
    return address
