# A pair with the Debian package of 0.15. One server takes the changelog's step, FROM_PACKAGE. See test_wheel.py.
. "$ROOT/tests/docs/pair.sh"
trap 'ip link delete eth0' EXIT
dpkg --install --no-triggers /root/former.deb
# The second daemon has its modules open, and so outlives the package's files.
cd /root/ddhcp
make_pair
ddhcpctl reserve 02:00:5e:10:00:02 192.168.1.9
LAPTOP=$(MAC=02:00:5e:10:00:01 lease eth0 | grep ^ip=)

: The partner is out of reach, so that leases and configuration come from the disk alone
outside ip link set 2-eth0 nomaster
eval "$FROM_PACKAGE"
ddhcpctl status --json | field version | grep -v ^0.15
apt-get purge --yes ddhcp || true
systemctl is-enabled ddhcp@lan
systemctl restart ddhcp@lan
ddhcpctl leases --json | grep -i 02:00:5e:10:00:01
ddhcpctl config show | grep 192.168.1.9
outside ip link set 2-eth0 master eth0
[ "$(MAC=02:00:5e:10:00:01 lease eth0 | grep ^ip=)" = "$LAPTOP" ]
pair_serves
