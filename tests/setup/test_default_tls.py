"""When the set-up encrypts the dashboard without being asked, and the certificate that it makes."""

import subprocess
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
LINK = Link(SimpleNamespace(name="lan", index=0, parent=0), IPv4Interface("10.0.0.2/24"), (), ())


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


@pytest.fixture
def instance(tmp_path, monkeypatch):
    monkeypatch.setattr(switches, "write_file", lambda path, content: path.write_bytes(content))
    return SimpleNamespace(file=lambda suffix: tmp_path / f"lan.{suffix}")


def provide(instance, listen, *, may_replace=False):
    values = {"http.listen": listen, "http.cert-file": str(instance.file("crt"))}
    switches.provide_certificate(instance, LINK, values, may_replace=may_replace)
    return instance.file("crt").read_bytes()


def test_a_new_certificate_is_trusted_for_its_address_but_can_sign_no_other(instance, tmp_path):
    provide(instance, "0.0.0.0:8067")
    script = """
        openssl verify -x509_strict -purpose sslserver -verify_ip 10.0.0.2 -CAfile lan.crt lan.crt
        openssl req -new -key lan.crt-key -subj /CN=bank -out request
        openssl x509 -req -in request -CA lan.crt -CAkey lan.crt-key -set_serial 1 -out forged
        ! openssl verify -CAfile lan.crt forged
    """
    subprocess.run(["openssl", "version"], check=True)  # skips the test if it is missing
    subprocess.run(["sh", "-ec", script], cwd=tmp_path, check=True)


def test_a_certificate_is_replaced_only_on_request_and_only_if_it_lacks_the_address(instance):
    first = provide(instance, "0.0.0.0:8067")
    assert provide(instance, "10.0.0.2:443", may_replace=True) == first
    assert provide(instance, "10.0.0.3:8067") == first
    assert switches.missing_from_certificate(instance, LINK, "10.0.0.3:8067") == "10.0.0.3"
    assert provide(instance, "10.0.0.3:8067", may_replace=True) != first
    assert switches.missing_from_certificate(instance, LINK, "10.0.0.3:8067") is None
