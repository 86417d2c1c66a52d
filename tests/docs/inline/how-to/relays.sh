# A client behind a relay agent that forwards to both servers.
outside ip link add hall type veth peer name pc-hall
outside ip address add 10.20.64.1/22 dev hall
outside ip link set hall up
outside dnsmasq --port=0 --user=root --conf-file=/dev/null --pid-file=/run/relay.pid \
    --dhcp-relay=10.20.64.1,192.168.1.2 --dhcp-relay=10.20.64.1,192.168.1.3
lease hall | grep "^router='10.20.64.1'"
outside sh -c 'kill $(cat /run/relay.pid)'
