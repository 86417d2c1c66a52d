. "$ROOT/tests/docs/pair.sh"
