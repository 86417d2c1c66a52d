"""Commands in the manual that the tests skip or replace, with the reasons."""

from support import mesh_guide, releases

RECURSIVE = "it runs this very test"
UV_INSTALL = "XDG_DATA_HOME=/usr/local/share uv tool install -p 3.15 --compile-bytecode"
WHEEL = "tests/packaging/test_wheel.py takes it from the page and runs it"
CI_BEFORE = "CI runs it before the tests"
CI_AFTER = "CI runs it after the tests"
ENGINE = "tests/packaging/test_container.py runs the compose file with Podman"
SECOND_HOST = "it needs a second host; tests/ctl/test_ctl_key.py imports a key"
ANSIBLE = "tests/netns/test_automation.py takes it from the page and runs it against a pair"
CLUSTER = "it needs a cluster; tests/netns/test_automation.py gives the manifest to an API server"
RECIPE = "tests/netns/test_mesh_recipe.py takes it from the mesh guide and runs it"
RADIO = "tests/emulated/test_mesh_guide.py takes it from the mesh guide and runs it on simulated radios"
PI_HOLES = "tests/migrate/test_two_piholes.py takes it from the page, and gives its files to the importer"
UNPACKED = "it needs the Internet; tools/unpack provides the programs"
TOO_SLOW = "it takes minutes to hours; its parts have tests of their own: "

