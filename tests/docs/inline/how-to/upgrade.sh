ddhcpctl leases | grep laptop
