"""Flags may stand before, between and after a command's operands."""

from itertools import permutations

import pytest

from ddhcp.console.errors import StartError
from ddhcp.ctl import join_token
from ddhcp.ctl import main as ctl
from ddhcp.migrate import main as migrate
from ddhcp.setup import arguments as setup

TOKEN = join_token.encode(b"the-key-of-this-test-only")


def test_join_takes_its_words_in_any_order():
    parser = setup.build_parser()
    for words in permutations(["10.0.0.2", TOKEN, "-c eth0", "--yes"]):
        options = parser.parse_args(["join", *" ".join(words).split()])
        assert setup.server_and_token(options, is_mesh=False) == ("10.0.0.2", TOKEN)
        assert (options.client_interface, options.yes) == (["eth0"], True)


def test_a_word_too_many_is_still_refused():
    with pytest.raises(StartError, match="unrecognized arguments: eth1"):
        setup.build_parser().parse_args(["join", "10.0.0.2", "--yes", TOKEN, "eth1"])


@pytest.mark.parametrize(
    ("program", "before", "flag", "after"),
    [
        (ctl, "-C lan reserve 02:00:00:00:00:01", "--name printer", "10.0.0.9"),
        (ctl, "options set", "--json", "routers=10.0.0.1"),
        (ctl, "config set lease-time=1h", "--dry-run", "routers=10.0.0.1"),
        (migrate, "dhcpd.conf", "--address 10.0.0.1/24", "dhcpd.leases"),
    ],
)
def test_a_flag_may_stand_between_operands(program, before, flag, after):
    parse = program.build_parser().parse_args
    assert parse(f"{before} {flag} {after}".split()) == parse(f"{before} {after} {flag}".split())
