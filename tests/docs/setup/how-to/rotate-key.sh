# The first server runs as a systemd service, which cannot write to /etc.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
fi
. "$ROOT/tests/docs/pair.sh"
make_pair
OLD_KEY=$(ddhcpctl status --json | field key)
