"""Seeded configurations for dhcpd, dnsmasq and Kea, and clients that exercise them."""

import json
from random import Random

from imported import Probe

NETS = ("10.1.0", "192.168.7", "172.16.5")  # the last one is behind a relay agent
ADDRESSES = ("eth0 10.1.0.1/24", "eth1 192.168.7.1/24")
HOSTS = [f"02:00:0{n % 2}:00:00:0{n}" for n in range(1, 5)]
TIMES = (200, 900, 7200, 86400, 604800)
_SENT = {
    60: (b"PXEClient:Arch:00007:UNDI", b"PXEClient:Arch:00000", b"snom", b"snom370", b"my snom", b"MSFT 5.0"),
    77: (b"iPXE", b"lab"), 93: (b"\0\7", b"\0\0"),
}  # fmt: skip


def probes(rng: Random) -> list[Probe]:
    """Return DISCOVERs with random options from reserved and unknown clients in each network."""
    found = []
    for at, where in enumerate(({}, {"interface": "eth1"}, {"relay": f"{NETS[2]}.1"})):
        for mac in (*HOSTS, *(f"02:00:0{n % 2}:01:0{at}:0{n}" for n in range(8))):
            options = {code: rng.choice(values) for code, values in _SENT.items() if rng.random() < 0.6}
            options |= {51: rng.choice((70, 1000, 10**6)).to_bytes(4)} if rng.random() < 0.15 else {}
            options |= {82: b"\1\2p" + rng.choice((b"1", b"2"))} if "relay" in where else {}
            found.append(Probe(mac, options, **where))
    return found


def _some(rng: Random, choices: list, most: int) -> list:  # type: ignore[type-arg]
    return rng.sample(choices, rng.randint(0, most))


def _expression(rng: Random, tests: list[str], depth: int = 2) -> str:
    if not depth or rng.random() < 0.5:
        return rng.choice(tests)
    form = rng.choice(("({}) and ({})", "({}) or ({})", "{} and {}", "{} or {}", "not ({})"))
    return form.format(_expression(rng, tests, depth - 1), _expression(rng, tests, depth - 1))


_ISC_TESTS = [
    'substring(option vendor-class-identifier, 0, 9) = "PXEClient"', 'option vendor-class-identifier = "snom"',
    'substring(option vendor-class-identifier, 15, 5) = "00007"', 'option user-class = "iPXE"', "exists user-class",
    "option arch = 00:07", "option arch != 00:00", "substring(hardware, 1, 3) = 02:00:01",
    'binary-to-ascii(16, 8, ":", substring(hardware, 0, 4)) = "1:2:0:0"', 'option agent.circuit-id = "p1"',
]  # fmt: skip
_ISC_HEAD = """ping-check off; option arch code 93 = unsigned integer 16;
option space ap; option ap.name code 1 = text; option ap.server code 2 = ip-address;
option pair code 224 = { unsigned integer 16, ip-address, text }; option flags code 225 = array of boolean;"""


def _isc_parameters(rng: Random, depth: int = 1) -> str:
    n = rng.randint(2, 250)
    found = _some(rng, [
        f"option domain-name-servers 10.9.0.{n}, 10.9.1.{n};", f'option domain-name "d{n}.example";',
        f"option routers 10.1.0.{n};", f'filename "f{n}";', f'filename = concat("boot/", "{n}");', 'filename "";',
        f"next-server 10.9.2.{n};", f"default-lease-time {rng.choice(TIMES)};", f"max-lease-time {rng.choice(TIMES)};",
        f'option ap.name "10.0.0.{n}";', f"option ap.server 10.9.3.{n};", "vendor-option-space ap;",
        f'option pair {n} 10.9.4.1 "x";', "option flags on, off;", "option subnet-mask 255.255.0.0;",
        f'option domain-search "a{n}.example", "b.example";', f"option time-offset -{n};",
        f"option dhcp-renewal-time {n // 3 + 9};", f'server-name "s{n}";',
    ], 4)  # fmt: skip
    if depth and rng.random() < 0.25:
        one, two, three = (_isc_parameters(rng, depth - 1) for _ in range(3))
        first, second = (f"({_expression(rng, _ISC_TESTS)})" for _ in range(2))
        found.insert(rng.randint(0, len(found)), rng.choice((
            f"if {first} {{ {one} }}", f"if {first} {{ {one} }} elsif {second} {{ {two} }} else {{ {three} }}",
            f'switch (option user-class) {{ case "iPXE": {one} case "lab": {two} break; default: {three} break; }}',
        )))  # fmt: skip
    return " ".join(found)


def dhcpd(rng: Random) -> str:
    lines, nested = [_ISC_HEAD, _isc_parameters(rng)], dict.fromkeys(NETS, "")
    for name in "ab":
        denial = "deny booting;" if rng.random() < 0.1 else ""
        lines.append(f'class "{name}" {{ match if {_expression(rng, _ISC_TESTS)}; {_isc_parameters(rng)} {denial} }}')
    lines.append(f'class "c" {{ match option vendor-class-identifier; {_isc_parameters(rng)} }}')
    lines.append(f'subclass "c" "snom"; subclass "c" "MSFT 5.0" {{ {_isc_parameters(rng)} }}')
    nested[NETS[0]] += rng.choice(("", "", f'class "d" {{ match if exists arch; {_isc_parameters(rng)} }}'))
    for n, mac in enumerate(HOSTS):
        addresses = ", ".join(f"{net}.{10 + n}" for net in _some(rng, list(NETS), 2))
        own = rng.choice(("", "", f'option host-name "h{n}.example";')) + (addresses and f"fixed-address {addresses};")
        host = f"host h{n} {{ hardware ethernet {mac}; {own} {_isc_parameters(rng)} }}"
        host = rng.choice((host, f"group {{ use-host-decl-names on; {_isc_parameters(rng)}\n  {host} }}"))
        if rng.random() < 0.3:
            nested[rng.choice(NETS)] += f"\n  {host}"
        else:
            lines.append(host)
    for net in NETS:
        whom = rng.choice(('members of "a"', 'members of "c"', "known-clients", "unknown-clients"))
        first = f"pool {{ allow {whom}; range {net}.50 {net}.99; {_isc_parameters(rng)} }}"
        second = f"pool {{ deny {whom}; range {net}.100 {net}.149; {_isc_parameters(rng)} }}"
        plain = f"range {net}.150 {net}.199;"
        pools = rng.choice((plain, f"{plain} deny unknown-clients;", first, f"{first}\n  {second}", f"{first} {plain}"))
        subnet = f"subnet {net}.0 netmask 255.255.255.0 {{ {_isc_parameters(rng)}\n  {pools} {nested[net]} }}"
        around = rng.choice(("", "group", f'shared-network "{net}"'))
        if "shared" in around and pools == first:
            other = f"{net}1" if net != NETS[0] else "10.2.0"
            subnet += (
                f"\nsubnet {other}.0 netmask 255.255.255.0 {{ {_isc_parameters(rng)} {second.replace(net, other)} }}"
            )
        lines.append(f"{around} {{ {_isc_parameters(rng)}\n{subnet} }}" if around else subnet)
    return "\n".join(lines) + "\n"


def dnsmasq(rng: Random) -> str:
    lines = _some(rng, [
        "dhcp-vendorclass=set:a,snom", "dhcp-userclass=set:a,lab", "dhcp-match=set:b,option:client-arch,7",
        "dhcp-match=set:b,60,PXEClient:Arch:00000", "dhcp-mac=set:c,02:00:01:*:*:*", "dhcp-circuitid=set:c,p1",
        "dhcp-match=set:c,77", "tag-if=set:d,tag:a,tag:!b", "tag-if=set:d,tag:red", "domain=lan.example",
        f"domain=guest.example,{NETS[1]}.0/24", "dhcp-option=vendor:MSFT,2,1i", "dhcp-option=tag:a,encap:175,1,x",
        'dhcp-option=encap:175,2,"10.0.0.1"', "dhcp-option=tag:b,vi-encap:339,1,0a:0b",
    ], 15)  # fmt: skip
    lines += rng.choice(([], [], [], ["dhcp-ignore=tag:!known"], ["dhcp-ignore=tag:a,tag:!known,tag:eth1"]))
    for at, net in enumerate(NETS):
        tag = rng.choice(("a", "known", "red"))
        one, two = (f"255.255.255.0,{rng.choice(('90', '45m', '2w', 'infinite'))}" for _ in range(2))
        plain = [f"dhcp-range=set:n{at},{net}.50,{net}.99,{one}"]
        split = [
            f"dhcp-range=tag:{tag},set:n{at},{net}.50,{net}.99,{one}",
            f"dhcp-range=tag:!{tag},{net}.100,{net}.149,{two}",
        ]
        lines += rng.choice((plain, plain, split, [f"dhcp-range=set:n{at},{net}.0,static,{one}"] if at else plain))
    for n, mac in enumerate(HOSTS):
        fields = _some(rng, ["set:red", f"{rng.choice(NETS)}.{10 + n}", f"h{n}", "3h"], 4)
        lines.append(",".join([f"dhcp-host={mac}", *(["ignore"] if rng.random() < 0.1 else fields)]))
    lines += _some(rng, [f"dhcp-host={HOSTS[0]},{rng.choice(NETS)}.20,again", "dhcp-host=02:00:01:01:*:*,set:red"], 1)
    for n in rng.sample(range(2, 250), 14):
        tags = _some(rng, ["a", "b", "c", "d", "red", "known", "n0", "n1", "n2", "eth1"], 2)
        lines.append(rng.choice((
            "dhcp-option={}3,10.1.0.{}", "dhcp-option={}option:dns-server,0.0.0.0,10.9.0.{}", "dhcp-option={}6",
            "dhcp-option={}42,10.9.1.{}", "dhcp-option-force={}26,1{}", "dhcp-option={}15,d{}.example",
            'dhcp-option={}224,"{}"', "dhcp-option={}224,{}s", "dhcp-option={}119,a{}.example,b.example",
            "dhcp-option={}120,10.9.2.{}", "dhcp-option={}121,10.{}.0.0/16,10.1.0.2,0.0.0.0/0,10.1.0.1",
            "dhcp-option={}option:T1,50", "dhcp-boot={}f{}", "dhcp-boot={0}f{1},s{1},10.9.3.{1}",
            "dhcp-option={}1,255.255.0.0",
        )).format("".join(f"tag:{rng.choice(('', '', '!'))}{tag}," for tag in tags), n))  # fmt: skip
    rng.shuffle(lines)
    return "\n".join(lines) + "\n"


_KEA_TESTS = [
    "substring(option[60].hex,0,9) == 'PXEClient'", "option[vendor-class-identifier].text == 'snom'",
    "option[77].exists", "option[93].hex == 0x0007", "substring(pkt4.mac,0,3) == 0x020001", "relay4[1].hex == 'p1'",
    "substring(hexstring(pkt4.mac,':'),0,8) == '02:00:00'", "member('VENDOR_CLASS_snom370')",
]  # fmt: skip
_SPACE = "vendor-encapsulated-options-space"
_KEA_HEAD = {
    "interfaces-config": {"interfaces": ["eth0", "eth1"]}, "lease-database": {"type": "memfile", "persist": False},
    "option-def": [
        {"name": "pair", "code": 224, "type": "record", "record-types": "uint16, ipv4-address, string"},
        {"name": "ports", "code": 225, "type": "uint16", "array": True},
        {"name": "name", "code": 1, "type": "string", "space": _SPACE},
    ],
}  # fmt: skip


