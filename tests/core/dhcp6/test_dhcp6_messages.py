"""One server answers each DHCPv6 message as RFC 8415 18.3 says."""

from dataclasses import replace

import pytest

from ddhcp.core import effects as f
from ddhcp.core import events as e
from ddhcp.core.clients.dhcp6 import holders
from ddhcp.core.clients.dhcp6.holders import MAX_IAS_PER_CLIENT
from ddhcp.core.policy import ClientClass, Network, Policy, PrefixPool, Profile, Reservation, Subnet, Subnet6
from ddhcp.dhcp6 import Ia, IaLease, Message, Relay
from ddhcp.dhcp6 import constants as c
from support.dhcp6 import NA, PD, SUBNET, Lan6, address, addresses, ia, prefix, valid, withdrawn
from support.virtual_lan import LEASE_S, mac

SMALL = replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::101"),))
FAR = Subnet6(prefix("2001:db8:2::/64"))


def server(*subnets6, **policy):
    return Lan6(1, policy=Policy(subnets6=subnets6 or (SUBNET,), **policy))


def relay(link="2001:db8:2::1", **options):
    codes = {"port": c.OPT_INTERFACE_ID, "mac": 79}
    return [Relay(0, address(link), address("fe80::99"), {codes[name]: value for name, value in options.items()})]


