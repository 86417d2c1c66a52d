# Two machines with the package.
if [ -d /run/systemd/system ]; then
    dpkg --install --no-triggers "$ROOT"/dist/ddhcp_*_"$(dpkg --print-architecture)".deb
fi
. "$ROOT/tests/docs/pair.sh"