def _kea_parameters(rng: Random, kinds: int) -> dict[str, object]:
    """Return options, and some of the first ``kinds`` other parameters."""
    n, lease_s = rng.randint(2, 250), rng.choice(TIMES)
    options = _some(rng, [
        {"name": "routers", "data": f"10.1.0.{n}"}, {"code": 6, "data": f"10.9.0.{n}, 10.9.1.{n}"},
        {"name": "domain-name", "data": f"d{n}.example"}, {"code": 224, "data": f"{n}, 10.9.4.1, 7"},
        {"name": "ports", "data": f"{n}, 1", "always-send": True}, {"name": "root-path", "data": f"a\\,{n},c"},
        {"code": 226, "csv-format": False, "data": f"0x1{n}"}, {"name": "subnet-mask", "data": "255.255.0.0"},
        {"name": "boot-file-name", "data": f"o{n}"},
    ], 3)  # fmt: skip
    if rng.random() < 0.2:
        options += [{"name": "vendor-encapsulated-options"}, {"name": "name", "space": _SPACE, "data": f"10.0.0.{n}"}]
    others = [
        {"boot-file-name": f"f{n}"}, {"next-server": f"10.9.2.{n}"}, {"server-hostname": f"s{n}"},
        {"valid-lifetime": lease_s},
        {"valid-lifetime": lease_s, "min-valid-lifetime": 100, "max-valid-lifetime": 700000},
        {"renew-timer": n // 3 + 9}, {"calculate-tee-times": True, "t1-percent": 0.25, "t2-percent": 0.75},
    ][:kinds]  # fmt: skip
    return {"option-data": options} | {key: x for each in _some(rng, others, min(kinds, 2)) for key, x in each.items()}


def kea(rng: Random) -> str:
    classes = [
        {"name": "red"}, {"name": "a", "test": _expression(rng, _KEA_TESTS)},
        {"name": "not-a", "test": "not member('a')"},
        {"name": "b", "test": _expression(rng, [*_KEA_TESTS[:3], "member('a')", "member('KNOWN')"])},
        {"name": "c", "test": _expression(rng, _KEA_TESTS)}, {"name": "VENDOR_CLASS_snom"},
        {"name": "extra", "test": _expression(rng, _KEA_TESTS), "only-if-required": True},
    ]  # fmt: skip
    classes = [each | _kea_parameters(rng, 5) for each in classes]
    classes += [{"name": "DROP", "test": rng.choice(_KEA_TESTS)}] if rng.random() < 0.15 else []
    subnets, shared = [], []
    for at, net in enumerate(NETS, 1):
        guards = rng.choice(([""], [""], ["a"], ["a", "not-a"], ["KNOWN", "UNKNOWN"], ["red", "UNKNOWN"]))
        pools = [
            {"pool": f"{net}.{50 * n} - {net}.{50 * n + 49}", "client-class": guard, **_kea_parameters(rng, 0)}
            for n, guard in enumerate(guards, 1)
        ]
        hosts = []
        for n, mac in enumerate(_some(rng, HOSTS[1:], 3)):
            own = [("ip-address", f"{net}.{10 + n}"), ("hostname", f"h{n}.example"), ("client-classes", ["red"])]
            hosts.append({"hw-address": mac, **dict(rng.sample(own, rng.randint(1, 3))), **_kea_parameters(rng, 3)})
        extras = _some(
            rng,
            [("require-client-classes", ["extra"]), ("reservations-global", True), ("ddns-qualifying-suffix", "lan")],
            2,
        )
        subnet = {
            "id": at,
            "subnet": f"{net}.0/24",
            "pools": pools,
            "reservations": hosts,
            **dict(extras),
            **_kea_parameters(rng, 7),
        }
        if rng.random() < 0.3:
            other = {"id": 10 + at, "subnet": f"10.3.{at}.0/24", "pools": [{"pool": f"10.3.{at}.64/26"}]}
            others = [other | {"client-class": "not-a"} | _kea_parameters(rng, 7)] if guards == ["a"] else []
            shared.append({"name": net, "subnet4": [subnet, *others], **_kea_parameters(rng, 7)})
        else:
            subnets.append(subnet)
    top = {"client-classes": classes, "subnet4": subnets, "shared-networks": shared}
    top["reservations"] = [{"hw-address": HOSTS[0], "hostname": "global", **_kea_parameters(rng, 3)}]
    return json.dumps({"Dhcp4": _KEA_HEAD | top | _kea_parameters(rng, 7)}, indent=1)
