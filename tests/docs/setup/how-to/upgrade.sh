# The first server runs as a systemd service.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
fi
. "$ROOT/tests/docs/pair.sh"
make_pair
mount -t tmpfs tmpfs /mnt
mkdir /mnt/usb
lease eth0 -x hostname:laptop
