ddhcpctl reserve 192.168.1.20
MAC=02:00:5e:10:00:01 lease eth0 | grep "^ip='192.168.1.9'"
lease eth0 -V snom320 | grep -E "^ip='192.168.1.(6[4-9]|[78][0-9]|9[0-5])'"
