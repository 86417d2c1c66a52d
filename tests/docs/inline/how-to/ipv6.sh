# A client gets an address.
outside sh -c 'touch /run/leases6; dhclient -6 -1 -sf /bin/true -lf /run/leases6 -pf /run/dhclient.pid eth0'
outside grep "iaaddr 2001:db8:1:" /run/leases6
outside sh -c 'kill $(cat /run/dhclient.pid)'
# Of two routes, the commands list and remove only the one with the daemon's protocol.
ip link set lan0 up
ip -6 route add 2001:db8:1000::/56 via fe80::1 dev lan0 proto 147 metric 1547
ip -6 route add 2001:db8:2000::/56 via fe80::1 dev lan0
ip -6 route show proto 147 | grep 2001:db8:1000::/56
ip -6 route flush proto 147
[ "$(ip -6 route show root 2001:db8::/32 dev lan0 | cut -d " " -f 1)" = 2001:db8:2000::/56 ]
