ip address add 10.0.0.1/20 dev lan0
ip link set lan0 up
ddhcp -d -L -t 2 -c lan0 -i eth1 --store memory
ddhcpctl options list
ddhcpctl options set dns-servers=10.0.0.53
