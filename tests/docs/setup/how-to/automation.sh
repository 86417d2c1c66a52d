. "$ROOT/tests/docs/pair.sh"
make_pair
cd "$WORK"
DDHCP_TOKEN=$(cat /etc/ddhcp/lan.token)
