"""What an operator of a pair reads first, and the replies behind it."""

import re

import jsonschema_rs
import pytest

from ddhcp.control_protocol import replies
from ddhcp.control_protocol.commands import reply_types
from ddhcp.daemon.api.declarations import COMMANDS, LEASE_STATES
from ddhcp.daemon.health import check, redundancy, subnet_redundancy
from ddhcp.daemon.http.queries import _sample
from ddhcp.daemon.http.responses import response_of, schema_of
from support.lived_in.network import DEVICES, HOME, SERVERS
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]

ADDRESSES = dict(zip(SERVERS, (r"192\.168\.[12]\.2", r"192\.168\.[12]\.3"), strict=True))  # on either link
JARGON = r"(?i)\b(nodes?|peers?|replicas?|policy)\b"


@pytest.mark.slow
def test_both_servers_lead_with_names_subnets_and_all_leases(lived_in: LivedInLan) -> None:
    for server, own, other in zip(lived_in.servers, SERVERS, SERVERS[::-1], strict=True):
        lead, details = re.split(r"\n *\n", server.ctl("status"))[:2]
        assert re.search(rf"(?m)^server +{own} at {ADDRESSES[own]} *$", lead)
        assert re.search(rf"(?m)^partner +{other} at {ADDRESSES[other]}: up", lead)
        assert f"{HOME}0/24 home: " in lead
        assert re.search(rf"(?m)^leases +{len(DEVICES)} leased", lead)
        assert not re.search("fe80|block|claim", lead)
        assert re.search(rf"(?m)^ID +{own} [0-9a-f]{{16}} at fe80:", details)
        assert not re.search(JARGON, lead + details)
        assert not re.search("block|claim", details)

        assert re.search(rf"(?m)^{other} +{ADDRESSES[other]} ", server.ctl("peers"))
        assert "called doorbell" in server.ctl("reserve")

        assert _sample(server.ask("status"))["served"] == len(DEVICES) + len(lived_in.router.held)

        table = server.ctl("leases", "-4")
        assert "expires" in table.splitlines()[0]
        assert re.search(r" nas .* never ", table)
        assert re.search(r" guest1 .* \dm \d+s ", table)

        for subject in ("laptop", DEVICES[1].mac.hex(":"), "printer"):
            text = " ".join(server.json("explain", subject)["because"])
            assert f"subnet {HOME}0/24 (home)" in text
            assert all(re.search(rf"{name} \({address}\)", text) for name, address in ADDRESSES.items())
            assert "for up to" in text
            assert not re.search("(?i)fe80|block|claim", text)
            assert not re.search(JARGON, text)


@pytest.mark.slow
def test_both_servers_explain_by_the_latest_renewal(lived_in: LivedInLan) -> None:
    for server in lived_in.servers:
        server.ctl("leases")
        lived_in.pass_time(100)
        lived_in.residents.reboot([DEVICES[1]])
        lived_in.pass_time(5)
        assert server.json("explain", "laptop")["clients"][0]["heard_ago_s"] < 20


@pytest.mark.slow
def test_replies_have_their_declared_types(lived_in: LivedInLan) -> None:
    server = lived_in.servers[1]
    assert set(server.api.commands) == set(COMMANDS) == set(reply_types())
    simple = "status statistics blocks map leases peers events options reservations subnets config-status config-log"
    for name, arguments in (
        *((name, {}) for name in simple.split()),
        ("leases", {"everywhere": True}),
        ("leases", {"everywhere": True, "family": 6}),
        ("explain", {"subject": "nas"}),
        ("history", {"subject": "nas"}),
        ("reserve-host", {"mac": "02:00:5e:10:00:77", "address": f"{HOME}77"}),
    ):
        jsonschema_rs.validate(response_of(reply_types()[name]), server.ask(name, **arguments))


def test_the_replies_list_all_states_that_the_daemon_has() -> None:
    for reply, key, states in (
        (replies.Lease, "state", LEASE_STATES),
        (replies.ReplicaPeer, "phase", redundancy.PHASES),
        (replies.SubnetRedundancy, "state", subnet_redundancy.STATES),
        (replies.SubnetServer, "state", subnet_redundancy.SERVER_STATES),
        (replies.CheckedServer, "state", check.SERVER_STATES),
    ):
        assert set(schema_of(reply)["properties"][key]["enum"]) == set(states)
