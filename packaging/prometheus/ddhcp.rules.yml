# Alert rules for Prometheus. Put the file where rule_files of prometheus.yml finds it; check it with
# promtool check rules. What each metric means: docs/metrics.md.
groups:
  - name: ddhcp
    rules:
      - alert: DdhcpDown
        expr: up{job="ddhcp"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "ddhcp on {{ $labels.instance }} is not there"
          description: "Prometheus cannot reach it. Its clients keep their addresses only as long as their leases run, unless other nodes hold replicas."
      - alert: DdhcpPoolNearlyFull
        expr: 1 - ddhcp_pool_blocks{state="free"} / on (instance, job) group_left () sum by (instance, job) (ddhcp_pool_blocks) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The pool seen by {{ $labels.instance }} is {{ $value | humanizePercentage }} taken"
          description: "When no block is free, nodes whose own addresses are used up turn new clients away. Use a larger pool, shorter leases or smaller blocks."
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
      - alert: DdhcpPeerUnreachable
        expr: ddhcp_peer_state{state="unreachable"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: "Known leases are still renewed. If the peer is off and will stay off, ddhcpctl peer-down takes over its free addresses."
      - alert: DdhcpLeasesUnreplicated
        expr: ddhcp_leases_unreplicated > 0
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
          summary: "{{ $labels.instance }} hears no other node"
          description: "Is the server interface the right one, and are pool and block size the same on every node? A node that is meant to be alone needs no such alert."
      - alert: DdhcpRegistryAway
        expr: ddhcp_problem{name="registry-away"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "etcd does not answer {{ $labels.instance }}"
          description: "The node leases from its own blocks for as long as they stand there, and claims no new ones. More than half of etcd's members have to hear each other."
      - alert: DdhcpDisputes
        expr: increase(ddhcp_swarm_events_total{event="blocks_lost"}[15m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost {{ $value | humanize }} blocks to other nodes"
          description: "Once after two parts of a mesh met again this is expected. If it goes on, two nodes do not hear each other's claims."
      - alert: DdhcpPromiseRunsOut
        expr: ddhcp_promise_margin_seconds < 15
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Claims of {{ $labels.instance }} end in {{ $value | humanizeDuration }}"
          description: "Its refreshes do not leave. Once a claim has ended, nothing is leased from the block until it was claimed anew."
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
          description: "What is not on disk is not acknowledged, so clients get no answers. Look for a full or failing disk."
      - alert: DdhcpEqualNodeIds
        expr: ddhcp_problem{name="equal-node-ids"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears several nodes under one id"
          description: "Some classic builds never set their node id. Two of them may both believe that a block is theirs, and then two clients get one address. ddhcpctl peers names them; upgrade them."
      - alert: DdhcpPlansDiffer
        expr: ddhcp_problem{name="plans-differ"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} and other nodes reserve different addresses"
          description: "Reservations or subnets are not the same on all nodes, so what one keeps for a host another gives to anyone. The log names the others (peer-plan-differs)."
      - alert: DdhcpAnswersWithheld
        expr: increase(ddhcp_daemon_events_total{event=~"answers_withheld|answers_dropped"}[10m]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} withheld {{ $value | humanize }} answers"
          description: "The disk failed, or is slower than the requests come."
      - alert: DdhcpExceptions
        expr: increase(ddhcp_daemon_events_total{event="exceptions"}[1h]) > 0
        for: 0m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} met a bug"
          description: "Its log has an internal-error with a traceback; please report it."
