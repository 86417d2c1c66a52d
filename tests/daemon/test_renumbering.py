"""A server from ``ddhcp init`` moves to another network: the review, the findings, and the edits that follow."""

import contextlib
import logging
import random
import time
import tomllib
from dataclasses import replace
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from unittest import mock

import pytest

from ddhcp.core import Node
from ddhcp.daemon import start
from ddhcp.daemon.api.arguments import RequestError
from ddhcp.daemon.health import lacking_subnets
from ddhcp.daemon.hooks.runner import Hooks
from ddhcp.daemon.links.interfaces import get_interface
from ddhcp.daemon.logs.event_log import EventLog
from ddhcp.daemon.runtime.background_task import BackgroundTasks
from ddhcp.daemon.runtime.deferred import Deferred
from ddhcp.daemon.shared_config.manager import ConfigManager
from ddhcp.daemon.shared_config.renumbering import removal_around
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.daemon.wiring import Parts
from ddhcp.settings import Settings, combine, parse
from ddhcp.store.database import MemoryStore
from ddhcp.system.clock import boot_time
from ddhcp.testbed.virtual.host import run_inline
from ddhcp.testbed.waiting import wait_until
from support.cluster import KEYED
from support.machine import run
from support.shared_config import unstarted_manager

OWN_FILE = 'client-interfaces = ["lan0"]\nswarm.wait-for-policy = true\nclaiming.learning-phase = false\n'
PRINTER, CAMERA = "02:00:5e:10:00:01", "02:00:5e:10:00:02"
SHARED = f"""
options = {{ routers = "192.168.1.1", dns-servers = ["192.168.1.53", "192.0.2.53"] }}
subnet = [{{ network = "192.168.1.0/24" }}]
reservation = [
    {{ mac = "{PRINTER}", address = "192.168.1.21", hostname = "printer" }},
    {{ mac = "{CAMERA}", address = "192.168.1.22" }},
]
"""
MOVE = ("192.168.1.0/24", "10.10.0.0/22")
GUESTS = '[[subnet]]\nnetwork = "10.5.0.0/24"\nrelays = "10.5.0.1"\nrouters = "10.5.0.1"\n'


class Server:
    """The daemon's parts on a real interface, without a loop or threads."""

    def __init__(self, own_file: str) -> None:
        local = combine(parse(own_file.encode(), "lan.toml"), Settings())
        clients = start._clients_with_ipv4(local)
        config = start._config(local, IPv4Network("192.168.1.0/24"), clients)
        manager = ConfigManager(local, ConfigFile(None), start._config_builder(local, config, clients))
        node = Node(replace(manager.effective.config, keys=KEYED.keys), random.Random(1))
        log = EventLog(logging.NullHandler(), logging.INFO)
        self.parts = Parts(
            node, log, MemoryStore(),
            server_interface="lan0", client_interfaces=["lan0"], hooks=Hooks(None, log), config=manager,
        )  # fmt: skip
        self.parts.feed_event(self.parts.stored.start_event())
        self.parts.links.rescan(boot_time())

    def ask(self, command, **arguments):
        answer = self.parts.api.answer({"command": command, **arguments})
        return answer.unwrapped() if isinstance(answer, Deferred) else answer

    def edit(self, old, new):
        """Return the warnings of the review, and apply the edit."""
        edited = self.ask("config-show")["toml"].replace(old, new)
        warnings = self.ask("config-apply", toml=edited, prune=True, dry_run=True)["warnings"]
        self.ask("config-apply", toml=edited, prune=True)
        return warnings

    def readdress(self, *addresses):
        run("ip", "-4", "address", "flush", "lan0")
        for address in addresses:
            run("ip", "address", "add", address, "dev", "lan0")
        for key, _ in self.parts.selector.select(0):
            if key.fd in self.parts.selector.get_map():
                key.data(boot_time())

    def problems(self):
        return {each["name"]: each for each in self.ask("status")["problems"]}

    def networks(self):
        return [each["network"] for each in self.ask("subnets")["subnets"]]