def test_a_client_gets_and_keeps_an_address_and_a_prefix():
    client = server().client()
    held = client.boot()
    assert address(held[0]) in SUBNET.network
    assert prefix(held[1]).length == 56
    assert prefix(held[1]).first in SUBNET.prefix_pools[0].prefix
    assert {(each.t1_s, each.t2_s) for each in client.reply.ias} == {(LEASE_S // 2, LEASE_S * 4 // 5)}
    assert client.renew() == client.rebind() == client.boot() == held
    assert client.valid_s == LEASE_S


def test_the_reply_waits_for_the_rows_of_all_its_ias():
    lan = server()
    client = lan.client()
    offered = client.send(c.SOLICIT)
    request = Message(c.REQUEST, 1, {c.OPT_CLIENT_ID: client.duid, c.OPT_SERVER_ID: offered.server_id}, offered.ias)
    effects = lan.feed(0, e.Dhcp6Received("client0", request.encode(), address("fe80::1"), 546, True))
    (at,) = [at for at, each in enumerate(effects) if isinstance(each, f.SendDhcp6)]
    assert sum(isinstance(each, f.SaveLease) for each in effects[:at]) == 2
    assert (effects[at].durable, effects[at].binding) == (True, None)


def test_configured_lifetimes_and_options_apply():
    dns = address("2001:db8::53").to_bytes(16, "big")
    options = {c.OPT_DNS_SERVERS: bytes(16) + dns, c.OPT_INFORMATION_REFRESH_TIME: b"\0\0\4\0", 59: b"http://x/"}
    profile = Profile(
        lease_time_s=4000, preferred_lifetime_s=3000, renewal_time_s=1000, rebinding_time_s=2000, options6=options
    )
    profile = replace(profile, forced6=frozenset([c.OPT_INFORMATION_REFRESH_TIME]))
    client = server(replace(SUBNET, profile=profile)).client(options={c.OPT_ORO: b"\0\x17"})
    client.boot()
    assert {(x.t1_s, x.t2_s, y.preferred_s, y.valid_s) for x in client.reply.ias for y in x.leases} == {
        (1000, 2000, 3000, 4000)
    }
    assert client.reply.options[c.OPT_DNS_SERVERS] == address("2001:db8:1::2").to_bytes(16, "big") + dns
    assert not {59, c.OPT_INFORMATION_REFRESH_TIME} & client.reply.options.keys()
    assert c.OPT_INFORMATION_REFRESH_TIME in client.send(c.INFORMATION_REQUEST, []).options


@pytest.mark.parametrize("kind", [NA, PD], ids=["with an address", "without a prefix"])
def test_an_advertise_has_the_requested_options_and_the_configured_preference(kind):
    options = {c.OPT_PREFERENCE: b"\7", c.OPT_INFORMATION_REFRESH_TIME: b"\0\0\4\0", 59: b"http://x/"}
    subnet = replace(SUBNET, prefix_pools=(), profile=Profile(options6=options))
    advertise = server(subnet).client(kinds=[kind], options={c.OPT_ORO: b"\0\x20\0\x3b"}).send(c.SOLICIT)
    assert options.items() <= advertise.options.items()


def test_a_reservation_outlasts_a_reload_without_changes():
    def hosts():
        return (Reservation((mac(1),), address6=address("2001:db8:1::7")),)

    lan = server(reservations=hosts())
    client = lan.client(kinds=[NA])
    assert client.boot() == ["2001:db8:1::7"]
    lan.edit(reservations=hosts())
    assert client.renew() == client.boot() == ["2001:db8:1::7"]


def test_a_client_moves_to_its_reservation_although_the_first_reply_is_lost():
    lan = server()
    client = lan.client(kinds=[PD])
    dynamic, reserved = client.boot(), ["2001:db8:7::/48"]
    lan.edit(reservations=(Reservation((mac(1),), prefix6=prefix(*reserved)),))
    assert any(valid(client.send(c.RENEW), PD) == reserved for _ in range(2))  # the first may claim its block
    assert client.renew() == reserved
    assert withdrawn(client.reply) == dynamic


def test_a_full_range_is_reported_inside_the_ia_and_a_release_frees_it():
    lan = server(SMALL)
    first, second, third = (lan.client() for _ in range(3))
    assert {first.boot()[0], second.boot()[0]} == {"2001:db8:1::100", "2001:db8:1::101"}
    advertise = third.send(c.SOLICIT)
    assert [each.status for each in advertise.ias] == [c.STATUS_NO_ADDRS_AVAIL, None]
    assert c.OPT_PREFERENCE not in advertise.options
    answer = first.send(c.RELEASE)
    assert [each.status for each in (answer, *answer.ias)] == [c.STATUS_SUCCESS] * 3
    assert [each.status for each in first.send(c.RELEASE).ias] == [c.STATUS_NO_BINDING] * 2
    assert third.boot()[0] == first.held[0]


def test_nobody_releases_or_takes_the_lease_of_another():
    lan = server()
    holder, thief = lan.client(), lan.client()
    held = holder.boot()
    thief.server_id, thief.ias = holder.server_id, holder.ias
    assert [each.status for each in thief.send(c.RELEASE).ias] == [c.STATUS_NO_BINDING] * 2
    assert not set(valid(thief.send(c.REQUEST), NA)) & set(held)
    assert len(thief.renew()) == 2
    assert withdrawn(thief.reply) == held
    assert holder.renew() == held


def test_a_declined_address_is_withheld():
    lan = server(SMALL)
    client = lan.client(kinds=[NA])
    declined = client.boot()
    assert client.send(c.DECLINE).status == c.STATUS_SUCCESS
    assert client.boot() not in ([], declined)
    assert lan.client(kinds=[NA]).boot() == []


@pytest.mark.parametrize(
    ("named", "status"), [("2001:db8:1::5", c.STATUS_SUCCESS), ("2001:db8:2::5", c.STATUS_NOT_ON_LINK)]
)
def test_confirm_goes_by_the_prefix(named, status):
    client = server(SUBNET, FAR).client()
    assert client.send(c.CONFIRM, [ia(NA, named)]).status == status
    assert client.send(c.CONFIRM, [ia(NA)]) is None


def test_a_foreign_address_is_not_on_link_and_is_replaced_at_a_renewal():
    client = server().client(kinds=[NA])
    client.server_id, client.ias = client.send(c.SOLICIT).server_id, [ia(NA, "2001:db8:9::1")]
    assert client.send(c.REQUEST).ias[0].status == c.STATUS_NOT_ON_LINK
    assert address(client.renew()[0]) in SUBNET.network
    assert withdrawn(client.reply) == ["2001:db8:9::1"]


def test_an_empty_ia_in_a_rebind_keeps_its_prefix():
    client = server().client()
    held = client.boot()
    assert valid(client.send(c.REBIND, [Ia(PD, 1)]), PD) == held[1:]


def test_a_client_of_a_former_server_keeps_what_is_free():
    client = server(SMALL).client()
    client.ias = [ia(NA, "2001:db8:1::101"), ia(PD, "2001:db8:1012:3400::/56")]
    assert client.rebind() == ["2001:db8:1::101", "2001:db8:1012:3400::/56"]


def test_each_ia_gets_its_own_up_to_a_limit():
    client = server().client()
    client.ias = [Ia(PD, iaid) for iaid in range(MAX_IAS_PER_CLIENT)]
    assert len(set(client.boot())) == MAX_IAS_PER_CLIENT
    assert client.send(c.REQUEST, [Ia(PD, 99)]).ias[0].status == c.STATUS_NO_PREFIX_AVAIL
    assert len(client.renew()) == MAX_IAS_PER_CLIENT


@pytest.mark.parametrize(("hint", "length"), [(0, 56), (60, 60), (62, 60), (58, 56), (48, 56)])
def test_a_length_hint_selects_the_pool(hint, length):
    pools = (*SUBNET.prefix_pools, PrefixPool(prefix("2001:db8:2000::/48"), 60))
    advertise = (
        server(replace(SUBNET, prefix_pools=pools)).client().send(c.SOLICIT, [Ia(PD, 1, leases=[IaLease(0, hint)])])
    )
    assert advertise.ias[0].leases[0].length == length


@pytest.mark.parametrize("is_enabled", [False, True])
def test_rapid_commit_needs_the_setting(is_enabled):
    answer = server(rapid_commit=is_enabled).client(options={c.OPT_RAPID_COMMIT: b""}).send(c.SOLICIT)
    assert (answer.kind == c.REPLY, answer.rapid_commit, len(valid(answer, PD))) == (is_enabled, is_enabled, 1)


def test_a_unicast_or_a_message_for_another_server_is_not_answered():
    lan = server()
    client = lan.client()
    client.boot()
    request = Message(c.RENEW, 1, {c.OPT_CLIENT_ID: client.duid, c.OPT_SERVER_ID: client.server_id}, client.ias)
    effects = lan.feed(0, e.Dhcp6Received("client0", request.encode(), address(client.held[0]), 546, False))
    assert not any(isinstance(each, f.SendDhcp6) for each in effects)
    client.server_id = b"\0\4" + bytes(16)
    assert client.renew() == []


def test_a_client_that_chooses_another_server_no_longer_waits():
    lan = server(SMALL)
    holders = [lan.client(kinds=[NA]) for _ in range(2)]
    assert all(holder.boot() for holder in holders)
    client = lan.client(kinds=[NA])
    client.send(c.SOLICIT)
    assert lan.nodes[0].inspect.totals().ipv6.waiting == 1
    client.server_id = b"\0\4" + bytes(16)
    client.send(c.REQUEST, holders[0].ias)
    assert lan.nodes[0].inspect.totals().ipv6.waiting == 0


def test_a_relay_selects_the_subnet_and_can_be_restricted():
    lan = server(SUBNET, FAR)
    assert address(lan.client(kinds=[NA], relays=relay()).boot()[0]) in FAR.network
    assert lan.client(relays=relay("2001:db8:3::1")).send(c.SOLICIT) is None
    lan.edit(subnets6=(SUBNET, replace(FAR, relays=(prefix("2001:db8:3::1"),))))
    assert lan.client(relays=relay()).send(c.SOLICIT) is None
    assert address(lan.client(kinds=[NA], relays=relay("2001:db8:3::1")).boot()[0]) in FAR.network


@pytest.mark.parametrize(
    ("matched_by", "relays"),
    [
        ({"duids": (b"\0\4" + (1).to_bytes(16, "big"),)}, relay()),
        ({"hardware_addresses": (mac(7),)}, relay(mac=b"\0\1" + mac(7))),
        ({"circuit_ids": (b"port 7",)}, relay(port=b"port 7")),
    ],
)
def test_a_reservation_gives_address_and_prefix(matched_by, relays):
    host = Reservation(address6=address("2001:db8:2::7"), prefix6=prefix("2001:db8:7::/48"), **matched_by)
    lan = server(SUBNET, FAR, reservations=(host,))
    client = lan.client(relays=relays)
    assert client.boot() == client.renew() == ["2001:db8:2::7", "2001:db8:7::/48"]
    assert "2001:db8:2::7" not in lan.client(relays=relay()).boot()


def test_a_host_keeps_its_reservation_under_a_new_duid_but_not_on_two_ias():
    lan = server(reservations=(Reservation((mac(1),), address=0x0A000090, address6=address("2001:db8:1::7")),))
    client = lan.client(kinds=[NA])
    assert client.boot() == ["2001:db8:1::7"]
    client.duid, client.ias = b"\0\2other", [Ia(NA, 1), Ia(NA, 2)]
    held = client.boot()
    assert held[0] == "2001:db8:1::7" != held[1]
    assert client.renew() == held
    assert lan.boot(1)
    assert lan.held[1] == 0x0A000090


def test_classes_and_the_deny_list_apply():
    phones = ClientClass("phones", (b"phone",), ranges6=(addresses("2001:db8:1::a0", "2001:db8:1::af"),))
    banned = ClientClass("banned", mac_prefixes=(mac(2),), deny=True)
    lan = server(classes=(phones, banned), denied=frozenset([mac(3)]))
    assert lan.client(options={16: bytes(4) + b"\0\7phone 1"}).boot()[0].startswith("2001:db8:1::a")
    assert [len(lan.client().boot()) for _ in range(3)] == [0, 0, 2]


def test_hooks_and_log_events_of_ipv4_do_not_meet_ipv6():
    lan = server()
    client = lan.client()
    held = client.boot()
    client.send(c.RELEASE)
    calls = [arguments[:2] for _, arguments in lan.hooks if arguments[0] != "endlearning"]
    assert calls == [(name, each) for name in ("lease6", "release6") for each in held]
    assert not any("224." <= str(log.fields.get("address", ""))[:4] <= "255." for _, log in lan.logs)
    assert not lan.logged("lease-granted")


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize("by", [{"hardware_addresses": (mac(1),)}, {"duids": (b"\0\4" + (1).to_bytes(16, "big"),)}])
def test_separate_reservations_of_one_host_do_not_shadow_each_other(order, by):
    hosts = Reservation((mac(1),), address=0x0A000090), Reservation(prefix6=prefix("2001:db8:7::/48"), **by)
    lan = server(reservations=hosts[::order], subnets=(Subnet(Network(0x0A000000, 24)),))
    assert lan.client().boot()[1] == "2001:db8:7::/48"
    assert lan.boot(1)
    assert lan.held[1] == 0x0A000090


def test_a_class_can_be_limited_to_one_family():
    everybody = ClientClass("all", mac_prefixes=(b"\2",), profile=Profile(lease_time_s=900), subnets6=(SUBNET.network,))
    lan = server(classes=(everybody,))
    client = lan.client()
    client.boot()
    assert (client.valid_s, lan.boot(1)) == (900, LEASE_S)


def test_an_ia_without_any_pool_does_not_hasten_the_renewals():
    client = server(replace(SUBNET, is_dynamic=False)).client()
    assert client.boot() == client.renew() != []
    assert client.reply.ias[1].t1_s == LEASE_S // 2


def test_a_client_that_finds_a_pool_full_asks_less_and_less_often():
    lan = server(SMALL)
    first, second, late = lan.client(), lan.client(), lan.client()
    assert [len(client.boot()) for client in (first, second, late)] == [2, 2, 1]

    def t1_s():
        return max(each.t1_s for each in late.reply.ias)

    waits_s = []
    for _ in range(6):
        waits_s.append(t1_s())
        lan.run_for(t1_s())
        assert len(late.renew()) == 1
    assert waits_s[0] == 60
    assert waits_s[3] > 1.9 * waits_s[2] > 200
    assert waits_s[4:] == [LEASE_S // 16] * 2
    assert (len(late.boot()), t1_s()) == (1, 60), "a restart begins the back-off again"
    first.send(c.RELEASE)
    assert (len(late.renew()), t1_s()) == (2, LEASE_S // 2)


@pytest.mark.parametrize("duid", [b"\0\3\0\1" + mac(7), b"\0\1\0\1time" + mac(7)], ids=["DUID-LL", "DUID-LLT"])
def test_a_mac_address_in_the_duid_counts_unless_the_relay_tells_another(duid):
    lan = server(SUBNET, FAR, reservations=(Reservation((mac(7),), address6=address("2001:db8:2::7")),))
    assert lan.client(kinds=[NA], duid=duid, relays=relay(mac=b"\0\1" + mac(8))).boot() != ["2001:db8:2::7"]
    assert lan.client(kinds=[NA], duid=duid, relays=relay()).boot() == ["2001:db8:2::7"]


@pytest.mark.parametrize("reserved", ["2001:db8:1000:100::/56", "2001:db8:ff00:200::/56"], ids=["in a pool", "outside"])
def test_a_replaced_router_gets_a_prefix_and_later_that_of_its_line(reserved):
    lan = server(reservations=(Reservation(circuit_ids=(b"line",), prefix6=prefix(reserved)),))
    old, new = (lan.client(kinds=[PD], relays=relay("2001:db8:1::fe", port=b"line")) for _ in range(2))
    assert old.boot() == [reserved]
    assert new.boot() not in ([], [reserved])
    assert lan.logged("dhcp6-reservation-unavailable")
    old.send(c.RELEASE)
    assert new.renew() == [reserved]


def test_a_hint_counts_in_any_position_and_for_a_router_that_has_a_prefix():
    pools = (PrefixPool(prefix("2001:db8:2000::/48"), 64), *SUBNET.prefix_pools)
    lan = server(replace(SUBNET, prefix_pools=pools))

    def offered(client, *named):
        return valid(client.send(c.SOLICIT, [ia(PD, *named)]), PD)[0]

    router = lan.client(kinds=[PD])
    (held,) = router.boot()
    assert offered(router, "::/56", held) == offered(router, held, "::/56") == offered(router, "::/64") == held
    assert offered(router, "::/56").endswith("/56")
    for foreign in ("2001:db8:9999::/64", held):
        assert offered(lan.client(), "::/56", foreign).endswith("/56")
        assert offered(lan.client(), foreign, "::/56").endswith("/56")
    router.ias = [ia(PD, offered(router, "::/56"))]
    wider = valid(router.send(c.REQUEST), PD)
    assert router.boot() == wider != [held]


def test_a_relay_with_a_link_local_address_is_placed_by_an_outer_relay_or_its_interface_id():
    named = Subnet6(prefix("2001:db8:3::/64"), interface_ids=(b"vlan3",))
    lan = server(SUBNET, FAR, named)
    assert address(lan.client(kinds=[NA], relays=relay() + relay("fe80::1")).boot()[0]) in FAR.network
    assert address(lan.client(kinds=[NA], relays=relay("fe80::1", port=b"vlan3")).boot()[0]) in named.network
    assert lan.client(relays=relay("fe80::1", port=b"vlan4")).send(c.SOLICIT) is None
    lan.edit(relays6=(prefix("2001:db8:9::1"),))
    assert lan.client(relays=relay("fe80::1", port=b"vlan3")).send(c.SOLICIT) is None


@pytest.mark.parametrize("sent", [b"\x09localhost", b""])
def test_a_host_is_told_its_reserved_name_although_none_is_published(sent):
    client = server(reservations=(Reservation((mac(1),), hostname=b"printer"),)).client(options={39: b"\1" + sent})
    client.boot()
    assert client.reply.fqdn.labels == (b"printer",)


def test_options_alone_need_no_subnet():
    everyone = Profile(options6={c.OPT_DNS_SERVERS: address("2001:db8::53").to_bytes(16, "big")})
    hosts = (Reservation((mac(2),), profile=Profile(options6={c.OPT_DNS_SERVERS: b""})),)
    lan = Lan6(1, policy=Policy(everyone, hosts, serves_options6=True))
    client, reserved = (lan.client(options={c.OPT_ORO: b"\0\x17"}) for _ in range(2))
    assert everyone.options6.items() <= client.send(c.INFORMATION_REQUEST, []).options.items()
    assert c.OPT_DNS_SERVERS not in reserved.send(c.INFORMATION_REQUEST, []).options
    assert client.send(c.SOLICIT) is None, "another server may have addresses"


@pytest.mark.parametrize("suppressed", [{}, {c.OPT_PREFERENCE: b"", c.OPT_VENDOR_CLASS: b""}])
def test_uefi_http_boot_gets_its_vendor_class_and_an_empty_value_suppresses_what_the_server_adds(suppressed):
    lan = server(everyone=Profile(options6={c.OPT_BOOT_URL: b"http://x/", **suppressed}))
    firmware = lan.client(options={c.OPT_ORO: b"\0\x3b", 16: b"\0\0\1\x57\0\x0fHTTPClient:Arch"})
    advertise = firmware.send(c.SOLICIT)
    assert advertise.vendor_class == (b"" if suppressed else b"HTTPClient")
    assert (c.OPT_PREFERENCE in advertise.options) == (not suppressed)


@pytest.mark.parametrize("servers", [1, 2])
def test_a_client_gets_a_unique_local_and_a_global_address(servers):
    local = Subnet6(prefix("fd00:1::/64"), interface="client0")
    hosts = tuple(Reservation((mac(1),), address6=address(each)) for each in ("fd00:1::9", "2001:db8:1::9"))
    lan = Lan6(servers, policy=Policy(subnets6=(SUBNET,)))
    reserved, early, late = (lan.client(kinds=[NA]) for _ in range(3))
    first = early.boot()
    lan.edit(subnets6=(local, SUBNET), reservations=hosts)
    assert reserved.boot() == reserved.renew() == ["2001:db8:1::9", "fd00:1::9"]
    assert early.renew()[:1] == first
    for client, held in ((early, early.held), (late, late.boot())):
        assert [address(each) in local.network for each in held] == [False, True]
        assert client.renew() == client.rebind() == client.boot() == held
        assert [(each.kind, each.status) for each in client.reply.ias] == [(NA, None)]
    assert [each.status for each in late.send(c.RELEASE).ias] == [c.STATUS_SUCCESS]
    assert {arguments[1] for _, arguments in lan.hooks if arguments[0] == "release6"} == set(late.held)


@pytest.mark.interpreted
def test_departed_clients_leave_the_count_of_leases_and_present_ones_keep_their_limit(monkeypatch):
    monkeypatch.setattr(holders, "FEW_COUNTED", 2)
    lan = server()
    greedy = lan.client()
    greedy.ias = [Ia(NA, iaid) for iaid in range(MAX_IAS_PER_CLIENT)]
    held = greedy.boot()
    for _ in range(40):
        visitor = lan.client()
        assert visitor.boot()
        visitor.send(c.RELEASE)
    assert len(lan.nodes[0]._components.dhcp6.associations.holders._of_duids.by_holder) < 10
    assert greedy.renew() == held
    greedy.ias = [Ia(NA, MAX_IAS_PER_CLIENT)]
    assert greedy.boot() == []


def test_a_client_whose_address_the_partner_has_replaced_is_not_listed_as_refused():
    lan = Lan6(2, policy=Policy(subnets6=(replace(SUBNET, ranges=(addresses("2001:db8:1::100", "2001:db8:1::8ff"),)),)))
    client = lan.client(kinds=(NA,))
    client.ias = [ia(NA, "2001:db8:1::dead")]
    assert client.rebind() not in ([], ["2001:db8:1::dead"])
    lan.run_for(10)
    assert [node.service.refused(lan.now) for node in lan.nodes] == [[], []]
