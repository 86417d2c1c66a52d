[ ! -d /run/systemd/system ] || systemctl is-enabled ddhcp@lan
ddhcp join --help
ddhcpctl drain
while ddhcpctl status || [ -e /run/ddhcp/ddhcp.pid ]; do sleep 0.1; done
ddhcp -d -F /etc/ddhcp/lan.toml
