make help
ddhcpctl config set peer-down-after=never
