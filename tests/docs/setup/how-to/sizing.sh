. "$ROOT/tests/docs/pair.sh"
make_pair
