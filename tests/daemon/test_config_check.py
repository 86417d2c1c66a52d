"""``--check-config`` reports startup errors and warns about doubtful settings."""

from ipaddress import IPv4Address, IPv4Network

import pytest

from ddhcp.daemon.core_config import network_mismatches, network_warnings, node_config
from ddhcp.daemon.links.interfaces import Interface
from ddhcp.daemon.links.ipv6 import diagnose_link_local
from ddhcp.daemon.main import main
from ddhcp.settings import load, locate_problems, parse
from ddhcp.settings.render import effective, example

ALONE = 'network = "10.0.0.0/16"\nclient-interfaces = []\n'


@pytest.fixture
def check(tmp_path, capsys):
    """Return a function that checks a configuration text, and returns the exit status and standard error."""

    def run(text, *arguments):
        path = tmp_path / "f.toml"
        path.write_text(text)
        status = main(["--check-config", str(path), *arguments])
        return status, capsys.readouterr().err.replace(f"{path}", "f.toml")

    return run


def test_a_bad_token_log_file_or_user_is_an_error(check, tmp_path):
    (tmp_path / "token").write_text("short")
    (tmp_path / "token").chmod(0o600)
    status, output = check(
        f'{ALONE}[http]\nlisten = 8067\ntoken-file = "{tmp_path}/token"\n[log]\nfile = "{tmp_path}/none/log"\n'
        '[process]\nuser = "nobody-of-that-name"\n'
    )
    assert status == 2
    assert f"ddhcp: f.toml:5: http.token-file: token file {tmp_path}/token must contain one word of 16" in output
    assert f"ddhcp: f.toml:7: log.file: the directory {tmp_path}/none does not exist; make it with: mkdir -p" in output
    assert "ddhcp: f.toml:9: process.user: there is no user 'nobody-of-that-name'" in output
    assert check(ALONE, "--log-file", str(tmp_path)) == (
        2, f"ddhcp: --log-file: {tmp_path} is a directory; name a file in it\n",
    )  # fmt: skip


def test_certificates_that_cannot_be_read(check, tmp_path):
    (tmp_path / "key").write_text("a key for all of these nodes")
    (tmp_path / "key").chmod(0o600)
    status, output = check(
        f'{ALONE}[swarm]\nkey-file = "{tmp_path}/key"\n'
        f'[registry]\nendpoints = ["https://127.0.0.1:2379"]\nca-file = "{tmp_path}/ca"\n'
    )
    assert status == 2
    assert f"registry: {tmp_path}/ca: No such file or directory" in output


def test_check_config_creates_no_files(check, tmp_path):
    paths = "\n".join(
        f'[{table}]\n{key} = "{tmp_path}/{table}"'
        for table, key in (("log", "file"), ("store", "path"), ("control", "socket"), ("process", "pid-file"))
    )
    assert check(f"{ALONE}{paths}") == (0, "")
    assert [path.name for path in tmp_path.iterdir()] == ["f.toml"]


def test_long_leases_cause_no_warning(check):
    status, output = check(
        f'{ALONE}[dhcp]\nlease-time = "1 day"\n[[reservation]]\nmac = "02:00:00:00:00:01"\nmax-lease-time = "1w"\n'
    )
    assert status == 0
    assert output == ""


def test_http_that_denies_all_requests_is_a_warning(check):
    text = f'{ALONE}http.listen = "192.0.2.1:8067"\n'
    status, output = check(text)
    assert status == 0
    assert output.startswith(
        "ddhcp: warning: f.toml:3: http.listen: all requests will be denied; set a token with --http-"
    )
    assert check(f"{text}http.open = true\n") == (0, "")
    assert check(f"{ALONE}http.listen = 8067\n") == (0, "")