@pytest.fixture
def make_server(isolated, monkeypatch):
    monkeypatch.setattr(BackgroundTasks, "run", lambda self, work: run_inline(work))
    monkeypatch.setattr(start, "node_name", lambda settings: "attic")
    run("ip", "link", "add", "lan0", "up", "type", "veth", "peer", "name", "far0")
    Path("/proc/sys/net/ipv6/conf/lan0/accept_dad").write_text("0")
    run("ip", "link", "set", "far0", "up")
    wait_until(lambda: (lan := get_interface("lan0")).is_up and lan.link_local, 10, "the link")
    run("ip", "address", "add", "192.168.1.2/24", "dev", "lan0")
    with contextlib.ExitStack() as stack:
        stack.callback(run, "ip", "link", "delete", "lan0")

        def make(own_file=OWN_FILE, shared=SHARED):
            made = Server(own_file)
            stack.callback(made.parts.close)
            made.ask("config-apply", toml=shared)
            return made

        yield make


@pytest.fixture
def server(make_server):
    return make_server()


def left_behind(warnings):
    return [each.split(": ", 1)[1].split(";")[0] for each in warnings if each.startswith("left behind in")]


def test_the_review_names_all_that_stays_in_the_former_network(server):
    warnings = server.edit(*MOVE)
    assert warnings[0] == "nobody is served on lan0, since its network 192.168.1.0/24 has no subnet"
    assert any("10.10.0.0/22: no server has an address" in each for each in warnings)
    assert left_behind(warnings) == [
        "1 server, attic (192.168.1.2)",
        "routers 192.168.1.1, dns-servers 192.168.1.53",
        f"2 reservations, printer (192.168.1.21), {CAMERA} (192.168.1.22)",
    ]
    assert not [each for each in warnings if "mask" in each or "is leased too" in each]


def test_the_review_looks_at_subnets_classes_ranges_and_the_own_file(make_server):
    own = '[[reservation]]\nmac = "02:00:5e:10:00:09"\naddress = "192.168.1.29"\n'
    shared = f"""
    dhcp.ranges = "192.168.1.100-192.168.1.199"
    subnet = [{{ network = "192.168.1.0/24", routers = "192.168.1.1", options.ntp-servers = "192.168.1.4" }}]
    class = [
        {{ name = "tills", user-class = "till", ranges = "192.168.1.30-192.168.1.39" }},
        {{ name = "phones", user-class = "phone", subnets = "192.168.1.0/24", options.log-servers = "192.168.1.5" }},
        {{ name = "others", user-class = "other" }},
    ]
    reservation = [{{ mac = "{CAMERA}", subnets = "192.168.1.0/24", lease-time = "1d" }}]
    """
    server = make_server(OWN_FILE + own, shared)
    assert left_behind(server.edit('network = "192.168.1.0/24"', 'network = "10.10.0.0/22"'))[1:] == [
        "log-servers 192.168.1.5, routers 192.168.1.1, ntp-servers 192.168.1.4",
        "the range 192.168.1.100-192.168.1.199, the class tills, the class phones",
        f"2 reservations, {CAMERA}, a device in lan.toml (192.168.1.29)",
    ]


def test_a_move_as_in_the_manual_has_no_warning_and_no_finding(server):
    server.readdress("192.168.1.2/24", "10.10.0.2/22")
    assert server.edit("192.168.1.", "10.10.0.") == []
    server.readdress("10.10.0.2/24")
    assert not {"subnet-removed", "options-left-behind", "reservations-overruled"} & server.problems().keys()
    assert server.networks() == ["10.10.0.0/24"]


def test_another_mask_is_for_the_static_hosts_too(server):
    (warning,) = server.edit("192.168.1.0/24", "192.168.0.0/23")
    assert warning.endswith("need the mask /23 too")
    warnings = server.edit("192.168.0.0/23", "192.168.1.0/25")
    assert [each for each in warnings if each.startswith("all the rest of 192.168.0.0/23 is leased too")]


def test_the_finding_names_the_edit_and_its_remedy_undoes_it(server):
    server.edit(*MOVE)
    status = server.ask("status")
    (entry,) = (each for each in status["attention"] if each["name"] == "subnet-removed")
    assert entry["text"] == (
        "Nobody is served on lan0, because a change replaced the subnet 192.168.1.0/24 by 10.10.0.0/22. "
        "Give this server an address there, or undo the change: `ddhcpctl config rollback`."
    )
    assert {each["title"] for each in entry["consequences"]} == {"Waiting for the configuration", "Subnet not served"}
    problems = server.problems()
    assert problems["subnet-removed"]["level"] == problems["policy-missing"]["level"] == "failing"
    assert "DHCPv6" not in problems["policy-missing"]["text"]
    assert "options-left-behind" not in problems  # the router and the DNS server are still in the server's network
    assert server.networks() == ["10.10.0.0/22"]
    assert server.parts.node.subnets.network_at(int(IPv4Address("192.168.1.100"))) is None  # or partners would list it
    server.ask(entry["remedies"][0]["command"])
    assert not {"subnet-removed", "policy-missing"} & server.problems().keys()
    assert server.networks() == ["192.168.1.0/24"]


