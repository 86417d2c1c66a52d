"""The features of the lived-in network work together."""

import re
from dataclasses import replace
from itertools import count, takewhile

import pytest

from ddhcp.dhcp6.constants import SOLICIT
from ddhcp.settings import parse
from ddhcp.sim.disk import Disk
from support.lived_in.network import (
    ANNEX,
    DEVICES,
    FREE_AT_HOME,
    GUESTS,
    HOME,
    PREFIX,
    SERVERS,
    newcomer,
)
from support.lived_in.residents import Residents
from support.lived_in.virtual import LivedInLan, lived_in

__all__ = ["lived_in"]


def fill(lan: LivedInLan, first: int = 0) -> int:
    return len(list(takewhile(lan.residents.boot, map(newcomer, count(first)))))


@pytest.mark.slow
def test_each_device_gets_what_the_configuration_promises(lived_in: LivedInLan) -> None:
    residents = lived_in.residents
    residents.renew(DEVICES)
    addresses = residents.addresses
    assert {x.name: x.reserved for x in DEVICES if x.reserved}.items() <= addresses.items()
    assert {name: ack.lease_time_s for name, ack in residents.acks.items()} == {x.name: x.lease_s for x in DEVICES}
    assert addresses["phone"].startswith(f"{HOME}20")
    assert {addresses[x.name].split(".")[2] for x in DEVICES if x.link == ANNEX} == {"3", "4"}
    address, prefix = lived_in.router.held
    assert address.startswith(PREFIX[:-1])
    assert prefix.startswith("2001:db8:1000:")
    for server in lived_in.servers:
        assert {row["address"] for row in server.json("leases")["clients"]} == set(addresses.values())
    assert fill(lived_in) == FREE_AT_HOME


@pytest.mark.slow
def test_a_pool_is_called_full_exactly_if_a_new_client_gets_nothing(lived_in: LivedInLan) -> None:
    def full() -> str:
        lived_in.pass_time(15)
        return "".join(x["text"] for x in lived_in.servers[0].json("status")["problems"] if x["name"] == "pool-full")

    assert not full(), "the annex is full, but its relay agent has a second subnet"
    fill(lived_in)
    assert f"free in {HOME}0/24 (39 of 39 taken), so" in full(), "the phones' range helps no other device"
    assert list(takewhile(lived_in.residents.boot, (newcomer(n, ANNEX) for n in count(20))))
    assert f"{ANNEX}0/24, 192.168.4.0/24 (23 of 23 taken)" in full()


@pytest.mark.slow
@pytest.mark.parametrize("dead", [0, 1])
def test_either_server_alone_keeps_all_devices(lived_in: LivedInLan, dead: int) -> None:
    residents = lived_in.residents
    lived_in.kill(dead)
    residents.rebind(residents.awake)
    served = fill(lived_in)
    assert 0 < served < FREE_AT_HOME
    residents.reboot(residents.asleep)
    lived_in.start(dead)
    assert fill(lived_in, served) == FREE_AT_HOME - served
    residents.renew(DEVICES)


@pytest.mark.slow
def test_after_a_power_cut_each_subnet_waits_for_its_own_leases_and_all_views_agree(lived_in: LivedInLan) -> None:
    lived_in.stopped.update((0, 1))
    lived_in.pass_time(700)
    lived_in.start(0)
    survivor = lived_in.manage_anew(0)
    declared = survivor.json("peer-down", "cellar")
    waits = survivor.json("status")["redundancy"]["waits"]
    assert [x["ends_s"] for x in declared["waits"]] == pytest.approx([x["ends_s"] for x in waits], abs=3)
    ends_s = {subnet: x["ends_s"] for x in waits[::-1] if x["addresses"] == "partners-free" for subnet in x["subnets"]}
    assert waits[0]["reason"] == "served-alone"
    assert ends_s[f"{GUESTS}0/24"] < 700 < 7 * 86400 < ends_s[f"{HOME}0/24"] == max(ends_s.values()) < 8 * 86400
    assert "end-wait" not in declared["takeover"], "the survivor still has addresses"
    explained = [survivor.json("explain", f"{HOME}{n}")["because"] for n in range(100, 140)]
    withheld = sum("end-wait" in " ".join(because) for because in explained)

    lived_in.pass_time(700)
    for expired in (x for x in DEVICES if x.link == GUESTS):
        del lived_in.residents.acks[expired.name]
    guests = [newcomer(n, GUESTS) for n in range(100, 130)]
    assert all(map(lived_in.residents.boot, guests))
    assert fill(lived_in) == FREE_AT_HOME - withheld < FREE_AT_HOME
    assert "`ddhcpctl end-wait`" in str(survivor.json("status")["attention"])
    survivor.json("end-wait")
    assert fill(lived_in, FREE_AT_HOME - withheld) == withheld


def explained(lan: LivedInLan, server: int, address: str) -> str:
    return " ".join(lan.servers[server].ask("explain", subject=address)["because"])


def free_at_home(lan: LivedInLan) -> list[str]:
    return [x for n in range(100, 140) if (x := f"{HOME}{n}") not in lan.residents.addresses.values()]


@pytest.mark.slow
@pytest.mark.parametrize("survivor", [0, 1])
def test_a_server_is_replaced_while_reservations_change_and_then_the_survivor_fails(
    lived_in: LivedInLan, survivor: int
) -> None:
    residents, new = lived_in.residents, 2
    lived_in.kill(1 - survivor)
    lived_in.servers[survivor].json("retire", SERVERS[1 - survivor])
    lived_in.join()
    withheld = [x for x in free_at_home(lived_in) if "withheld for another" in explained(lived_in, survivor, x)]
    assert withheld == [x for x in free_at_home(lived_in) if "withheld for another" in explained(lived_in, new, x)]

    tv, host = DEVICES[0], newcomer(50)
    for device, address in ((tv, residents.addresses["tv"]), (host, withheld[0])):
        lived_in.servers[new].json("reserve", device.mac.hex(":"), address)
    residents.rebind(residents.awake)
    assert residents.boot(host) not in withheld
    assert fill(lived_in) == FREE_AT_HOME - len(withheld) - 1

    lived_in.pass_time(300)
    residents.rebind(residents.awake)
    lived_in.pass_time(330)
    residents.rebind(x for x in residents.awake if x is not host)
    assert residents.boot(host) == withheld[0]
    assert [lived_in.servers[x].json("status")["redundancy"]["waits"] for x in (survivor, new)] == [[], []]

    lived_in.kill(survivor)
    residents.rebind(residents.awake)
    residents.reboot(x for x in residents.asleep if x.link != GUESTS)
    held = lived_in.router.held
    lived_in.router.rebind()
    assert lived_in.router.held == held


@pytest.mark.slow
def test_removed_reservations_of_both_families_are_withheld_beside_a_retired_server(lived_in: LivedInLan) -> None:
    survivor, host = lived_in.servers[0], newcomer(50).mac.hex(":")
    reserved = [free_at_home(lived_in)[0], "2001:db8:1000:7700::/56"]
    for address in reserved:
        survivor.json("reserve", host, address)
    lived_in.pass_time(70)
    lived_in.kill(1)
    other = newcomer(51).mac.hex(":")
    survivor.json("reserve", other, "2001:db8:1000:7800::/56")
    assert "go by the earlier reservations" in survivor.json("reserve", "--remove", other)["warning"]
    survivor.json("retire", "cellar")
    lived_in.pass_time(700)
    survivor.json("reserve", "--remove", host)
    for address in reserved:
        assert re.search("was reserved.*withheld for another 7d", explained(lived_in, 0, address))
        assert "is over" not in survivor.ctl("explain", address)
    assert "Expired and released addresses are withheld" in str(survivor.json("status")["problems"])
    assert "kept" in survivor.ctl("leases")
    lived_in.start(0)
    assert fill(lived_in) == FREE_AT_HOME - 1
    survivor = lived_in.manage_anew(0)
    for _ in range(12):
        assert not lived_in.residents.boot(newcomer(60), attempts=1)
    said = {x["name"]: x["text"] for x in survivor.json("status")["problems"]}
    assert all("for another 7d" in said[name] for name in ("pool-full", "clients-unanswered"))
    survivor.json("end-wait")
    assert lived_in.residents.boot(newcomer(60)) == reserved[0]


@pytest.mark.slow
def test_a_replacement_names_the_survivor_whose_wait_it_cannot_end(lived_in: LivedInLan) -> None:
    survivor = lived_in.retire_after_service_alone()
    survivor.json("config", "set", "lease-time=30d", "--yes")
    lived_in.join()
    own, new = (max(x["ends_s"] for x in lived_in.servers[n].json("status")["redundancy"]["waits"]) for n in (0, 2))
    assert 7 * 86400 < new == pytest.approx(own, abs=10)
    addresses = [*free_at_home(lived_in), *(f"{GUESTS}{n}" for n in range(50, 90))]
    withheld = [x for x in addresses if "withheld for another" in explained(lived_in, 0, x)]
    assert len(withheld) > 8
    assert all(re.search("withheld for|attic .* withholds some", explained(lived_in, 2, x)) for x in withheld)

    lived_in.servers[2].json("end-wait")
    assert "a wait runs on attic for another 7d" in str(lived_in.servers[2].json("status")["problems"])
    fill(lived_in)
    for _ in range(12):
        assert not lived_in.residents.boot(newcomer(99), attempts=1)
    (problem,) = (x for x in lived_in.servers[2].json("status")["problems"] if x["name"] == "clients-unanswered")
    assert "a wait runs on attic for another 7d" in problem["text"]
    survivor.json("end-wait")
    lived_in.pass_time(15)
    assert lived_in.residents.boot(newcomer(99))
    assert "withh" not in " ".join(explained(lived_in, 2, x) for x in free_at_home(lived_in))


