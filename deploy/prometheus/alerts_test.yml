# Tests of alerts.yml: promtool test rules deploy/prometheus/alerts_test.yml
# They look at the series ALERTS, so that they do not repeat the texts of the rules.
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  - name: a healthy cluster has no alert, also when a node restarts
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold", cluster="isp", instance="node1"}', values: 1x8 0x3 1x40}
      - {series: 'up{job="leasehold", cluster="isp", instance="node2"}', values: 1x52}
      - {series: 'up{job="leasehold-feed", cluster="isp", instance="kea1"}', values: 1x52}
      - {series: 'leasehold_finding{cluster="isp", instance="node2", id="node-down", subject="node1", severity="warning"}', values: _x9 1x3 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 12m, exp_samples: []}

  - name: a finding of all nodes is one alert, after its delay, until it ends
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold", cluster="isp", instance="node1"}', values: 1x20}
      - {series: 'leasehold_finding{cluster="isp", instance="node1", id="relay-refused", subject="bng-7", severity="critical"}', values: 1x8 stale}
      - {series: 'leasehold_finding{cluster="isp", instance="node2", id="relay-refused", subject="bng-7", severity="critical"}', values: 1x8 stale}
    promql_expr_test:
      - {expr: &firing 'ALERTS{alertstate="firing"}', eval_time: 45s, exp_samples: []}
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: 'ALERTS{alertname="LeaseholdRelayRefused", alertstate="firing", cluster="isp", subject="bng-7", severity="critical"}', value: 1}
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: a node that is cut off raises no alert about the quorum, and another cluster's leader hides none
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold", cluster="isp", instance="node1"}', values: 1x20}
      - {series: 'leasehold_leader{cluster="isp", instance="node1"}', values: 1x7 0x12}
      - {series: 'leasehold_leader{cluster="lab", instance="node1"}', values: 1x20}
      - {series: 'leasehold_finding{cluster="isp", instance="node3", id="no-quorum", subject="cluster", severity="critical"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 90s, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: 'ALERTS{alertname="LeaseholdNoQuorum", alertstate="firing", cluster="isp", subject="cluster", severity="critical"}', value: 1}

  - name: the dead report nothing
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold", cluster="isp", instance="node1"}', values: 0x20}
      - {series: 'up{job="leasehold", cluster="lab", instance="node1"}', values: 1x20}
      - {series: 'up{job="leasehold-feed", cluster="isp", instance="kea1"}', values: 0x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: 'ALERTS{alertname="LeaseholdClusterAbsent", alertstate="firing", cluster="isp", severity="critical"}', value: 1}
          - {labels: 'ALERTS{alertname="LeaseholdNodeUnscraped", alertstate="firing", job="leasehold", cluster="isp", instance="node1", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="LeaseholdAgentUnscraped", alertstate="firing", job="leasehold-feed", cluster="isp", instance="kea1", severity="warning"}', value: 1}

  - name: each router has alerts of its own, and none for a moment without a carrier
    interval: 15s
    input_series:
      - {series: 'up{job="leasehold", cluster="isp", instance="node1"}', values: 1x20}
      - {series: 'up{job="leasehold-routes", cluster="isp", instance="router-9"}', values: 0x20}
      - {series: 'leasehold_routes_finding{cluster="isp", instance="router-7", id="routes-no-carrier", subject="cust1", severity="warning"}', values: 1x20}
      - {series: 'leasehold_routes_finding{cluster="isp", instance="router-8", id="routes-no-carrier", subject="cust1", severity="warning"}', values: _x8 1x3 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 150s
        exp_samples:
          - {labels: 'ALERTS{alertname="LeaseholdRoutesNoCarrier", alertstate="firing", cluster="isp", instance="router-7", subject="cust1", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="LeaseholdRouterUnscraped", alertstate="firing", job="leasehold-routes", cluster="isp", instance="router-9", severity="warning"}', value: 1}

  - name: rules without a job that scrapes the nodes
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: 'ALERTS{alertname="LeaseholdClusterAbsent", alertstate="firing", job="leasehold", severity="critical"}', value: 1}
