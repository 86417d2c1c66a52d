ip link set lan0 name eth0
ip address add 192.168.1.2/24 dev eth0
ip link set eth0 up
cd "$WORK"
DDHCP_TOKEN=$(openssl rand -hex 24)
(umask 077; echo "ipam $DDHCP_TOKEN" >/etc/ddhcp/http.token)
ddhcp -d -L -t 2 -i eth0 -c eth0 --store memory --http 192.168.1.2:8067 --http-token-file /etc/ddhcp/http.token
