# Run with: promtool test rules deploy/monitoring/alerts.test.yaml
rule_files: [alerts.yaml]
tests:
  # Two nodes are healthy for 10 minutes. Then a loses b and its store, and its calls fail.
  - interval: 1m
    input_series:
      - { series: 'noex_ready{job="shop",instance="a"}', values: 1x20 }
      - { series: 'noex_ready{job="shop",instance="b"}', values: 1x20 }
      - { series: 'noex_peers{job="shop",instance="a",status="up"}', values: 1x10 0x9 }
      - { series: 'noex_events_total{job="shop",event="node_timed_out"}', values: 0x10 1x9 }
      - { series: 'noex_calls_total{job="shop",server="Till"}', values: 0+100x20 }
      - { series: 'noex_call_errors_total{job="shop",server="Till"}', values: 0x10 50+50x9 }
      - { series: 'noex_store_available{job="shop",instance="a"}', values: 1x10 0x9 }
      - { series: 'noex_events_total{job="shop",event="lease_lost"}', values: 0x10 1x9 }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 10m
        exp_samples: []
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - { labels: '{alertname="NoexCallsFail"}', value: 1 }
          - { labels: '{alertname="NoexClusterSplit"}', value: 1 }
          - { labels: '{alertname="NoexNodeLost"}', value: 1 }
          - { labels: '{alertname="NoexStoreTrouble"}', value: 1 }
          - { labels: '{alertname="NoexStoreUnavailable"}', value: 1 }

  # Two nodes count the same messages. Three are parked from minute 11 to 20, and others wait for them.
  # An old message for carts is gone after two minutes. From minute 26, no count succeeds.
  - interval: 1m
    input_series:
      - { series: 'noex_store_parked_messages{job="shop",instance="a",kind="account"}', values: 0x10 3x9 0x4 stale }
      - { series: 'noex_store_parked_messages{job="shop",instance="b",kind="account"}', values: 0x10 3x9 0x4 stale }
      - { series: 'noex_store_oldest_message_seconds{job="shop",instance="a",kind="account"}', values: 0+60x20 0x4 stale }
      - { series: 'noex_store_oldest_message_seconds{job="shop",instance="b",kind="account"}', values: 0+60x20 0x4 stale }
      - { series: 'noex_store_oldest_message_seconds{job="shop",instance="a",kind="cart"}', values: 0x16 4000x1 0x6 stale }
      - { series: 'noex_store_backlog_known{job="shop",instance="a"}', values: 1x25 0x14 }
      - { series: 'noex_store_backlog_known{job="shop",instance="b"}', values: 1x25 0x14 }
      - { series: 'noex_store_available{job="shop",instance="a"}', values: 1x40 }
    alert_rule_test:
      - { eval_time: 10m, alertname: NoexBacklogOld, exp_alerts: [] }
      - eval_time: 18m
        alertname: NoexMessagesParked
        exp_alerts:
          - exp_labels: { job: shop, kind: account, severity: critical }
            exp_annotations:
              summary: 'Parked messages for account: 3; retry or discard them'
              runbook: docs/guide/troubleshooting.md#a-message-is-parked
      - eval_time: 18m
        alertname: NoexBacklogOld
        exp_alerts:
          - exp_labels: { job: shop, kind: account, severity: warning }
            exp_annotations:
              summary: 'Durable messages for account wait for more than 5 minutes'
              runbook: docs/guide/troubleshooting.md#the-backlog-is-old
    promql_expr_test:
      - { expr: ALERTS, eval_time: 24m, exp_samples: [] }
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 38m
        exp_samples:
          - { labels: '{alertname="NoexBacklogUnknown"}', value: 1 }

  # Jobs wait for their limit. From minute 21 on, none runs, and one is parked.
  - interval: 1m
    input_series:
      - { series: 'noex_store_jobs{job="shop",instance="a",function="order.pay",status="waiting"}', values: 900x30 }
      - { series: 'noex_store_jobs{job="shop",instance="a",function="order.pay",status="running"}', values: 5x20 0x9 }
      - { series: 'noex_store_jobs{job="shop",instance="a",function="order.pay",status="parked"}', values: 0x20 1x9 }
      - { series: 'noex_store_oldest_job_seconds{job="shop",instance="a",function="order.pay"}', values: 4000x30 }
    promql_expr_test:
      - { eval_time: 20m, expr: 'count(ALERTS{alertname="NoexJobsParked"})', exp_samples: [] }
      - { eval_time: 21m, expr: 'count(ALERTS{alertname="NoexJobsParked",alertstate="firing"})', exp_samples: [] }
      - { eval_time: 22m, expr: 'count(ALERTS{alertname="NoexJobsParked",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 20m, expr: 'count(ALERTS{alertname="NoexJobsNotRun"})', exp_samples: [] }
      - { eval_time: 27m, expr: 'count(ALERTS{alertname="NoexJobsNotRun",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 27m, expr: 'count(ALERTS)', exp_samples: [{ value: 2 }] }

  # The provider is down from minute 10 to 15. Before that, single jobs fail.
  - interval: 1m
    input_series:
      - { series: 'noex_job_failures_total{job="shop",instance="a",function="order.pay"}', values: 0+1x9 100+100x9 }
      - { series: 'noex_jobs_failing{job="shop",instance="a",function="order.pay",error="the dashboard has the errors"}', values: _x10 1x4 stale }
      - { series: 'noex_jobs_failing{job="shop",instance="b",function="order.pay",error="the dashboard has the errors"}', values: _x10 1x4 stale }
    promql_expr_test:
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexJobsFail"})', exp_samples: [] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexJobsFail",alertstate="firing"})', exp_samples: [{ value: 1 }] }
    alert_rule_test:
      - eval_time: 10m
        alertname: NoexJobsFail
        exp_alerts:
          - exp_labels: { job: shop, function: order.pay, error: the dashboard has the errors, severity: critical }
            exp_annotations:
              summary: 'Jobs of order.pay fail: the dashboard has the errors'
              runbook: docs/guide/troubleshooting.md#a-job-fails
      - { eval_time: 16m, alertname: NoexJobsFail, exp_alerts: [] }

  # One job in a hundred of `order.mail` gives up. The only job of `order.pay` does so in minute 10.
  - interval: 1m
    input_series:
      - { series: 'noex_jobs_ended_total{job="shop",instance="a",function="order.mail",outcome="done"}', values: 0+99x30 }
      - { series: 'noex_jobs_ended_total{job="shop",instance="b",function="order.mail",outcome="gave_up"}', values: 0+1x30 }
      - { series: 'noex_jobs_ended_total{job="shop",instance="a",function="order.pay",outcome="done"}', values: 7x30 }
      - { series: 'noex_jobs_ended_total{job="shop",instance="b",function="order.pay",outcome="gave_up"}', values: 0x9 1x20 }
    promql_expr_test:
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexJobsGiveUp"})', exp_samples: [] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexJobsGiveUp",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 26m, expr: 'count(ALERTS{alertname="NoexJobsGiveUp"})', exp_samples: [] }

  # In minute 10, the only node with a function crashes. Its jobs stay stored as running.
  - interval: 1m
    input_series:
      - { series: 'noex_store_jobs{job="shop",instance="a",function="order.pay",status="running"}', values: 5x30 }
      - { series: 'noex_store_oldest_job_seconds{job="shop",instance="a",function="order.pay"}', values: 4000x30 }
      - { series: 'noex_job_function_hosted{job="shop",instance="a",function="order.pay"}', values: 1x9 0x20 }
    promql_expr_test:
      - { eval_time: 9m, expr: 'count(ALERTS)', exp_samples: [] }
      - { eval_time: 16m, expr: 'count(ALERTS{alertname="NoexJobsNotRun",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # The only node crashes in minute 10. Its target is removed after three hours.
  - interval: 1m
    input_series:
      - { series: 'noex_node_info{job="shop",instance="a",node="a@h:1"}', values: 1x9 stale }
      - { series: 'up{job="shop",instance="a"}', values: 1x9 0x170 stale }
    promql_expr_test:
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 12m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 75m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 179m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 185m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }

  # b leaves gracefully and stays a target. a, which has seen that, is replaced. Then b is back,
  # and crashes.
  - interval: 1m
    input_series:
      - { series: 'noex_node_info{job="shop",instance="a",node="a@h:1"}', values: 1x250 }
      - { series: 'up{job="shop",instance="a"}', values: 1x250 }
      - { series: 'noex_node_info{job="shop",instance="b",node="b@h:1"}', values: 1x9 stale _x149 1x9 stale }
      - { series: 'up{job="shop",instance="b"}', values: 1x9 0x149 1x9 0x80 }
      - { series: 'noex_peer_left{job="shop",instance="a",peer="b@h:1"}', values: _x10 1x9 stale }
    promql_expr_test:
      - { eval_time: 12m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 75m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 159m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 245m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # The targets have a label `node`, so Prometheus has renamed that of the metric. b leaves
  # gracefully, and c crashes.
  - interval: 1m
    input_series:
      - { series: 'noex_node_info{job="shop",instance="a",node="m1",exported_node="a@h:1"}', values: 1x90 }
      - { series: 'up{job="shop",instance="a",node="m1"}', values: 1x90 }
      - { series: 'noex_node_info{job="shop",instance="b",node="m2",exported_node="b@h:1"}', values: 1x9 stale }
      - { series: 'up{job="shop",instance="b",node="m2"}', values: 1x9 0x80 }
      - { series: 'noex_node_info{job="shop",instance="c",node="m2",exported_node="c@h:1"}', values: 1x9 stale }
      - { series: 'up{job="shop",instance="c",node="m2"}', values: 1x9 0x80 }
      - { series: 'noex_peer_left{job="shop",instance="a",node="m1",peer="b@h:1"}', values: _x10 1x9 stale }
    promql_expr_test:
      - eval_time: 85m
        expr: count by (instance) (ALERTS{alertname="NoexNodeUnreachable"})
        exp_samples: [{ labels: '{instance="c"}', value: 1 }]

  # b leaves because its root supervisor gave up, and does not come back.
  - interval: 1m
    input_series:
      - { series: 'noex_node_info{job="shop",instance="a",node="a@h:1"}', values: 1x90 }
      - { series: 'up{job="shop",instance="a"}', values: 1x90 }
      - { series: 'noex_node_info{job="shop",instance="b",node="b@h:1"}', values: 1x9 stale }
      - { series: 'up{job="shop",instance="b"}', values: 1x9 0x80 }
      - { series: 'noex_peer_left{job="shop",instance="a",peer="b@h:1"}', values: _x10 1x80 }
      - { series: 'noex_stopped_peer_event{job="shop",instance="a",peer="b@h:1",event="supervisor_gave_up"}', values: _x10 1x9 stale }
    promql_expr_test:
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexSupervisionFailed"})', exp_samples: [] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexSupervisionFailed",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 85m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # b is replaced gracefully by a node with another address, which crashes at once.
  - interval: 1m
    input_series:
      - { series: 'noex_node_info{job="shop",instance="a",node="a@h:1"}', values: 1x90 }
      - { series: 'up{job="shop",instance="a"}', values: 1x90 }
      - { series: 'noex_node_info{job="shop",instance="b",node="b@h:1"}', values: 1x9 stale }
      - { series: 'noex_node_info{job="shop",instance="b",node="b@i:1"}', values: _x11 1 stale }
      - { series: 'up{job="shop",instance="b"}', values: 1x9 0 1 0x78 }
      - { series: 'noex_peer_left{job="shop",instance="a",peer="b@h:1"}', values: _x10 1x80 }
    promql_expr_test:
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 85m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # b is removed by a scale-down. c starts slowly. d ends each time before it is scraped. Another
  # job has no nodes.
  - interval: 1m
    input_series:
      - { series: 'noex_node_info{job="shop",instance="a",node="a@h:1"}', values: 1x40 }
      - { series: 'up{job="shop",instance="a"}', values: 1x40 }
      - { series: 'noex_node_info{job="shop",instance="b",node="b@h:1"}', values: 1x4 stale }
      - { series: 'up{job="shop",instance="b"}', values: 1x4 0 stale }
      - { series: 'noex_node_info{job="shop",instance="c",node="c@h:1"}', values: _x14 1x26 }
      - { series: 'up{job="shop",instance="c"}', values: _x10 0x3 1x26 }
      - { series: 'up{job="shop",instance="d"}', values: _x20 0x20 }
      - { series: 'up{job="database",instance="e"}', values: 0x40 }
    promql_expr_test:
      - { eval_time: 6m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 13m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 19m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable"})', exp_samples: [] }
      - { eval_time: 27m, expr: 'count(ALERTS{alertname="NoexNodeUnreachable",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # A deployment restarts a and b. From minute 20, each scrape of a finds a new run.
  - interval: 1m
    input_series:
      - { series: 'noex_start_time_seconds{job="shop",instance="a"}', values: 1x4 2x14 3 4 5x30 }
      - { series: 'noex_start_time_seconds{job="shop",instance="b"}', values: 1x5 2x45 }
    promql_expr_test:
      - { eval_time: 8m, expr: 'count(ALERTS{alertname="NoexNodeRestarts"})', exp_samples: [] }
      - { eval_time: 21m, expr: 'count(ALERTS{alertname="NoexNodeRestarts",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 38m, expr: 'count(ALERTS{alertname="NoexNodeRestarts"})', exp_samples: [] }

  # a has lost a state long ago. The new pod b loses one before its first scrape, and ends. c loses
  # one as it stops, which a and d report. Then a loses another one.
  - interval: 1m
    input_series:
      - { series: 'noex_events_total{job="shop",instance="a",event="state_lost"}', values: 1x59 2x20 }
      - { series: 'noex_uptime_seconds{job="shop",instance="a"}', values: 9000+60x80 }
      - { series: 'noex_events_total{job="shop",instance="b",event="state_lost"}', values: _x10 1 stale }
      - { series: 'noex_uptime_seconds{job="shop",instance="b"}', values: _x10 5 stale }
      - { series: 'noex_stopped_peer_event{job="shop",instance="a",peer="c@h:1",event="state_lost"}', values: _x30 1x9 stale }
      - { series: 'noex_stopped_peer_event{job="shop",instance="d",peer="c@h:1",event="state_lost"}', values: _x30 1x9 stale }
    promql_expr_test:
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexStateLost"})', exp_samples: [] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexStateLost",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 18m, expr: 'count(ALERTS{alertname="NoexStateLost",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexStateLost"})', exp_samples: [] }
      - { eval_time: 30m, expr: 'count(ALERTS{alertname="NoexStateLost",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 45m, expr: 'count(ALERTS{alertname="NoexStateLost"})', exp_samples: [] }
      - { eval_time: 60m, expr: 'count(ALERTS{alertname="NoexStateLost",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 75m, expr: 'count(ALERTS{alertname="NoexStateLost"})', exp_samples: [] }

  # From minute 2 to 5, b can't reach c, for changing causes.
  - interval: 1m
    input_series:
      - { series: 'noex_peer_unreachable{job="shop",instance="b",peer="c@h:1",cause="refused"}', values: _x2 1 stale }
      - { series: 'noex_peer_unreachable{job="shop",instance="b",peer="c@h:1",cause="dropped"}', values: _x3 1x2 stale }
    alert_rule_test:
      - eval_time: 3m
        alertname: NoexPathBroken
        exp_alerts:
          - exp_labels: { job: shop, instance: b, peer: 'c@h:1', severity: critical }
            exp_annotations:
              summary: b can't reach c@h:1, although both are up
              runbook: docs/guide/troubleshooting.md#a-node-is-up-but-calls-to-it-fail
    promql_expr_test:
      - { eval_time: 1m, expr: 'count(ALERTS{alertname="NoexPathBroken"})', exp_samples: [] }
      - { eval_time: 5m, expr: 'count(ALERTS{alertname="NoexPathBroken",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 6m, expr: 'count(ALERTS{alertname="NoexPathBroken"})', exp_samples: [] }

  # Each of these events has happened long ago, and happens again in minute 11.
  - interval: 1m
    input_series:
      - { series: 'noex_uptime_seconds{job="shop",instance="a"}', values: 9000+60x12 }
      - { series: 'noex_events_total{job="shop",instance="a",event="node_crashed"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="wrong_secret"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="incompatible_node"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="secret_not_loaded"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="clock_skew"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="node_paused"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="limit_reached"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="bad_message"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="programming_error"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="downgrade_failed"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="program_failed"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="deadlock"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="entity_unavailable"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="state_refused"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="claim_taken"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="job_result_dropped"}', values: 1x10 2x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="job_blocks"}', values: 1x10 2x1 }
    promql_expr_test:
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexNodeLost"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexNodeLost",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexNodeRefused"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexNodeRefused",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexConnectionsFail"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexConnectionsFail",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexSecretNotLoaded"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexSecretNotLoaded",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexClockSkew"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexClockSkew",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexNodePaused"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexNodePaused",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexLimitReached"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexLimitReached",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexBadMessages"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexBadMessages",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexProgrammingError"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexProgrammingError",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexDowngradeFailed"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexDowngradeFailed",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexProgramFailed"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexProgramFailed",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexSupervisionFailed"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexSupervisionFailed",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexEntitiesUnavailable"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexEntitiesUnavailable",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexJobResultDropped"})', exp_samples: [] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexJobBlocks"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexJobResultDropped",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexJobBlocks",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexStateRefused"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexStateRefused",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexStoreTrouble"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexStoreTrouble",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # A former primary comes back in minute 3. From minute 11 to 15, the node writes beside a promoted standby.
  - interval: 1m
    input_series:
      - { series: 'noex_uptime_seconds{job="shop",instance="a"}', values: 9000+60x30 }
      - { series: 'noex_events_total{job="shop",instance="a",event="unsafe_setting"}', values: 0x2 1x27 }
      - { series: 'noex_events_total{job="shop",instance="a",event="newer_primary"}', values: 0x10 1+1x4 5x14 }
    promql_expr_test:
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexNewerPrimary"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexNewerPrimary",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 15m, expr: 'count(ALERTS)', exp_samples: [{ value: 1 }] }
      - { eval_time: 26m, expr: ALERTS, exp_samples: [] }

  # These events happen twice, and then often.
  - interval: 1m
    input_series:
      - { series: 'noex_events_total{job="shop",instance="a",event="panicked"}', values: 0x5 2x4 20x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="child_restarted"}', values: 0x5 2x4 20x1 }
      - { series: 'noex_events_total{job="shop",instance="a",event="entity_failed"}', values: 0x5 2x4 20x1 }
    promql_expr_test:
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexPanics"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexPanics",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexChildrenRestart"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexChildrenRestart",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexEntitiesFail"})', exp_samples: [] }
      - { eval_time: 11m, expr: 'count(ALERTS{alertname="NoexEntitiesFail",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # These measurements are acceptable for 10 minutes, and then they are not.
  - interval: 1m
    input_series:
      - { series: 'noex_ready{job="shop",instance="c"}', values: 0 1x9 0x19 }
      - { series: 'noex_ready{job="shop",instance="a"}', values: 1x30 }
      - { series: 'noex_ready{job="shop",instance="b"}', values: 1x30 }
      - { series: 'noex_peers{job="shop",instance="a",status="up"}', values: 2x10 0x19 }
      - { series: 'noex_runtime_delay_seconds{job="shop",instance="a"}', values: 0.4x10 0.6x19 }
      - { series: 'noex_slow_handlers{job="shop",instance="a",server="Till"}', values: 0x10 1x19 }
      - { series: 'noex_mailbox_longest_messages{job="shop",instance="a",server="Till"}', values: 2000x10 2100+100x19 }
      - { series: 'noex_full_mailboxes{job="shop",instance="a",server="Till"}', values: 0x10 1x19 }
      - { series: 'noex_calls_total{job="shop",instance="a",server="Till"}', values: 0+100x30 }
      - { series: 'noex_call_errors_total{job="shop",instance="a",server="Till"}', values: 0+4x10 50+10x19 }
      - { series: 'noex_distributed_children{job="shop",instance="a",place="here"}', values: 3x30 }
      - { series: 'noex_distributed_children{job="shop",instance="a",place="nowhere"}', values: 0x10 1x19 }
      - { series: 'noex_store_available{job="shop",instance="a"}', values: 1x10 0x19 }
      - { series: 'noex_store_available{job="shop",instance="b"}', values: 1x30 }
      - { series: 'noex_store_parked_messages{job="shop",instance="a",kind="cart"}', values: 0x10 1x19 }
      - { series: 'noex_store_oldest_message_seconds{job="shop",instance="a",kind="cart"}', values: 290x10 400x19 }
      - { series: 'noex_store_backlog_known{job="shop",instance="a"}', values: 1x10 0x19 }
    promql_expr_test:
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexNodeNotReady"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexNodeNotReady",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexClusterSplit"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexClusterSplit",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexRuntimeOverloaded"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexRuntimeOverloaded",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexSlowHandler"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexSlowHandler",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexMailboxGrowing"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexMailboxGrowing",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexMailboxFull"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexMailboxFull",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexCallsFail"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexCallsFail",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexChildrenUnplaced"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexChildrenUnplaced",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexStoreUnavailable"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexStoreUnavailable",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexMessagesParked"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexMessagesParked",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexBacklogOld"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexBacklogOld",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 10m, expr: 'count(ALERTS{alertname="NoexBacklogUnknown"})', exp_samples: [] }
      - { eval_time: 25m, expr: 'count(ALERTS{alertname="NoexBacklogUnknown",alertstate="firing"})', exp_samples: [{ value: 1 }] }

  # The verdict of the nodes counts instead of the totals. The canary 2 has failures, and is not worse.
  # The canary 3 has none, and has crashed in minute 5.
  - interval: 1m
    input_series:
      - { series: 'noex_handled_messages_total{job="shop",instance="a",program_version="1"}', values: 0+10000x10 }
      - { series: 'noex_failures_total{job="shop",instance="a",program_version="1"}', values: 0x10 }
      - { series: 'noex_handled_messages_total{job="shop",instance="b",program_version="2"}', values: 0+100x10 }
      - { series: 'noex_failures_total{job="shop",instance="b",program_version="2"}', values: 0+50x10 }
      - { series: 'noex_share{job="shop",instance="b",program_version="2"}', values: 0.01x10 }
      - { series: 'noex_canary_judged{job="shop",instance="a",program_version="2"}', values: 1x10 }
      - { series: 'noex_canary_worse{job="shop",instance="a",program_version="3",reason="crash"}', values: _x5 1x2 stale }
    promql_expr_test:
      - { eval_time: 4m, expr: 'count(ALERTS{alertname="NoexCanaryFails"})', exp_samples: [] }
      - { eval_time: 6m, expr: 'count(ALERTS{alertname="NoexCanaryFails",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 6m, expr: 'count(ALERTS{program_version="3",reason="crash"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexCanaryFails"})', exp_samples: [] }

  # The warnings of an overload raise no alert by themselves, also on a node that has stopped since.
  - interval: 1m
    input_series:
      - { series: 'noex_events_total{job="shop",instance="a",event="server_overloaded"}', values: 0+10x20 }
      - { series: 'noex_events_total{job="shop",instance="a",event="store_slow"}', values: 0+10x20 }
      - { series: 'noex_events_total{job="shop",instance="a",event="memory_low"}', values: 0+10x20 }
      - { series: 'noex_stopped_peer_event{job="shop",instance="a",peer="b",event="memory_low"}', values: 1x20 }
      - { series: 'noex_refused_calls_total{job="shop",instance="a"}', values: 0+100x20 }
      - { series: 'noex_overloaded_servers{job="shop",instance="a",server="Till"}', values: 1x20 }
    promql_expr_test:
      - { eval_time: 15m, expr: 'count(noex:recent_events)', exp_samples: [{ value: 4 }] }
      - { eval_time: 15m, expr: ALERTS, exp_samples: [] }

  # Children of one supervisor are down in turn, each for less than a minute.
  - interval: 1m
    input_series:
      - { series: 'noex_child_down{job="shop",instance="a",child="feeds/#30",error="it fails to start; the dashboard has the error"}', values: _x2 1 stale }
      - { series: 'noex_child_down{job="shop",instance="a",child="feeds/#31",error="it fails to start; the dashboard has the error"}', values: _x3 1 stale }
    promql_expr_test:
      - { eval_time: 3m, expr: 'count(noex_child_down)', exp_samples: [{ value: 1 }] }
      - { eval_time: 3m, expr: 'count(ALERTS{alertname="NoexChildDown"})', exp_samples: [] }

  # A child is down for a moment in minute 2. From minute 6 to 8, it fails on one node after the other.
  - interval: 1m
    input_series:
      - { series: 'noex_child_down{job="shop",instance="a",child="feeds/#3a",error="it fails to start; the dashboard has the error"}', values: _x2 1 stale _x2 1 stale 1 stale }
      - { series: 'noex_child_down{job="shop",instance="b",child="feeds/#3a",error="it keeps crashing; the dashboard has the error"}', values: _x7 1 stale }
    alert_rule_test:
      - eval_time: 7m
        alertname: NoexChildDown
        exp_alerts:
          - exp_labels: { job: shop, child: 'feeds/#3a', error: it keeps crashing; the dashboard has the error, severity: critical }
            exp_annotations:
              summary: 'The child feeds/#3a is down: it keeps crashing; the dashboard has the error'
              runbook: docs/guide/troubleshooting.md#a-child-is-down
    promql_expr_test:
      - { eval_time: 2m, expr: 'count(ALERTS{alertname="NoexChildDown"})', exp_samples: [] }
      - { eval_time: 8m, expr: 'count(ALERTS{alertname="NoexChildDown",alertstate="firing"})', exp_samples: [{ value: 1 }] }
      - { eval_time: 9m, expr: 'count(ALERTS{alertname="NoexChildDown"})', exp_samples: [] }
