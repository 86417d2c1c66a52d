# A machine on a LAN.
ip link set lan0 down
ip link set lan0 name eth0
ip address add 192.168.1.2/24 dev eth0
ip link set eth0 up
ip route add default via 192.168.1.1
