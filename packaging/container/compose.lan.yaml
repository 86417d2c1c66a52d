# A server that sets itself up from the variables in the file .env beside this one. See docs/how-to/containers.md.
name: ddhcp
services:
  ddhcp:
    build:
      context: ../..
      dockerfile: packaging/container/Containerfile
    image: localhost/ddhcp
    container_name: ddhcp
    command: [container]
    environment:
      DDHCP_INTERFACE: ${DDHCP_INTERFACE:-}
      DDHCP_RANGE: ${DDHCP_RANGE:-}
      DDHCP_ROUTER: ${DDHCP_ROUTER:-}
      DDHCP_DNS: ${DDHCP_DNS:-}
      DDHCP_JOIN: ${DDHCP_JOIN:-}
      DDHCP_NOTIFY: ${DDHCP_NOTIFY:-}
      DDHCP_FLAGS: ${DDHCP_FLAGS:-}
    network_mode: host # DHCP broadcasts and link-local multicast do not cross a container bridge
    cap_drop: [ALL]
    cap_add: [NET_RAW, NET_BIND_SERVICE] # with dhcp.route-prefixes also NET_ADMIN
    security_opt: ["no-new-privileges:true"]
    read_only: true
    tmpfs: [/run, /tmp]
    volumes: # one volume, so that settings and leases are never kept or lost separately
      - state:/etc/ddhcp
      - state:/var/lib/ddhcp
    init: true # reaps processes that hooks leave behind
    restart: always # also at boot; a drained server keeps its container running, so it is not restarted
    stop_grace_period: 60s
    healthcheck:
      test: ddhcpctl status --json | grep -Eq '"health":\s*"(ok|warning)"'
      interval: 30s
      timeout: 10s
      start_period: 60s

volumes:
  state:
