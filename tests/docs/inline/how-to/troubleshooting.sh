# The pair serves with the rules of nftables; the test's end shows that for ufw, after a restart.
pair_serves
nft flush ruleset
ufw --force enable
ddhcpctl status --json
ddhcpctl explain 02:00:5e:10:00:01 | grep "No recent message from this client"
# Check the startup errors that the page quotes.
fails_with() {
    ! ddhcp -c "${2:-eth0}" -i eth0 --store memory -C /run/ddhcp/second.sock 2>/tmp/ddhcp-docs/error
    grep "$1" /tmp/ddhcp-docs/error
}
stop() { kill "$1" && tail --pid="$1" -s 0.1 -f /dev/null; }
fails_with "UDP ports 1234 and 1235 are taken by another server"
stop "$(ss -Hulpn sport = :1234 | sed -n '1s/.*pid=\([0-9]*\).*/\1/p')"
dnsmasq --port=0 --user=root --pid-file=/run/ddhcp/dnsmasq.pid --conf-file=/dev/null --dhcp-range=192.168.1.50,192.168.1.60 \
    --dhcp-leasefile=/run/ddhcp/dnsmasq.leases
fails_with "port 67 is taken by another DHCP server"
ss -ulpn sport = :67 | grep dnsmasq
stop "$(cat /run/ddhcp/dnsmasq.pid)"
fails_with "has no IPv4 address" lan0
ddhcp -d -F /etc/ddhcp/lan.toml
