"""A mesh is upgraded node by node, gets a second uplink, and meets one failure after another."""

from functools import partial

from .on_bridge import BridgedNode
from .steps import await_test, expect_alive, expect_online, offer_uplink, recovery, set_up_ddhcp, upgrade, wire
from .village import COMMON_ADDRESS, OUTSIDE, TEST_HOST, Call, Device, Node, Village, eventually, step

_LAST_ADDRESS = "10.0.255.254"  # an existing mesh may use any address of its network
_ELECTION_S = 25  # longer than a standby waits before it takes over


def play(village: Village) -> None:
    first, plain, second = nodes = [BridgedNode(village, number, has_line=number != 3) for number in (2, 3, 4)]
    for node in nodes:
        wire(node)
    set_up_ddhcp(nodes)
    devices = [Device(village, node.number, at=node) for node in nodes]
    phone = devices[1]
    expect_online(devices)
    phone.run(f"ip address add {_LAST_ADDRESS}/17 dev eth0")
    connection = village.connect(phone)
    for node in (second, first, plain):
        with recovery(f"Node {node.number} is upgraded", devices):
            upgrade(node)
        _expect_no_interruption(phone)
        expect_alive(connection)
        phone.run(f"ping -n -c 1 -w 10 -I {_LAST_ADDRESS} {OUTSIDE}")
    calls = [Call(village, device) for device in devices]

    def expect_uplinks(*uplinks: Node) -> None:
        pairs = [(call, node.line_address) for call, node in zip(calls, uplinks, strict=True)]
        eventually(lambda: sum(call.comes_from(line) for call, line in pairs) == len(pairs), "the change of uplink")
        expect_online([phone])

    step("The only uplink's test hosts are silent")
    village.set_silent(TEST_HOST, True)
    offer_uplink(first)
    _expect_no_interruption(phone)
    village.set_silent(TEST_HOST, False)
    await_test(first, "reaches_hosts", "succeeded")

    step("A second uplink stands by, while units restart and the filters are flushed")
    offer_uplink(second)
    await_test(second, "reaches_hosts", "succeeded")
    for node in nodes:
        node.run("systemctl restart mesh-node dnsmasq nftables; systemctl reload mesh-node nftables; nft flush ruleset")
        eventually(partial(node.network.run, "nft list tables"), "the filters")
    expect_online(devices)
    expect_uplinks(first, first, first)

    step("The test hosts fall silent for both lines, and return")
    connection = village.connect(phone)
    for is_silent, result in ((True, "failed"), (False, "succeeded")):
        village.set_silent(TEST_HOST, is_silent)
        for node in (first, second):
            await_test(node, "reaches_hosts", result)
        _expect_no_interruption(phone)
        expect_alive(connection)

    expect_uplinks(first, first, first)
    with recovery("The first line fails", devices):
        village.set_silent(first.line_address, True)
        expect_uplinks(second, second, second)

    step("The second line fails too, and local names still resolve")
    village.set_silent(second.line_address, True)
    plain.run("echo 10.0.128.50 printer >>/etc/hosts; systemctl restart dnsmasq")
    assert "timed out" not in phone.run(f"busybox nslookup -type=aaaa printer. {COMMON_ADDRESS} 2>&1 || true")
    with recovery("The first line returns", devices):
        village.set_silent(first.line_address, False)

    step("The second line returns, and stands by")
    village.set_silent(second.line_address, False)
    await_test(second, "reaches_hosts", "succeeded")
    _expect_no_interruption(phone)
    expect_uplinks(first, first, first)

    await_test(first, "is_established", "succeeded")
    with recovery("The mesh splits between the uplinks", devices):
        village.cables.run("ip link set mesh4 nomaster")
    expect_uplinks(first, first, second)
    step("The split heals")
    village.cables.run("ip link set mesh4 master air")
    expect_uplinks(first, first, first)  # it has been active for longer

    with recovery("The active uplink's cable is pulled", devices):
        village.cables.run("ip link set wan2 down")
    village.cables.run("ip link set wan2 up")
    step("keepalived crashes on the active uplink, whose owner then withdraws the offer")
    second.run("systemctl kill --signal=KILL mesh-uplink")
    second.change_setting("UPLINK=no")
    expect_uplinks(first, first, first)
    expect_online(devices)


def _expect_no_interruption(device: Device) -> None:
    assert " 0% packet loss" in device.run(f"ping -n -q -c {_ELECTION_S} {OUTSIDE}")
