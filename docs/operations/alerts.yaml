# Rules for Prometheus. They expect one scrape job per cluster, named `tidings`. Each says why it matters and what
# to do; docs/troubleshooting.md has more. alerts-test.yaml tests each rule.
#
# The list of problems, which `tidings status` prints, is the only judge. A rule either repeats its verdict, covers what
# it cannot see, or stands in for it at a node that exports no tidings_problems.
#
# If targets have a label `service` or `node`, Prometheus renames the agents' to `exported_service` or `exported_node`.
# The calls of label_replace undo that.
groups:
  - name: tidings
    rules:
      # ---- The list's verdicts ----

      - alert: TidingsServiceDown
        # The best view counts, so that one agent that is cut off does not trigger this for each service.
        expr: >
          max by (service) (label_replace(tidings_service_problems{job="tidings", code="service-down"},
          "service", "$1", "exported_service", "(.+)"))
          unless max by (service) (label_replace(tidings_service_instances{job="tidings", state="serving"},
          "service", "$1", "exported_service", "(.+)")) > 0
          unless min by (service) (label_replace(tidings_service_lost{job="tidings"},
          "service", "$1", "exported_service", "(.+)")) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No instance of {{ $labels.service }} serves"
          why: "Its instances fail their checks, or went with their members. Its callers get no address, or held ones that nobody checks."
          action: "`tidings status` names each with its cause, and says how to retire the service."

      - alert: TidingsServiceLost
        # It does not wait, because it continues the alert above.
        expr: >
          min by (service) (label_replace(tidings_service_lost{job="tidings"},
          "service", "$1", "exported_service", "(.+)")) == 1
          unless max by (service) (label_replace(tidings_service_instances{job="tidings", state="serving"},
          "service", "$1", "exported_service", "(.+)")) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} has vanished with its last members"
          why: "They died or left without withdrawing or draining it, or its last instances lapsed or crashed, so its callers get no address. This alert lasts for 72 hours."
          action: "`tidings status` has the causes, and the commands that retire the service."

      - alert: TidingsProblemCritical
        # This leaves a service to the alerts above, unless no node names it in tidings_service_problems.
        expr: >
          count by (code) (tidings_problems{job="tidings", severity="critical"} > 0)
          unless on (code) tidings_service_problems{job="tidings"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes list the critical problem {{ $labels.code }}"
          why: "A member stays dead, a node is cut off from most of its cluster, or a service is down."
          action: "Run `tidings status` at {{ with printf \"tidings_problems{job='tidings', code='%s'} > 0\" $labels.code | query }}{{ . | first | label \"instance\" }}{{ end }}. It has the cause, and what to do."

      - alert: TidingsMemberDied
        # The second part is for nodes without the list. An agent that has just stopped is none of those.
        expr: >
          count(tidings_problems{job="tidings", code="member-dead"} > 0)
          or count(increase(tidings_events_total{job="tidings", kind="member-dead"}[10m]) > 0
          unless on (instance) last_over_time(tidings_problems{job="tidings"}[10m]))
          >= 0.5 * count(up{job="tidings"} == 1)
        labels: {severity: warning}
        annotations:
          summary: "A member is dead, as {{ $value }} nodes see it"
          why: "It crashed or cannot be reached, and was not drained. If only one node sees it so, that node may be cut off."
          action: "`tidings status` names it. Before a planned stop, drain the host, or stop its agent with SIGTERM."

      - alert: TidingsInstancesFailing
        # The window also catches an instance that flaps. The second part is for problems that name no service.
        expr: >
          max by (service, code) (label_replace(max_over_time(tidings_service_problems{job="tidings",
          code=~"instance-lapsed|instance-crashed|instance-failing"}[2m]), "service", "$1", "exported_service", "(.+)"))
          or on (code) max by (code) (max_over_time(tidings_problems{job="tidings",
          code=~"instance-lapsed|instance-crashed|instance-failing|check-failing"}[2m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ with $labels.service }}Instances of {{ . }}{{ else }}Instances or checks{{ end }} are out of order: {{ $labels.code }}"
          why: "They get no traffic, although nobody has drained or withdrawn them."
          action: "`tidings status` names each, with its cause and the command that ends the problem."

      - alert: TidingsProblemWarning
        # One node must have it for a minute, so that the brief ones of a rolling restart do not add up.
        expr: >
          count by (code) (tidings_problems{job="tidings", severity="warning",
          code!~"instance-lapsed|instance-crashed|instance-failing|check-failing"} > 0
          and tidings_problems{job="tidings"} offset 1m > 0)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} nodes list the problem {{ $labels.code }}"
          why: "Something does not work as it should, such as a link, a disk, a certificate or an agent that keeps restarting."
          action: "Run `tidings status` at {{ with printf \"tidings_problems{job='tidings', code='%s'} > 0\" $labels.code | query }}{{ . | first | label \"instance\" }}{{ end }}. It has the cause, and what to do."

      # ---- Beyond the list's sight ----

      - alert: TidingsNoAgents
        expr: absent(up{job="tidings"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus knows no agent at all"
          why: "Where targets are discovered, agents that are gone disappear from the list, so no other rule can fire."
          action: "See whether any agent runs. If they do, look at the discovery, and whether the scrape job is named tidings."

      - alert: TidingsAgentDown
        # A host may be switched off if it last said that it is drained, or if its peers say so or have forgotten it.
        expr: >
          up{job="tidings"} == 0
          unless on (instance) last_over_time(tidings_drained{job="tidings"}[7d]) == 1
          unless on (instance) (
            label_replace(label_replace(last_over_time(tidings_node_info{job="tidings"}[7d]),
            "member", "$1", "node", "(.+)"), "member", "$1", "exported_node", "(.+)")
            and on (member) tidings_member_excused{job="tidings"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The agent {{ $labels.instance }} is unreachable"
          why: "It has ended, or its host or the network between it and Prometheus is down. Its programs see no cluster."
          action: "Look at its log. Ask another agent with `tidings members`: if it is live there, the trouble is between it and Prometheus, or the token is wrong."

      - alert: TidingsGossipStopped
        expr: rate(tidings_rounds_total{job="tidings"}[2m]) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs no gossip rounds"
          why: "The agent answers, but does not gossip: its view goes stale, and its peers declare it dead."
          action: "Restart it, and keep its log: the loop should not end while the process runs."

      - alert: TidingsViewsDiffer
        # Agents are scraped at different moments, and a restart removes a member for a second. So this rule and the next
        # use a window of two minutes, and a rolling restart does not trigger them.
        expr: >
          max(min_over_time(tidings_members{job="tidings", state="live"}[2m]))
          - min(max_over_time(tidings_members{job="tidings", state="live"}[2m])) > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Agents disagree on the number of live members, by {{ $value }}"
          why: "The cluster is split, or only some agents can reach a member. Updates from one part do not reach the other."
          action: "Compare `tidings members` of agents on both sides, then look at docs/troubleshooting.md, 'A split cluster'."

      - alert: TidingsMembersMissing
        expr: >
          min(max_over_time(tidings_members{job="tidings", state="live"}[2m]))
          < count(min_over_time(up{job="tidings"}[2m]) == 1 and up{job="tidings"} == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "An agent sees {{ $value }} live members, but more agents are running"
          why: "Some agents are outside the cluster: they are cut off, alone, or have another cluster id."
          action: "Look at tidings_rejected_packets_total by reason, at the seeds of the agent with the lowest count, and at who can reach whom on the gossip port."

      - alert: TidingsMembersHeld
        # The list judges only the holds of services. Many nodes hold the same members, so this counts the nodes.
        expr: >
          count(tidings_members_held{job="tidings"} > 0
          unless on (instance) tidings_problems{job="tidings", code="service-down"} > 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} nodes still route to members that have ended"
          why: "A whole group is dead or has left, as these nodes see it. Its list is frozen, and will be empty when the hold runs out."
          action: "At a node whose tidings_members_held is above 0, `tidings members` names them. Restore gossip to that node, or start their agents. If one is gone for good, run `tidings forget MEMBER` there."

      - alert: TidingsWritesUnconfirmed
        expr: >
          tidings_write_unconfirmed_seconds{job="tidings"} > 60
          and on (instance) tidings_members{job="tidings", state="live"} > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "No member has confirmed the writes of {{ $labels.instance }} for {{ printf \"%.0f\" $value }} s"
          why: "Other members are live, but may be using stale key-values."
          action: "GET /v1/exchanges of that agent shows how its gossip goes. A value near max_payload_size travels only if all nodes accept packets of that size."

      - alert: TidingsEntriesSkipped
        expr: increase(tidings_entries_skipped_total{job="tidings"}[15m]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} skips entries that members send"
          why: "An entry exceeds a limit of this agent, so that member's later key-values do not arrive."
          action: "Compare the limits.* of the agents: the reader's must be at least as high as the writer's. Restart the reader with higher limits."

      - alert: TidingsNodesRefused
        expr: increase(tidings_nodes_refused_total{job="tidings"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses new members"
          why: "limits.max_nodes is reached, dead members included. The agent ignores further members."
          action: "Raise limits.max_nodes on all agents. If names change at every start, give stable ones: each dead name counts for dead_node_grace_period."

      - alert: TidingsPhiHigh
        expr: >
          quantile_over_time(0.9, tidings_member_phi_max{job="tidings"}[10m])
          > 0.65 * tidings_phi_threshold{job="tidings"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} suspects some member with phi {{ printf \"%.1f\" $value }} most of the time"
          why: "The member often fails to answer, so false alarms are likely."
          action: "tidings_member_phi names the member. Look at the load of its host and at packet loss on the way to it."

      - alert: TidingsAgentPaused
        expr: increase(tidings_pauses_total{job="tidings"}[30m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} was stopped for a while, {{ printf \"%.0f\" $value }} times in 30 minutes"
          why: "The process got no CPU: throttling, swapping, or an overloaded host. It misses rounds meanwhile."
          action: "Look at what else runs on its host. Give it more memory or CPU, or move it."

      - alert: TidingsAgentBusy
        # A share of the time, because an agent at the edge of its limit is CPU-starved on and off.
        expr: sum_over_time((tidings_busy_seconds{job="tidings"} > bool 0)[10m:30s]) > 10
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} was CPU-starved for more than 5 of the last 10 minutes"
          why: "It gossips less, so its key-values are older, and both it and its peers take longer to see a death."
          action: "See docs/operations.md, 'CPU limits'. Raise its limit if it is throttled; otherwise look at what else runs on its host."

      - alert: TidingsDigestsTruncated
        expr: increase(tidings_digests_truncated_total{job="tidings"}[15m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The member list does not fit in a packet of {{ $labels.instance }}"
          why: "Its digests are partial: gossip continues, but updates and deaths take longer to spread, and aiocluster peers are sent too much."
          action: "First raise limits.decode.max_packet_bytes to twice the new size on every agent, then max_payload_size. See docs/operations.md, 'Rolling restart and upgrade'."

      - alert: TidingsDeltasTruncated
        expr: >
          rate(tidings_deltas_truncated_total{job="tidings"}[15m])
          > rate(tidings_rounds_total{job="tidings"}[15m])
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more changes than it can pass on"
          why: "Key-values change faster than packets carry them, for half an hour: replicas stay behind."
          action: "Write fewer or smaller values, or see docs/settings.md for replication_interval and max_payload_size. After a mass restart it passes by itself."

      - alert: TidingsConnectionsRefused
        expr: >
          increase(tidings_connections_refused_total{job="tidings"}[15m]) > 0
          or increase(tidings_accept_errors_total{job="tidings"}[15m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} turns gossip connections away"
          why: "At limits.max_accepted_exchanges, or because the process has no file descriptors left."
          action: "Look at tidings_exchanges_open: if it stays high, peers hang. Otherwise raise that limit and the limit on open files."

      - alert: TidingsSharedKeysNearLimit
        expr: max by (limit) (tidings_shared_usage_ratio{job="tidings"}) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The shared keys are close to {{ $labels.limit }}"
          why: "At the limit, new keys and larger values are refused."
          action: "Find unused keys with `tidings shared list`, and delete them."

      - alert: TidingsEventsLost
        expr: increase(tidings_events_lost_total{job="tidings"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Readers of {{ $labels.instance }} missed {{ printf \"%.0f\" $value }} events"
          why: "A reader of /v1/events is too slow. It was told (lagged), and its picture is wrong until it reads /v1/state."
          action: "See that the reader handles lagged. Let it filter with ?member= or ?key_prefix=, or read faster."

      # ---- Signs of an intruder ----

      - alert: TidingsNameRefused
        expr: increase(tidings_names_refused_total{job="tidings"}[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses a node whose name belongs to another certificate"
          why: "Somebody with a certificate of the cluster uses another member's name: a node whose tls.name was changed, or an impostor. It is not in the cluster."
          action: "The event name-refused and the log at warn name both. If the new certificate is right, stop the old node and run `tidings forget NAME` at every agent. If not, find who holds that certificate."

      - alert: TidingsNodeConflict
        expr: tidings_name_conflicts{job="tidings"} > 0
        labels: {severity: critical}
        annotations:
          summary: "Two processes run under one name, as {{ $labels.instance }} sees it"
          why: "They overwrite each other: key-values of one of them count, and which one may change."
          action: "The log at warn names them. Stop one, or give it another name."

      - alert: TidingsTlsRefused
        expr: >
          sum by (instance) (increase(tidings_exchanges_total{job="tidings", outcome="tls-refused"}[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Exchanges of {{ $labels.instance }} fail in the TLS handshake"
          why: "A certificate has expired, comes from an untrusted CA, or lacks the name; or a peer speaks no TLS."
          action: "The log at warn names the peer and the reason. Renew the files; the agent loads them by itself unless tls.watch is off."

      - alert: TidingsKeyRefused
        expr: >
          sum by (instance) (increase(tidings_exchanges_total{job="tidings", outcome="key-refused"}[15m])) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Exchanges of {{ $labels.instance }} fail because of the encryption key"
          why: "A peer has a different encryption key or cluster_id, or a key rotation has skipped a step. If the peer also answers, packets are damaged."
          action: "The log at warn names the peer. Compare the key files and cluster_id, then reload the agent that is wrong."

      - alert: TidingsPacketsRejected
        expr: >
          sum by (instance, reason) (rate(tidings_rejected_packets_total{job="tidings", reason!="own-packet"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects packets: {{ $labels.reason }}"
          why: "A peer sends packets that are not valid in this cluster. They do no harm, but the peer cannot join."
          action: "other-cluster: compare cluster_id. malformed, frame: something else speaks to the gossip port, or TLS on one side only. wrong-name: certificates. The log names the peer."

      # ---- Only for nodes without the list ----

      - alert: TidingsFlapping
        # Only a list with a history sees what recurs, and only that has the code crash-loop.
        expr: >
          (increase(tidings_events_total{job="tidings", kind="member-dead"}[30m]) > 3
          and on (instance) increase(tidings_events_total{job="tidings", kind="member-live"}[30m]) > 3
          or increase(tidings_events_total{job="tidings", kind="member-recovered"}[30m]) > 5)
          unless on (instance) last_over_time(tidings_problems{job="tidings", code="crash-loop"}[30m])
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} sees members drop out and come back, {{ printf \"%.0f\" $value }} times in 30 minutes"
          why: "Every change moves work between services. If one agent alone sees it, it is the agent's own host or network."
          action: "See docs/troubleshooting.md, 'A flapping cluster'. Look at tidings_pauses_total and tidings_exchanges_total first."

      - alert: TidingsRestarts
        expr: >
          quantile(0.5, increase(tidings_events_total{job="tidings", kind="member-restarted"}[30m])
          unless on (instance) last_over_time(tidings_problems{job="tidings", code="crash-loop"}[30m])) > 2
        labels: {severity: warning}
        annotations:
          summary: "Half of the nodes saw {{ printf \"%.0f\" $value }} immediate restarts of members in 30 minutes"
          why: "A member that crashes soon after each start is back before anybody declares it dead, so no other alert fires."
          action: "The log of any node names it. Look at the end of its own log. A rollout that restarts many nodes within half a second raises this alert too."

      - alert: TidingsMembersUnreached
        expr: tidings_members_unreached{job="tidings"} > 0 unless on (instance) tidings_problems{job="tidings"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} hears of {{ $value }} live members only through others"
          why: "Its own connections to them fail: a firewall in one direction, or an advertised address that is wrong. Without those other members, the node would declare these dead."
          action: "Member::contact has the reason at that node. Check their advertised addresses, the firewalls, and the links for loss."

      - alert: TidingsExchangesFailing
        expr: >
          sum by (instance) (rate(tidings_exchanges_total{job="tidings", direction="dialled",
          outcome=~"refused|timed-out|failed"}[5m]))
          > 0.3 * sum by (instance) (rate(tidings_exchanges_total{job="tidings", direction="dialled"}[5m]))
          unless on (instance) last_over_time(tidings_problems{job="tidings"}[5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ printf \"%.1f\" $value }} exchanges a second that {{ $labels.instance }} opens fail"
          why: "Gossip still works, but more slowly. Unless members have died, the cause is packet loss, a firewall, or a seed that is gone."
          action: "Cluster::recent_exchanges at that node names the peers. refused: no connection was established, because nobody listens there or a firewall drops or rejects it; timed-out: connected, then silence, as with loss or a small MTU; failed: the connection broke."

      - alert: TidingsCertificateExpiresSoon
        expr: >
          tidings_certificate_expiry_timestamp_seconds{job="tidings"} > 0
          and tidings_certificate_expiry_timestamp_seconds{job="tidings"} - time() < 7 * 86400
          unless on (instance) tidings_problems{job="tidings"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within a week, or has expired"
          why: "After the expiry, all peers refuse this node and declare it dead."
          action: "The log says which one of its chain. Replace it; the node loads changed files by itself unless watching is off."

      - alert: TidingsSharedKeysNotOpen
        expr: tidings_shared_open{job="tidings"} == 0 unless on (instance) tidings_problems{job="tidings"}
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has not opened its shared keys"
          why: "It has not fetched them from the other participants, so it can neither read nor write them."
          action: "Check its seeds. It and the other participants must be able to dial each other."
