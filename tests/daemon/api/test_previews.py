"""The preview of an edit names the devices whose renewals then fail, and no others."""

import contextlib
import os
import random
import tomllib

import pytest

from ddhcp.core.clients.classification.client_classes import Classifier
from ddhcp.core.definitions.client_class import ClientClass, Pattern, Sent
from ddhcp.core.inspection.class_samples import samples
from ddhcp.daemon.api import affected_clients
from ddhcp.dhcp import Message
from ddhcp.dhcp import constants as c
from ddhcp.settings.value_types import toml
from support.lived_in.network import ANNEX, DEVICES, GUESTS, HOME, RELAY, newcomer, shared_configuration
from support.lived_in.virtual import lived_in

__all__ = ["lived_in"]

SEEDS = int(os.environ.get("DDHCP_PREVIEW_SEEDS", "6"))
EDITS = 8  # for each seed
SITE = shared_configuration("client0")
GUEST_RANGE = f'ranges = "{GUESTS}50-{GUESTS}89"'
VARIED = [each for each in DEVICES if not each.name.startswith("sensor")]
ROUTER_MAC = "02:00:00:00:00:01"


@pytest.fixture(autouse=True)
def all_are_named(monkeypatch):
    monkeypatch.setattr(affected_clients, "MAX_NAMED", 1000)


def named(answer, field="client"):
    """Return the clients that lose their address, and those that may."""
    return [{row[field] for row in answer[kind]} for kind in ("affected", "at_risk")]


def criterion(rng):
    device = rng.choice(VARIED)
    return rng.choice(
        [
            {"mac-prefix": device.mac[: rng.choice((5, 6))].hex(":")},
            {"vendor-class": rng.choice(("yealink", "yealink-t4", "yealink-t5", "snom"))},
            {"circuit-id": f"text:port{device.number}"},
            {"none-of": "known"},
        ]
    )


def reservation(rng, addresses):
    device = rng.choice(VARIED)
    identifiers = [{"mac": device.mac.hex(":")}, {"called": device.name}]
    if device.client_id:
        identifiers.append({"client-id": device.client_id.hex(":")})
    if device.link == ANNEX:
        identifiers.append({"circuit-id": f"text:port{device.number}"})
    unused = f"{device.link}{rng.randrange(30, 50)}"
    terms = [
        {"address": x} for x in (unused, addresses.get(device.name, unused), rng.choice([unused, *addresses.values()]))
    ]
    return rng.choice(identifiers) | rng.choice([*terms, {"deny": True}, {"classes": "phones"}])


def edited(text, rng, addresses):
    """Return a configuration with one random change, which may be invalid."""
    site = tomllib.loads(text)
    subnet = rng.choice(site["subnet"])
    match rng.randrange(12):
        case 0:
            first = rng.choice((11, 51, 105, 120))
            network = subnet["network"].removesuffix("0/24")
            subnet["ranges"] = f"{network}{first}-{network}{first + 45}"
        case 1:
            subnet["reservations-only"] = not subnet.get("reservations-only")
        case 2:
            subnet["only"] = rng.sample(["known", *(each["name"] for each in site["class"])], rng.randrange(3))
        case 3:
            site["class"].append({"name": f"class{len(site['class'])}", "deny": rng.random() < 0.5, **criterion(rng)})
        case 4:
            at = rng.randrange(len(site["class"]))
            kept = {key: value for key, value in site["class"][at].items() if key in ("name", "deny", "ranges")}
            site["class"][at] = kept | criterion(rng)
        case 5:
            site["dhcp"]["deny"] = [rng.choice([ROUTER_MAC, rng.choice(VARIED).mac.hex(":")])]
        case 6:
            site["reservation"].remove(rng.choice(site["reservation"]))
        case 7:
            site["subnet"][-1]["prefix-pools"][0] |= rng.choice([{"length": 60}, {"only": "known"}])
        case 8:
            site["reservation"].append({"mac": ROUTER_MAC, "address": "::77"})
        case _:
            site["reservation"].append(reservation(rng, addresses))
    return "".join(f"{key} = {toml(value)}\n" for key, value in site.items())


def failed_renewals(lan):
    """Let all devices renew, and return the addresses that they lose. The operator releases those."""
    residents = lan.residents
    lost = set()
    for device in list(residents.devices.values()):
        ack = residents.acks[device.name]
        reply = lan.deliver(device, residents.message(device, c.REQUEST, ciaddr=ack.yiaddr), ack.server_identifier)
        if reply is None or reply.message_type != c.ACK:
            lost.add(residents.addresses[device.name])
            with contextlib.suppress(ValueError):  # unless the NAK has ended the lease
                lan.servers[0].ask("release", address=residents.addresses[device.name])
            del residents.devices[device.name], residents.acks[device.name]
            if reply is not None:
                residents.boot(device, attempts=2)
    if held := set(lan.router.held):
        lost |= held - set(lan.router.renew())
    return lost