def test_the_finding_names_only_the_subnet_that_took_the_others_place(server):
    server.ask("config-merge", toml=GUESTS)
    edited = server.ask("config-show")["toml"].replace(*MOVE).replace("10.5.0.1", "10.5.0.254")
    server.ask("config-apply", toml=edited, prune=True)
    assert server.problems()["subnet-removed"]["subnets"] == ["10.10.0.0/22"]


def test_a_later_change_is_not_offered_for_undoing(server):
    warnings = server.ask("config-remove", keys=["subnet 192.168.1.0/24"])["warnings"]
    assert not [each for each in left_behind(warnings) if "attic" in each]
    assert server.networks() == []
    devices = server.ask("status")["devices"]
    assert (devices["level"], devices["text"]) == ("failing", "No device gets an address, as no subnet is left.")
    server.ask("config-set", values={"lease-time": "2h"})
    problem = server.problems()["subnet-removed"]
    assert problem["remedies"] == []
    assert "removed the subnet 192.168.1.0/24. Add a subnet, or restore" in problem["text"]


def test_a_subnet_that_is_merely_not_in_force_is_not_said_to_be_removed(server):
    assert removal_around(server.parts.shared_config.shared, int(IPv4Address("192.168.1.2"))) is None


def test_a_network_that_never_had_a_subnet_is_awaited(server):
    server.edit(*MOVE)
    server.readdress("10.77.0.2/24")
    problems = server.problems()
    assert "subnet-removed" not in problems
    assert "restore a backup" in problems["policy-missing"]["text"]


def test_after_the_servers_move_the_status_names_the_rest_and_each_correction_is_accepted(server, monkeypatch):
    server.edit(*MOVE)
    server.readdress("10.10.0.2/22")
    problems = server.problems()
    assert "192.168.1.21 is in no subnet" in problems["reservations-overruled"]["text"]
    assert "routers 192.168.1.1, dns-servers 192.168.1.53." in problems["options-left-behind"]["text"]
    assert server.networks() == ["10.10.0.0/22"]
    with monkeypatch.context() as later:
        tomorrow = time.time() + lacking_subnets.LEFT_BEHIND_S + 1
        later.setattr(lacking_subnets, "time", mock.Mock(time=lambda: tomorrow))
        assert "options-left-behind" not in server.problems()
    server.ask("config-set", values={"dns-servers": "10.10.0.53"})
    server.edit("192.168.1.1", "10.10.0.1")
    server.ask("reserve-host", mac=PRINTER, address="10.10.0.21")
    server.edit("192.168.1.22", "10.10.0.22")
    assert not {"options-left-behind", "reservations-overruled"} & server.problems().keys()


def test_the_status_names_the_options_as_soon_as_the_server_is_in_the_new_network_too(server):
    server.edit(*MOVE)
    assert "options-left-behind" not in server.problems()  # nobody is served, which is the one finding
    server.readdress("192.168.1.2/24", "10.10.0.2/22")
    assert (
        "routers 192.168.1.1, dns-servers 192.168.1.53, 2 reservations, such as 192.168.1.21."
        in server.problems()["options-left-behind"]["text"]
    )


def test_the_status_names_them_also_if_one_edit_adds_the_subnet_and_another_removes_the_old(make_server):
    server = make_server(shared=SHARED.partition("reservation")[0])
    server.readdress("192.168.1.2/24", "10.10.0.2/22")
    server.ask("config-merge", toml='subnet = [{ network = "10.10.0.0/22" }]')
    assert "options-left-behind" not in server.problems()
    server.edit('[[subnet]]\nnetwork = "192.168.1.0/24"', "")
    assert "dns-servers 192.168.1.53" in server.problems()["options-left-behind"]["text"]


def test_a_subnet_that_shrinks_leaves_only_the_reservations_beyond_it(server):
    server.ask("reserve-host", mac=CAMERA, address="192.168.1.222")
    server.edit("192.168.1.0/24", "192.168.1.0/25")
    assert ": the reservation 192.168.1.222." in server.problems()["options-left-behind"]["text"]


