"""Kea's control API on one node of a virtual swarm."""

import time
from ipaddress import IPv4Address

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from ddhcp.core import dotted
from ddhcp.daemon.http.access import Access
from ddhcp.daemon.http.kea.commands import CHANGING, READING
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from support.api_host import SERVER_ID, client, lease
from support.cluster import PHONE, PRINTER, pass_time, reload
from support.kea_client import LAB_ID, LAN_ID, Kea, kea
from support.served_cluster import READ
from support.two_subnets import LAB, LAN, POLICY, offer

__all__ = ["kea"]  # fixtures

NODE = {
    "subnet-id": LAN_ID,
    "hw-address": PRINTER,
    "ip-address": "10.0.3.9",
    "hostname": "node1.example.org",
    "next-server": "10.0.0.5",
    "boot-file-name": "grub2/shim.efi",
    "client-classes": ["lab"],
}


def by_mac(subnet=LAN_ID, mac=PRINTER):
    return {"subnet-id": subnet, "identifier-type": "hw-address", "identifier": mac}


def test_only_json_with_a_write_token_changes_anything(kea):
    add = {"command": "reservation-add", "service": ["dhcp4"], "arguments": {"reservation": NODE}}
    assert kea.post({"command": "version-get"}, "a-token-that-is-wrong")[0] == 401
    assert kea.reply("version-get", token=READ)["result"] == 0
    for name in CHANGING:
        assert kea.reply(name, add["arguments"], READ) == {"result": 1, "text": "this token permits only reading"}
    for media_type in ("text/plain", "application/x-www-form-urlencoded", "text/plain; application/json"):
        assert kea.post(add, media_type=media_type)[0] == 400
    assert kea.post({}, path="/api/v1/config/rollback")[0] == 401
    assert kea.ask("reservation-get-all", {"subnet-id": LAN_ID}, result=3) == {"hosts": []}
    assert kea.post(add, media_type="application/json; charset=utf-8", path="/")[1][0]["result"] == 0
    assert kea.api("GET", "/config/log")["log"][0]["by"] == "ipam (token admin)"


def test_open_reading_permits_no_change():
    with Kea(access=Access()) as kea:
        assert kea.reply("subnet4-list")["result"] == 0
        assert kea.post({"command": "reservation-add", "arguments": {"reservation": NODE}})[0] == 401


def test_each_service_gets_a_reply(kea):
    answers = kea.post({"command": "status-get", "service": ["dhcp6", "dhcp4"]})[1]
    assert [each["result"] for each in answers] == [1, 0]
    assert [kea.reply(each)["result"] for each in ("config-set", "lease4-add", "lease6-get-all")] == [2, 2, 2]
    assert kea.post("{")[0] == 400


def test_subnet_ids_survive_edits_and_stay_distinct(kea):
    assert {LAN: LAN_ID, LAB: LAB_ID}.items() <= kea.ids().items()
    kea.api(
        "PUT",
        "/config",
        {"toml": POLICY.replace(LAB, "10.0.8.0/23").replace("[{ net", '[{ network = "10.0.12.0/24" }, { net')},
    )
    ids = kea.ids()
    assert (ids[LAN], ids["10.0.8.0/23"], len(set(ids.values()))) == (LAN_ID, LAB_ID, 4)
    assert all(0 < each < 2**31 for each in ids.values())


def test_a_host_is_provisioned_changed_and_removed(kea):
    kea.add(NODE)
    reply = offer(kea)
    assert (dotted(reply.yiaddr), dotted(reply.siaddr), reply.file.rstrip(b"\0")) == (
        "10.0.3.9",
        "10.0.0.5",
        b"grub2/shim.efi",
    )
    assert "duplicate" in kea.add(NODE | {"ip-address": "10.0.3.10"}, result=1)
    assert "duplicate" in kea.add(NODE | {"hw-address": PHONE}, result=1)
    assert "not in the subnet" in kea.add(NODE | {"hw-address": PHONE, "ip-address": "10.0.8.10"}, result=1)
    kea.add({"subnet-id": LAB_ID, "hw-address": PRINTER, "ip-address": "10.0.8.9"})
    for query in (by_mac(), {"subnet-id": LAN_ID, "ip-address": "10.0.3.9"}):
        assert NODE.items() <= kea.ask("reservation-get", query).items()
    kea.ask("reservation-update", {"reservation": {"subnet-id": LAN_ID, "hw-address": PRINTER, "hostname": "n2"}})
    (host,) = kea.ask("reservation-get-by-hostname", {"hostname": "N2"})["hosts"]
    assert (host["subnet-id"], host.get("ip-address"), host["boot-file-name"]) == (LAN_ID, None, "")
    kea.ask("reservation-del", by_mac())
    kea.ask("reservation-del", by_mac(), result=3)
    assert kea.ask("reservation-get", by_mac(LAB_ID))["ip-address"] == "10.0.8.9"


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    "more",
    [
        {"user-context": {"rack": 7}},
        {"client-id": "01:02"},
        {"subnet-id": 0},
        {"option-data": [{"name": "routers", "data": "10.0.0.1", "always-send": True}]},
        {"option-data": [{"code": 1, "space": "vendor-4491", "data": "01"}]},
    ],
)
def test_what_has_no_equivalent_is_refused(kea, more):
    assert "unsupported" in kea.add(NODE | more, result=1)
    assert kea.api("GET", "/reservations")["hosts"] == []