@pytest.mark.slow
@pytest.mark.first_case_in_ci
@pytest.mark.parametrize("seed", [0, *(pytest.param(x, marks=pytest.mark.slow) for x in range(1, SEEDS))])
def test_after_random_edits_the_preview_agrees_with_the_renewals(lived_in, seed):
    rng = random.Random(seed)
    site = SITE
    applied = 0
    lost6 = set()  # without an answer, the router goes on asking for these
    while applied < EDITS:
        proposed = edited(site, rng, lived_in.residents.addresses)
        try:
            preview = rng.choice(lived_in.servers).ask("config-apply", toml=proposed, prune=True, dry_run=True)
        except ValueError:
            continue
        site = proposed
        applied += 1
        held = {*lived_in.residents.addresses.values(), *lived_in.router.held} - lost6
        answer = rng.choice(lived_in.servers).ask("config-apply", toml=site, prune=True)
        assert named(answer) == named(preview)
        lost = set()
        for _ in range(2):  # a host moves to its address once the former holder has left
            lived_in.pass_time(10)
            lost |= failed_renewals(lived_in)
        certain, possible = named(preview, "address")
        assert certain & held <= lost & held <= certain | possible, preview["changes"]
        lost6 |= {each for each in lost if ":" in each}


CAMERAS = f'{SITE}[[class]]\nname = "cameras"\nmac-prefix = "02:00:5e:10"\n'.replace(
    GUEST_RANGE, f'{GUEST_RANGE}\nonly = ["cameras", "known"]'
)
KNOWN_GUEST = '[[reservation]]\nmac = "02:00:5e:10:00:31"\nname = "Lodger"\nhostname = "lodger"\n'


@pytest.mark.slow
def test_a_loss_is_certain_unless_it_depends_on_what_no_lease_records(lived_in):
    server = lived_in.servers[0]

    def preview(text):
        return named(server.ask("config-apply", toml=text, dry_run=True))

    assert preview(SITE.replace('"yealink"', '["yealink", "snom"]')) == [set(), set()]
    assert preview(SITE.replace('"yealink"', '"yealink-t5"')) == [set(), {"phone"}]
    assert preview(SITE.replace('"yealink"', '"snom"')) == [{"phone"}, set()]
    behind_relay = {each.name for each in DEVICES if each.link == ANNEX}
    assert preview(SITE.replace(f'relays = "{RELAY}"', f'relays = "{ANNEX}2"')) == [set(), behind_relay]
    extender = f'{SITE}[[reservation]]\nmac = "02:00:5e:10:00:06"\naddress = '
    assert preview(f'{extender}"{lived_in.residents.addresses["extender"]}"') == [set(), set()]
    assert preview(f'{extender}"{HOME}30"') == [set(), {"extender", "speaker"}]

    assert named(server.ask("config-apply", toml=CAMERAS + KNOWN_GUEST)) == [set(), set()]
    other_model = CAMERAS.replace('"02:00:5e:10"', '"02:00:5e:11"')
    assert named(server.ask("config-apply", toml=other_model + KNOWN_GUEST)) == [{"guest0", "guest2"}, set()]
    for command, name in ((["reserve", "--remove", "lodger"], "Lodger"), (["deny", "tv"], "Living room TV")):
        for flags in (["--dry-run"], []):
            assert f"  {name}\n" in server.ctl(*command, *flags).partition("1 client loses its address.")[2]


@pytest.mark.slow
def test_reservations_only_keeps_the_range_for_when_it_is_turned_off(lived_in):
    def switch(value, **more):
        values = {"reservations-only": value, **more}
        answer = lived_in.servers[0].ask("set-entry", form="subnet", key=f"subnet {GUESTS}0/24", values=values)
        lived_in.pass_time(10)
        return answer

    visitor = newcomer(1, GUESTS)
    assert switch("true")["clients_affected"] == 3
    assert lived_in.residents.boot(visitor, attempts=1) is None
    assert switch("")["warnings"] == []
    assert 50 <= int(lived_in.residents.boot(visitor).removeprefix(GUESTS)) <= 89

    switch("true", ranges="")
    assert "all its addresses will be leased" in switch("")["warnings"][0]


@pytest.mark.parametrize(
    "criteria",
    [
        {"user_classes": (b"lab",)},
        {"sent": (Sent(93, parts=(b"\0\7",)),)},
        {"sent": (Sent(43, beginnings=(b"ap",), path=(2, 1)),)},
        {"sent": (Sent(125, patterns=(Pattern(4, ((1, b"ab"),), False, False),), path=(3561, 1)),)},
    ],
)
def test_the_sampled_options_put_a_client_into_each_combination_of_classes(criteria):
    classes = [ClientClass("kiosks", user_classes=(b"kiosk",)), ClientClass("tested", **criteria)]
    found = {Classifier(classes).memberships(Message(options=each), None, {}) for each in samples(classes)}
    assert found == {0b00, 0b01, 0b10, 0b11}
