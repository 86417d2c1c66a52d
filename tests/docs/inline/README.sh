ddhcp --help
make help