@pytest.mark.slow
def test_what_kea_cannot_see_survives_its_changes(kea):
    for address in ("10.0.3.9", "2001:db8:1::9"):
        body = {"address": address, "label": "Hall", "options": {"dns-servers": "10.0.0.53, 2001:db8:1::53"}}
        kea.api("PUT", f"/hosts/{PRINTER}", body)
    host = kea.ask("reservation-get", by_mac())
    assert [each["data"] for each in host["option-data"]] == ["10.0.0.53"]
    kea.ask("reservation-update", {"reservation": host | {"ip-address": "10.0.3.10"}})
    (row,) = kea.api("GET", f"/hosts/{PRINTER}")["hosts"]
    assert (row["address"], row["label"], row["options"]) == ("10.0.3.10", "Hall", body["options"])
    kea.ask("reservation-del", by_mac())
    kea.ask("reservation-get", by_mac(), result=3)
    assert [row["address6"] for row in kea.api("GET", f"/hosts/{PRINTER}")["hosts"]] == ["2001:db8:1::9"]
    kea.add(NODE)
    assert NODE.items() <= kea.ask("reservation-get", by_mac()).items()


@pytest.mark.first_case_quick
@pytest.mark.parametrize("host", [NODE, {"subnet-id": LAN_ID, "hw-address": PRINTER, "client-classes": []}])
def test_the_class_drop_denies_a_host_until_an_update_leaves_it_out(kea, host):
    def is_offered(xid):
        sent = len(kea.swarm.answers)
        kea.swarm.client_sends(0, Message(xid=xid, chaddr=client(1), options={53: bytes((c.DISCOVER,))}))
        pass_time(kea, 10)
        return len(kea.swarm.answers) > sent

    classes = [*host["client-classes"], "DROP"]
    kea.add(host | {"client-classes": classes})
    shown = kea.ask("reservation-get", by_mac())
    assert (shown["client-classes"], shown["subnet-id"]) == (classes, LAN_ID)
    kea.ask("reservation-update", {"reservation": shown})
    assert not is_offered(1)
    kea.ask("reservation-update", {"reservation": host})
    assert is_offered(2)


def test_hosts_of_a_nodes_file_are_listed_but_not_changed(kea):
    hosts = f'{{ mac = "{PRINTER}", address = "10.0.3.9" }}, {{ client-id = "01:02:03", address = "10.0.3.10" }}'
    reload(kea.hosts[0], f'reservation = [{hosts}, {{ mac = "{PHONE}", deny = true }}]')
    found = kea.ask("reservation-get-page", {"limit": 10})["hosts"]
    assert [(x["subnet-id"], x.get("hw-address") or x["client-id"], x["client-classes"]) for x in found] == [
        (LAN_ID, PRINTER, []),
        (LAN_ID, "01:02:03", []),
        (0, PHONE, ["DROP"]),
    ]
    assert "own file" in kea.ask("reservation-del", by_mac(), result=1)
    assert "own file" in kea.add({"subnet-id": LAB_ID, "hw-address": PRINTER, "ip-address": "10.0.8.9"}, result=1)


@pytest.mark.slow
def test_pages_of_hosts_miss_none_while_others_are_removed(kea):
    rows = [f"02:00:00:00:{n >> 8:02x}:{n & 255:02x},{IPv4Address('10.0.4.1') + n}" for n in range(300)]
    kea.api("POST", "/hosts.csv", "\n".join(rows))
    seen, query = [], {"subnet-id": LAN_ID, "limit": 120}
    while (answer := kea.reply("reservation-get-page", query))["result"] == 0:
        seen += [f"{x['hw-address']},{x['ip-address']}" for x in answer["arguments"]["hosts"]]
        query |= answer["arguments"]["next"]
        kea.run(1, "unreserve-host", mac=answer["arguments"]["hosts"][0]["hw-address"])
    assert (answer["result"], seen) == (3, rows)
    config = kea.ask("config-get")
    assert sum(len(each["reservations"]) for each in config["Dhcp4"]["subnet4"]) == 297
    kea.ask("config-test", config, result=2)


