"""Compare ddhcp's replies with those in a packet capture of the old DHCPv4 server. Nothing is sent."""
