"""The value "this-server" of the global routers and DNS servers."""

import pytest

from ddhcp.console.errors import StartError
from ddhcp.core.events import ClientLink, Surroundings
from ddhcp.daemon.config_review import Site, trial_node
from ddhcp.daemon.core_config import network_warnings, node_config, pool_network
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.daemon.shared_config import edits, entries
from ddhcp.settings import Settings, combine, dhcp, parse
from ddhcp.settings.config_warnings import config_warnings
from ddhcp.settings.options import parse_option
from ddhcp.settings.render import to_toml_value

OPTIONS = 'options = { routers = "this-server", dns-servers = "this-server, 9.9.9.9, 2001:db8::53" }\n'
SUBNETS = "".join(f'[[subnet]]\nnetwork = "10.0.{number}.0/24"\n' for number in range(3)) + 'relays = "10.0.2.1"'
LAN = Interface("eth0", 2, bytes(6), 1500, True, (0x0A000002, 24), None, ((0x0A000102, 24),))


def told(file):
    settings = combine(parse((OPTIONS + SUBNETS).encode(), str(file)), Settings())
    config = node_config(settings, pool_network(settings, [LAN]), [LAN])
    assert not network_warnings(settings, config, [LAN])
    link = ClientLink("eth0", *LAN.ipv4, LAN.mac, more=LAN.more_ipv4, surroundings=Surroundings(gateway=0x0A000001))
    reach = trial_node(config, Site([LAN], [link])).subnets.reach
    return [(each.routers + each.stray_routers, each.dns_servers) for each in map(reach.told, reach.subnets())]


def test_each_subnet_gets_the_servers_address_there_and_a_relayed_one_no_router(tmp_path):
    assert told(tmp_path / "lan.toml") == [
        (["10.0.0.2"], ["10.0.0.2", "9.9.9.9"]),
        (["10.0.1.2"], ["10.0.1.2", "9.9.9.9"]),
        ([], ["10.0.0.2", "9.9.9.9"]),
    ]


def test_a_server_does_not_name_itself_before_its_join_has_finished(tmp_path):
    (tmp_path / "lan.unfinished").touch()
    assert told(tmp_path / "lan.toml")[0] == (["10.0.0.1"], [])


def test_the_word_is_printed_as_it_was_written():
    options = parse(OPTIONS.encode(), "lan.toml")[dhcp.GLOBAL_OPTIONS]
    assert to_toml_value(options) == {"routers": "this-server", "dns-servers": "this-server, 9.9.9.9, 2001:db8::53"}
    assert parse_option("router=this-server") == (3, options[3])


@pytest.mark.parametrize("field", ["routers", "dns_servers"])
def test_a_shared_subnet_cannot_have_the_word_since_an_older_partner_would_not_serve_it(field):
    (entry,) = edits.set_subnet({}, dhcp.ANY_NETWORK.parse("10.0.0.0/24"), {field: ["this-server"]}).items()
    with pytest.raises(ValueError, match="only for the global"):
        entries.parse(*entry)


@pytest.mark.parametrize("key", ["options.ntp-servers", '[[class]]\nname = "a"\noptions.routers'])
def test_nor_can_a_class_or_another_option(key):
    with pytest.raises(StartError, match="this-server"):
        parse(f'{key} = "this-server"'.encode(), "lan.toml")


def warnings(text):
    return [str(each) for each in config_warnings(combine(parse(text.encode(), "lan.toml"), Settings()))]


@pytest.mark.parametrize("table", ["", '[[class]]\nname = "a"\n'])
@pytest.mark.parametrize(
    "line",
    [
        'options.66 = "this-server"',
        'options.sip-servers = "this-server"',
        'options.252 = "http://this-server:8080/wpad.dat"',
        'options6.ntp-servers = "this-server"',
        'options6.boot-url = "tftp://this-server/boot.efi"',
        'server-name = "this-server"',
        'boot-file = "http://this-server/menu.ipxe"',
    ],
)
def test_where_the_word_passes_as_text_it_loads_with_a_warning(table, line):
    text = (table or ("" if line.startswith("options") else "dhcp.")) + line
    (warning,) = warnings(text)
    assert "this-server" in warning
    assert not warnings(text.replace("this-server", "not-this-server"))


@pytest.mark.parametrize("key", ["options.dns-servers", "options6.dns-servers"])
def test_the_ipv6_form_of_the_word_draws_no_warning(key):
    assert not warnings(f'{key} = "::"')
    assert warnings(f'{key} = "::1"')
