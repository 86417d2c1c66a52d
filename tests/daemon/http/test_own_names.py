"""The dashboard opens under the server's own names, and under no other."""

from pathlib import Path

import pytest

from ddhcp.daemon.http.access import load_access
from ddhcp.daemon.http.middleware import host_is_known
from ddhcp.daemon.http.own_names import OwnNames
from ddhcp.settings import Settings, combine, parse
from support.certificates import make_certificate


def settings_of(text: str) -> Settings:
    return combine(parse(text.encode(), "test"), Settings())


def test_the_names_of_machine_and_server_count_in_local_domains(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("socket.gethostname", lambda: "Pi")
    (tmp_path / "hosts").write_text("127.0.1.1 pi.site.example pi dhcp # ads.example\n\n0.0.0.0 ads.example\n")
    (tmp_path / "resolv.conf").write_text("search box.example.\n")
    settings = settings_of('name = "attic"\nnames.domain = "lan"')
    names = OwnNames(["Proxy.example"], lambda: settings, etc=tmp_path)
    own = "pi PI.local:8067 attic attic.lan. pi.home.arpa pi.box.example pi.site.example dhcp proxy.example"
    assert [name for name in own.split() if not host_is_known(name, names)] == []
    others = ("", ".", "lan", "tv.lan", "pi.other.example", "pi.lan.other.example", "ads.example", "pi.guests.example")
    assert [name for name in others if host_is_known(name, names)] == []
    settings = settings_of('[[subnet]]\nnetwork = "10.0.5.0/24"\noptions.domain-name = "guests.example"')
    assert host_is_known("pi.guests.example", names)


def test_the_certificates_names_count_and_follow_its_renewal(tmp_path: Path) -> None:
    many = [f"server{number}.example.org" for number in range(20)]
    cert, key = make_certificate(tmp_path, names=["DHCP.example.org", "*.net.example.org", *many])
    settings = settings_of(f'http = {{ listen = "8067", cert-file = "{cert}", key-file = "{key}" }}')
    names = OwnNames((), lambda: settings, load_access(settings).certificate_names, tmp_path)
    assert all(name in names for name in ("dhcp.example.org", "a.net.example.org", *many))
    assert not any(name in names for name in ("other.example.org", "a.b.net.example.org", "net.example.org"))
    make_certificate(tmp_path, names=["other.example.org"])
    assert ("dhcp.example.org" in names, "other.example.org" in names) == (False, True)
