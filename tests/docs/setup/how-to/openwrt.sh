# The service that the package installs is running.
ip link add br-client type bridge
ip address add 10.0.0.1/16 dev br-client
ip link set br-client up
ddhcp -d -c br-client -i br-client -b 2 -B 300 -t 15 -s 2
