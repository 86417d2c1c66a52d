"""What an operator sees of DHCPv6 and can do to it, and that programs written for IPv4 meet none of it."""

import contextlib
import csv
import json
import logging
import os
import re
from dataclasses import replace
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from unittest.mock import Mock

import jsonschema_rs
import pytest

from ddhcp.control_protocol.client_search import matcher
from ddhcp.control_protocol.ipv6_subjects import prefix_text, read_duid, read_prefix
from ddhcp.core import effects as f
from ddhcp.core.events import ClientLink6Up, DhcpReceived
from ddhcp.core.ipv6.slots import slot_of
from ddhcp.core.policy import Network, Policy, PrefixPool, Profile, Reservation
from ddhcp.core.pool import FIRST_SLOT
from ddhcp.core.state.blocks import BlockState
from ddhcp.daemon.cluster import messages as m
from ddhcp.daemon.hooks.runner import Hooks
from ddhcp.daemon.http.routes import ENDPOINTS, PREFIX
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c4
from ddhcp.dhcp.keys import ia_chaddr, ia_identity
from ddhcp.dhcp6 import Relay
from ddhcp.dhcp6 import constants as c
from ddhcp.store.history import HistoryQuery
from support.dhcp6 import NA, PD, SUBNET, address, addresses, prefix
from support.managed_lan6 import NAMES, ManagedLan6
from support.virtual_lan import mac

POLICY = Policy(subnets6=(SUBNET,), leasequery_sources=(Network(0x0A000001, 32),))
LAPTOP = "02:00:00:00:00:01"
RELAY = Relay(0, address("2001:db8:1::fe"), address("fe80::abcd"), {})  # tells no MAC address


def called(name):
    return {c.OPT_CLIENT_FQDN: bytes((0, len(name))) + name.encode()}


@pytest.fixture
def make(tmp_path, monkeypatch):
    with contextlib.ExitStack() as resources:
        yield lambda **settings: ManagedLan6(tmp_path, monkeypatch, resources, **{"policy": POLICY} | settings)


@pytest.fixture
def lan(make):
    """A dual-stack laptop, a router behind a relay, and a phone that the second server has served."""
    lan = make()
    lan.laptop = lan.client(kinds=(NA,), options=called("laptop"), at=0)
    lan.router = lan.client(relays=[RELAY], at=0)
    lan.phone = lan.client(options=called("phone"), at=1)
    assert [len(each.boot()) for each in (lan.laptop, lan.router, lan.phone)] == [1, 2, 2]
    assert lan.boot(1)
    lan.held6 = sorted(text for each in (lan.laptop, lan.router, lan.phone) for text in each.held)
    lan.ipv4 = str(IPv4Address(lan.held[1]))
    return lan


def leased(rows):
    return sorted(row["address"] for row in rows if row["state"] == "leased")


def unwrapped(text):
    return " ".join(text.split())


def inside(delegated):
    return str(IPv6Network(delegated)[0x1234567])


def everything(lan, server):
    """Return the output of every reading command and route, by request."""
    subjects = [lan.ipv4, LAPTOP, "laptop", "phone", lan.router.duid.hex(":"), *lan.router.held]
    commands = [
        ["status"], ["blocks"], ["subnets"], ["peers"], ["stats"], ["events"], ["options"], ["reserve"], ["deny"],
        ["reserve", "--csv"],
        *(["leases", *where, *how] for where in ([], ["--here"], ["--copies"]) for how in ([], ["--csv"], ["-6"])),
        *([command, subject] for command in ("explain", "history") for subject in subjects),
    ]  # fmt: skip
    commands = [*commands, *([*each, "--json"] for each in commands), ["top", "--once"], ["-b"], ["-s"]]
    found = {" ".join(each): server.ctl(*each) for each in commands}
    for endpoint in (
        each for each in ENDPOINTS if each.method == "GET" and not re.search("{network}|{mac}", each.path)
    ):
        paths = {endpoint.path.replace("{subject}", subject) for subject in subjects}
        for path in (*paths, *([f"{endpoint.path}?family=6"] * ("family" in endpoint.parameters))):
            body = found[path] = server.http(PREFIX + path)
            if ".csv" not in path:
                jsonschema_rs.validate(endpoint.response, json.loads(body))
    return found | {"/metrics": server.http("/metrics")}


