services:
  ddhcp:
    build:
      context: ../..
      dockerfile: packaging/container/Containerfile
    image: localhost/ddhcp
    network_mode: host # DHCP broadcasts and link-local multicast do not cross a container bridge
    cap_drop: [ALL]
    cap_add: [NET_RAW, NET_BIND_SERVICE] # with dhcp.route-prefixes also NET_ADMIN
    security_opt: ["no-new-privileges:true"]
    read_only: true
    tmpfs: [/run]
    volumes:
      - /etc/ddhcp:/etc/ddhcp:ro
      - state:/var/lib/ddhcp
    init: true # reaps processes that hooks leave behind
    restart: always # also at boot; a drained server keeps its container running, so it is not restarted
    stop_grace_period: 60s
    healthcheck:
      test: ddhcpctl status --json | grep -Eq '"health":\s*"(ok|warning)"'
      interval: 30s
      timeout: 10s
      start_period: 30s

volumes:
  state:
