"""Failover state in status and metrics, and the peer-down command."""

import re
from argparse import Namespace
from collections.abc import Callable
from dataclasses import replace

import pytest

from ddhcp.core import dotted
from ddhcp.core import events as e
from ddhcp.core.config import NEVER
from ddhcp.core.policy import Policy, Reservation
from ddhcp.core.views import WaitView
from ddhcp.ctl import commands
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.health.waits import describe_waits
from ddhcp.settings import failover
from ddhcp.settings.value_types import BadValue
from ddhcp.sim.disk import Disk
from ddhcp.swarm import SwarmCodec
from support.api_host import CLASSIC, CONFIG, SERVER_ID, Host, problem_names
from support.segment import discover, request
from support.virtual_lan import LEASE_S, RANGE_SIZE, VirtualLan, mac
from support.virtual_swarm import VirtualSwarm

PEER = "fe80::2"


def lease(swarm: VirtualSwarm, node: int, client: int) -> None:
    swarm.client_sends(node, discover(client))
    swarm.run_for(3)
    swarm.client_sends(node, request(client, o50=swarm.answers[-1].message.yiaddr, o54=SERVER_ID))
    swarm.run_for(1)


@pytest.fixture
def host() -> Host:
    """Return one of two nodes with 12-hour leases and one client each."""
    options = {51: (12 * 3600).to_bytes(4, "big")}
    swarm = VirtualSwarm(2, replace(CONFIG, name="Gateway", options=options, peer_down_after_s=NEVER))
    swarm.run_for(10)
    for node in (0, 1):
        lease(swarm, node, node)
    swarm.run_for(10)
    return Host(swarm, 0)


def lose_peer(host: Host) -> None:
    """Stop the other node, and give this one a lease to replicate so that it notices."""
    host.swarm.stopped.add(1)
    lease(host.swarm, 0, 9)
    host.swarm.run_for(60)


@pytest.mark.slow
def test_quiet_healthy_nodes_never_warn(host: Host) -> None:
    host.uptime_s = 86400.0
    for _ in range(60):
        host.swarm.run_for(200)
        assert problem_names(host) == set()


def test_status_and_metrics_name_the_missing_peer(host: Host) -> None:
    assert host.ask("status")["redundancy"]["unreplicated"] == 0
    lose_peer(host)
    assert problem_names(host) == {"nodes-missing", "peer-missing", "leases-unreplicated"}
    metrics = host.metrics()
    assert "ddhcp_leases_unreplicated 3.0" in metrics
    assert f'ddhcp_peer_state{{address="{PEER}",peer="Gateway-0101",state="unreachable"}} 1.0' in metrics


@pytest.mark.parametrize("spelling", [PEER, "FE80:0::2%eth0", " gateway-0101", "0200000001010000"])
def test_only_an_unreachable_peer_can_be_declared_down(host: Host, spelling: str) -> None:
    with pytest.raises(RequestError, match="is up"):
        host.ask("peer-down", node=spelling)
    lose_peer(host)
    assert host.ask("peer-down", node=spelling)["address"] == PEER
    assert "peer-missing" not in problem_names(host)


@pytest.mark.parametrize("node", ["", None, 7, "fe80::1", "0.0.0.0", "x" * 5000])
def test_an_unknown_peer_is_refused(host: Host, node: object) -> None:
    lose_peer(host)
    with pytest.raises(RequestError):
        host.ask("peer-down", node=node)


def test_a_node_that_leaves_a_client_unanswered_is_not_ok(host: Host) -> None:
    host.feed_event(e.StoreHealth(False))
    for _ in range(3):
        assert "clients-unanswered" not in problem_names(host)
        assert host.swarm.client_sends(0, discover(9)) == []
        host.swarm.run_for(4)
    assert "clients-unanswered" in problem_names(host)
    host.feed_event(e.StoreHealth(True))
    host.swarm.client_sends(0, discover(9))
    host.swarm.run_for(2)
    assert problem_names(host) == set()


@pytest.mark.parametrize(("given", "seconds"), [("auto", None), ("Never", NEVER), ("1h", 3600), (90, 90)])
def test_the_peer_down_timer_is_a_keyword_or_a_duration(given: object, seconds: int | None) -> None:
    setting = failover.PEER_DOWN_AFTER
    assert failover.peer_down_after_s({setting: setting.kind.read(given)}) == seconds


@pytest.mark.parametrize("given", [0, False, "soon", []])
def test_a_bad_timer_is_refused_with_the_alternatives(given: object) -> None:
    with pytest.raises(BadValue, match='"auto" or "never"'):
        failover.PEER_DOWN_AFTER.kind.read(given)


def test_peer_down_is_refused_before_the_partner_has_noticed_a_partition() -> None:
    lan = VirtualLan()
    lan.partition(splits_lan=False)
    lan.arrive(1, at=0)
    lan.run_for(10)
    assert [node.inspect.redundancy(lan.now).peers[0].state for node in lan.nodes] == ["unreachable", "up"]
    with pytest.raises(RequestError, match="still heard on the client link"):
        Host(lan, 0).ask("peer-down", node=PEER)


@pytest.mark.first_case_quick
@pytest.mark.parametrize("lease_s", [300, 12 * 3600])
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_restarted_survivor_serves_its_partners_blocks_at_once(survivor: int, lease_s: int) -> None:
    lan = VirtualLan(lease_time_s=lease_s)
    lan.arrive(20)
    lan.run_for(20)
    lan.stopped.add(1 - survivor)
    claims = lan.disks[survivor].claims  # as when only the consent to each claim was written
    claims.update({index: replace(claim, owner_id=bytes(8)) for index, claim in claims.items()})
    lan.restart(survivor)
    lan.run_for(2)
    for client, address in lan.held.items():
        renewal = request(mac(client), ciaddr=address)
        assert [reply.yiaddr for reply in lan.client_sends(survivor, renewal, source=address)] == [address]
    assert [peer["node_id"] for peer in Host(lan, survivor).ask("peers")["peers"]] == [f"02000000010{1 - survivor}0000"]


@pytest.mark.slow
def test_status_shows_the_lease_time_cap_while_a_classic_node_is_present(capsys: pytest.CaptureFixture[str]) -> None:
    day_s = 86400
    lan = VirtualLan(lease_time_s=day_s)
    host, clients = Host(lan, 0), lan.arrive(1)

    def displayed() -> tuple[object, list[str], list[str]]:
        """Return the cap in the JSON status, in the metrics and in the output of ``ddhcpctl status``."""
        status = commands.status(host, Namespace(json=False))
        metric = re.findall(r"^ddhcp_lease_cap_seconds (.+)", host.metrics(), re.MULTILINE)
        return status["redundancy"]["lease_cap_s"], metric, re.findall("lease cap +(.+) while", capsys.readouterr().out)

    assert (lan.renew(clients, at=0), displayed()) == ({day_s}, (None, ["0.0"], []))

    pool = host.node.config.pool
    free = next(index for index in range(pool.block_count) if host.node.inspect.block(index, lan.now) is None)
    claim = SwarmCodec(b"\x09" * 8, pool.prefix, pool.prefix_len, pool.block_size).update_claim([(free, 60)])
    for _ in range(10):
        for node in (0, 1):
            lan.feed(node, e.SwarmReceived(claim, CLASSIC, True))
        lan.run_for(30)
    assert displayed() == (65530, ["65530.0"], ["18h 12m"])
    assert max(lan.renew(clients, at=0) | lan.renew(clients, at=1)) == 65530  # a replica may grant less

    lan.keep_renewing(clients, 2 * day_s)
    assert (lan.renew(clients, at=0), displayed()) == ({day_s}, (None, ["0.0"], []))


def pair(**settings: object) -> VirtualLan:
    lan = VirtualLan(**settings)
    lan.arrive(4)
    return lan


def stop(lan: VirtualLan) -> None:
    lan.stop(1)


def kill(lan: VirtualLan) -> None:
    lan.kill(1)
    lan.run_for(30)  # until it has missed its own heartbeat too


def cut_the_cable(lan: VirtualLan) -> None:
    lan.partition(splits_lan=False)
    lan.run_for(80)


def declare_down(lan: VirtualLan) -> None:
    kill(lan)
    Host(lan, 0).ask("peer-down", node=PEER)


def return_alone(lan: VirtualLan) -> None:
    lan.stopped.update((0, 1))
    lan.run_for(1000)
    lan.start(0)


def lose_the_disk(lan: VirtualLan) -> None:
    lan.restart(0, Disk())
    lan.run_for(15)


PEER_DOWN = f"ddhcpctl peer-down {PEER}"


@pytest.mark.first_case_quick
@pytest.mark.parametrize(
    ("outage", "mode", "phase", "meaning", "ends_s", "command"),
    [
        (lambda lan: None, None, "normal", "replicated", None, None),
        (stop, LEASE_S, "stopped", "serves all clients", LEASE_S, None),
        (stop, None, "stopped", "serves all clients", None, PEER_DOWN),
        (kill, LEASE_S, "interrupted", "only this server's free addresses", LEASE_S - 100, PEER_DOWN),
        (kill, None, "interrupted", "only this server's free addresses", None, PEER_DOWN),
        (cut_the_cable, NEVER, "interrupted", "only this server's free addresses", None, None),
        (declare_down, None, "partner-down", "takes over", 600, None),
        (return_alone, None, "unconfirmed", "stored leases are renewed", 95, None),
        (lose_the_disk, None, "recovering", "lost lease records", 590, None),
    ],
)
def test_each_state_is_shown_with_its_meaning_its_end_and_its_command(
    outage: Callable[[VirtualLan], None], mode: int | None, phase: str, meaning: str, ends_s: int | None,
    command: str | None, capsys: pytest.CaptureFixture[str],
) -> None:  # fmt: skip
    lan = pair(peer_down_after_s=mode)
    outage(lan)
    host = Host(lan, 0)
    status = commands.status(host, Namespace(json=False))["redundancy"]
    (peer,), shown, metrics = status["peers"], " ".join(capsys.readouterr().out.split()), host.metrics()
    assert (peer["phase"], peer["command"]) == (phase, command)
    assert meaning in peer["meaning"]
    assert peer["ends_s"] == (ends_s and pytest.approx(ends_s, abs=15))
    assert status["wait_s"] == (peer["ends_s"] if phase in {"partner-down", "unconfirmed", "recovering"} else 0)
    assert re.findall(r'^ddhcp_peer_phase{.*phase="([a-z-]+)"} 1', metrics, re.MULTILINE) == [phase]
    assert f"ddhcp_wait_seconds {status['wait_s']}.0" in metrics
    assert (f"{phase}: {peer['meaning']}" in shown) == (phase != "normal")
    is_dated_by_finding = phase == "partner-down"  # a wait appears once
    assert (f"{peer['meaning']} {peer['at_end']} in " in shown) == (bool(ends_s) and not is_dated_by_finding)
    assert (command or "") in shown


@pytest.mark.parametrize("outage", [declare_down, return_alone, lose_the_disk])
def test_end_wait_lets_a_node_serve_new_clients(outage: Callable[[VirtualLan], None]) -> None:
    lan = pair()
    outage(lan)
    host = Host(lan, 0)
    assert host.ask("end-wait")["ended_s"] > 60
    lan.run_for(5)
    assert (host.ask("status")["redundancy"]["wait_s"], host.ask("end-wait")["ended_s"]) == (0, 0)
    assert not problem_names(host) & {"takeover-pending", "unconfirmed", "recovering"}
    assert len(lan.arrive(10, at=0)) == 10


@pytest.mark.slow
@pytest.mark.parametrize("is_stopped", [False, True])
def test_peer_down_names_a_third_server_that_delays_the_takeover(is_stopped, capsys) -> None:
    lan = pair(servers=3)
    if is_stopped:
        lan.stop(2)
    kill(lan)
    host = Host(lan, 0)
    assert (
        bool(re.search(r"run `ddhcpctl peer-down \S+`.{,5} `ddhcpctl peer-down \S+` to", str(host.ask("status"))))
        == is_stopped
    )
    commands.peer_down(host, Namespace(json=False, node=PEER))
    lan.run_for(5)
    shown = [capsys.readouterr().out, str(Host(lan, 0).ask("status"))]
    assert ["needs fe80::3 back or declared down" in each for each in shown] == [is_stopped] * 2
    lan.run_for(700)
    assert ("needs fe80::3 back" in str(Host(lan, 0).ask("status"))) == is_stopped
    assert (len(lan.arrive(RANGE_SIZE)) < RANGE_SIZE - 4 - 20) == is_stopped


def test_peer_down_does_not_say_that_a_partner_was_heard_which_has_not_been_reached() -> None:
    lan = pair()
    lan.stop(0)
    lan.stopped.add(1)
    lan.restart(0)
    lan.run_for(3)
    with pytest.raises(RequestError, match="has not been reached yet"):
        Host(lan, 0).ask("peer-down", node=PEER)


def test_a_partner_is_down_when_the_announced_time_is_over() -> None:
    lan = pair()
    lan.reconfigure(peer_down_after_s=3600)
    kill(lan)
    lan.run_for(Host(lan, 0).ask("status")["redundancy"]["peers"][0]["ends_s"])
    assert lan.phases(0) == ["partner-down"]


def test_a_retired_peer_leaves_status_metrics_and_the_list_of_peers() -> None:
    lan = pair()
    with pytest.raises(RequestError, match="is up"):
        Host(lan, 0).ask("retire", node=PEER)
    kill(lan)
    assert Host(lan, 0).ask("retire", node=PEER)["address"] == PEER
    for wait_s in (1, 700, 1):
        lan.run_for(wait_s)
        host = Host(lan, 0)
        assert (host.ask("status")["redundancy"]["peers"], host.ask("peers")["peers"]) == ([], [])
        assert PEER not in host.metrics()
        assert problem_names(host) <= {"takeover-pending"}
        lan.start(0)
    assert problem_names(Host(lan, 0)) == set()
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


def test_retire_prints_the_wait_as_peer_down_does(capsys) -> None:
    printed = []
    for command in (commands.peer_down, commands.retire):
        lan = pair()
        kill(lan)
        command(Host(lan, 0), Namespace(json=False, node=PEER))
        printed.append(capsys.readouterr().out.splitlines()[1:])
    assert printed[0] == printed[1]
    assert "are withheld for another 10m" in printed[1][0]


@pytest.mark.parametrize(
    ("was_off", "cure"), [(False, "The wait ends by itself"), (True, "`ddhcpctl end-wait` frees them now")]
)
def test_clients_that_go_unanswered_in_a_wait_are_reported_with_its_cure(was_off, cure) -> None:
    lan = pair()
    kill(lan)
    if was_off:
        lan.forget_absence(0)
        lan.start(0)
    lan.declare_down(1, at=0)
    lan.arrive(RANGE_SIZE)
    for _ in range(5):
        assert not lan.boot(999)
    texts = {each["name"]: each["text"] for each in Host(lan, 0).ask("status")["problems"]}
    assert cure in texts["clients-unanswered"]


def test_explain_calls_no_address_free_that_a_missing_partner_has_leased() -> None:
    lan = pair()
    lan.partition()
    lan.run_for(90)
    unheard = [dotted(lan.held[client]) for client in lan.arrive(40, at=1)]
    said = " ".join(line for x in unheard for line in Host(lan, 0).ask("explain", subject=x)["because"])
    assert "may have leased it unheard" in said
    assert "it is free" not in said
    assert "refused" not in said
    kill(lan)
    lan.declare_down(1, at=0)
    said = " ".join(line for x in unheard for line in Host(lan, 0).ask("explain", subject=x)["because"])
    assert "are withheld" in said
    assert "it is free" not in said
    assert "refused" not in said


