"""Both APIs and ddhcpctl find a device by each kind of identity, and act on no other device."""

import contextlib
import http.client
import json
from dataclasses import dataclass, replace
from typing import Any

import pytest

from support.lived_in.network import ANNEX, DEVICES, HOME, Device
from support.lived_in.virtual import LivedInLan, lived_in
from support.managed_lan6 import TOKEN, Server

__all__ = ["lived_in"]


@dataclass(frozen=True)
class Eui64Device(Device):
    hardware_type: int = 27

    @property
    def mac(self) -> bytes:
        return bytes.fromhex("02005e1000aa") + self.number.to_bytes(2, "big")


BY_NAME = {each.name: each for each in DEVICES}
# Each has the same first six bytes of chaddr as another device.
TWINS = (
    replace(BY_NAME["compute"], name="storage", number=24, client_id=b"\x20storage"),
    Eui64Device("meter", 25, ANNEX),
    Eui64Device("valve", 26, ANNEX),
)
BY_NAME |= {each.name: each for each in TWINS}
KINDS = ("tv", "laptop", "container", "switch", "speaker", "terminal", "camera", "backup", "compute", "meter")


@pytest.fixture
def lan(lived_in: LivedInLan) -> LivedInLan:
    lived_in.residents.move_in(TWINS)
    lived_in.pass_time(2)
    return lived_in