def ipv4_part(value):
    """Remove the keys that were added for DHCPv6, and the sentences for people."""
    if isinstance(value, dict):
        kept = {key for key in value if not key.endswith("6") and key not in ("because", "statistics", "prefix")}
        return {key: ipv4_part(value[key]) for key in kept}
    if isinstance(value, list):
        return [ipv4_part(each) for each in value if "dhcp6-" not in str(each)]
    return value


@pytest.mark.slow
def test_no_slot_or_digest_is_shown_and_old_keys_hold_no_ipv6(lan):
    host = Reservation((mac(99),), address6=address("2001:db8:1::17"), prefix6=prefix("2001:db8:7::/48"))
    lan.edit(reservations=(host,))
    declined = lan.client(kinds=(NA,))
    declined.boot()
    declined.send(c.DECLINE)
    lan.client().send(c.SOLICIT)  # leaves offers
    lan.servers[0].ctl("reserve", lan.laptop.held[0])
    lan.stop(1)  # logs the handover of blocks
    duids = [b"\0\4" + number.to_bytes(16, "big") for number in range(1, 6)]
    digests = [ia_chaddr(ia_identity(kind, 1, duid))[:6].hex(":") for duid in duids for kind in (NA, PD)]
    node = lan.nodes[0]
    slots = [row.address for row in lan.disks[0].leases.values() if row.address >= FIRST_SLOT]
    numbers = {*slots, *map(node.config.pool.index_of, slots)}
    assert slots
    for request, output in everything(lan, lan.servers[0]).items():
        assert not [x for x in re.findall(r"\b(\d+)\.\d+\.\d+\.\d+\b", output) if 224 <= int(x) < 255], request
        assert not [digest for digest in digests if digest in output.lower()], request
        assert not numbers & set(map(int, re.findall(r"\d{7,}", output))), request
        is_about_ipv6 = re.search(r"-6|family=6|2001:|00:04:|phone|^/devices|^/schema", request)
        if output.startswith("{") and not is_about_ipv6:
            assert "2001:db8" not in json.dumps(ipv4_part(json.loads(output))), request
        elif re.search("csv|^-[bs]", request) and not is_about_ipv6:
            assert "2001:db8" not in output, request
        elif not output.startswith("{") and not request.startswith(("/", "events")):
            assert max(map(len, output.splitlines())) <= 80, request


def test_the_counts_of_ipv4_leave_ipv6_out(lan):
    statuses = [server.ask("status") for server in lan.servers]
    assert sum(each["leases"]["leased"] for each in statuses) == 1
    assert sum(each["ipv6"]["leases"]["leased"] for each in statuses) == 5
    for status, node in zip(statuses, lan.nodes, strict=True):
        assert (status["pool"]["addresses"], status["pool"]["blocks"], node.view().block_count) == (128, 4, 4)
        assert sum(status["blocks"].values()) == 4
        assert max(value for name, value in status["statistics"].items() if name.startswith("ddhcp.blocks")) <= 4
        assert status["leases"]["remembered"] == 1
        assert status["leases"]["free"] <= status["addresses"]["size"] <= 128
        assert (status["redundancy"]["leases"], status["redundancy"]["leases6"]) == (1, 5)
        assert (status["ipv6"]["addresses"]["used"], status["ipv6"]["prefixes"]["used"]) == (3, 2)


