# A pair, of which this server is then put behind a firewall that blocks it.
if [ ! -x /usr/sbin/ufw ]; then # unpacked only, and it looks for its files in fixed places
    unpacked=$ROOT/build/programs/root
    mount -t overlay overlay -o "lowerdir=/usr:$unpacked/usr:$(
        mkdir -p "$WORK/alternatives/sbin"
        for name in ip{,6}tables{,-restore,-save}; do ln -s xtables-nft-multi "$WORK/alternatives/sbin/$name"; done
        echo "$WORK/alternatives"
    )" /usr
    cp -r "$unpacked/etc/ufw" "$unpacked/etc/default" /etc
    cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules /etc/ufw
fi
. "$ROOT/tests/docs/pair.sh"
make_pair
nft -f - <<'END'
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iifname "lo" accept
        meta l4proto { icmp, ipv6-icmp } accept
    }
}
END
