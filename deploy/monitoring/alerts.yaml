# Alert rules for Prometheus. They assume that each cluster is scraped as one job.
# README.md says which event has which alert. `runbook` is a path in the repository of noex.
groups:
  - name: noex
    rules:
      # The events of the last 10 minutes. `increase` alone misses those before the first scrape of
      # a node, and those after its last one, which its neighbours report.
      - record: noex:recent_events
        expr: |
          last_over_time(noex_events_total[10m]) > 0
            and on (job, instance) last_over_time(noex_uptime_seconds[10m]) < 600
          or increase(noex_events_total[10m]) > 0
          or max by (job, instance, event) (
            label_replace(
              max by (job, peer, event) (noex_stopped_peer_event), "instance", "$1", "peer", "(.*)"
            )
          )

      # The jobs that have had a node. Like the next rule, this one reads its own previous result,
      # so it remembers that for as long as there are targets.
      - record: noex:job_has_nodes
        expr: |
          group by (job) (noex_node_info)
          or last_over_time(noex:job_has_nodes[1d]) and on (job) up

      # 1 if the last node of a target has left its cluster gracefully, and not because it failed.
      # If the target has a label `node`, the id of the node is in `exported_node`.
      - record: noex:target_left
        expr: |
          group by (job, instance) (noex_node_info) * 0
          or group by (job, instance) (last_over_time(noex_node_info[5m])) unless on (job, instance) (
            label_replace(
              label_replace(last_over_time(noex_node_info[5m]), "peer", "$1", "node", "(.*)"),
              "peer", "$1", "exported_node", "(.+)"
            )
            unless on (job, peer) (
              noex_peer_left unless on (job, peer)
                noex_stopped_peer_event{event=~"supervisor_gave_up|program_failed"}
            )
          )
          or last_over_time(noex:target_left[1d]) and on (job, instance) up

      # Fires for as long as the target is listed, or for an hour if its node has left gracefully. A
      # target that has never answered gets 5 more minutes to start.
      - alert: NoexNodeUnreachable
        expr: |
          up == 0 and on (job, instance) (
            last_over_time(noex_node_info[1h])
            or (up offset 5m == 0 and on (job) noex:job_has_nodes)
              unless on (job, instance) noex:target_left == 1
          )
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not answer scrapes'
          runbook: docs/guide/troubleshooting.md#a-node-does-not-answer-scrapes

      # A deployment restarts each node once.
      - alert: NoexNodeRestarts
        expr: changes(noex_start_time_seconds[10m]) >= 2
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} restarts again and again'
          runbook: docs/guide/troubleshooting.md#a-program-restarts-again-and-again

      - alert: NoexNodeNotReady
        expr: noex_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has been starting, stopping or cut off for 2 minutes'
          runbook: docs/guide/troubleshooting.md#a-node-is-not-ready

      - alert: NoexClusterSplit
        expr: noex_peers{status="up"} + 1 < on (job) group_left sum by (job) (noex_ready)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} does not see all nodes that are ready'
          runbook: docs/guide/troubleshooting.md#nodes-dont-connect

      # The cause can change between scrapes, which must not restart the wait.
      - alert: NoexPathBroken
        expr: max without (cause) (noex_peer_unreachable) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} can''t reach {{ $labels.peer }}, although both are up'
          runbook: docs/guide/troubleshooting.md#a-node-is-up-but-calls-to-it-fail

      - alert: NoexNodeLost
        expr: max by (job, event) (noex:recent_events{event=~"node_crashed|node_timed_out"}) > 0
        labels: { severity: warning }
        annotations:
          summary: 'A node went down without leaving ({{ $labels.event }})'
          runbook: docs/guide/troubleshooting.md#nodes-come-and-go

      - alert: NoexNodeRefused
        expr: noex:recent_events{event=~"wrong_secret|duplicate_node"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.event }}'
          runbook: docs/guide/troubleshooting.md#nodes-dont-connect

      - alert: NoexConnectionsFail
        expr: noex:recent_events{event=~"incompatible_node|network_failed"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.event }}'
          runbook: docs/guide/troubleshooting.md#nodes-dont-connect

      - alert: NoexSecretNotLoaded
        expr: noex:recent_events{event="secret_not_loaded"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} still uses its previous secrets'
          runbook: docs/guide/troubleshooting.md#the-secret-file-cant-be-used

      - alert: NoexClockSkew
        expr: noex:recent_events{event="clock_skew"} > 0
        labels: { severity: warning }
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from that of another node, or the clock of its store was set back'
          runbook: docs/guide/troubleshooting.md#the-clocks-differ

      - alert: NoexNodePaused
        expr: noex:recent_events{event=~"node_paused|runtime_blocked"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.event }}'
          runbook: docs/guide/troubleshooting.md#a-node-was-frozen

      - alert: NoexRuntimeOverloaded
        expr: noex_runtime_delay_seconds > 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Tasks on {{ $labels.instance }} wait before they run'
          runbook: docs/guide/troubleshooting.md#a-node-is-overloaded-or-blocked

      - alert: NoexSlowHandler
        expr: noex_slow_handlers > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.server }} on {{ $labels.instance }} is stuck in a handler'
          runbook: docs/guide/troubleshooting.md#a-handler-is-slow-or-hangs

      - alert: NoexMailboxGrowing
        expr: noex_mailbox_longest_messages > 1000 and deriv(noex_mailbox_longest_messages[2m]) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.server }} on {{ $labels.instance }} is slower than its senders'
          runbook: docs/guide/troubleshooting.md#a-mailbox-grows-or-is-full

      - alert: NoexMailboxFull
        expr: noex_full_mailboxes > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.server }} on {{ $labels.instance }} refuses messages'
          runbook: docs/guide/troubleshooting.md#a-mailbox-grows-or-is-full

      - alert: NoexCallsFail
        expr: sum by (job, server) (rate(noex_call_errors_total[5m])) / sum by (job, server) (rate(noex_calls_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'More than 5 % of the calls to {{ $labels.server }} fail'
          runbook: docs/guide/troubleshooting.md#calls-fail

      - alert: NoexLimitReached
        expr: noex:recent_events{event="limit_reached"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses work at one of its limits'
          runbook: docs/guide/troubleshooting.md#a-limit-is-reached

      - alert: NoexBadMessages
        expr: noex:recent_events{event="bad_message"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} fails to decode or encode messages or jobs'
          runbook: docs/guide/troubleshooting.md#a-message-cant-be-decoded

      - alert: NoexProgrammingError
        expr: noex:recent_events{event="programming_error"} > 0
        labels: { severity: warning }
        annotations:
          summary: 'The program on {{ $labels.instance }} uses noex in a way that does not work'
          runbook: docs/guide/troubleshooting.md#the-program-has-a-mistake

      - alert: NoexPanics
        expr: noex:recent_events{event="panicked"} > 5
        labels: { severity: warning }
        annotations:
          summary: 'Code on {{ $labels.instance }} panics again and again'
          runbook: docs/guide/troubleshooting.md#code-panics

      - alert: NoexChildrenRestart
        expr: noex:recent_events{event=~"child_restarted|child_backs_off|child_failed"} > 5
        labels: { severity: warning }
        annotations:
          summary: 'Children on {{ $labels.instance }} fail again and again'
          runbook: docs/guide/troubleshooting.md#a-server-fails-again-and-again

      - alert: NoexSupervisionFailed
        expr: noex:recent_events{event=~"supervisor_gave_up|deadlock|name_conflict"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.event }}'
          runbook: docs/guide/troubleshooting.md#a-server-fails-again-and-again

      - alert: NoexProgramFailed
        expr: noex:recent_events{event="program_failed"} > 0
        labels: { severity: critical }
        annotations:
          summary: 'The program on {{ $labels.instance }} has ended with an error'
          runbook: docs/guide/troubleshooting.md#the-program-ends-with-an-error

      - alert: NoexChildrenUnplaced
        expr: noex_distributed_children{place="nowhere"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No node runs some children of {{ $labels.supervisor }}'
          runbook: docs/guide/troubleshooting.md#children-run-nowhere

      # `for` would start again whenever the child moves, or its error changes.
      - alert: NoexChildDown
        expr: |
          max by (job, child, error) (noex_child_down)
            and on (job, child) noex_child_down offset 1m
        labels: { severity: critical }
        annotations:
          summary: 'The child {{ $labels.child }} is down: {{ $labels.error }}'
          runbook: docs/guide/troubleshooting.md#a-child-is-down

      - alert: NoexEntitiesFail
        expr: noex:recent_events{event="entity_failed"} > 5
        labels: { severity: warning }
        annotations:
          summary: 'Entities on {{ $labels.instance }} fail again and again'
          runbook: docs/guide/troubleshooting.md#an-entity-does-not-answer

      - alert: NoexEntitiesUnavailable
        expr: noex:recent_events{event="entity_unavailable"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} refuses or drops messages to entities'
          runbook: docs/guide/troubleshooting.md#an-entity-does-not-answer

      - alert: NoexStateRefused
        expr: noex:recent_events{event="state_refused"} > 0
        labels: { severity: warning }
        annotations:
          summary: 'A state on {{ $labels.instance }} does not move; stop the deployment'
          runbook: docs/guide/troubleshooting.md#a-state-does-not-move

      - alert: NoexDowngradeFailed
        expr: noex:recent_events{event="downgrade_failed"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} writes states that the previous version fails to load'
          runbook: docs/guide/troubleshooting.md#a-state-is-written-in-the-newer-format

      - alert: NoexStateLost
        expr: noex:recent_events{event="state_lost"} > 0
        labels: { severity: critical }
        annotations:
          summary: 'A server on {{ $labels.instance }} has lost its state'
          runbook: docs/guide/troubleshooting.md#a-state-or-a-cast-is-lost-when-a-node-stops

      - alert: NoexStoreUnavailable
        expr: noex_store_available == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Durable servers on {{ $labels.instance }} wait for their store'
          runbook: docs/guide/troubleshooting.md#the-store-is-away

      - alert: NoexStoreTrouble
        expr: noex:recent_events{event=~"lease_lost|store_went_back|claim_taken|wrong_store|state_not_stored|cast_dropped|store_locked|store_shared|store_not_migrated|store_not_purged|view_failed"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} reports {{ $labels.event }}'
          runbook: docs/guide/troubleshooting.md#durable-servers-dont-answer

      # A node repeats the event about once a minute, for as long as both servers accept writes.
      - alert: NoexNewerPrimary
        expr: noex:recent_events{event="newer_primary"} > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} is on a database server although another one was promoted: its commits are held or at risk'
          runbook: docs/guide/troubleshooting.md#another-server-was-promoted

      # Each node reports the messages of the whole store, so these rules take the maximum, not the sum.
      # `noex store delete` and `discard` park what they remove, for some seconds.
      - alert: NoexMessagesParked
        expr: max by (job, kind) (noex_store_parked_messages) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Parked messages for {{ $labels.kind }}: {{ $value }}; retry or discard them'
          runbook: docs/guide/troubleshooting.md#a-message-is-parked

      - alert: NoexBacklogOld
        expr: max by (job, kind) (noex_store_oldest_message_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Durable messages for {{ $labels.kind }} wait for more than 5 minutes'
          runbook: docs/guide/troubleshooting.md#the-backlog-is-old

      # A node only has this metric while most jobs of a function have been failing for 15 s.
      - alert: NoexJobsFail
        expr: max by (job, function, error) (noex_jobs_failing) > 0
        labels: { severity: critical }
        annotations:
          summary: 'Jobs of {{ $labels.function }} fail: {{ $labels.error }}'
          runbook: docs/guide/troubleshooting.md#a-job-fails

      # It adds up the nodes, so it also fires if jobs are too rare for `NoexJobsFail`.
      - alert: NoexJobsGiveUp
        expr: |
          sum by (job, function) (increase(noex_jobs_ended_total{outcome="gave_up"}[15m]))
            / sum by (job, function) (increase(noex_jobs_ended_total[15m])) > 0.05
        labels: { severity: warning }
        annotations:
          summary: 'More than 5 % of the jobs of {{ $labels.function }} give up'
          runbook: docs/guide/troubleshooting.md#a-job-fails

      - alert: NoexJobsParked
        expr: max by (job, function) (noex_store_jobs{status="parked"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Parked jobs of {{ $labels.function }}: {{ $value }}; retry or discard them'
          runbook: docs/guide/troubleshooting.md#a-job-fails

      # Jobs that wait for their limit don't fire this, because others are running. After a crash,
      # jobs stay stored as running until a node has their function.
      - alert: NoexJobsNotRun
        expr: |
          max by (job, function) (noex_store_oldest_job_seconds) > 300
            and (
              max by (job, function) (noex_job_function_hosted) == 0
              or (
                max by (job, function) (noex_store_jobs{status="waiting"}) > 0
                and max by (job, function) (noex_store_jobs{status="running"}) == 0
              )
            )
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of {{ $labels.function }} wait, and none runs; does a node have this function?'
          runbook: docs/guide/troubleshooting.md#jobs-do-not-end

      # The verdict of `noex status`, with its reason.
      - alert: NoexCanaryFails
        expr: max by (job, program_version, reason) (noex_canary_worse)
        for: 15s
        labels: { severity: critical }
        annotations:
          summary: 'Version {{ $labels.program_version }} fails more often than the ordinary nodes{{ with $labels.reason }} ({{ . }}){{ end }}; set its share to 0%'
          runbook: docs/guide/troubleshooting.md#a-canary-fails

      - alert: NoexJobBlocks
        expr: noex:recent_events{event="job_blocks"} > 0
        labels: { severity: warning }
        annotations:
          summary: 'A job blocks a thread of {{ $labels.instance }}; its log names the job'
          runbook: docs/guide/troubleshooting.md#a-job-blocks-its-thread

      - alert: NoexJobResultDropped
        expr: noex:recent_events{event="job_result_dropped"} > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.instance }} has dropped the result of a job, because its owner was deleted'
          runbook: docs/guide/troubleshooting.md#a-result-is-dropped

      - alert: NoexBacklogUnknown
        expr: max by (job) (noex_store_backlog_known) == 0 and max by (job) (noex_store_available) == 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'No node can count the durable messages, although the store is available'
          runbook: docs/guide/troubleshooting.md#the-backlog-is-old
