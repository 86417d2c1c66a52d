ddhcpctl --json status | grep -- --mesh
second ddhcpctl config show | grep 10.0.128.53
second cat /etc/ddhcp/lan.toml | diff - /etc/ddhcp/lan.toml
ddhcpctl drain
flock /var/lib/ddhcp/lan/leases.sqlite.lock true
ddhcp -d -F /etc/ddhcp/mesh.toml
ddhcpctl config apply /etc/ddhcp/edits.saved
ddhcpctl --json status | grep '"join_flags": null'
