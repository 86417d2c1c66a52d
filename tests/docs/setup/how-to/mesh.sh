# The recipe has a test of its own. The other commands run on a simpler wiring, with bat0 beside the bridge.
ip link add br-client address 02:00:0a:cc:e5:50 up type bridge
ip address add 10.0.128.1/17 dev br-client
ip link set lan0 master br-client up
batctl if add eth1
ip link set bat0 address 02:00:0a:00:00:07 up
echo 1 >/proc/sys/net/ipv4/ip_forward
# A second node, whose bat0 is the far end of eth1.
NODE=$({ unshare --net --mount --uts bash -ec 'hostname second; ip link set lo up
    for each in /run /etc/ddhcp /var/lib; do mount -t tmpfs -o mode=755 tmpfs $each; done
    echo $$; exec sleep infinity >&- 2>&-' & } | head -1)
second() { nsenter --target="$NODE" --net --mount --uts "$@"; }
ip link set far-eth1 netns "$NODE"
second sh -ec 'ip link set far-eth1 name bat0 up
    ip link add br-client up type veth peer name port; ip link set port up
    ip address add 10.0.128.1/17 dev br-client'
ddhcp init --mesh -c br-client -i bat0
second $(ddhcp init | grep '^  ddhcp join')
