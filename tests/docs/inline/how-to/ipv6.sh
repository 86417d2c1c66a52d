# A client gets an address.
outside sh -c 'touch /run/leases6; dhclient -6 -1 -sf /bin/true -lf /run/leases6 -pf /run/dhclient.pid eth0'
outside grep "iaaddr 2001:db8:1:" /run/leases6
eventually outside test -s /run/dhclient.pid
outside sh -c 'kill $(cat /run/dhclient.pid)'
# Of two routes, the commands list and remove only the one with the daemon's protocol.
ip link set lan0 up
ip -6 route add 2001:db8:1000::/56 via fe80::1 dev lan0 proto 147 metric 1547
ip -6 route add 2001:db8:2000::/56 via fe80::1 dev lan0
ip -6 route show proto 147 | grep 2001:db8:1000::/56
ip -6 route flush proto 147
[ "$(ip -6 route show root 2001:db8::/32 dev lan0 | cut -d " " -f 1)" = 2001:db8:2000::/56 ]
# From radvd on a host that does not forward, a device takes the resolver, but no route.
sysctl -qw net.ipv6.conf.all.forwarding=0
radvd
outside ip link set pc-eth0 up
eventually outside sh -c 'ip -6 address show dev pc-eth0 -tentative | grep fe80'
advertised=$(outside dhcpcd -6 -T -f /dev/null --nodhcp6 -c /usr/bin/env pc-eth0)
grep "rdnss1_servers=2001:db8:1::2$" <<<"$advertised"
grep "dnssl1_search=home.arpa$" <<<"$advertised"
grep "^nd1_lifetime=0$" <<<"$advertised"
