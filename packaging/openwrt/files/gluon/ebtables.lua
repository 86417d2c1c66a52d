-- Gluon floods only the multicasts that a package allows. ddhcpd uses the first group, ddhcp both.
for _, group in ipairs({'ff02::1234', 'ff02::1235'}) do
	rule('MULTICAST_OUT -p IPv6 --ip6-protocol udp --ip6-destination ' .. group .. ' --ip6-destination-port 1234 -j RETURN')
end
