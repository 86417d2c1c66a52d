# The packages to install are in the current directory.
if [ -d /run/systemd/system ]; then
    cd /root
    cp "$ROOT"/dist/* .
fi
. "$ROOT/tests/docs/pair.sh"