def test_an_ipv4_argument_does_not_reach_a_slot(lan):
    slot = slot_of(address(lan.laptop.held[0]), 128)
    text = str(IPv4Address(slot & 0xFFFFFFFF))
    for server in lan.servers:
        assert server.ask("leases", after=text)["leases"] == []
        assert server.ask("leases", after=text, everywhere=True)["leases"] == []
        assert server.ask("history", subject=text)["history6"] == []
        assert not server.ask("explain", subject=text)["decisions"]
        assert "not in the pool" in server.ctl("release", text, status=2)
    digest, options = ia_chaddr(ia_identity(NA, 1, lan.laptop.duid)), {c4.OPT_MESSAGE_TYPE: bytes((c4.LEASEQUERY,))}
    query = Message(xid=1, htype=32, hlen=16, chaddr=digest, giaddr=0x0A000001, options=options)
    effects = lan.feed(0, DhcpReceived("client0", query.encode(), 0x0A000001, 0x0A000002))
    assert [Message.decode(x.payload).message_type for x in effects if isinstance(x, f.SendDhcp)] == [c4.LEASEUNKNOWN]


@pytest.mark.first_case_quick
@pytest.mark.parametrize("replicas", [0, 1])
def test_each_node_lists_the_leases_of_all_in_address_order(make, replicas):
    lan = make(replicas=replicas)
    clients = [lan.client(at=number % 2) for number in range(24)]  # more than a page of a peer
    held = sorted((text for each in clients for text in each.boot()), key=IPv6Network)
    assert len(held) == 48
    for server in lan.servers:
        rows = server.json("leases", "-6")["clients6"]
        assert [row["address"] for row in rows] == held
        assert {row["node"] for row in rows} == set(NAMES)
        assert {(row["duid"], row["iaid"]) for row in rows} == {(each.duid.hex(":"), 1) for each in clients}
    page = json.loads(lan.servers[0].http(f"{PREFIX}/clients?family=all&skip=10&limit=5"))
    assert ([row["address"] for row in page["clients"]], page["total"]) == (held[10:15], 48)


def test_the_table_has_both_families_and_csv_has_what_is_asked_for(lan):
    server = lan.servers[1]
    table = server.ctl("leases")
    assert all(text in table for text in (lan.ipv4, *lan.held6, "laptop", "phone"))
    assert "2001:" not in server.ctl("leases", "-4")
    assert lan.ipv4 not in server.ctl("leases", "-6")
    for flags, wanted in (([], [lan.ipv4]), (["-6"], lan.held6), (["-4", "-6"], [lan.ipv4, *lan.held6])):
        rows = list(csv.DictReader(server.ctl("leases", "--csv", *flags).splitlines()))
        assert (leased(rows), "duid" in rows[0]) == (wanted, bool(flags))
    own, copies = (server.json("leases", flag)["leases6"] for flag in ("--here", "--copies"))
    assert leased(own + copies) == lan.held6


@pytest.mark.slow
def test_leases_are_found_by_any_spelling(lan):
    server, duid, (host, delegated) = lan.servers[1], lan.router.duid, lan.router.held
    for subject, wanted in {
        IPv6Address(host).exploded.upper(): [host], f"{host}/64": [host], f"[{host}]": [host], delegated: [delegated],
        inside(delegated): [delegated], duid.hex(): [host, delegated], duid.hex("-").upper(): [host, delegated],
        "0200.0000.0003": lan.phone.held, "PHONE": lan.phone.held,
    }.items():  # fmt: skip
        for command in ("leases", "explain"):
            assert leased(server.json(command, subject)["clients6"]) == sorted(wanted), (command, subject)
    in_pool = json.loads(server.http(f"{PREFIX}/clients?subnet=2001:db8:1000::/40"))["clients"]
    assert leased(in_pool) == sorted([delegated, lan.phone.held[1]])


