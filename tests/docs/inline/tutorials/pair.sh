# The laptop keeps its address at the second server, and the phone gets another one there.
set -- $(sed -n 's/.*lease of \(.*\) obtained from \(.*\),.*/\1 \2/p' "$WORK/clients")
[ "$2 $3 $4 $6" = "192.168.1.2 $1 192.168.1.3 192.168.1.3" ]
[ "$5" != "$1" ]
[ -z "$(ip netns)" ]
