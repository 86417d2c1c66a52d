ddhcp --help
make help
ddhcp init --yes