@pytest.mark.parametrize(
    ("text", "wanted"),
    [("2001:DB8:0::1", "2001:db8::1"), ("2001:db8::1%eth0", "2001:db8::1"), (" 2001:db8:: / 56 ", "2001:db8::/56"),
     ("2001:db8::1/128", "2001:db8::1"), ("2001:db8:1::1234", "2001:db8:1::1234"), ("2001:db8::/129", None),
     ("0:3:0:1:2:0:5e:10:0:1", "0003000102005e100001"), ("0x0003000102005E100001", "0003000102005e100001"),
     ("DUID-EN/Vendor:0000ab11f9a2", "00020000ab11f9a2"), ("00:02:00:00:ab:11:f9:a2", "00020000ab11f9a2"),
     ("00:00:5e:10:00:01", None), ("deadbeefcafe0123", None), ("10.0.0.1", None), ("00" * 131, None)],
)  # fmt: skip
def test_subjects_are_told_apart(text, wanted):
    network, duid = read_prefix(text), read_duid(text)
    assert [each for each in (network and prefix_text(network), duid and duid.hex()) if each] == [wanted] * bool(wanted)


def test_a_short_name_matches_no_digits_of_a_duid_or_an_address():
    row = {"address": "2001:db8:1::7c12", "duid": "00:01:00:01:32:c1:aa:bb", "hostname": "c2"}
    found = [text for text in ("c1", "c2", "7c12", "32:c1", "32c1aa") if matcher(text)(row)]
    assert found == ["c2", "7c12", "32:c1", "32c1aa"]


def test_explain_words_a_peers_refusal_for_dhcpv6(lan):
    server = lan.servers[0]
    node = lan.nodes[0]
    ((chaddr, _), *_) = (each for each in node.inspect.slots.clients() if each[1].duid == lan.laptop.duid)
    node.decisions.note(chaddr, lan.now, "RENEWLEASE", "refused", "wrong-network", 0)
    text = unwrapped(server.ctl("explain", lan.laptop.duid.hex()))
    assert re.search("Its last REQUEST via another server, .* refused: it is outside the ranges and prefix pools", text)
    assert "RENEWLEASE" not in text


def test_explain_covers_both_families_of_a_device(lan):
    for server in lan.servers:
        text = unwrapped(server.ctl("explain", LAPTOP))
        assert f"has {lan.ipv4}" in text
        assert f"has {lan.laptop.held[0]}. It has been at attic" in text
        assert "No recent" not in text
        explained = json.loads(server.http(f"{PREFIX}/explain/{lan.router.held[1]}"))
        assert f"is leased to DUID {lan.router.duid.hex(':')}" in " ".join(explained["because"])
    assert "IA_NA 1: Its last REQUEST" in unwrapped(lan.servers[0].ctl("explain", lan.ipv4))
    assert "IA_PD 1: Its last REQUEST" in unwrapped(lan.servers[1].ctl("explain", lan.phone.duid.hex()))


@pytest.mark.slow
def test_explain_gives_the_wait_of_a_reserved_prefix_that_a_missing_partner_may_have_delegated(lan):
    lan.kill(1)
    lan.declare_down(1, at=0)
    hosts = {f"r{x}": prefix(f"2001:db8:10{x:02x}::/56") for x in range(100, 108)}
    routers = {name: lan.client(kinds=(PD,)) for name in hosts}
    lan.edit(reservations=tuple(Reservation(duids=(routers[x].duid,), prefix6=hosts[x], name=x) for x in hosts))
    withheld = {name for name in hosts if "are withheld for another" in unwrapped(lan.servers[0].ctl("explain", name))}
    assert withheld
    assert withheld == {name for name, router in routers.items() if router.boot() != [str(hosts[name])]}


