# The first server runs as a systemd service, which `systemctl disable` removes below.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
fi
. "$ROOT/tests/docs/pair.sh"
second hostname cellar
make_pair --range 192.168.1.30-192.168.1.99
mount -t tmpfs tmpfs /mnt
mkdir /mnt/usb
LAPTOP=02:00:5e:10:00:01 BLOCKED=02:00:5e:10:00:02
ddhcpctl deny $BLOCKED
ADDRESS=$(MAC=$LAPTOP lease eth0 | grep ^ip=)

lose_both_servers() {
    second sh -c 'kill -KILL $(cat /run/ddhcp/lan/ddhcp.pid); rm -rf /etc/ddhcp/* /var/lib/ddhcp'
    if [ -d /run/systemd/system ]; then
        systemctl disable --now ddhcp@lan
    else
        kill -KILL "$(cat /run/ddhcp/lan/ddhcp.pid)"
    fi
    rm -rf /etc/ddhcp/* /var/lib/ddhcp/*
}
