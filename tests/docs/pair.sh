# Two machines on 192.168.1.0/24, for a page's setup script: . "$ROOT/tests/docs/pair.sh"
# The page's commands run on the first, 192.168.1.2. The test of such a page ends with pair_serves.
#   make_pair [FLAG...]              ddhcp init here, and ddhcp join on the second machine
#   second COMMAND...                run a command there; so does: ssh NODE COMMAND...
#   outside COMMAND...               run a command on the switch, which has the router's address in each network
#   add_network NAME PREFIX LENGTH   give both machines an interface NAME, as in: add_network eth0.20 10.20.0 24
#   lease NAME [FLAG...]             print what udhcpc gets on that network, as shell variables; MAC= sets its address
#   SERVED                           the networks on which pair_serves expects each machine to serve new clients

SERVED=eth0

# Prints the process ID of a new, empty network namespace. $1: commands to run in its mount namespace.
new_machine() {
    { unshare --net --mount --uts bash -ec "ip link set lo up; $1; echo \$\$; exec sleep infinity >&- 2>&-" & } | head -1
}
SWITCH=$(new_machine "mount -t tmpfs tmpfs /run")
SECOND=$(new_machine "hostname second; mkdir -p /etc/ddhcp
    for each in /run /etc/ddhcp /var/lib; do mount -t tmpfs -o mode=755 tmpfs \$each; done")

outside() { nsenter --target="$SWITCH" --net --mount "$@"; }
second() { nsenter --target="$SECOND" --net --mount --uts "$@"; }
ssh() { shift && second "$@"; }

# Prints another MAC address, which follows from the tests' seed. The count is a file, because callers are subshells.
MACS=$(mktemp -p /run)
new_mac() {
    echo "${DDHCP_SEED:-1}" >>"$MACS"
    md5sum <"$MACS" | sed -E 's/(..)(..)(..)(..)(..).*/06:\1:\2:\3:\4:\5/'
}

add_network() {
    outside ip link add "$1" type bridge
    outside ip address add "$2.1/$3" dev "$1"
    outside ip link add "pc-$1" type veth peer name "0-$1"
    # Or the client's port would answer ARP for the router, with a MAC address that the next client replaces.
    outside ip link set "pc-$1" arp off
    ip link add "$1" address "$(new_mac)" type veth peer name "1-$1" netns "$SWITCH"
    second ip link add "$1" address "$(new_mac)" type veth peer name "2-$1" netns "$SWITCH"
    for port in 0 1 2; do outside ip link set "$port-$1" master "$1" up; done
    outside ip link set "$1" up
    ip address add "$2.2/$3" dev "$1"
    ip link set "$1" up
    second ip address add "$2.3/$3" dev "$1"
    second ip link set "$1" up
}

make_pair() {
    second $(ddhcp init --json -c eth0 "$@" | field join_command) --yes
}

field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }

lease() {
    local port=pc-$1
    shift
    outside ip link set "$port" address "${MAC:-$(new_mac)}" up
    outside udhcpc -i "$port" -f -q -n -t 30 -T 1 -s /run/show "$@"
}

# Waits up to half a minute for a command to succeed.
eventually() {
    for _ in $(seq 60); do
        "$@" && return
        sleep 0.5
    done
    return 1
}

has_partner() {
    "$1" ddhcpctl -C lan status --json | python3 -c '
import json, sys
status = json.load(sys.stdin)
has_partner = "up" in [peer["state"] for peer in status["redundancy"]["peers"]]
sys.exit(not (has_partner and status["key"] and not status["learning"] and set(sys.argv[1:]) <= set(status["client_interfaces"])))' $SERVED
}

# Both servers have their partner, key and dashboard, and each gives new clients a router and a resolver on its own.
pair_serves() {
    eventually has_partner env
    eventually has_partner second
    for host in 2 3; do
        outside python3 -c 'import socket, sys; socket.create_connection((sys.argv[1], 8067), 10)' "192.168.1.$host"
    done
    for host in 2 3; do
        for network in $SERVED; do
            outside bridge link set dev "$((4 - host))-$network" isolated on
            outside bridge link set dev "0-$network" isolated on
            reply=$(lease "$network")
            for wanted in "serverid='.*\.$host'" router= dns=; do grep "^$wanted" <<<"$reply"; done
            outside bridge link set dev "$((4 - host))-$network" isolated off
        done
    done
}

printf '#!/bin/sh\n[ "$1" != bound ] || set\n' | outside sh -c 'cat >/run/show; chmod +x /run/show'
add_network eth0 192.168.1 24
rm -f /etc/resolv.conf
echo "nameserver 192.168.1.1" >/etc/resolv.conf
ip route add default via 192.168.1.1
second ip route add default via 192.168.1.1
