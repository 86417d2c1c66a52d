. "$ROOT/tests/docs/pair.sh"
ip address add 2001:db8:1::2/64 dev eth0 nodad
second ip address add 2001:db8:1::3/64 dev eth0 nodad
make_pair --ipv6
cd "$WORK"
