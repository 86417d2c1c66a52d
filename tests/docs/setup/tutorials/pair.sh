# Keep what the clients print, for tests/docs/inline/tutorials/pair.sh.
cat >"$WORK/bin/udhcpc" <<END
#!/bin/bash
set -o pipefail
"$(command -v udhcpc)" "\$@" 2>&1 | tee -a $WORK/clients
END
chmod +x "$WORK/bin/udhcpc"
hash -r
