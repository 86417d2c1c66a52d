second $(ddhcp init --json | field join_command)
if [ -d /run/systemd/system ]; then
    man ddhcp
    man ddhcp.toml
    man ddhcpctl
    systemd-analyze security ddhcp@lan
    journalctl DDHCP_EVENT=lease-refused DDHCP_MAC=02:00:5E:10:00:01
    chmod 600 /etc/ddhcp/lan.key
    ddhcp --check-config /etc/ddhcp/lan.toml 2>&1 | grep "as user ddhcp.*lan.key.*chmod 640"
    chmod 640 /etc/ddhcp/lan.key
fi
# The service finds a further interface within its sandbox.
add_network eth0.20 10.20.0 24
printf '[[subnet]]\nnetwork = "10.20.0.0/24"\nrouters = "10.20.0.1"\n' | ddhcpctl config merge -
SERVED="eth0 eth0.20"
ddhcpctl reload
ddhcpctl events
ddhcpctl leases --json
ddhcpctl -C lan status
journalctl -u 'ddhcp@*' | grep started
systemctl set-property ddhcp@lan MemoryMax=2G
test "$(systemctl show --value -p MemoryMax ddhcp@lan)" = $((2 << 30))
ddhcpctl drain
while systemctl is-active ddhcp@lan; do sleep 0.1; done
systemctl start ddhcp@lan
# A second instance, from a file of its own.
ip address add 10.0.0.1/20 dev lan0
ip link set lan0 up
printf 'server-interface = "eth1"\nclient-interfaces = ["lan0"]\n' >/etc/ddhcp/mesh.toml
systemctl enable --now ddhcp@mesh
systemctl reload ddhcp@mesh