@pytest.mark.parametrize(("state", "has_owner"), [(BlockState.OURS, True), (BlockState.CLAIMING, False)])
@pytest.mark.interpreted
def test_explain_in_a_mesh_names_a_blocks_owner_only_after_the_claim(lan, monkeypatch, state, has_owner):
    inspect = lan.nodes[0].inspect
    block_at = inspect.block_at
    mesh = Mock(wraps=inspect, shares_pool=True, slots=inspect.slots, forecast=inspect.forecast, waits=inspect.waits)
    mesh.block_at = lambda *arguments: replace(block_at(*arguments), state=state)
    monkeypatch.setattr(lan.nodes[0], "inspect", mesh)
    (held,) = lan.laptop.held
    assert ("Its block belongs to" in unwrapped(lan.servers[0].ctl("explain", held))) is has_owner


@pytest.mark.slow
def test_explain_says_why_an_address_has_no_lease(lan):
    host = Reservation(duids=(b"\0\4" + bytes(16),), address6=address("2001:db8:1::17"), name="printer")
    lan.edit(reservations=(host,))
    for subject, wanted in {
        "2001:db8:1::17": "reserves it for host printer", "printer": "reserves 2001:db8:1::17 for it",
        "2001:db8:1::18": "static or self-assigned", "2001:db8:9::1": "no address or delegated prefix",
        "2001:db8:1000::/48": "not one of the /56 prefixes", "00:04:01:02:03:04:05": "No recent DHCPv6 message",
    }.items():  # fmt: skip
        assert wanted in unwrapped(lan.servers[0].ctl("explain", subject))


@pytest.mark.first_case_quick
@pytest.mark.parametrize("replicas", [0, 1])
def test_a_lease_is_released_from_any_node(make, replicas):
    lan = make(replicas=replicas)
    router, phone = lan.client(relays=[RELAY], at=0), lan.client(kinds=(NA,), options=called("phone"), at=0)
    (host, delegated), server = router.boot(), lan.servers[1]
    assert phone.boot()
    assert "give one of" in server.ctl("release", router.duid.hex(), status=2)
    assert f"part of the delegated prefix {delegated}" in server.ctl("release", inside(delegated), status=2)
    server.http(f"{PREFIX}/leases/{delegated}?duid={phone.duid.hex()}", "DELETE", 409)
    server.http(f"{PREFIX}/leases/{delegated}?duid={router.duid.hex()}", "DELETE")
    assert f"{phone.held[0]} of 02:00:00:00:00:02 is released" in server.ctl("release", "phone")
    assert leased(server.json("leases")["clients6"]) == [host]
    assert "not leased" in server.ctl("release", delegated, status=2)


def test_a_held_prefix_is_not_delegated(make):
    lan = make(policy=Policy(subnets6=(replace(SUBNET, prefix_pools=(PrefixPool(prefix("2001:db8:2::/55"), 56),)),)))
    for server in lan.servers:
        server.ctl("reserve", "2001:db8:2::/56")
    assert "Held back: 2001:db8:2::/56" in lan.servers[0].ctl("reserve")
    assert [lan.client(kinds=(PD,)).boot() for _ in range(2)] == [["2001:db8:2:100::/56"], []]
    for server in lan.servers:
        server.ctl("reserve", "--remove", "2001:db8:2::/56")
    assert lan.client(kinds=(PD,)).boot() == ["2001:db8:2::/56"]
    assert "in no range" in lan.servers[0].ctl("reserve", "2001:db8:9::1", status=2)


@pytest.mark.slow
def test_a_full_prefix_pool_is_no_problem_while_another_has_room(make):
    pools = (PrefixPool(prefix("2001:db8:2::/56"), 56), PrefixPool(prefix("2001:db8:3::/56"), 56))
    lan = make(policy=Policy(subnets6=(replace(SUBNET, prefix_pools=pools),)))
    for is_full in (False, True):
        assert lan.client(kinds=(PD,)).boot()
        lan.pass_time(15)
        problems = str(lan.servers[0].json("status")["problems"])
        assert ("pool-full" in problems) == is_full
    assert "2001:db8:2::/56, 2001:db8:3::/56 (2 of 2 taken)" in problems