@pytest.mark.parametrize(
    ("of_port", "of_bridge", "is_dead"),
    [
        ((), ("192.168.1.2/24",), True),
        (("192.168.1.2/24",), ("192.168.1.2/24",), True),
        (("192.168.1.2/24",), ("192.168.7.2/24",), False),
        (("192.168.1.2/24",), (), False),
    ],
)
def test_the_status_names_the_bridge_to_which_the_network_has_moved(server, of_port, of_bridge, is_dead):
    run("ip", "link", "add", "br0", "type", "bridge")
    try:
        run("ip", "link", "set", "lan0", "master", "br0")
        for address in of_bridge:
            run("ip", "address", "add", address, "dev", "br0")
        server.readdress(*of_port)
        assert ("write br0 instead in client-interfaces" in str(server.problems())) == is_dead
        assert (server.ask("status")["health"] == "failing") == is_dead
        assert ("remove the port's addresses" in str(server.problems())) == (is_dead and bool(of_port))
    finally:
        run("ip", "link", "delete", "br0")


def test_the_status_names_an_option_that_a_relayed_subnet_has_left_behind(server):
    server.ask("config-merge", toml=GUESTS)
    server.edit("10.5.0.", "10.6.0.")
    server.ask("config-set", values={"ntp-servers": "10.5.0.9"})
    assert "ntp-servers 10.5.0.9" in server.problems()["options-left-behind"]["text"]


def test_an_option_in_a_subnet_that_has_only_grown_is_not_left_behind(server):
    server.ask("config-merge", toml=GUESTS)
    server.edit("10.5.0.0/24", "10.5.0.0/23")
    assert "options-left-behind" not in server.problems()


@pytest.mark.parametrize("own", ["", f'[[reservation]]\nmac = "{CAMERA}"\naddress = "192.168.1.29"\n'])
def test_an_edit_is_not_refused_for_what_a_new_address_has_broken(make_server, own):
    server = make_server(f'client-interfaces = ["lan0"]\n{own}', SHARED if not own else SHARED.split("reservation")[0])
    server.edit(*MOVE)
    server.readdress("10.10.0.2/22")
    server.ask("config-set", values={"dns-servers": "10.10.0.53"})
    assert {"reservations-overruled", "own-reservations-invalid"} & server.problems().keys()


def test_a_reservation_in_the_own_file_does_not_take_the_subnets_out_of_force(make_server):
    server = make_server(f'{OWN_FILE}[[reservation]]\nmac = "02:00:5e:10:00:09"\naddress = "192.168.1.29"\n')
    server.edit(*MOVE)
    server.readdress("10.10.0.2/22")
    assert server.networks() == ["10.10.0.0/22"]
    assert "own-reservations-invalid" in server.problems()


def test_a_relayed_subnet_moves_without_its_reservations_but_is_not_removed_without_them(server):
    server.ask("config-merge", toml=f'{GUESTS}[[reservation]]\nmac = "02:00:5e:10:00:05"\naddress = "10.5.0.127"\n')
    with pytest.raises(ValueError, match="this would break reservation 02:00:5e:10:00:05"):
        server.ask("config-remove", keys=["subnet 10.5.0.0/24"])
    with pytest.raises(ValueError, match="is the network or broadcast address"):
        server.edit("10.5.0.0/24", "10.5.0.0/25")
    assert "1 reservation, 02:00:5e:10:00:05 (10.5.0.127)" in left_behind(server.edit("10.5.0.0/24", "10.6.0.0/24"))


def test_only_a_change_of_network_rebuilds_the_configuration(server, monkeypatch):
    rebuilds = mock.Mock()
    monkeypatch.setattr(server.parts.shared_config, "refresh", rebuilds)
    for addresses in ((), ("192.168.1.7/24",)):
        server.readdress(*addresses)
    assert not rebuilds.called
    for address in ("10.10.0.2/22", "10.10.0.3/22"):
        server.readdress(address)
    assert rebuilds.call_count == 1


def test_a_server_without_subnets_keeps_the_network_of_its_start(make_server):
    server = make_server('client-interfaces = ["lan0"]\n', 'dhcp.lease-time = "1h"')
    server.readdress("10.10.0.2/22")
    assert server.parts.node.config.policy.serves_prefix


def test_rebuilds_do_not_pile_up():
    manager = unstarted_manager()
    started = []
    manager.start(mock.Mock(background=lambda work: started.append(Deferred()) or started[-1]))
    for _ in range(10):
        manager.refresh()
    for each in started:  # which grows
        each.settle(ValueError())
    assert len(started) == 2  # the first may have read the interfaces before their last change


