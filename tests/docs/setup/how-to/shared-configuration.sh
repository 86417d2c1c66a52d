ip link set lan0 name eth0
ip address add 192.168.1.2/24 dev eth0
ip link set eth0 up
cd "$WORK"