def test_explain_gives_the_wait_of_a_reservation_that_a_missing_partner_has_not_learnt() -> None:
    lan = pair()
    kill(lan)
    lan.declare_down(1, at=0)
    address = next(x for x in range(0x0A000081, 0x0A0000FF) if lan.nodes[0].inspect.waits.at(x, lan.now))
    policy = Policy(reservations=(Reservation((mac(900),), address=address),))
    lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, policy=policy)))
    assert lan.boot(900)
    assert lan.held[900] != address
    for subject in (dotted(address), mac(900).hex(":")):
        assert "are withheld for another 10m" in " ".join(Host(lan, 0).ask("explain", subject=subject)["because"])
    lan.run_for(620)
    assert "withheld" not in " ".join(Host(lan, 0).ask("explain", subject=mac(900).hex(":"))["because"])
    assert lan.boot(900)
    assert lan.held[900] == address


@pytest.mark.first_case_quick
@pytest.mark.parametrize("joins", [False, True])
def test_explain_names_the_missing_server_for_which_a_reservation_waits(joins) -> None:
    lan = pair()
    kill(lan)
    if joins:
        lan.join()
    hosts = dict(enumerate(sorted(set(range(0x0A000083, 0x0A0000FF, 9)).difference(lan.held.values())), 900))
    policy = Policy(reservations=tuple(Reservation((mac(host),), address=x) for host, x in hosts.items()))
    for server in lan.running():
        lan.feed(server, e.Reconfigure(replace(lan.nodes[server].config, policy=policy)))
    lan.run_for(20)
    lacking = {host for host, x in hosts.items() if not (lan.boot(host) or lan.boot(host)) or lan.held[host] != x}
    assert lacking
    for server in lan.running():
        for host, address in hosts.items():
            for subject in (dotted(address), mac(host).hex(":")):
                said = " ".join(Host(lan, server).ask("explain", subject=subject)["because"])
                assert ("may not know the reservation" in said) == (host in lacking), said


@pytest.mark.slow
def test_end_wait_is_advised_for_every_running_server_and_frees_the_addresses_then(capsys) -> None:
    lan = pair()
    lan.stop(0)
    lan.kill(1)
    lan.start(0)
    lan.retire(1, at=0)
    assert "`ddhcpctl end-wait` frees them now" in str(Host(lan, 0).ask("status")["problems"])
    lan.join()
    for server in (2, 0):
        assert "`ddhcpctl end-wait` on every running server frees" in str(Host(lan, server).status()["redundancy"])
        commands.end_wait(Host(lan, server), Namespace(json=False))
        assert "Each server has its own waits" in capsys.readouterr().out
    lan.run_for(20)
    assert len(lan.arrive(RANGE_SIZE)) == RANGE_SIZE - 4


def test_a_subnet_is_named_once_with_its_longest_wait() -> None:
    waits = [WaitView("served-alone", ("a",), 3600), *[WaitView("unreplicated", x, 600) for x in (("a", "b"), ("c",))]]
    assert "withheld for another 1h 00m in a, and for another 10m 00s in b, c:" in describe_waits(waits)
    assert "served alone" in describe_waits(waits)


def test_a_retired_server_is_not_said_to_be_configured_differently() -> None:
    lan = pair()
    lan.feed(0, e.Reconfigure(replace(lan.nodes[0].config, lease_time_s=2 * lan.nodes[0].config.lease_time_s)))
    lan.run_for(30)
    assert "plans-differ" in problem_names(Host(lan, 0))
    kill(lan)
    lan.retire(1, at=0)
    assert "plans-differ" not in problem_names(Host(lan, 0))