def test_leases_of_all_nodes_are_listed_counted_and_deleted(kea):
    assert kea.ask("lease4-get-all", result=3) == {"leases": []}
    leased = {lease(kea.swarm, n % 3, n, f"Laptop{n}".encode()): n for n in range(1, 8)}
    declined = leased.popitem()[0]
    options = {53: bytes((c.DECLINE,)), 50: IPv4Address(declined).packed, 54: SERVER_ID.to_bytes(4, "big")}
    kea.swarm.client_sends(1, Message(xid=9, chaddr=client(7), options=options))
    pass_time(kea, 20)
    pages, cursor = [], "start"
    while (answer := kea.reply("lease4-get-page", {"from": cursor, "limit": 3}))["result"] == 0:
        pages.append([each["ip-address"] for each in answer["arguments"]["leases"]])
        cursor = pages[-1][-1]
    addresses = sorted([*leased, declined], key=IPv4Address)
    assert (answer["result"], pages) == (3, [addresses[:3], addresses[3:6], addresses[6:]])
    address = next(iter(leased))
    found = kea.ask("lease4-get", {"ip-address": address})
    assert (found["hw-address"], found["hostname"], found["state"], found["valid-lft"]) == (PRINTER, "laptop1", 0, 300)
    assert found["cltt"] == pytest.approx(time.time() - 20, abs=10)
    assert [x["ip-address"] for x in kea.ask("lease4-get-by-hostname", {"hostname": "LAPTOP1"})["leases"]] == [address]
    assert kea.ask("lease4-get", {"ip-address": declined})["state"] == 1
    rows = kea.ask("stat-lease4-get")["result-set"]["rows"]
    assert [sum(row[column] for row in rows) for column in (2, 3)] == [7, 1]
    kea.ask("lease4-del", by_mac(found["subnet-id"]))
    kea.ask("lease4-get", {"ip-address": address}, result=3)
    kea.ask("lease4-del", {"ip-address": address}, result=3)


def test_a_list_without_one_nodes_leases_is_an_error(kea):
    address, other = lease(kea.swarm, 0, 1), lease(kea.swarm, 0, 2)
    kea.isolate(0)
    kea.run(0, "release", address=other)
    pass_time(kea, 60)
    for command, arguments in (("lease4-get-all", {}), ("lease4-get-page", {"from": "start", "limit": 1})):
        assert "incomplete" in kea.ask(command, arguments, result=1)
    assert "incomplete" in kea.ask("lease4-get", {"ip-address": "10.0.7.250"}, result=1)
    assert kea.ask("lease4-get", {"ip-address": address})["hw-address"] == PRINTER
    assert kea.ask("statistic-get-all")
    for peer in kea.hosts[1:]:
        kea.api("POST", f"/peers/{peer.node.config.name}/down")
    assert [each["ip-address"] for each in kea.ask("lease4-get-all")["leases"]] == [address]


def test_counters_read_no_leases_and_count_a_lease_whether_or_not_it_is_reserved(kea, monkeypatch):
    def counter(name):
        pass_time(kea, 5)
        with monkeypatch.context() as patch:
            patch.setattr("ddhcp.core.inspection.tables.Inspection.leases", None)
            return kea.ask("statistic-get", {"name": name})[name][0][0]

    assigned = f"subnet[{LAN_ID}].assigned-addresses"
    address = lease(kea.swarm, 1, 1)
    lease(kea.swarm, 0, 2)
    assert (counter("pkt4-ack-sent"), counter(assigned)) == (1, 2)
    kea.add({"subnet-id": LAN_ID, "hw-address": PRINTER, "ip-address": address})
    assert counter(assigned) == 2
    kea.ask("lease4-del", {"ip-address": address})
    assert counter(assigned) == 1


VALUES = st.recursive(
    st.sampled_from(
        [None, True, -1, 0, 3, 1.5, LAN_ID, 2**64, "", "start", "\ud800", "hw-address", "10.0.3.9", PRINTER]
    ),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(["code", "name", "data"]), inner),
    max_leaves=4,
)
KEYS = "subnet-id ip-address identifier-type identifier from limit subnets hostname hw-address client-id id name"
HOST = st.dictionaries(st.sampled_from([*NODE, "option-data", "server-hostname"]), VALUES, max_size=2)


@pytest.mark.slow
@settings(max_examples=60, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(st.sampled_from([*READING, *CHANGING]), st.dictionaries(st.sampled_from(KEYS.split()), VALUES), HOST)
def test_any_arguments_get_a_result(kea, command, arguments, host):
    assert kea.reply(command, arguments | {"reservation": NODE | host})["result"] in (0, 1, 3)
    assert kea.reply("reservation-add", {"reservation": NODE | host})["result"] in (0, 1)
    kea.reply("reservation-del", by_mac())


@pytest.mark.slow
def test_the_text_of_a_reply_says_what_must_wait(kea):
    address = lease(kea.swarm, 0, 7)
    number = kea.ask("lease4-get", {"ip-address": address})["subnet-id"]
    host = {"subnet-id": number, "hw-address": "02:00:00:00:09:09", "ip-address": address}
    assert kea.reply("reservation-add", {"reservation": host})["text"].startswith(f"Host added. {address} cannot go to")
    assert kea.reply("lease4-del", {"ip-address": address})["text"] == "IPv4 lease deleted."