# Skipped commands.
NOT_RUN = {
    "/ip dhcp-server lease print terse file=leases": "it needs RouterOS",
    "ssh NODE ddhcpctl key import /etc/ddhcp/keys/2026-11 < /etc/ddhcp/keys/2026-11": SECOND_HOST,
    "ddhcp init --tls": "tests/netns/test_setup.py replaces a certificate",
    "ddhcp init --ipv6": "tests/docs/setup/how-to/ipv6.sh makes its pair with that flag",
    "apt install batctl dnsmasq hostapd iputils-ping iw keepalived nftables openssl wpasupplicant": UNPACKED,
    "cp -r packaging/examples/mesh-node/etc packaging/examples/mesh-node/usr /": RECIPE,
    "sed -i 's/^NODE=.*/NODE=7/' /etc/default/mesh-node": RECIPE,
    "systemctl enable --now mesh-node": RECIPE,
    "systemctl restart dnsmasq": RECIPE,
    "cp packaging/examples/mesh-node/hostapd.conf /etc/hostapd": RADIO,
    "systemctl unmask hostapd": RADIO,
    "systemctl enable --now hostapd": RADIO,
    **dict.fromkeys(mesh_guide.block("YOUR PASSPHRASE").splitlines(), RADIO),
    **dict.fromkeys(mesh_guide.block("UPLINK=yes").splitlines(), RECIPE),
    **dict.fromkeys(mesh_guide.block("mesh-node.saved").splitlines(), RECIPE),
    "ddhcp init --mesh -c anygw -i br-client -b 3": RECIPE,
    "ddhcp join --mesh -c anygw -i br-client -b 3 ddhcp1.TOKEN": RECIPE,
    "sed -i 's/^NODE=.*/NODE=8/' /mnt/etc/default/mesh-node": RECIPE,
    "echo barn >/mnt/etc/hostname": RECIPE,
    "truncate -s 0 /mnt/etc/machine-id": RECIPE,
    "rm -f /mnt/var/lib/dbus/machine-id": RECIPE,
    "rm -rf /mnt/var/lib/ddhcp/lan /mnt/var/lib/mesh-node": RECIPE,
    "make test": RECURSIVE,
    "make test-all": RECURSIVE,
    "make site": CI_BEFORE,
    "make deb": "built before the tests; tests/packaging installs the result",
    "make wheel": "built before the tests; tests/packaging installs the result",
    "./network-test demo": "tests/testbed/test_demo.py checks each step",
    "make bench": f"{TOO_SLOW}tests/bench",
    "make performance": "it rewrites a page from benchmark results; tests/bench/test_document.py",
    'make bench BENCH_ARGS="--runs 9 --minutes 40"': f"{TOO_SLOW}tests/bench",
    "python -m bench --only pair --only management": f"{TOO_SLOW}tests/bench",
    "python -m bench.throughput relayed kea": f"{TOO_SLOW}tests/bench",
    "python -m bench --only rush --runs 3": f"{TOO_SLOW}tests/bench",
    "python -m bench.rushes --only pure-pair --only kea-pair": f"{TOO_SLOW}tests/bench",
    "python -m bench.rush ddhcp --pair --ipv6": f"{TOO_SLOW}tests/bench",
    "make bench-setup": "it downloads Kea and PostgreSQL for the benchmarks",
    "make bench BENCH_ARGS=--resume": f"{TOO_SLOW}tests/bench",
    "make compiled": CI_BEFORE,
    "make test-compiled": CI_AFTER,
    "make test-models": CI_AFTER,
    "make test-emulated": "CI runs it beside the tests",
    "DDHCP_COMPILE=simulator pip install --no-deps --target build/simulator .": "compiling takes minutes",
    "make evaluation": f"{TOO_SLOW}tests/sim",
    "make fuzz": f"{TOO_SLOW}tests/fuzz",
    "make mutation": "takes too long: it runs tests once for each mutant",
    "./network-test lifecycle": "it takes two minutes; the mesh tutorial's test runs a shorter measurement",
    "./network-test play": "it runs until Ctrl-C; tests/testbed/test_play.py types its commands",
    "python -m bench.failover": f"{TOO_SLOW}tests/bench/test_failover_bench.py",
    "python -m bench.outages": f"{TOO_SLOW}tests/netns/test_outages.py",
    "python -m bench.sites": f"{TOO_SLOW}tests/bench/test_sites_bench.py",
    "python -m bench.wakeups": "it watches an idle pair for 21 minutes",
    "python -m bench.large_mesh": "it plays 15 minutes in real time; tests/sim run its scenario",
    "python -m bench.mesh_features": "it counts for 50 minutes; tests/daemon/names count in virtual time",
    "python -m bench.life_cycle --seconds 960": "it counts for a quarter of an hour; tests/emulated build its meshes",
    "python -m bench.mesh_sizes --write": f"{TOO_SLOW}tests/bench/test_mesh_benches.py",
    "python -m bench.visitors --write": f"{TOO_SLOW}tests/bench/test_mesh_benches.py",
    "python -m bench.mesh_writes --write": "it counts for an hour",
    "python -m bench.core_load": "tests/bench/test_core_load.py",
    "python -m bench.status_cost": "tests/bench/test_status_cost.py",
    "python -m bench.subnets": "tests/bench/test_subnets_bench.py",
    "python -m bench.authentication": "tests/bench/test_authentication_bench.py",
    "python -m bench.simulator": "it simulates for minutes; tests/sim run what it measures",
    "ansible-playbook --check reservations.yaml": ANSIBLE,
    "ansible-playbook reservations.yaml": ANSIBLE,
    "kubectl apply -f packaging/container/daemonset.yaml": CLUSTER,
    "kubectl create secret generic ddhcp-key --namespace ddhcp --from-file swarm.key": CLUSTER,
    "kubectl label node attic cellar ddhcp=server": CLUSTER,
    "apt install etcd-server": "tests/netns/test_etcd_setup.py does the same with three members",
    "systemctl restart etcd": "tests/docs/setup/how-to/sites.sh starts one member",
    "systemctl edit ddhcp@mesh": "it opens an editor",
    "./network-test ctl 0 top": "it is interactive; tests/ctl/test_ctl_commands.py runs it in a terminal",
    f"{UV_INSTALL} .": WHEEL,
    f"(umask 022; {UV_INSTALL} .)": WHEEL,
    "sudo ./install": WHEEL,
    "ddhcp-install": WHEEL,
    "ddhcp backup /root/before-upgrade.backup": WHEEL,
    "git pull": WHEEL,
    f"git reset --keep {releases.COMMITS[releases.LATEST]}": WHEEL,
    "ddhcpctl retire attic": WHEEL,
    "ddhcpctl peer-down": "it needs a dead partner; tests/netns/test_outages.py runs it",
    "systemctl disable --now ddhcp@lan": WHEEL,
    "./install --remove": WHEEL,
    "rm -r /etc/ddhcp /var/lib/ddhcp": WHEEL,
    "userdel ddhcp": WHEEL,
    "docker compose -f compose.lan.yaml up --detach --build": ENGINE,
    "docker exec -i ddhcp": "it only precedes other commands",
    "docker logs ddhcp": ENGINE,
    "docker exec ddhcp ddhcp init": ENGINE,
    "docker exec ddhcp ddhcpctl status": ENGINE,
    "(umask 077; docker exec ddhcp ddhcp backup - > /root/ddhcp.new && mv /root/ddhcp.new /root/ddhcp.backup)": ENGINE,
    "docker compose -f compose.lan.yaml run --rm -v /root/ddhcp.backup:/backup:ro ddhcp init --from /backup": ENGINE,
    "docker compose -f compose.yaml up --detach --build": ENGINE,
    "docker compose -f compose.yaml run --rm --entrypoint ddhcp-import ddhcp "
    "-o /etc/ddhcp/ddhcp.toml --store /var/lib/ddhcp/leases.sqlite /etc/ddhcp/old.leases": (
        "it needs a container engine; tests/migrate import leases into a store"
    ),
    "ddhcp-import -c eth0 --address 192.168.1.2/24 -o pair.toml one/pihole.toml two/pihole.toml": PI_HOLES,
    "ddhcp init --from pair.toml one/dhcp.leases two/dhcp.leases": PI_HOLES,
    "ddhcp init --from ddhcp.toml": "it needs another fresh install; tests/netns/test_backup.py runs it",
}

