EDITOR="sed -i s/10.20.0.199/10.20.0.109/" ddhcpctl config edit
lease eth0.20 | grep "^ip='10.20.0.10[0-9]'"
# The subnet of reservations, which the page has removed.
ddhcpctl config merge vlans.toml
MAC=02:00:5e:10:00:01 lease eth0.30 | grep "^ip='172.16.5.9'"
ddhcpctl subnets --json | grep 10.20.0.0
# Commands that other pages name, and that need a pair.
ddhcpctl peers --json | grep '"has_key": true'
ddhcpctl config set conflicts.probes-per-second=10
ddhcpctl config set dhcp.broadcast=always
