# A second node, whose bat0 is the far end of eth1.
NODE=$({ unshare --net --mount --uts bash -ec 'hostname second; ip link set lo up
    for each in /run /etc/ddhcp /var/lib; do mount -t tmpfs -o mode=755 tmpfs $each; done
    echo $$; exec sleep infinity >&- 2>&-' & } | head -1)
second() { nsenter --target="$NODE" --net --mount --uts "$@"; }
ip link set far-eth1 netns "$NODE"
second sh -ec 'ip link set far-eth1 name bat0 up
    ip link add br-client up type veth peer name port; ip link set port up
    ip address add 10.0.128.1/17 dev br-client'
