# The second machine moves to 192.168.2.0/24, and the switch routes between the two.
. "$ROOT/tests/docs/pair.sh"
outside ip link set 2-eth0 nomaster
outside ip address add 192.168.2.1/24 dev 2-eth0
outside sh -c 'echo 1 >/proc/sys/net/ipv4/ip_forward'
second ip address flush dev eth0 scope global
second ip address add 192.168.2.2/24 dev eth0
second ip route add default via 192.168.2.1
cd "$WORK"

# Both servers have their partner, key and dashboard, and each serves the clients of a relay agent.
pair_serves() {
    eventually has_partner env
    eventually has_partner second
    outside ip link add hall type veth peer name pc-hall
    outside ip address add 10.20.0.1/24 dev hall
    outside ip link set hall up
    for server in 192.168.1.2 192.168.2.2; do
        outside python3 -c 'import socket, sys; socket.create_connection((sys.argv[1], 8067), 10)' "$server"
        outside dnsmasq --port=0 --user=root --conf-file=/dev/null --pid-file=/run/relay.pid --dhcp-relay="10.20.0.1,$server"
        reply=$(lease hall)
        for wanted in "serverid='$server'" "router='10.20.0.1'"; do grep "^$wanted" <<<"$reply"; done
        relay=$(outside cat /run/relay.pid)
        kill "$relay"
        tail --pid="$relay" -s 0.1 -f /dev/null
    done
}
second $(ddhcp init --json | field join_command)