@pytest.mark.slow
def test_a_full_pool_and_its_unserved_client_are_reported(make):
    pools = (PrefixPool(prefix("2001:db8:2::/55"), 56),)
    small = replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::1ff"),), prefix_pools=pools)
    lan = make(policy=Policy(subnets6=(small,)))
    assert [len(lan.client().boot()) for _ in range(2)] == [2, 2]
    late, server = lan.client(kinds=(PD,), options=called("late")), lan.servers[0]
    for _ in range(4):
        late.send(c.SOLICIT)
        lan.pass_time(8)
    (row,) = server.json("subnets")["subnets6"]
    assert (row["size"], row["used"], sorted(row["servers"]), row["interfaces"]) == (256, 2, list(NAMES), ["client0"])
    assert server.json("status")["ipv6"]["addresses"]["available"] == row["available"] == 254
    usage = {"size": 2, "used": 2, "free": 0, "free_here": 0, "kept": 0, "available": 0, "level": "failing"}
    assert row["prefix_pools"] == [{"prefix": "2001:db8:2::/55", "length": 56, **usage}]
    assert re.search(r"2001:db8:2::/55 +/56 +2 +0 +100 %", server.ctl("subnets"))
    assert 'ddhcp_dhcp6_pool_free{pool="2001:db8:2::/55",subnet="2001:db8:1::/64"} 0.0' in server.http("/metrics")
    problems = {each["name"]: each for each in server.json("status")["problems"]}
    assert "2001:db8:2::/55 (2 of 2 taken)" in problems["pool-full"]["text"]
    assert re.match(
        f"No lease for 1 DHCPv6 client .*explain {late.duid.hex(':')}", problems["clients-unanswered"]["text"]
    )
    assert "no free address or prefix" in unwrapped(server.ctl("explain", "late"))
    counted = {name for name, value in server.json("stats")["statistics"].items() if value}
    assert {"dhcp6.no_address", "dhcp6.send_pkg"} <= counted
    assert {name for name in counted if name.startswith("dhcp.")} <= {"dhcp.probes"}


@pytest.mark.first_case_quick
@pytest.mark.parametrize("is_granter_dead", [False, True])
def test_the_history_tells_who_had_the_prefix_around_an_address(lan, is_granter_dead):
    began, (host, delegated), server = int(lan.now), lan.router.held, lan.servers[1]
    lan.pass_time(100)
    lan.servers[0].ctl("release", delegated)
    lan.pass_time(100)
    if is_granter_dead:
        lan.kill(0)
    (row,) = server.json("history", inside(delegated))["history6"]
    assert (row["address"], row["duid"], row["mac"], row["node"]) == (
        delegated,
        lan.router.duid.hex(":"),
        None,
        "attic",
    )
    assert row["ended_at"] == pytest.approx(began + 102, abs=3)
    assert server.ask("history", subject=delegated, at=began + 150)["history6"] == []
    ends = {x["address"]: x["ended_at"] for x in server.json("history", lan.router.duid.hex())["history6"]}
    assert ends == {host: None, delegated: row["ended_at"]}
    laptop = server.json("history", "laptop")
    assert [[x["address"] for x in laptop[key]] for key in ("history", "history6")] == [[lan.ipv4], lan.laptop.held]
    assert server.ask("history", subject="00:00:00:00:00:00")["history6"] == []


def test_a_silent_peer_is_missed_in_the_ipv6_history(make, monkeypatch):
    lan = make()
    monkeypatch.setattr(lan.servers[1].api.cluster.history, "handle_request", lambda source, request: None)
    assert lan.servers[0].ask("history", subject="2001:db8:1::5")["silent"] == ["cellar"]


def test_a_history_query_for_a_prefix_round_trips():
    request = m.PeriodsRequest(7, HistoryQuery(prefix("2001:db8::/56"), 5, 9), 3)
    assert m.read(m.write(request)) == request


