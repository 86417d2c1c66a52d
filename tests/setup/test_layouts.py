"""What the set-up shares and prints for gateways and for mesh nodes."""

import io
import tomllib
from ipaddress import IPv4Interface
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from ddhcp.console.errors import StartError
from ddhcp.ctl import join_token
from ddhcp.settings import Settings, combine, parse
from ddhcp.settings.joining import join_flags
from ddhcp.setup import gateways, wiring_check
from ddhcp.setup.arguments import build_parser, server_and_token
from ddhcp.setup.dialogue import Dialogue
from ddhcp.setup.first_policy import entries_of
from ddhcp.setup.host import Link
from ddhcp.setup.instance import Instance
from ddhcp.setup.policy_questions import choose_policy
from ddhcp.setup.predecessor import Predecessor
from ddhcp.setup.variables import Variables

OWN = IPv4Interface("10.0.0.2/24")
GATEWAY = Link(SimpleNamespace(name="bat0"), OWN, (OWN.ip,), (OWN.ip,))
SUBNET, RELAYED = (f'[[subnet]]\nnetwork = "10.0.{number}.0/24"\n' for number in (0, 1))
ROUTER, DNS = 'options.routers = "10.0.0.2"\n', 'options.dns-servers = ["10.0.0.2"]\n'
OWN_ROUTER, OWN_DNS = (f'options.{name} = ["this-server"]\n' for name in ("routers", "dns-servers"))
QUIET = Dialogue(is_interactive=False)
TOKEN = join_token.encode(b"the-key-of-this-test-only")
MESH = 'client-interfaces = ["lan", "guests"]\nserver-interface = "bat0"\nclaiming.tentative-timeout = 3\n'


def shared(policy, link=GATEWAY, kept=()):
    return entries_of(gateways.with_this_server(policy, [link], kept, QUIET))


@pytest.mark.parametrize(
    "policy", [ROUTER + DNS + SUBNET, SUBNET + ROUTER + DNS, f'{DNS}{SUBNET}routers = ["10.0.0.2"]']
)
def test_a_gateway_does_not_share_its_own_address(policy):
    assert shared(policy) == entries_of(OWN_ROUTER + OWN_DNS + SUBNET)


@pytest.mark.parametrize(
    "policy",
    [
        f'options.routers = "10.0.0.1"\n{DNS}{SUBNET}',
        f'options.routers = ["10.0.0.2", "10.0.0.3"]\n{SUBNET}',
        f'options.routers = ""\n{SUBNET}{ROUTER}',
    ],
)
def test_values_that_no_default_would_replace_are_shared(policy):
    assert shared(policy) == entries_of(policy)


def test_flags_relayed_clients_and_a_missing_service_keep_the_address():
    policy = ROUTER + DNS + SUBNET
    assert shared(policy, kept=[gateways.ROUTERS]) == entries_of(policy)
    assert shared(policy, kept=[gateways.DNS_SERVERS]) == entries_of(OWN_ROUTER + DNS + SUBNET)
    assert shared(policy + RELAYED) == entries_of(OWN_ROUTER + DNS + SUBNET + RELAYED)
    assert shared(policy, Link(GATEWAY.interface, OWN, (OWN.ip,), ())) == entries_of(OWN_ROUTER + DNS + SUBNET)
    assert shared(policy, Link(GATEWAY.interface, OWN, (), (OWN.ip,))) == entries_of(policy)


def routing_server(address):
    gateway = {"network": str(OWN.network), "address": address, "roles": ["routers"]}
    return {"addresses": [address, "10.0.1.1"], "gateways": [gateway]}


@pytest.mark.parametrize(
    ("default_gateway", "shared"), [("10.0.1.9", []), ("10.0.1.1", [{"options.routers": ["10.0.0.1"]}])]
)
def test_a_joiner_routes_for_a_subnet_that_it_will_serve_unless_its_way_out_is_a_partner(default_gateway, shared):
    instance = Mock()
    unserved = {"network": str(OWN.network), "interfaces": []}
    instance.daemon.ask.side_effect = [{"toml": SUBNET}, {"subnets": [unserved]}, {}]
    uplink = Link(GATEWAY.interface, IPv4Interface("10.0.1.2/24"), (IPv4Interface(default_gateway).ip,), ())
    gateways.follow_gateways(instance, [GATEWAY, uplink], [routing_server("10.0.0.1")], QUIET)
    assert [call.kwargs["values"] for call in instance.daemon.ask.call_args_list[2:]] == shared


def test_a_joiner_that_does_not_route_names_several_gateways_in_its_own_file(tmp_path):
    network, addresses = str(OWN.network), ["10.0.0.2", "10.0.0.3"]
    instance = Mock(config=tmp_path / "lan.toml")
    instance.config.touch(0o600)
    subnets = [{"network": network, "interfaces": ["eth0"]}]
    instance.daemon.ask.side_effect = [{"toml": SUBNET}, {"subnets": subnets}, {}]
    servers = list(map(routing_server, addresses))
    gateways.follow_gateways(instance, [], servers, QUIET)
    assert tomllib.loads(instance.config.read_text()) == {"options": {"routers": addresses}}


