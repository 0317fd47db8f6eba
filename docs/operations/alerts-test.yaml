# Tests for alerts.yaml: `promtool test rules alerts-test.yaml`. Each alert has a case in which only that alert fires,
# and a similar case in which none does.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: "TidingsServiceDown: the last undrained instance fails"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="service-down", severity="critical"}', values: '0x5 1x9'}
      - {series: 'tidings_service_problems{job="tidings", instance="a", service="orders", code="service-down", severity="critical"}', values: '_x6 1x9'}
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="serving"}', values: '1x5 0x9'}
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="drained"}', values: '1x15'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{alertname="TidingsServiceDown"}', value: 1}]
      - expr: count by (service) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{service="orders"}', value: 1}]
  - name: "TidingsServiceDown: all instances are killed, and held"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'tidings_service_problems{job="tidings", instance="a", service="orders", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="serving"}', values: '0x10'}
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="held"}', values: '2x10'}
      - {series: 'tidings_members_held{job="tidings", instance="a"}', values: '2x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsServiceDown"}', value: 1}]
  - name: "TidingsServiceDown: the targets have a label service of their own"
    interval: 1m
    input_series:
      - {series: 'tidings_service_problems{job="tidings", instance="a", service="tidings", exported_service="orders", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsServiceDown"}', value: 1}]
      - expr: count by (service) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{service="orders"}', value: 1}]
  - name: "TidingsServiceDown: only one agent has forgotten the members"
    interval: 1m
    input_series:
      - {series: 'tidings_service_problems{job="tidings", instance="a", service="orders", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'tidings_service_lost{job="tidings", instance="a", service="orders"}', values: '1x10'}
      - {series: 'tidings_service_lost{job="tidings", instance="b", service="orders"}', values: '0x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsServiceDown"}', value: 1}]
  - name: "TidingsServiceDown: all instances are drained"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="service-down", severity="critical"}', values: '0x10'}
      - {series: 'tidings_problems{job="tidings", instance="a", code="service-drained", severity="note"}', values: '1x10'}
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="serving"}', values: '0x10'}
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="drained"}', values: '2x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsServiceDown: another agent sees it serve"
    interval: 1m
    input_series:
      - {series: 'tidings_service_instances{job="tidings", instance="a", service="orders", state="serving"}', values: '3x10'}
      - {series: 'tidings_service_instances{job="tidings", instance="b", service="orders", state="serving"}', values: '0x10'}
      - {series: 'tidings_service_problems{job="tidings", instance="b", service="orders", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'tidings_problems{job="tidings", instance="b", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsServiceLost: one agent has forgotten the members"
    interval: 1m
    input_series:
      - {series: 'tidings_service_lost{job="tidings", instance="a", service="retired"}', values: '1x10'}
      - {series: 'tidings_service_lost{job="tidings", instance="b", service="retired"}', values: '1x2 0x8'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsServiceLost: unless one agent has forgotten the members, or sees an instance serve"
    interval: 1m
    input_series:
      - {series: 'tidings_service_lost{job="tidings", instance="a", service="orders"}', values: '1x10'}
      - {series: 'tidings_service_lost{job="tidings", instance="a", service="retired"}', values: '1x10'}
      - {series: 'tidings_service_lost{job="tidings", instance="b", service="retired"}', values: '1x2 0x8'}
      - {series: 'tidings_service_lost{job="tidings", instance="a", service="far"}', values: '1x10'}
      - {series: 'tidings_service_instances{job="tidings", instance="b", service="far", state="serving"}', values: '2x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsServiceLost"}', value: 1}]
      - expr: count by (service) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{service="orders"}', value: 1}]
  - name: "TidingsServiceLost: it takes over from the alert for an outage"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'tidings_service_problems{job="tidings", instance="a", service="orders", code="service-down", severity="critical"}', values: '1x10'}
      - {series: 'tidings_service_lost{job="tidings", instance="a", service="orders"}', values: '_x10 1'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsServiceLost"}', value: 1}]
  - name: "TidingsProblemCritical: an agent is cut off"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="isolated", severity="critical"}', values: '_ 1x9'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="TidingsProblemCritical"}', value: 1}]
  - name: "TidingsProblemCritical: an outage that names no service"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="service-down", severity="critical"}', values: '1x9'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="TidingsProblemCritical"}', value: 1}]
  - name: "TidingsProblemCritical: a cut of a minute"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="isolated", severity="critical"}', values: '_ 1 1 stale'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: []
  - name: "TidingsMemberDied: two of three declare a member dead"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-dead"}', values: '0 0 0 1 1 1 1'}
      - {series: 'tidings_events_total{job="tidings", instance="b", kind="member-dead"}', values: '0 0 0 1 1 1 1'}
      - {series: 'tidings_events_total{job="tidings", instance="c", kind="member-dead"}', values: '0x6'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="TidingsMemberDied"}', value: 1}]
  - name: "TidingsMemberDied: one of three does"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-dead"}', values: '0 0 0 1 1 1 1'}
      - {series: 'tidings_events_total{job="tidings", instance="b", kind="member-dead"}', values: '0x6'}
      - {series: 'tidings_events_total{job="tidings", instance="c", kind="member-dead"}', values: '0x6'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "TidingsMemberDied: the list has it"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="member-dead", severity="critical"}', values: '0 1x9'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{alertname="TidingsMemberDied"}', value: 1}]
  - name: "TidingsMemberDied: an agent that saw a drained host die has stopped since"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="b", code="crash-loop", severity="warning"}', values: '0x5 stale'}
      - {series: 'tidings_events_total{job="tidings", instance="b", kind="member-dead"}', values: '0x2 1x2 stale'}
      - {series: 'tidings_events_total{job="tidings", instance="b", kind="member-restarted"}', values: '0+1x5 stale'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 7m
        exp_samples: []
  - name: "TidingsMemberDied: a drained host is switched off"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="member-dead", severity="critical"}', values: '0x20'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-dead"}', values: '0x14 1x5'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="dialled", outcome="refused"}', values: '0+60x20'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsInstancesFailing: a service that flaps"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="instance-failing", severity="warning"}', values: '0 1 0 1 0 1 0 1 0 1 0'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsInstancesFailing"}', value: 1}]
  - name: "TidingsInstancesFailing: crashed workers, which two agents list"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="instance-lapsed", severity="warning"}', values: '1x10'}
      - {series: 'tidings_problems{job="tidings", instance="b", code="instance-lapsed", severity="warning"}', values: '1x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsInstancesFailing"}', value: 1}]
  - name: "TidingsInstancesFailing: a service that restarts"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="instance-failing", severity="warning"}', values: '0x7 1 1 0'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsInstancesFailing: the repair of a drained host"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="instance-failing", severity="warning"}', values: '0x10'}
      - {series: 'tidings_checks_failing{job="tidings", instance="a"}', values: '1x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsInstancesFailing: it names the service"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="instance-failing", severity="warning"}', values: '1x9'}
      - {series: 'tidings_service_problems{job="tidings", instance="a", service="orders", code="instance-failing", severity="warning"}', values: '1x9'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="TidingsInstancesFailing"}', value: 1}]
      - expr: count by (service) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{service="orders"}', value: 1}]
  - name: "TidingsProblemWarning: a full disk"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="data-dir-failing", severity="warning"}', values: '_ 1x9'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: [{labels: '{alertname="TidingsProblemWarning"}', value: 1}]
  - name: "TidingsProblemWarning: a note"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="busy", severity="note"}', values: '1x9'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
  - name: "TidingsProblemWarning: a rolling restart, in which each agent waits for a moment"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="shared-not-open", severity="warning"}', values: '1 stale'}
      - {series: 'tidings_problems{job="tidings", instance="b", code="shared-not-open", severity="warning"}', values: '_ 1 stale'}
      - {series: 'tidings_problems{job="tidings", instance="c", code="shared-not-open", severity="warning"}', values: '_ _ 1 stale'}
      - {series: 'tidings_problems{job="tidings", instance="d", code="shared-not-open", severity="warning"}', values: '_ _ _ 1 stale'}
      - {series: 'tidings_problems{job="tidings", instance="e", code="shared-not-open", severity="warning"}', values: '_ _ _ _ 1 stale'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: []
  - name: "TidingsNoAgents: all of them have gone from the discovery"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 1 stale'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{alertname="TidingsNoAgents"}', value: 1}]
  - name: "TidingsNoAgents: one of two has"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 1 stale'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "TidingsAgentDown: down for 3 minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 0 0 0 0'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{alertname="TidingsAgentDown"}', value: 1}]
  - name: "TidingsAgentDown: down for a minute"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 1 0 1 1'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples: []
  - name: "TidingsAgentDown: it was drained"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 0x30'}
      - {series: 'tidings_drained{job="tidings", instance="a"}', values: '0 1 stale'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: "TidingsAgentDown: it was undrained again"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 0x30'}
      - {series: 'tidings_drained{job="tidings", instance="a"}', values: '1 0 stale'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: [{labels: '{alertname="TidingsAgentDown"}', value: 1}]
  - name: "TidingsAgentDown: only its peers have seen the drain"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 0x30'}
      - {series: 'tidings_drained{job="tidings", instance="a"}', values: '0 0 stale'}
      - {series: 'tidings_node_info{job="tidings", instance="a", node="web-1"}', values: '1 1 stale'}
      - {series: 'tidings_member_excused{job="tidings", instance="b", member="web-1"}', values: '_ _ 1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: "TidingsAgentDown: it is forgotten, and the targets have a label node of their own"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 0x30'}
      - {series: 'tidings_node_info{job="tidings", instance="a", node="rack-7", exported_node="web-1"}', values: '1 1 stale'}
      - {series: 'tidings_member_excused{job="tidings", instance="b", member="web-1"}', values: '_x9 1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: "TidingsAgentDown: it loses power beside a drained one"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1 1 0x30'}
      - {series: 'up{job="tidings", instance="c"}', values: '1 1 0x30'}
      - {series: 'tidings_drained{job="tidings", instance="a"}', values: '0 0 stale'}
      - {series: 'tidings_node_info{job="tidings", instance="a", node="web-1"}', values: '1 1 stale'}
      - {series: 'tidings_node_info{job="tidings", instance="c", node="web-2"}', values: '1 1 stale'}
      - {series: 'tidings_member_excused{job="tidings", instance="b", member="web-2"}', values: '_ _ 1x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 4m
        exp_samples: [{labels: '{alertname="TidingsAgentDown"}', value: 1}]
  - name: "TidingsGossipStopped: no round for 6 minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_rounds_total{job="tidings", instance="a"}', values: '0+60x4 240x6'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsGossipStopped"}', value: 1}]
  - name: "TidingsGossipStopped: a round a second"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_rounds_total{job="tidings", instance="a"}', values: '0+60x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsViewsDiffer: one of three sees two"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '3x8'}
      - {series: 'tidings_members{job="tidings", instance="b", state="live"}', values: '3x8'}
      - {series: 'tidings_members{job="tidings", instance="c", state="live"}', values: '3 3 2x6'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{alertname="TidingsViewsDiffer"}', value: 1}]
  - name: "TidingsViewsDiffer: one of three sees two for 4 minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '3x8'}
      - {series: 'tidings_members{job="tidings", instance="b", state="live"}', values: '3x8'}
      - {series: 'tidings_members{job="tidings", instance="c", state="live"}', values: '3 3 2 2 2 2 3 3 3'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: []
  - name: "TidingsViewsDiffer: a rolling restart, of which each scrape catches another part"
    interval: 15s
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3'}
      - {series: 'tidings_members{job="tidings", instance="b", state="live"}', values: '3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3'}
      - {series: 'tidings_members{job="tidings", instance="c", state="live"}', values: '2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2 3 3 2'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples: []
  - name: "TidingsMembersMissing: three agents, each for itself"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '1x8'}
      - {series: 'tidings_members{job="tidings", instance="b", state="live"}', values: '1x8'}
      - {series: 'tidings_members{job="tidings", instance="c", state="live"}', values: '1x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{alertname="TidingsMembersMissing"}', value: 1}]
  - name: "TidingsMembersMissing: members that are no agents"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '5x8'}
      - {series: 'tidings_members{job="tidings", instance="b", state="live"}', values: '5x8'}
      - {series: 'tidings_members{job="tidings", instance="c", state="live"}', values: '5x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples: []
  - name: "TidingsMembersMissing: pods that are replaced one after the other, each with a new address"
    interval: 30s
    input_series:
      - {series: 'up{job="tidings", instance="old-0"}', values: '1x9 stale'}
      - {series: 'up{job="tidings", instance="new-0"}', values: '_x9 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-0", state="live"}', values: '10x9 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-0", state="live"}', values: '_x9 10x40'}
      - {series: 'up{job="tidings", instance="old-1"}', values: '1x10 stale'}
      - {series: 'up{job="tidings", instance="new-1"}', values: '_x10 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-1", state="live"}', values: '10x10 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-1", state="live"}', values: '_x10 10x40'}
      - {series: 'up{job="tidings", instance="old-2"}', values: '1x11 stale'}
      - {series: 'up{job="tidings", instance="new-2"}', values: '_x11 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-2", state="live"}', values: '10x11 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-2", state="live"}', values: '_x11 10x40'}
      - {series: 'up{job="tidings", instance="old-3"}', values: '1x12 stale'}
      - {series: 'up{job="tidings", instance="new-3"}', values: '_x12 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-3", state="live"}', values: '10x12 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-3", state="live"}', values: '_x12 10x40'}
      - {series: 'up{job="tidings", instance="old-4"}', values: '1x13 stale'}
      - {series: 'up{job="tidings", instance="new-4"}', values: '_x13 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-4", state="live"}', values: '10x13 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-4", state="live"}', values: '_x13 10x40'}
      - {series: 'up{job="tidings", instance="old-5"}', values: '1x14 stale'}
      - {series: 'up{job="tidings", instance="new-5"}', values: '_x14 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-5", state="live"}', values: '10x14 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-5", state="live"}', values: '_x14 10x40'}
      - {series: 'up{job="tidings", instance="old-6"}', values: '1x15 stale'}
      - {series: 'up{job="tidings", instance="new-6"}', values: '_x15 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-6", state="live"}', values: '10x15 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-6", state="live"}', values: '_x15 10x40'}
      - {series: 'up{job="tidings", instance="old-7"}', values: '1x16 stale'}
      - {series: 'up{job="tidings", instance="new-7"}', values: '_x16 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-7", state="live"}', values: '10x16 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-7", state="live"}', values: '_x16 10x40'}
      - {series: 'up{job="tidings", instance="old-8"}', values: '1x17 stale'}
      - {series: 'up{job="tidings", instance="new-8"}', values: '_x17 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-8", state="live"}', values: '10x17 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-8", state="live"}', values: '_x17 10x40'}
      - {series: 'up{job="tidings", instance="old-9"}', values: '1x18 stale'}
      - {series: 'up{job="tidings", instance="new-9"}', values: '_x18 1x40'}
      - {series: 'tidings_members{job="tidings", instance="old-9", state="live"}', values: '10x18 stale'}
      - {series: 'tidings_members{job="tidings", instance="new-9", state="live"}', values: '_x18 10x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsMembersHeld: gossip stays blocked"
    interval: 1m
    input_series:
      - {series: 'tidings_members_held{job="tidings", instance="a"}', values: '0 0 0 6x7'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsMembersHeld"}', value: 1}]
  - name: "TidingsMembersHeld: all agents restart"
    interval: 1m
    input_series:
      - {series: 'tidings_members_held{job="tidings", instance="a"}', values: '0x8 6 2'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsWritesUnconfirmed: nobody has it after 8 minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_write_unconfirmed_seconds{job="tidings", instance="a"}', values: '0 0 30+60x10'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '3x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsWritesUnconfirmed"}', value: 1}]
  - name: "TidingsWritesUnconfirmed: there is nobody else"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_write_unconfirmed_seconds{job="tidings", instance="a"}', values: '0 0 30+60x10'}
      - {series: 'tidings_members{job="tidings", instance="a", state="live"}', values: '1x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsEntriesSkipped: entries over a limit"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_entries_skipped_total{job="tidings", instance="a"}', values: '0 0 0+2x13'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="TidingsEntriesSkipped"}', value: 1}]
  - name: "TidingsEntriesSkipped: none"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_entries_skipped_total{job="tidings", instance="a"}', values: '0x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
  - name: "TidingsNodesRefused: more nodes than the limit"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_nodes_refused_total{job="tidings", instance="a"}', values: '0 0 0+2x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsNodesRefused"}', value: 1}]
  - name: "TidingsNodesRefused: none"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_nodes_refused_total{job="tidings", instance="a"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsPhiHigh: phi at three quarters of the threshold"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_member_phi_max{job="tidings", instance="a"}', values: '6x25'}
      - {series: 'tidings_phi_threshold{job="tidings", instance="a"}', values: '8x25'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="TidingsPhiHigh"}', value: 1}]
  - name: "TidingsPhiHigh: phi of a member that dies"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_member_phi_max{job="tidings", instance="a"}', values: '1x14 6 8 1x9'}
      - {series: 'tidings_phi_threshold{job="tidings", instance="a"}', values: '8x25'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - name: "TidingsAgentPaused: four pauses"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_pauses_total{job="tidings", instance="a"}', values: '0 1 1 2 2 3 3 4 4 4 4'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsAgentPaused"}', value: 1}]
  - name: "TidingsAgentPaused: one pause"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_pauses_total{job="tidings", instance="a"}', values: '0 1x9'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsAgentBusy: for eight minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_busy_seconds{job="tidings", instance="a"}', values: '0 0 20+60x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsAgentBusy"}', value: 1}]
  - name: "TidingsAgentBusy: on and off, for most of the time"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_busy_seconds{job="tidings", instance="a"}', values: '0 9 7 0 12 8 0 6 9 0 7'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsAgentBusy"}', value: 1}]
  - name: "TidingsAgentBusy: for two minutes after its start"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_busy_seconds{job="tidings", instance="a"}', values: '5 65 0x8'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsDigestsTruncated: each of them"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_digests_truncated_total{job="tidings", instance="a"}', values: '0+60x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="TidingsDigestsTruncated"}', value: 1}]
  - name: "TidingsDigestsTruncated: once"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_digests_truncated_total{job="tidings", instance="a"}', values: '0 1x29'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: []
  - name: "TidingsDeltasTruncated: two a round, for 50 minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_deltas_truncated_total{job="tidings", instance="a"}', values: '0+120x50'}
      - {series: 'tidings_rounds_total{job="tidings", instance="a"}', values: '0+60x50'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples: [{labels: '{alertname="TidingsDeltasTruncated"}', value: 1}]
  - name: "TidingsDeltasTruncated: for 15 minutes after a restart"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_deltas_truncated_total{job="tidings", instance="a"}', values: '0+120x15 1800x35'}
      - {series: 'tidings_rounds_total{job="tidings", instance="a"}', values: '0+60x50'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsConnectionsRefused: refused at the limit"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_connections_refused_total{job="tidings", instance="a"}', values: '0 0 0+9x13'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="TidingsConnectionsRefused"}', value: 1}]
  - name: "TidingsConnectionsRefused: none"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_connections_refused_total{job="tidings", instance="a"}', values: '0x15'}
      - {series: 'tidings_accept_errors_total{job="tidings", instance="a"}', values: '0x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
  - name: "TidingsSharedKeysNearLimit: nearly full"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_shared_usage_ratio{job="tidings", instance="a", limit="max_values"}', values: '0.95x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsSharedKeysNearLimit"}', value: 1}]
  - name: "TidingsSharedKeysNearLimit: half full"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_shared_usage_ratio{job="tidings", instance="a", limit="max_values"}', values: '0.5x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsEventsLost: a slow reader"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_events_lost_total{job="tidings", instance="a"}', values: '0 0 0 50x7'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsEventsLost"}', value: 1}]
  - name: "TidingsEventsLost: none"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_events_lost_total{job="tidings", instance="a"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsNameRefused: a certificate under the name of another"
    interval: 1m
    input_series:
      - {series: 'tidings_names_refused_total{job="tidings", instance="a"}', values: '0 0 0 1x7'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsNameRefused"}', value: 1}]
  - name: "TidingsNameRefused: none"
    interval: 1m
    input_series:
      - {series: 'tidings_names_refused_total{job="tidings", instance="a"}', values: '0x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsNodeConflict: two of a name for 2 hours"
    interval: 1m
    input_series:
      - {series: 'tidings_name_conflicts{job="tidings", instance="a"}', values: '0 0 0 1x117'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x120'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 120m
        exp_samples: [{labels: '{alertname="TidingsNodeConflict"}', value: 1}]
  - name: "TidingsNodeConflict: none"
    interval: 1m
    input_series:
      - {series: 'tidings_name_conflicts{job="tidings", instance="a"}', values: '0x10'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsTlsRefused: a certificate that ran out"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="accepted", outcome="tls-refused"}', values: '0x3 0+5x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="TidingsTlsRefused"}', value: 1}]
  - name: "TidingsTlsRefused: none refused"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="accepted", outcome="tls-refused"}', values: '0x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
  - name: "TidingsKeyRefused: a peer with another key"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="accepted", outcome="key-refused"}', values: '0x3 0+5x12'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="TidingsKeyRefused"}', value: 1}]
  - name: "TidingsKeyRefused: none refused"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="accepted", outcome="key-refused"}', values: '0x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
  - name: "TidingsPacketsRejected: packets of another cluster"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_rejected_packets_total{job="tidings", instance="a", reason="other-cluster"}', values: '0+10x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidingsPacketsRejected"}', value: 1}]
  - name: "TidingsPacketsRejected: a node that reached itself"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_rejected_packets_total{job="tidings", instance="a", reason="own-packet"}', values: '0+1x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsFlapping: six deaths and returns"
    interval: 1m
    input_series:
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-dead"}', values: '0 1 1 2 2 3 3 4 4 5 5 6x14'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-live"}', values: '0 0 1 1 2 2 3 3 4 4 5 5 6x13'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{alertname="TidingsFlapping"}', value: 1}]
  - name: "TidingsFlapping: six deaths, as in a failure of half a cluster"
    interval: 1m
    input_series:
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-dead"}', values: '0 1 2 3 4 5 6x19'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-live"}', values: '6x25'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="b"}', values: '1x60'}
      - {series: 'up{job="tidings", instance="c"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples: []
  - name: "TidingsFlapping: a member that comes back every other minute"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-recovered"}', values: '0 1 1 2 2 3 3 4 4 5 5 6 6 7 7 8x5'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidingsFlapping"}', value: 1}]
  - name: "TidingsFlapping: two that were slow once"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-recovered"}', values: '0 0 0 2x17'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsFlapping: a list with a history judges that"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="crash-loop", severity="warning"}', values: '0x20'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-recovered"}', values: '0+1x20'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-restarted"}', values: '0+1x20'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsFlapping: a list without a history does not"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="member-dead", severity="critical"}', values: '0x20'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-recovered"}', values: '0+1x20'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidingsFlapping"}', value: 1}]
  - name: "TidingsRestarts: a member that crashes every other minute"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-restarted"}', values: '0 1 1 2 2 3 3 4 4 5 5'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsRestarts"}', value: 1}]
  - name: "TidingsRestarts: one crash"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-restarted"}', values: '0 1x9'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsRestarts: a rolling restart of ten agents, as each of them saw it"
    interval: 1m
    input_series:
      - {series: 'tidings_events_total{job="tidings", instance="a", kind="member-restarted"}', values: '0 0 2x28'}
      - {series: 'tidings_events_total{job="tidings", instance="b", kind="member-restarted"}', values: '0 0 1x28'}
      - {series: 'tidings_events_total{job="tidings", instance="c", kind="member-restarted"}', values: '0 0 2x28'}
      - {series: 'tidings_events_total{job="tidings", instance="d", kind="member-restarted"}', values: '0 0 3x28'}
      - {series: 'tidings_events_total{job="tidings", instance="e", kind="member-restarted"}', values: '0 0 1x28'}
      - {series: 'tidings_events_total{job="tidings", instance="f", kind="member-restarted"}', values: '0 0 0x28'}
      - {series: 'tidings_events_total{job="tidings", instance="g", kind="member-restarted"}', values: '0 0 4x28'}
      - {series: 'tidings_events_total{job="tidings", instance="h", kind="member-restarted"}', values: '0 0 0x28'}
      - {series: 'tidings_events_total{job="tidings", instance="i", kind="member-restarted"}', values: '0 0 2x28'}
      - {series: 'tidings_events_total{job="tidings", instance="j", kind="member-restarted"}', values: '0 0 3x28'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
  - name: "TidingsMembersUnreached: a firewall"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_members_unreached{job="tidings", instance="a"}', values: '0 0 2x18'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidingsMembersUnreached"}', value: 1}]
  - name: "TidingsMembersUnreached: a restart that takes 5 minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_members_unreached{job="tidings", instance="a"}', values: '0 0 1x5 0x13'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsExchangesFailing: half of them time out"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="dialled", outcome="completed"}', values: '0+90x20'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="dialled", outcome="timed-out"}', values: '0+90x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="TidingsExchangesFailing"}', value: 1}]
  - name: "TidingsExchangesFailing: a tenth of them"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="dialled", outcome="completed"}', values: '0+90x20'}
      - {series: 'tidings_exchanges_total{job="tidings", instance="a", direction="dialled", outcome="timed-out"}', values: '0+10x20'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsCertificateExpiresSoon: in six days"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_certificate_expiry_timestamp_seconds{job="tidings", instance="a"}', values: '518400x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{alertname="TidingsCertificateExpiresSoon"}', value: 1}]
  - name: "TidingsCertificateExpiresSoon: in eight days"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_certificate_expiry_timestamp_seconds{job="tidings", instance="a"}', values: '691200x15'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples: []
  - name: "TidingsCertificateExpiresSoon: the list judges a certificate that is renewed daily"
    interval: 1m
    input_series:
      - {series: 'tidings_problems{job="tidings", instance="a", code="member-dead", severity="critical"}', values: '0x20'}
      - {series: 'tidings_certificate_expiry_timestamp_seconds{job="tidings", instance="a"}', values: '86400x20'}
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: []
  - name: "TidingsSharedKeysNotOpen: for ten minutes"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_shared_open{job="tidings", instance="a"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{alertname="TidingsSharedKeysNotOpen"}', value: 1}]
  - name: "TidingsSharedKeysNotOpen: a restart"
    interval: 1m
    input_series:
      - {series: 'up{job="tidings", instance="a"}', values: '1x60'}
      - {series: 'tidings_shared_open{job="tidings", instance="a"}', values: '1x9 0'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples: []
