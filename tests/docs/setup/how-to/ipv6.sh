. "$ROOT/tests/docs/pair.sh"
make_pair
cd "$WORK"
ip address add 2001:db8:1::2/64 dev eth0 nodad
second ip address add 2001:db8:1::3/64 dev eth0 nodad
