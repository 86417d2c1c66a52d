. "$ROOT/tests/docs/pair.sh"
make_pair
add_network eth0.20 10.20.0 24
add_network eth0.30 172.16.5 28
SERVED="eth0 eth0.20"
cd "$WORK"
