"""When the set-up encrypts the dashboard without being asked."""

from ipaddress import IPv4Interface
from types import SimpleNamespace

import pytest

from ddhcp.console.errors import StartError
from ddhcp.settings import parse
from ddhcp.setup import switches
from ddhcp.setup.arguments import build_parser
from ddhcp.setup.host import Link
from ddhcp.setup.instance import Instance

MESH = "mesh = true\n"
LISTENING = 'http.listen = "10.0.0.2:8067"\n'


def wanted(flags, local, *, is_first_run, index=0):
    link = Link(SimpleNamespace(name="lan", index=index, parent=0), IPv4Interface("10.0.0.2/24"), (), ())
    options = build_parser().parse_args(["init", *flags.split()])
    current = parse(local.encode(), "lan.toml")
    return switches.wanted_settings(
        options, Instance("lan"), link, current, answers_dns=False, is_first_run=is_first_run
    )


@pytest.fixture(autouse=True)
def machine(monkeypatch):
    monkeypatch.setattr(switches, "is_on_batman", bool)
    monkeypatch.setattr(switches.shutil, "which", str)


@pytest.mark.parametrize(
    ("flags", "local", "is_first_run", "has_tls"),
    [
        ("", MESH + LISTENING, True, True),
        ("", LISTENING, True, False),
        ("--http 8067", MESH + LISTENING, True, False),
        ("--http 10.0.0.2:80", MESH + LISTENING, True, True),
        ("", MESH + LISTENING, False, False),
        ("--tls", MESH + LISTENING, False, True),
        ("", MESH, True, False),
        ("--http", MESH, False, True),
    ],
)
def test_a_new_dashboard_that_a_meshs_guests_reach_has_tls(flags, local, is_first_run, has_tls):
    assert ("http.cert-file" in wanted(flags, local, is_first_run=is_first_run)) == has_tls


def test_a_gateway_on_batman_adv_has_tls():
    assert "http.cert-file" in wanted("", LISTENING, is_first_run=True, index=7)


def test_without_openssl_a_mesh_gets_no_dashboard(monkeypatch):
    monkeypatch.setattr(switches.shutil, "which", lambda name: None)
    with pytest.raises(StartError, match="install openssl"):
        wanted("--http", MESH, is_first_run=False)
    assert "http.listen" in wanted("--http", "", is_first_run=False)