def test_the_review_names_an_address_of_the_former_network_in_any_setting(make_server):
    shared = f"""
    subnet = [{{ network = "192.168.1.0/24", name = "192.168.1.0" }}]
    reservation = [{{ mac = "{CAMERA}", options.dns-servers = ["192.168.1.54", "fd00::53"] }}]
    options = {{ 121 = "172.16.0.0/16 192.168.1.9", tftp-server = "192.168.1.10" }}
    labels = {{ "{PRINTER}" = "was 192.168.1.11" }}
    [dhcp]
    next-server = "192.168.1.4"
    boot-file = "http://192.168.1.5/8/boot-1.192.168.1.12-999.1.1.1"
    leasequery-sources = ["192.168.1.6", "10.9.9.9"]
    relays = ["192.168.1.8/30", "192.168.0.0/16", "192.168.0.0/23"]
    """
    server = make_server(f'{OWN_FILE}dhcp.accepted-servers = ["192.168.1.7"]', shared)
    named = ", ".join(left_behind(server.edit(*MOVE))[1:])
    assert set(named.split(", ")) == {
        "accepted-servers 192.168.1.7", "boot-file 192.168.1.5", "routes 192.168.1.9",
        "dns-servers 192.168.1.54", "leasequery-sources 192.168.1.6", "next-server 192.168.1.4",
        "relays 192.168.1.8/30", "tftp-server-name 192.168.1.10",
    }  # fmt: skip


def test_the_review_names_a_class_that_a_grown_subnet_turns_off(make_server):
    limits = {"kids": "192.168.1.0/24", "wide": "192.168.0.0/16", "guests": "10.5.0.0/24"}
    classes = "".join(f'[[class]]\nname = "{x}"\nuser-class = "{x}"\nsubnets = "{limits[x]}"\n' for x in limits)
    server = make_server(shared=SHARED + classes)
    warnings = server.edit('network = "192.168.1.0/24"', 'network = "192.168.0.0/23"')
    assert [each for each in warnings if "class" in each] == [
        "class kids no longer applies in subnet 192.168.0.0/23; write that network in the class's subnets"
    ]


def test_a_reservation_that_is_left_behind_can_be_renamed_and_its_move_undone(server):
    server.edit(*MOVE)
    server.readdress("10.10.0.2/22")
    server.ask("reserve-host", mac=PRINTER, name="plotter")
    with pytest.raises(ValueError, match=r"10\.77\.0\.21 is in no subnet"):
        server.ask("reserve-host", mac=PRINTER, address="10.77.0.21")
    before = server.ask("config-show")["toml"]
    server.ask("reserve-host", mac=PRINTER, address="10.10.0.21")
    server.ask("config-rollback")
    assert tomllib.loads(server.ask("config-show")["toml"]) == tomllib.loads(before)


@pytest.mark.parametrize("addresses", [("192.168.1.2/24", "10.10.0.2/22"), ("10.10.0.2/22",)])
def test_explain_promises_no_reserved_address_that_is_left_behind(server, addresses):
    assert "in no subnet" not in str(server.ask("explain", subject=PRINTER)["because"])
    server.edit(*MOVE)
    server.readdress(*addresses)
    assert "in no subnet" in str(server.ask("explain", subject=PRINTER)["because"])


def test_explain_finds_a_reservation_that_is_left_behind_and_speaks_only_for_this_server(server):
    server.edit(f'mac = "{CAMERA}"', f'mac = "{CAMERA}"\nname = "Front door"')
    server.ask("config-merge", toml='reservation = [{ client-id = "01:02:03", address = "192.168.1.23", name = "x" }]')
    server.edit(*MOVE)
    server.readdress("10.10.0.2/22")
    for subject, last in ((PRINTER, 21), ("Printer", 21), ("front door", 22)):
        said = str(server.ask("explain", subject=subject)["because"])
        assert f"reserves 192.168.1.{last} for it, but that is not in force on this server" in said
    with pytest.raises(RequestError, match="nor a known name"):  # it has no MAC address to explain
        server.ask("explain", subject="x")


def test_the_review_reads_the_text_of_an_option_without_a_known_type(make_server):
    options = 'options = { 43 = "text:192.168.1.12", 224 = "text:http://192.168.1.14/x" }'
    server = make_server(shared=f'subnet = [{{ network = "192.168.1.0/24" }}]\n{options}')
    named = left_behind(server.edit(*MOVE))[1].split(", ")
    assert [each.split()[-1] for each in named] == ["192.168.1.12", "192.168.1.14"]