def test_a_global_mask_that_a_subnet_replaces_is_a_warning(check):
    text = f'{ALONE}options.subnet-mask = "255.255.0.0"\n[[subnet]]\nnetwork = "10.0.5.0/24"\n'
    assert "subnet-mask does not fit subnet 10.0.5.0/24" in check(text)[1]
    assert "does not fit" not in check(text.replace("255.255.0.0", "255.255.255.0"))[1]


def test_the_obsolete_name_servers_option_is_a_warning(check):
    status, output = check(f'{ALONE}[options]\nname-servers = "10.0.0.1"\n')
    assert status == 0
    assert "f.toml:3: options: name-servers (5) is the obsolete" in output


def interface(name, *addresses):
    numbers = [(int(IPv4Address(text.partition("/")[0])), int(text.partition("/")[2])) for text in addresses]
    return Interface(name, 1, bytes(6), 1500, True, numbers[0], None, tuple(numbers[1:]))


ENTRY = '[[reservation]]\nmac = "02:00:00:00:00:01"\naddress = "10.0.1.5"\noptions = '


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ('[options]\ngateway = ["10.0.0.1", "10.0.1.1"]', ""),
        (
            '[options]\ngateway = "10.0.2.1"',
            "f.toml:2: options.gateway: router 10.0.2.1 is not in 10.0.0.0/24 or 10",
        ),
        ('[options]\nroutes = "10.9.0.0/16 via 10.0.2.1"', "f.toml:2: options.routes: router 10.0.2.1 is not in"),
        (ENTRY + '{ routers = "10.0.1.1" }', ""),
        (ENTRY + '{ routers = "10.0.0.1" }', "reservation[1].options.routers: router 10.0.0.1 is not in 10.0.1.0/24"),
        ('[[subnet]]\nnetwork = "10.0.1.0/24"\noptions = { 3 = "10.0.0.1" }', "router 10.0.0.1 is not in 10.0.1.0/24"),
        ('[[class]]\nname = "a"\nvendor-class = "a"\noptions = { 3 = "10.9.0.1" }', "router 10.9.0.1 is not in"),
    ],
)
def test_a_router_outside_its_clients_network_is_a_warning(text, expected):
    settings = parse(text.encode(), "f.toml")
    clients = [interface("client0", "10.0.0.1/24"), interface("client1", "10.0.1.1/24")]
    config = node_config(settings, IPv4Network("10.0.0.0/22"), clients)
    reported = "\n".join(locate_problems(settings, network_warnings(settings, config, clients)))
    assert expected in reported
    assert bool(expected) is bool(reported)


def test_a_router_outside_the_pool_but_on_the_link_is_accepted():
    """The pool may be only a part of the LAN, and an interface may have a /32 address."""
    settings = parse(b'[options]\nrouters = "192.168.1.1"', "f.toml")
    for network, address in (("192.168.1.128/25", "192.168.1.2/24"), ("192.168.0.0/16", "192.168.9.2/32")):
        clients = [interface("eth0", address)]
        assert not network_warnings(settings, node_config(settings, IPv4Network(network), clients), clients)


def test_a_missing_interface_is_a_warning_and_its_network_is_not_guessed(check):
    status, output = check(
        'client-interfaces = ["none0"]\n[[reservation]]\nmac = "02:00:00:00:00:01"\naddress = "192.168.1.9"\n'
    )
    assert status == 0, "the file is right on the machine that has the interface"
    assert "ddhcp: warning: f.toml:1: client-interfaces: none0 is not on this machine" in output
    assert "192.168.1.9" not in output


@pytest.mark.parametrize("arguments", [(), ("-d",), ("-S", "-v", "-o43:3:1.2.0", "-o3:0:", "-o67:2:65.10")])
def test_print_config_output_round_trips(tmp_path, capsys, arguments):
    def printed(path, *more):
        capsys.readouterr()
        assert main(["--print-config", "-F", str(path), *more]) == 0
        return capsys.readouterr().out

    first, second = tmp_path / "first\n.toml", tmp_path / "second.toml"
    first.write_text(ALONE + '[[subnet]]\nnetwork = "10.0.1.0/24"\noptions = { 224 = "ff" }\n')
    second.write_text(printed(first, *arguments))
    assert main(["--check-config", str(second)]) == 0
    without_sources = [
        [line.partition("  #")[0] for line in text.splitlines()] for text in (second.read_text(), printed(second))
    ]
    assert without_sources[0] == without_sources[1]


