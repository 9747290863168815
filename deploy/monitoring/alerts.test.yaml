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
