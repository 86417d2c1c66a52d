. "$ROOT/tests/docs/pair.sh"
make_pair
cd "$WORK"
export EDITOR="sed -i s/12h/8h/"
