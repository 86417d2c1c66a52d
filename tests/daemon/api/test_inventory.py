"""Groups and names that an operator gives to devices are kept, and every unanswered device is explained."""

from ipaddress import IPv4Address

import pytest

from ddhcp import dhcp6
from ddhcp.core import events as e
from ddhcp.dhcp import constants as c
from ddhcp.dhcp6 import constants as c6
from support.lived_in.network import HOME, newcomer
from support.lived_in.virtual import lived_in

__all__ = ["lived_in"]
pytestmark = pytest.mark.slow

TABLET = newcomer(1, HOME)
MAC = TABLET.mac.hex(":").upper()
FILTER = IPv4Address(f"{HOME}54")
CHILDREN = f'[[class]]\nname = "children"\noptions.dns-servers = "{FILTER}"\n'
DISCOVER = bytes((c.OPT_MESSAGE_TYPE, 1, c.DISCOVER, c.OPT_PARAMETER_LIST, 1, 6))


def send(lan, options, *, mac=TABLET.mac, giaddr=bytes(4), waited_s=0.0):
    """Send a request to the first server, and return the replies."""
    header = b"\1\1\6\0" + bytes(20) + giaddr + mac.ljust(208, b"\0")
    data = header + c.MAGIC_COOKIE + options + b"\xff"
    lan.answers.clear()
    lan.feed(0, e.DhcpReceived("client0", data, 0, c.BROADCAST_ADDRESS, waited_s=waited_s))
    lan.pass_time(5)
    return [each.message for each in lan.answers]


def is_filtered(lan, mac=TABLET.mac):
    (offer,) = send(lan, DISCOVER, mac=mac)
    return offer.options[6] == FILTER.packed


def said(server, *command):
    return " ".join(server.ctl(*command).split())


def test_a_class_without_criteria_has_only_its_assigned_members(lived_in):
    server = lived_in.servers[1]
    server.ask("set-entry", form="class", values={"name": "from the dashboard"})
    server.ask("config-merge", toml=CHILDREN)
    assert not is_filtered(lived_in)
    server.ctl("reserve", MAC, "--class", "children")
    assert is_filtered(lived_in)
    assert not is_filtered(lived_in, newcomer(2, HOME).mac)
    server.ctl("reserve", "--remove", MAC)
    assert not is_filtered(lived_in)


def test_a_reservation_keeps_the_name_by_which_it_was_made(lived_in):
    server = lived_in.servers[0]
    labelled = newcomer(2, HOME)
    server.ctl("label", labelled.mac.hex(":"), "Front door")
    for device in (TABLET, labelled):
        lived_in.residents.boot(device)
        lived_in.pass_time(5)
        server.ctl("reserve", device.name)
    for export in (["config", "show"], ["reserve", "--csv"]):
        listed = lived_in.servers[1].ctl(*export)
        assert (TABLET.name in listed, "Front door" in listed, labelled.name in listed) == (True, True, False)

    assert "DNS publishes the name cam.garage as cam," in said(server, "reserve", MAC, "--name", "cam.garage")
    assert "DNS" not in said(server, "label", MAC, "Camera")
    assert "DNS does not publish" in said(server, "reserve", MAC, "--name", "42")
    assert "DNS" not in said(server, "reserve", MAC, "--name", "Cam-Garage")


def test_each_readable_request_that_gets_no_answer_is_explained(lived_in):
    server = lived_in.servers[0]
    long_id = 2 * (bytes((c.OPT_CLIENT_ID, 200)) + b"x" * 200)
    for words, options, further in [
        ("(giaddr) is no unicast address", DISCOVER, {"giaddr": b"\xff" * 4}),
        ("longer than 255 bytes", DISCOVER + long_id, {}),
        ("too busy", DISCOVER, {"waited_s": 60.0}),
        ("messages of that type", bytes((c.OPT_MESSAGE_TYPE, 1, 42)), {}),
        ("messages of that type", bytes((c.OPT_MESSAGE_TYPE, 1, c.OFFER)), {}),
        ("BOOTP client is served only if", b"", {}),
    ]:
        assert send(lived_in, options, **further) == []
        assert words in said(server, "explain", MAC)
        assert words in said(server, "refused")
    assert "would be offered" not in said(server, "explain", MAC)
    server.ctl("reserve", MAC, f"{HOME}249")
    assert server.json("refused")["refused"] == []
    assert len(send(lived_in, b"")) == 1


@pytest.mark.parametrize(
    ("event", "words"), [(e.Stop(), "server is stopping"), (e.StoreHealth(False), "cannot write to its disk")]
)
def test_so_is_a_request_that_the_server_cannot_serve(lived_in, event, words):
    lived_in.cut = lambda sender, receiver: True  # a stopping server waits for its partner
    lived_in.feed(0, event)
    assert send(lived_in, DISCOVER) == []
    assert words in said(lived_in.servers[0], "refused")
    for device in (MAC, "02:00:00:00:77:77"):
        assert "would be offered" not in said(lived_in.servers[0], "explain", device)


def test_so_is_a_dhcpv6_request(lived_in):
    server = lived_in.servers[0]

    def explanation_after(kind, *, is_multicast=True, options=()):
        request = dhcp6.Message(kind, 1, dict(options))
        request.options[c6.OPT_CLIENT_ID] = b"\0\3\0\1" + TABLET.mac
        request.ias = [dhcp6.Ia(c6.OPT_IA_NA, 1)] if kind in (c6.SOLICIT, c6.REQUEST, c6.RENEW) else []
        lived_in.nodes[0].handle(
            e.Dhcp6Received("client0", request.encode(), 0xFE80 << 112 | 9, 546, is_multicast), lived_in.now
        )
        return said(server, "explain", MAC)

    assert "chose the offer of another" in explanation_after(c6.REQUEST, options={c6.OPT_SERVER_ID: b"\0\4other"})
    assert "must use multicast" in explanation_after(c6.SOLICIT, is_multicast=False)
    assert "lacks the Server Identifier" in explanation_after(c6.REQUEST)
    assert "messages of that type" in explanation_after(99)
    assert "Confirm names no address" in explanation_after(c6.CONFIRM)
    assert "a registration must name an address" in explanation_after(c6.ADDR_REG_INFORM)
    registration = {c6.OPT_IA_ADDRESS: b"\x20" * 24}
    assert "not sent from the address" in explanation_after(c6.ADDR_REG_INFORM, options=registration)
    server.ctl("deny", MAC)
    assert "was not served: the configuration denies" in explanation_after(c6.INFORMATION_REQUEST)
    server.ctl("deny", "--remove", MAC)
    assert "was not served: the configuration denies" not in explanation_after(c6.INFORMATION_REQUEST)
    assert [row["reason"] for row in server.json("refused")["refused"]] == ["no-server-id"]
    assert "meant for another server" in explanation_after(c6.RENEW, options={c6.OPT_SERVER_ID: b"\0\4other"})
    assert server.json("refused")["refused"] == []
