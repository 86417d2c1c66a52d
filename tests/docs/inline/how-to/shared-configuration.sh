ddhcpctl options | grep 9.9.9.9
