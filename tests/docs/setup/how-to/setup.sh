# A machine on a LAN, with the package.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
fi
ip link set lan0 name eth0
ip address add 192.168.1.2/24 dev eth0
ip link set eth0 up