@pytest.mark.parametrize("has_resolver", [False, True])
def test_a_joiner_replaces_only_the_word_and_only_for_a_role_that_it_lacks(has_resolver):
    instance = Mock()
    policy = f'{OWN_ROUTER}options.dns-servers = "this-server, 9.9.9.9, fd00::53"\n{SUBNET}{RELAYED}'
    subnets = [{"network": f"10.0.{number}.0/24", "interfaces": ["eth0"]} for number in (0, 1)]
    instance.daemon.ask.side_effect = [{"toml": policy}, {"subnets": subnets}, {}, {}]
    links = [Link(None, own, (own.ip,), (own.ip,) * has_resolver) for own in (OWN, IPv4Interface("10.0.1.2/24"))]
    gateways.follow_gateways(instance, links, [routing_server("10.0.0.1")], QUIET)
    edits = [
        {"network": "10.0.1.0/24", "dns_servers": ["10.0.1.1", "9.9.9.9"]},
        {"values": {"options.dns-servers": ["10.0.0.1", "9.9.9.9", "fd00::53"]}},
    ]
    assert [call.kwargs for call in instance.daemon.ask.call_args_list[2:]] == ([] if has_resolver else edits)


@pytest.mark.parametrize(
    ("flags", "routers", "answers", "stored"),
    [
        ("--router this-server --dns this-server", (), "", f"{OWN_ROUTER}{OWN_DNS}{SUBNET}"),
        ("--mesh", (), "", f"{OWN_ROUTER}{OWN_DNS}{SUBNET}"),
        ("", (OWN.ip,), "\nnone\nnone\n\n\n", f"options.dns-servers = []\n{SUBNET}options.routers = []\n"),
    ],
    ids=["flags", "a mesh node that does not forward yet", "declined"],
)
def test_init_stores_what_the_operator_said(monkeypatch, flags, routers, answers, stored):
    monkeypatch.setattr("sys.stdin", io.StringIO(answers))
    monkeypatch.setattr("ddhcp.setup.host.offers_recursion", lambda server, timeout_s: True)
    monkeypatch.setattr("ddhcp.setup.policy_questions.candidate_links", list)
    options = build_parser().parse_args(["init", "--lease-time=1h", *flags.split()])
    link = Link(SimpleNamespace(name="eth0", index=1, ipv6=()), OWN, routers, (OWN.ip,))
    policy, _ = choose_policy(options, Dialogue(is_interactive=bool(answers)), [link], Predecessor())
    usual = 'dhcp.lease-time = "1h"\n' + ("" if options.mesh else 'store.history = "30d"\n')
    first = 10 if options.mesh else 100
    assert tomllib.loads(policy) == tomllib.loads(f'{usual}{stored}ranges = ["10.0.0.{first}-10.0.0.249"]')


@pytest.mark.parametrize(
    ("file", "flags"),
    [
        (f"{MESH}block-bits = 2", "--mesh -c lan -c guests -i bat0"),
        (f"{MESH}block-bits = 5", "--mesh -c lan -c guests -i bat0 -b 5"),
        (MESH, ""),  # partners with a direct cable
        ("block-bits = 3", "-b 3"),
    ],
)
def test_the_join_command_repeats_the_layout(file, flags):
    assert join_flags(combine(parse(file.encode(), "lan.toml"), Settings())) == flags.split()


@pytest.mark.parametrize("operands", [(None, None), (None, TOKEN), (None, "-"), ("roof", None), ("roof", TOKEN)])
def test_a_mesh_node_may_leave_out_server_and_token(operands):
    options = build_parser().parse_args(["join", "--mesh", "-i", "bat0", *filter(None, operands), "--tls"])
    assert server_and_token(options, is_mesh=True) == operands


def test_a_partner_needs_a_server():
    with pytest.raises(StartError, match="name a running server"):
        server_and_token(build_parser().parse_args(["join"]), is_mesh=False)


def test_a_container_takes_the_join_command_of_a_mesh():
    options = Variables({"DDHCP_JOIN": f"ddhcp join --mesh -c lan -i bat0 {TOKEN}"}, Instance("lan")).options
    assert (options.command, options.mesh, options.server, options.token) == ("join", True, None, TOKEN)


@pytest.mark.parametrize(("flags", "lease_time"), [([], "1h"), (["--mesh"], "30m")])
def test_a_mesh_gets_short_leases_by_default(monkeypatch, flags, lease_time):
    monkeypatch.setattr("ddhcp.setup.policy_questions.candidate_links", list)
    options = build_parser().parse_args(["init", "--dns=this-server", *flags])
    link = Link(SimpleNamespace(name="eth0", index=1, ipv6=()), OWN, (OWN.ip,), (OWN.ip,))
    policy, _ = choose_policy(options, QUIET, [link], Predecessor())
    assert tomllib.loads(policy)["dhcp"]["lease-time"] == lease_time


def test_the_default_answer_begins_no_second_mesh_on_a_link(monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO("\n"))
    monkeypatch.setattr(wiring_check, "_find_node", {"bat0": "fe80::1", "bat1": ""}.get)
    dialogue = Dialogue(is_interactive=True)
    wiring_check.confirm_other_mesh("bat1", dialogue)
    with pytest.raises(StartError, match="cancelled"):
        wiring_check.confirm_other_mesh("bat0", dialogue)
    (warning,) = dialogue.warnings
    assert "fe80::1" in warning


def test_a_joiner_names_the_gateways_resolver_at_the_address_where_it_listens():
    instance = Mock()
    subnets = [{"network": f"10.0.{number}.0/24", "interfaces": ["eth0"]} for number in (0, 1)]
    instance.daemon.ask.side_effect = [{"toml": ROUTER + OWN_DNS + SUBNET + RELAYED}, {"subnets": subnets}, {}, {}]
    server = routing_server("10.0.0.1")
    server["gateways"][0]["roles"].append("dns_servers")
    server["gateways"].append({"network": "10.0.1.0/24", "address": "10.0.1.1", "roles": ["routers"]})
    gateways.follow_gateways(instance, [], [server], QUIET)
    assert instance.daemon.ask.call_args_list[2].kwargs == {"network": "10.0.1.0/24", "dns_servers": ["10.0.0.1"]}