def kea(server: Server, command: str, arguments: dict[str, object]) -> Any:
    headers = {"authorization": f"Bearer {TOKEN}", "content-type": "application/json"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", server.serve_http(), timeout=60)) as connection:
        connection.request("POST", "/kea/", json.dumps({"command": command, "arguments": arguments}), headers)
        (answer,) = json.load(connection.getresponse())
    assert answer["result"] == 0, answer
    return answer.get("arguments")


def running(server: Server) -> dict[str, Any]:
    return {row["hostname"]: row for row in server.json("leases", "-4")["clients"] if row["state"] == "leased"}


@pytest.mark.slow
def test_keas_api_shows_and_finds_each_identity_on_both_servers(lan: LivedInLan) -> None:
    for server in lan.servers:
        for name in KINDS:
            device, address = BY_NAME[name], lan.residents.addresses[name]
            lease = kea(server, "lease4-get", {"ip-address": address})
            assert lease.get("client-id", "") == device.client_id.hex(":")
            assert lease["hw-address"] == ("" if name == "compute" else device.mac.hex(":"))
            kind = "client-id" if device.client_id else "hw-address"
            found = kea(server, f"lease4-get-by-{kind}", {kind: lease[kind]})["leases"]
            assert [each["ip-address"] for each in found] == [address]
    for name in KINDS:
        kea(server, "lease4-del", {"ip-address": lan.residents.addresses[name]})
    assert running(server).keys() == BY_NAME.keys() - KINDS


@pytest.mark.slow
def test_keas_api_reserves_by_client_identifier(lan: LivedInLan) -> None:
    server, device = lan.servers[0], BY_NAME["switch"]
    lease = kea(server, "lease4-get", {"ip-address": lan.residents.addresses["switch"]})
    host = {key: lease[key] for key in ("subnet-id", "client-id")}
    kea(server, "reservation-add", {"reservation": host | {"ip-address": f"{HOME}20"}})
    kea(server, "reservation-update", {"reservation": host | {"ip-address": f"{HOME}21"}})
    assert lan.residents.boot(device) == f"{HOME}21"
    kea(server, "reservation-del", {"subnet-id": lease["subnet-id"], "ip-address": f"{HOME}21"})
    assert f"{HOME}21" not in server.ctl("reserve")


@pytest.mark.slow
@pytest.mark.parametrize("is_denied", [False, True], ids=["with leases", "denied"])
def test_every_command_lists_the_devices_that_share_a_name(lived_in: LivedInLan, is_denied: bool) -> None:
    server = lived_in.servers[0]
    twins = [Device("twin", number, ANNEX) for number in (201, 202)]
    macs = [twin.mac.hex(":").upper() for twin in twins]
    for twin, mac in zip(twins, macs, strict=True):
        if is_denied:
            server.ctl("deny", mac)
        assert bool(lived_in.residents.boot(twin)) != is_denied
    (error,) = {server.ctl(command, "Twin", status=2) for command in ("explain", "deny", "release")}
    assert "2 devices are called 'Twin'" in error
    assert all(mac in error for mac in macs)


@pytest.mark.slow
def test_each_identifier_finds_its_device(lan: LivedInLan) -> None:
    server, compute = lan.servers[1], BY_NAME["compute"].client_id
    for subject, name in {
        "id:text:camera": "camera",
        f"ID:{compute.hex().upper()}": "compute",
        compute[5:].hex(":"): "compute",
        BY_NAME["speaker"].client_id.hex("-"): "speaker",
        BY_NAME["meter"].mac.hex(":"): "meter",
        "container": "container",
        "storage": "storage",
    }.items():
        for rows in (
            server.json("leases", subject)["clients"],
            server.json("explain", subject)["clients"],
            json.loads(server.http(f"/api/v1/explain/{subject}"))["clients"],
            server.json("history", subject)["history"],
        ):
            assert {row["address"] for row in rows} == {lan.residents.addresses[name]}, subject
    listed = {x["hostname"]: x for x in json.loads(server.http("/api/v1/devices"))["devices"]}
    assert all(listed[x]["addresses"] == [lan.residents.addresses[x]] for x in ("compute", "storage", "meter"))
    assert listed["camera"]["has_reservation"]
    assert json.loads(server.http(f"/api/v1/devices/{listed['compute']['id']}"))["device"]["hostname"] == "compute"
    assert "no lease" in server.ctl("release", "id:zz", status=2)


@pytest.mark.slow
def test_label_reserve_and_release_act_on_the_named_device_alone(lan: LivedInLan) -> None:
    server = lan.servers[0]
    assert "reserve it first" in server.ctl("label", "compute", "rack 1", status=2)
    assert BY_NAME["speaker"].mac.hex(":").upper() in server.ctl("label", "speaker", "hall", "--dry-run").upper()
    for name in KINDS:
        assert "still leased" not in server.ctl("reserve", name)
        server.ctl("label", name, f"our {name}")
    lan.residents.rebind(BY_NAME.values())
    rows = running(server)
    assert {name: row["label"] for name, row in rows.items() if row["label"]} == {x: f"our {x}" for x in KINDS}
    assert all(rows[name]["reserved"] for name in KINDS)
    for name in (*KINDS, "doorbell", "till"):
        server.ctl("reserve", name, "--remove")
        assert server.json("release", name)["released"] == lan.residents.addresses[name]
    assert {host["hostname"] for host in server.json("reserve")["hosts"]} == {"printer", "nas"}


@pytest.mark.slow
def test_denying_a_device_spares_those_with_the_same_chaddr(lan: LivedInLan) -> None:
    server, residents = lan.servers[0], lan.residents
    before = server.json("config", "show")["toml"]
    for name, other in {"container": "workstation", "compute": "storage", "meter": "valve", "camera": "tv"}.items():
        server.ctl("deny", name)
        assert "No device" not in server.ctl("deny")
        assert residents.boot(BY_NAME[name], attempts=1) is None
        residents.rebind([BY_NAME[other]])
        server.ctl("deny", name, "--remove")
        assert residents.boot(BY_NAME[name])
    assert server.json("config", "show")["toml"] == before


@pytest.mark.slow
def test_a_release_may_omit_the_usual_identifier_but_no_other(lan: LivedInLan) -> None:
    server, addresses = lan.servers[0], lan.residents.addresses
    server.ask("release", address=addresses["laptop"], client_id="")
    with pytest.raises(ValueError, match="another client"):
        server.ask("release", address=addresses["speaker"], client_id="")
