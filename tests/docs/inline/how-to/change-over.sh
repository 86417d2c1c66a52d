grep '^192.168.1.77,02:00:5e:10:00:02,,[0-9]*,[0-9]*,7,' kea-leases4.csv
grep ' 02:00:5e:10:00:02 192.168.1.77 laptop ' dnsmasq.leases

# The imported server becomes one of a pair, and its partner knows the old server's lease and reservation.
make_pair
outside bridge link set dev 0-eth0 isolated on
outside bridge link set dev 1-eth0 isolated on
MAC=02:00:5e:10:00:02 lease eth0 | grep "^ip='192.168.1.77'"
MAC=02:00:5e:10:00:03 lease eth0 | grep -Fxf /run/address
MAC=02:00:5e:10:00:01 lease eth0 | grep "^ip='192.168.1.9'"
outside bridge link set dev 1-eth0 isolated off
