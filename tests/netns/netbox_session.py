"""Usage: netbox_session.py URL TOKEN

Does with netbox-kea-ng's own client what the plug-in does, and prints what that has parsed.
The package's start-up code and its catalogue of subnets need NetBox, and are replaced.
"""

import importlib.util
import json
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from types import ModuleType, SimpleNamespace


@dataclass(frozen=True)
class SubnetIdentity:
    subnet_id: int
    network: IPv4Network


@dataclass(frozen=True)
class VerifiedSubnet:
    identity: SubnetIdentity


def load_package():
    sys.modules["netbox_kea"] = importlib.util.module_from_spec(importlib.util.find_spec("netbox_kea"))
    catalogue = sys.modules["netbox_kea.subnet_catalogue"] = ModuleType("netbox_kea.subnet_catalogue")
    catalogue.SubnetIdentity, catalogue.VerifiedSubnet = SubnetIdentity, VerifiedSubnet
    return (importlib.import_module(f"netbox_kea.{name}") for name in ("kea", "leases", "reservations", "dhcp_options"))


def main(url, token):
    kea, leases, hosts, options = load_package()
    client = kea.KeaClient(
        url, "netbox", token, timeout=60, max_unpaged_leases=1000, on_write=lambda *_, **__: None,
        write_guard=SimpleNamespace(refuse=lambda operation: None),
    )  # fmt: skip
    (listed,) = client.command(kea.KeaCommand.SUBNET4_LIST, 4)[0]["arguments"]["subnets"]
    subnet = SubnetIdentity(listed["id"], IPv4Network(listed["subnet"]))
    catalogue = SimpleNamespace(find_by_id={subnet.subnet_id: VerifiedSubnet(subnet)}.get)
    scope, identity = (
        hosts.InSubnetReservationScope(subnet),
        hosts.ReservationIdentity("hw-address", "02:00:5e:10:00:31"),
    )
    option_data = options.parse_dhcp_options([{"name": "domain-name-servers", "data": "9.9.9.9, 1.1.1.1"}])
    wanted = hosts.IPv4Reservation(scope, identity, (IPv4Address("192.168.1.31"),), hostname="n1", options=option_data)
    client.reservation_add(wanted)
    fresh = client.reservation_get_fresh(4, catalogue, scope, identity)
    client.reservation_update(4, fresh.raw | {"hostname": "n2"})
    reserved = client.reservation_snapshot(4, catalogue, page_size=1)
    paged = client.lease_get_all(4, per_page=2, server_id=1)
    by_subnet = client.lease_search(4, kea.constants.BY_SUBNET_ID, subnet.subnet_id, server_id=1)
    last = leases.LeaseIdentity(family=4, kind="address", address=paged.records[-1].identity.address)
    found = {
        "version": client.daemon_version(4).extended,
        "has status": client.daemon_status(4).uptime is not None,
        "added as wanted": hosts.reservation_matches_intent(fresh.reservation, wanted),
        "saved": client.persist(4)[0],
        "hosts": [each.hostname for each in reserved.records],
        "leases": [str(each.identity.address) for each in paged.records],
        "leases in the subnet": len(by_subnet.records),
        "usage": list(client.subnet_utilization(4)[subnet.subnet_id]),
        "problems": [repr(each) for each in (*reserved.diagnostics, *paged.diagnostics, *by_subnet.diagnostics)],
        "host deleted": [client.reservation_del(4, scope, identity) for _ in range(2)],
        "lease deleted": [client.lease_delete(last) for _ in range(2)],
    }
    print(json.dumps(found))


if __name__ == "__main__":
    main(*sys.argv[1:])
