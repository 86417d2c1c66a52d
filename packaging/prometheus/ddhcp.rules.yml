# Alert rules for Prometheus: list this file under rule_files in prometheus.yml. docs/how-to/metrics.md describes the metrics.
groups:
  - name: ddhcp
    rules:
      - alert: DdhcpDown
        expr: up{job="ddhcp"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "ddhcp on {{ $labels.instance }} is down"
          description: "Prometheus cannot reach it. Its clients keep their addresses only as long as their leases run, unless other nodes hold replicas."
      - alert: DdhcpFailing
        expr: ddhcp_failing == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot serve its clients"
          description: "ddhcpctl status on that node, or its /readyz, gives the cause and the remedy."
      - alert: DdhcpPoolNearlyFull
        expr: 1 - ddhcp_subnet_free_addresses / ddhcp_subnet_addresses > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Subnet {{ $labels.subnet }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "New clients get no lease once all dynamic addresses are in use. Enlarge the range or shorten the leases."
      - alert: DdhcpPool6NearlyFull
        expr: 1 - ddhcp_dhcp6_pool_free / ddhcp_dhcp6_pool_size > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Pool {{ $labels.pool }} of {{ $labels.subnet }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full"
          description: "New DHCPv6 clients get nothing once it is full. Enlarge the range or prefix pool, or shorten the leases."
      - alert: DdhcpClientsWaiting
        expr: ddhcp_clients_waiting > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} clients of {{ $labels.instance }} wait for an address"
          description: "ddhcpctl status on that node says why: no free block, a server link that is down, or a learning phase that does not end."
      - alert: DdhcpClientsUnanswered
        expr: ddhcp_problem{name="clients-unanswered"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} leaves clients unanswered"
          description: "ddhcpctl status on that node gives the reason, and ddhcpctl explain the details for a client."
      - alert: DdhcpClientsRefused
        expr: ddhcp_problem{name="clients-refused"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} keeps refusing clients"
          description: "They get one NAK after another, and no lease. ddhcpctl status on that node gives the reason; check the ranges, classes and reservations that apply to them."
      - alert: DdhcpAddressesContested
        expr: ddhcp_problem{name="addresses-contested"} == 1
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows addresses that two clients hold"
          description: "Servers leased them while they were not in contact. ddhcpctl status names the clients; reconnect them, or wait until they renew."
      - alert: DdhcpOtherServer
        expr: ddhcp_problem{name="other-server"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A server that is no partner of {{ $labels.instance }} leases from its ranges"
          description: "Two clients may get one address. ddhcpctl status names the server and the cause: give both the same key, open UDP ports 1234 and 1235, or between networks 1236 with swarm.peers, or stop that server."
      - alert: DdhcpSubnetUnserved
        expr: ddhcp_subnet_possible_servers == 0 and on (job, instance) ddhcp_problem{name="subnet-unserved"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No server serves {{ $labels.subnet }}, as far as {{ $labels.instance }} knows"
          description: "Its clients get no address. ddhcpctl subnets gives the cause: no server has an interface or a relay there, or a firewall drops UDP port 67 or 547."
      - alert: DdhcpSubnetNotRedundant
        expr: ddhcp_subnet_possible_servers == 1 and on (job, instance) ddhcp_problem{name="subnet-not-redundant"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Only one server serves {{ $labels.subnet }}, as far as {{ $labels.instance }} knows"
          description: "Its clients lose DHCP if that server fails. ddhcpctl subnets names the partner that lacks an interface there, or that clients' messages do not reach. After the repair, run ddhcpctl check."
      - alert: DdhcpOwnAddress
        expr: ddhcp_problem{name="own-address"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "An address of {{ $labels.instance }} is leased, deprecated or gone"
          description: "The server may stop serving that subnet. ddhcpctl status names the address; make it static, or change the subnet."
      - alert: DdhcpPeerUnreachable
        expr: ddhcp_peer_state{state="unreachable"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: "Known leases are still renewed. If the peer is off and will stay off, ddhcpctl peer-down takes over its free addresses."
      - alert: DdhcpLeasesUnreplicated
        expr: ddhcp_leases_unreplicated > 0 or ddhcp_dhcp6_leases_unreplicated > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} leases on {{ $labels.instance }} lack a replica"
          description: "Another failure could lose them. ddhcpctl status names the missing peer; bring it back or add a server."
      - alert: DdhcpNoPeers
        expr: ddhcp_problem{name="no-peers"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no peers"
          description: "Check the server interface, firewall, key and block size. Disable this alert for a standalone node."
      - alert: DdhcpRegistryAway
        expr: ddhcp_problem{name="registry-away"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "etcd does not answer {{ $labels.instance }}"
          description: "The node uses its blocks until their claims expire, and claims no new ones. Check that etcd is reachable and has a quorum."
      - alert: DdhcpDisputes
        expr: increase(ddhcp_swarm_events_total{event="blocks_lost"}[15m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost {{ $value | humanize }} blocks to other nodes"
          description: "This is expected once after a partition heals. If it recurs, two nodes are not receiving each other's claims."
      - alert: DdhcpPromiseRunsOut
        expr: ddhcp_promise_margin_seconds < 15
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Address block claims of {{ $labels.instance }} expire in {{ $value | humanizeDuration }}"
          description: "The node cannot send claim refreshes, and may lose its blocks. Check the server link."
      - alert: DdhcpServerLinkDown
        expr: ddhcp_server_link_up == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is cut off from the other nodes"
          description: "Its server interface is down or has no IPv6 link-local address."
      - alert: DdhcpStoreFailing
        expr: ddhcp_store_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its leases"
          description: "The node acknowledges only leases that are on disk. Check for a full or failing disk."
      - alert: DdhcpEqualNodeIds
        expr: ddhcp_problem{name="equal-node-ids"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees duplicate node IDs"
          description: "Some ddhcpd builds never set their node ID, so two of them may own the same block and assign an address twice. ddhcpctl peers names them; upgrade them."
      - alert: DdhcpPlansDiffer
        expr: ddhcp_problem{name="plans-differ"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} and a peer have different subnets, reservations or lease times"
          description: "What a client gets depends on the server that answers, and a reserved address may go to another client. ddhcpctl status names the difference; make both configurations agree."
      - alert: DdhcpAnswersWithheld
        expr: increase(ddhcp_daemon_events_total{event=~"answers_withheld|answers_dropped"}[10m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} withheld {{ $value | humanize }} DHCP replies"
          description: "The disk failed, or cannot keep up with the request rate."
      - alert: DdhcpExceptions
        expr: increase(ddhcp_daemon_events_total{event="exceptions"}[1h]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} had an internal error"
          description: "Its log has an internal-error with a traceback; please report it."
