# A server behind a firewall that blocks it, and a peer on the same Ethernet.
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
ip link set lan0 name eth0
ip address add 192.168.1.2/24 dev eth0
ip link set eth0 up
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
ip netns add other
ip link set far-lan0 netns other
ip -n other link set lo up
ip -n other address add 192.168.1.3/24 dev far-lan0
ip -n other link set far-lan0 up
ddhcp -d -L -t 2 -c eth0 -i eth0 --store memory
ip netns exec other ddhcp -d -L -t 2 -c far-lan0 -i far-lan0 --store memory -C /run/ddhcp/other/ddhcp.sock \
    --pid-file /run/ddhcp/other/pid
until ddhcpctl status | grep 'server eth0 (up)'; do sleep 0.1; done # its link-local address takes a second
