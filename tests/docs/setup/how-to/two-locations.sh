# The first of two servers, with the package and the key. The other's address leads nowhere.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_all.deb
fi
ip link set lan0 name eth0
ip address add 10.1.0.2/24 dev eth0
ip link set eth0 up
mkdir -p /etc/ddhcp
(umask 027; head -c 32 /dev/urandom | base64 >/etc/ddhcp/swarm.key)
! getent group ddhcp >/dev/null || chgrp ddhcp /etc/ddhcp/swarm.key
