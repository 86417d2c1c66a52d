# A LAN server, with a client interface at the far end of its link.
ip link set lan0 name eth0
ip address add 192.168.1.2/24 dev eth0
ip link set eth0 up
printf 'server-interface = "eth0"\nclient-interfaces = ["eth0"]\nnetwork = "192.168.1.0/24"\n' >/etc/ddhcp/lan.toml
cd "$WORK"
ddhcpctl key generate
ddhcp --key-file /etc/ddhcp/swarm.key -d -L -t 2 -F /etc/ddhcp/lan.toml --store memory