@pytest.mark.slow
@pytest.mark.parametrize("off_s", [10, 700], ids=["synchronising", "waiting"])
def test_a_new_ipv6_client_is_not_turned_away_during_a_short_wait(lived_in: LivedInLan, off_s: int) -> None:
    lived_in.stopped.update((0, 1))
    lived_in.pass_time(off_s)
    lived_in.restart(0)
    client = lived_in.client()
    advertised = next(filter(None, (client.send(SOLICIT) for _ in range(100))))
    assert [len(ia.leases) for ia in advertised.ias] == [1, 1]


@pytest.mark.slow
def test_partners_with_different_lead_times_both_say_so(lived_in: LivedInLan) -> None:
    def said(server: int) -> str:
        return "".join(x["text"] for x in lived_in.servers[server].json("status")["problems"])

    assert "differ" not in said(0) + said(1)
    manager = lived_in.servers[1].shared_config
    manager.prepare_reload(parse(b"failover.lead-time = 3600", "lan.toml"))
    manager.finish_reload()
    lived_in.pass_time(30)
    for server in (0, 1):
        assert "failover.lead-time differs: 600s at attic; 3600s at cellar." in said(server)


@pytest.mark.slow
def test_retire_and_peer_down_name_a_longer_wait_that_already_runs(lived_in: LivedInLan) -> None:
    lived_in.stop(1)
    lived_in.kill(0)
    lived_in.start(1)
    lived_in.restart(0, Disk())
    survivor = lived_in.manage_anew(0)
    lived_in.pass_time(30)
    lived_in.kill(1)
    answers = [" ".join(survivor.ctl(command, "cellar").split()) for command in ("peer-down", "retire")]
    lived_in.run_for(700)
    assert not lived_in.residents.boot(newcomer(1))
    survivor.json("end-wait")
    assert lived_in.residents.boot(newcomer(1))
    for answer in answers:
        assert re.search(f"another 7d 04h in {HOME}0/24.*`ddhcpctl end-wait`.*cannot end sooner.*another 10m", answer)


@pytest.mark.slow
def test_a_range_that_is_moved_during_a_wait_is_reported_with_that_wait(lived_in: LivedInLan) -> None:
    lived_in.kill(1)
    lived_in.pass_time(65)
    lived_in.servers[0].json("retire", "cellar")
    lived_in.join()
    moved = f'[[subnet]]\nnetwork = "{HOME}0/24"\nranges = "{HOME}60-{HOME}63"'
    lived_in.servers[0].ask("config-apply", toml=moved, prune=True)
    for _ in range(5):
        assert not lived_in.residents.boot(newcomer(1))
    for number in lived_in.running():
        texts = {x["name"]: x["text"] for x in lived_in.servers[number].ask("status")["problems"]}
        assert "4 free addresses for another" in texts["clients-unanswered"]
        assert "withheld for another" in texts["takeover-pending"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "setting",
    ["dhcp.next-server", "options.tftp-server-name", '[[class]]\nname = "pxe"\nvendor-class = "PXE"\noptions.66'],
)
def test_a_boot_server_inside_a_range_is_not_leased(lived_in: LivedInLan, setting: str) -> None:
    server = min(free_at_home(lived_in))
    lived_in.servers[0].ask("config-apply", toml=f'{setting} = "{server}"', merge=True)
    fill(lived_in)
    assert free_at_home(lived_in) == [server]


@pytest.mark.slow
def test_a_device_that_is_replugged_on_a_full_link_frees_the_address_of_its_first_port(lived_in):
    residents = lived_in.residents
    till = residents.devices["till"]
    residents.release(till)
    lived_in.pass_time(30)

    def plug(device, port):
        return Residents(lived_in.deliver).boot(replace(device, port=(port,)), attempts=1)

    laptop = newcomer(1, ANNEX)
    assert plug(laptop, b"port22") == till.reserved
    assert plug(laptop, b"port9").startswith("192.168.4.")
    lived_in.pass_time(2)
    assert plug(newcomer(2, ANNEX), b"port22") == till.reserved