def test_the_example_with_all_settings_is_printed_as_a_valid_file(tmp_path, capsys):
    first, second = tmp_path / "first.toml", tmp_path / "second.toml"
    lines = [line[1:] if line[:1] == "#" and line[1:2] not in ("", " ") else line for line in example().split("\n")]
    first.write_text("\n".join(lines))
    settings = load(first)
    second.write_text(effective(settings))
    again = load(second)
    assert again.given == settings.given
    assert {name: [e.values for e in group] for name, group in again.entries.items()} == {
        name: [e.values for e in group] for name, group in settings.entries.items()
    }


def test_a_missing_link_local_address_is_diagnosed(tmp_path):
    assert "IPv6 is disabled in the kernel" in diagnose_link_local("a", 1500, tmp_path / "none")
    (tmp_path / "a").mkdir()
    assert "(yet)" in diagnose_link_local("a", 1500, tmp_path)
    assert "MTU" in diagnose_link_local("a", 1279, tmp_path)
    (tmp_path / "a" / "addr_gen_mode").write_text("1\n")
    assert "ip link set a addrgenmode eui64" in diagnose_link_local("a", 1500, tmp_path)
    (tmp_path / "a" / "disable_ipv6").write_text("1\n")
    assert "sysctl -w net/ipv6/conf/a/disable_ipv6=0" in diagnose_link_local("a", 1500, tmp_path)


@pytest.mark.parametrize(
    ("pool", "addresses", "reported"),
    [
        ("10.0.0.0/24", ["10.0.0.1/24"], []),
        ("10.0.0.0/24", ["10.0.0.1/24", "10.0.1.1/24"], ["add a [[subnet]] for it"]),
        ("10.0.0.0/24", ["192.168.0.1/24"], ["which has no address of the pool 10.0.0.0/24; add a [[subnet]] for it"]),
        ("10.0.0.0/24", ["10.0.0.1/28"], ["smaller than a block, so its clients get addresses of 10.0.0.0/24; "
                                          "add a [[subnet]] for it"]),
        ("10.0.0.0/24", ["10.0.0.1/32"], []),
        ("10.0.0.0/24", ["192.168.0.1/24 10.0.0.1/24"], []),
    ],
)  # fmt: skip
def test_client_interfaces_that_do_not_fit_the_pool(pool, addresses, reported):
    clients = [interface(f"client{number}", *text.split()) for number, text in enumerate(addresses)]
    config = node_config(parse(f'network = "{pool}"'.encode(), "f.toml"), IPv4Network(pool))
    found = network_mismatches(config, clients, len(clients))
    assert len(found) == len(reported)
    assert all(found[at].text.endswith(text) for at, text in enumerate(reported))


SUBNET = '[[subnet]]\nnetwork = "198.18.5.0/24"\n'
STRAY = '[[reservation]]\nmac = "02:00:00:00:00:01"\naddress = "198.18.6.9"\n'


@pytest.mark.parametrize(
    ("text", "error"),
    [
        (SUBNET + STRAY, "f.toml:3: reservation[1]: host 02:00:00:00:00:01: 198.18.6.9 is in no subnet"),
        ("store.history = 7", "f.toml:1: store.history"),
        ('client-interfaces = ["absent0"]\n' + SUBNET + STRAY, None),
        ('dhcp.ranges = "198.18.6.100-198.18.6.199"\n' + SUBNET + STRAY, None),
        (STRAY, None),
    ],
)
def test_a_file_of_shared_settings_is_checked_as_apply_does(check, text, error):
    status, output = check(text)
    assert status == (2 if error else 0)
    assert (error or "") in output
