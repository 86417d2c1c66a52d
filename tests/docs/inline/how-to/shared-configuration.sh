second ddhcpctl config log | grep '+ *lease-time = "8h"'
lease eth0 | grep "^dns='9.9.9.9'"
ddhcpctl key generate
ssh NODE ddhcpctl key import < /etc/ddhcp/swarm.key
