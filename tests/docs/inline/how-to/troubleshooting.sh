# With either firewall's rules the servers discover each other.
wait_for_peer() { timeout 30 sh -c 'until ddhcpctl peers --json | grep --quiet fe80; do sleep 0.2; done'; }
wait_for_peer
nft flush ruleset
ufw --force enable
pid=$(cat /run/ddhcp/ddhcp.pid)
kill "$pid"
tail --pid="$pid" -s 0.1 -f /dev/null
ddhcp -d -L -t 2 -c eth0 -i eth0 --store memory
wait_for_peer
ss -ulpn sport = :67 | grep ddhcp
ddhcpctl status --json
ddhcpctl explain 02:00:5e:10:00:01 | grep "No recent message from this client"
# Check the startup errors that the page quotes.
fails_with() {
    ! ddhcp -c eth0 -i eth0 --store memory -C /run/ddhcp/second.sock 2>/tmp/ddhcp-docs/error
    grep "$1" /tmp/ddhcp-docs/error
}
fails_with "UDP ports 1234 and 1235 are taken by another node"
pid=$(cat /run/ddhcp/ddhcp.pid)
kill "$pid"
tail --pid="$pid" -s 0.1 -f /dev/null
dnsmasq --port=0 --user=root --pid-file=/run/ddhcp/dnsmasq.pid --conf-file=/dev/null --dhcp-range=192.168.1.50,192.168.1.60 \
    --dhcp-leasefile=/run/ddhcp/dnsmasq.leases
fails_with "port 67 is taken by another DHCP server"
ip address flush dev eth0
fails_with "has no IPv4 address"