# Replacements that finish sooner, or at all.
RUN_INSTEAD = {
    "tcpdump -i any -w /root/dhcp.pcap udp port 67": "capture -i any -w /root/dhcp.pcap udp port 67",
    "ddhcp init --from /etc/dnsmasq.conf /root/ddhcp.toml": (
        "switch_over ddhcp init --from /etc/dnsmasq.conf /root/ddhcp.toml"
    ),
    "ddhcp join 192.168.1.2 ddhcp1.TOKEN": "second $(ddhcp init --json | field join_command)",
    "ddhcp init --from /mnt/usb/ddhcp.backup": "lose_both_servers; ddhcp init --from /mnt/usb/ddhcp.backup",
    "tar -C / -xf /mnt/usb/ddhcp.tar": "rm -r /etc/ddhcp/* /var/lib/ddhcp/*; tar -C / -xf /mnt/usb/ddhcp.tar",
    "ddhcpctl retire cellar": "eventually ddhcpctl retire cellar",
    "ssh NODE ddhcp rotate-key ddhcp1.TOKEN": "second ddhcp rotate-key $(ddhcp rotate-key --json | field join_token)",
    "ssh NODE ddhcp rotate-key --force ddhcp1.TOKEN": (
        "second ddhcp rotate-key --force $(ddhcp init --json | field join_token)"
    ),
    "ddhcp-sim --family rush --seeds 500 --jobs 4": "ddhcp-sim --family rush --seeds 2 --jobs 2",
    "ddhcp-sim --family drain --seeds 300": "ddhcp-sim --family drain --seeds 1",
    "ddhcp-sim --family full --seeds 20 --json /tmp/old": "ddhcp-sim --family full --seeds 2 --json $WORK/old",
    "ddhcp-sim --family full --seeds 20 --compare /tmp/old": "ddhcp-sim --family full --seeds 2 --compare $WORK/old",
    "ddhcp-sim --older ../ddhcp-0.16": "PYTHONPATH= ddhcp-sim --older .",
    "ddhcp-sim --scenario all": "ddhcp-sim --scenario S1",
    # Disabling a safety mechanism is expected to fail.
    "ddhcp-sim --seeds 50 --without promise": "! ddhcp-sim --seeds 2 --without promise",
    "curl -N http://127.0.0.1:8067/api/v1/events/stream": (
        "curl --fail --max-time 1 -N http://127.0.0.1:8067/api/v1/events/stream || [ $? = 28 ]"  # curl's timeout
    ),
    "dhclient -sf /dev/null -d -v clt1": "dhclient -1 -sf /dev/null -v clt1",  # -d stays in the foreground
    "./network-test lifecycle --seconds 120": "./network-test lifecycle --seconds 2",
}

# How-tos that do not start from a pair made by init and join.
NO_LAN_PAIR = "it is about a mesh or about many sites"
ANY_SERVER = "it applies to any server, however that was set up"
WITHOUT_PAIR = {
    "how-to/classic-swarm.md": NO_LAN_PAIR,
    "how-to/containers.md": ENGINE,
    "how-to/dashboard.md": "tests/netns/test_dashboard_chores.py follows it in a browser",
    "how-to/mesh-layouts.md": NO_LAN_PAIR,
    "how-to/mesh.md": NO_LAN_PAIR,
    "how-to/metrics.md": ANY_SERVER,
    "how-to/names.md": ANY_SERVER,
    "how-to/security.md": "it creates by hand the key that `init` would create",
    "how-to/sites.md": NO_LAN_PAIR,
}
