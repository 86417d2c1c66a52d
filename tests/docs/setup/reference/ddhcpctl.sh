ip address add 10.0.0.1/20 dev lan0
ip link set lan0 up
ddhcpctl key generate
printf 'swarm.key-file = "/etc/ddhcp/swarm.key"\n' >/etc/ddhcp/mesh.toml
ddhcp -d -L -t 2 -F /etc/ddhcp/mesh.toml -c lan0 -i eth1
