ddhcpctl reserve 192.168.1.20
# The printer gets its address.
printf '#!/bin/sh\nset\n' >/tmp/ddhcp-docs/show
chmod +x /tmp/ddhcp-docs/show
ip link set far-lan0 address 02:00:5e:10:00:01
udhcpc -i far-lan0 -f -q -n -t 20 -T 1 -s /tmp/ddhcp-docs/show | grep "ip='192.168.1.9'"