@pytest.mark.first_case_quick
@pytest.mark.parametrize("events", [(), ("claim", "unclaim", "conflict"), ("lease6", "release6", "conflict6")])
def test_only_a_hook_that_asks_is_called_for_dhcpv6(lan, events, tmp_path):
    lan.router.send(c.RELEASE)
    lan.laptop.send(c.DECLINE)
    script = tmp_path / "hook"
    script.write_text(f'echo "$* $DDHCP_BLOCKS$DDHCP_BLOCK" >> {tmp_path}/calls\n')
    hooks = Hooks([str(script)], EventLog(logging.NullHandler(), logging.INFO), events)
    for _, arguments in lan.hooks:
        hooks.call(arguments)
    for _, log in lan.logs:
        hooks.call_for_event(log.event, log.fields)
    no_interrupt = os.eventfd(0)
    hooks.finish(no_interrupt, 60)
    os.close(no_interrupt)
    calls = {line.strip() for line in (tmp_path / "calls").read_text().splitlines()}
    duid = lan.router.duid.hex(":")
    assert f"lease {lan.ipv4} {LAPTOP}" in calls
    if "lease6" in events:
        assert {f"{kind} {x} - {duid}" for kind in ("lease6", "release6") for x in lan.router.held} <= calls
        assert "conflict6" in calls
    else:
        assert not re.search(r"2001:|[a-z]6|\d{7}", " ".join(calls))


def test_clients_that_match_no_subnet_are_reported_if_that_looks_like_a_mistake(make):
    elsewhere = replace(SUBNET, network=prefix("2001:db8:7::/64"))
    lan = make(policy=Policy(subnets6=(elsewhere,)))

    def problems():
        return {each["name"]: each["text"] for each in lan.servers[0].ask("status")["problems"]}

    assert not lan.client().boot()
    assert "no interface is in 2001:db8:7::/64" in problems()["interface-unserved"]
    lan.edit(subnets6=(replace(elsewhere, relays=(prefix("2001:db8:7::1"),)),))
    assert problems() == {}
    assert not lan.client(relays=[RELAY]).boot()
    assert "relay 2001:db8:1::fe on client0" in problems()["relay-dropped"]


def test_a_subnet_that_has_left_its_link_is_reported_while_its_leases_run(make):
    lan = make(policy=Policy(subnets6=(SUBNET,)))
    assert lan.client().boot()
    for number in lan.running():
        own = ((address("2001:db8:7::2") + number, 64),)
        lan.feed(number, ClientLink6Up(replace(lan.client_link6(number), addresses=own)))
    lan.run_for(8)
    assert not lan.client().boot()
    problems = {each["name"]: each["text"] for each in lan.servers[0].ask("status")["problems"]}
    assert "no interface is in 2001:db8:1::/64" in problems["interface-unserved"]


def test_the_options_of_each_subnet_are_shown(make):
    subnet = replace(SUBNET, profile=Profile(options6={c.OPT_DNS_SERVERS: bytes(16)}))  # "::" stands for the server
    server = make(policy=Policy(subnets6=(subnet,))).servers[1]
    assert re.search(r"in 2001:db8:1::/64 .* 23 dns-servers 2001:db8:1::3", unwrapped(server.ctl("options")))
    assert server.json("subnets")["subnets6"][0]["dns_servers"] == ["2001:db8:1::3"]
    assert [row["code"] for row in server.json("options", "list", "aftr", "-6")["names"]] == [64]


def test_an_ipv6_only_server_shows_no_ipv4_pool(make):
    lan = make(has_ipv4=False, policy=Policy(subnets6=(SUBNET,), serves_prefix=False))
    assert lan.client().boot()
    assert lan.servers[0].json("status")["health"] == "ok"
    for command in (["status"], ["subnets"], ["blocks"], ["top", "--once"], ["explain", "02:00:00:00:00:77"]):
        assert not re.search(r"10\.0\.|^pool|^blocks|own blocks", lan.servers[0].ctl(*command), re.M), command
