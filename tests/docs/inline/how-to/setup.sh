[ ! -d /run/systemd/system ] || systemctl is-enabled ddhcp@lan
ddhcp join --help
for host in 2 3; do
    eventually sh -c "dig +short -p 1053 @192.168.1.$host second.home.arpa | grep 192.168.1.3"
done
curl --fail --noproxy '*' --cacert /etc/ddhcp/lan.crt https://192.168.1.2:8067/healthz
ddhcpctl drain
while ddhcpctl status || [ -e /run/ddhcp/lan/ddhcp.pid ]; do sleep 0.1; done
flock /var/lib/ddhcp/lan/leases.sqlite.lock true
ddhcp -d -F /etc/ddhcp/lan.toml
