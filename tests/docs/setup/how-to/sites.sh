# The first of three machines, with the package, the swarm's key, and an etcd of one member.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_all.deb
fi
ip link set lan0 name br-client
ip address add 10.0.0.1/16 dev br-client
ip link set br-client up
ip address add 10.1.0.1/24 dev eth1
ip link set eth1 up
mkdir -p /etc/ddhcp/keys
(umask 027; head -c 32 /dev/urandom | base64 >/etc/ddhcp/keys/first)
! getent group ddhcp >/dev/null || chgrp -R ddhcp /etc/ddhcp/keys
members=http://10.1.0.1:2379,http://10.2.0.1:2379,http://10.3.0.1:2379
etcd --data-dir "$(mktemp -d)" --listen-client-urls http://10.1.0.1:2379 --advertise-client-urls $members >/dev/null 2>&1 &
curl --silent --retry 30 --retry-delay 1 --retry-connrefused http://10.1.0.1:2379/health
