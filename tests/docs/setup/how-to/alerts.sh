# A pair, and an ntfy server on this machine.
. "$ROOT/tests/docs/pair.sh"
printf '127.0.0.1 localhost ntfy.example.org\n' >"$WORK/hosts"
touch /etc/hosts
mount --bind "$WORK/hosts" /etc/hosts
PYTHONPATH=$ROOT/tests python3 -c 'import signal; from support.receivers import WebServer; WebServer(port=80); signal.pause()' >&- 2>&- &
make_pair
