second ddhcpctl config log | grep '+ *lease-time = "8h"'
# Pasting the page leaves the clients' resolver alone.
lease eth0 | grep "^dns='192.168.1.1'"
ddhcpctl config set dns-servers=192.168.1.53
ddhcpctl config unset dns-servers
ddhcpctl config rollback
lease eth0 | grep "^dns='192.168.1.53'"
ddhcpctl key generate
ssh NODE ddhcpctl key import < /etc/ddhcp/swarm.key
ddhcpctl config set peer-down-after=never
