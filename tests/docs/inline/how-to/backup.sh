[ ! -d /run/systemd/system ] || systemctl is-enabled ddhcp@lan
MAC=$LAPTOP lease eth0 | grep -Fx "$ADDRESS"
ddhcpctl status --json | grep '"lost-store"'
ddhcpctl end-wait
second ddhcpctl end-wait
lease eth0 | grep -E "^ip='192.168.1.[3-9][0-9]'"
if MAC=$BLOCKED lease eth0 -t 3; then exit 1; fi
