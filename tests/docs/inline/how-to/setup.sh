[ ! -d /run/systemd/system ] || systemctl is-enabled ddhcp@lan
ddhcp join --help
for host in 2 3; do
    eventually sh -c "dig +short -p 1053 @192.168.1.$host second.home.arpa | grep 192.168.1.3"
done
curl --fail --noproxy '*' --cacert /etc/ddhcp/lan.crt https://192.168.1.2:8067/healthz
ddhcpctl drain
# Until the service is inactive, its ports may be open, and systemd has yet to remove /run/ddhcp/lan.
[ ! -d /run/systemd/system ] || eventually sh -c 'systemctl is-active ddhcp@lan | grep -x inactive'
eventually test ! -e /run/ddhcp/lan/ddhcp.pid
ddhcp -d -F /etc/ddhcp/lan.toml
