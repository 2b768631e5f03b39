# Rules for Prometheus: what an operator wants to be told. The thresholds suit a node that is seldom behind; yours may not be.
groups:
  - name: posthorn
    rules:
      - alert: PosthornIsDown
        expr: up{job="posthorn"} == 0 or posthorn_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer, or is still reading its store"
          description: "Look into its log: journalctl -u posthorn"
      - alert: PosthornHasProblems
        expr: sum by (instance, code) (posthorn_problems{code!="link"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} problems of the kind {{ $labels.code }} on {{ $labels.instance }}"
          description: "`posthorn status` names them, each with the command that mends it"
      - alert: PosthornLinkIsDown
        expr: sum by (instance) (posthorn_links{state=~"down|blocked"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shovels or federation links on {{ $labels.instance }} are down or blocked"
          description: "`posthorn links --down` shows the reasons"
      - alert: PosthornPublishersWait
        expr: posthorn_disk_alarm == 1 or posthorn_memory_alarm == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Publishers of {{ $labels.instance }} wait, because it is low on disk or memory"
          description: "`posthorn alarms list` says on which. Consumers are still served, and make room"
      - alert: PosthornDiskFillsUp
        expr: predict_linear(posthorn_disk_free_bytes[1h], 4 * 3600) < posthorn_disk_free_min_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "At this pace, {{ $labels.instance }} has no disk space in four hours"
          description: "`posthorn list_queues name message_bytes` shows which queues take it"
      - alert: PosthornMessagesAreNotConsumed
        # Streams and topics retain messages that were consumed.
        expr: >-
          posthorn_messages_ready - posthorn_stream_messages > 10000
          and deriv((posthorn_messages_ready - posthorn_stream_messages)[15m:]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages wait on {{ $labels.instance }}, and they become more"
          description: "`posthorn list_queues name messages consumers` shows where, and who consumes"
      # This needs a scrape of /metrics/detailed?family=kafka_group_metrics, or of /metrics/per-object.
      - alert: PosthornConsumerGroupLags
        expr: max by (vhost, group, topic) (posthorn_kafka_group_lag_seconds) > 300
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The consumer group {{ $labels.group }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}"
          description: "`posthorn consumer-groups show GROUP` shows its members and partitions. Delete a group that is no longer used"
      - alert: PosthornDeadLettersWait
        expr: posthorn_dead_letters_waiting > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} dead letters of {{ $labels.instance }} find no queue that takes them"
          description: "Their dead-letter exchange is not there, or leads nowhere"
      - alert: PosthornCommitsAreSlow
        expr: histogram_quantile(0.99, rate(posthorn_store_commit_duration_seconds_bucket[5m])) > 0.2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "One commit of a hundred takes longer than 0.2 s on {{ $labels.instance }}"
          description: "Confirms wait for commits: see what else uses this disk"
      - alert: PosthornClusterMemberIsDown
        expr: posthorn_cluster_member_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not reach {{ $labels.member }}: queues that only it has cannot be used"
          description: "`posthorn cluster status` shows the nodes. One that starts again joins by itself"
      - alert: PosthornCertificateExpires
        expr: posthorn_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.listener }} certificate of {{ $labels.instance }} expires within 14 days"
          description: "Replace its files, and send the node SIGHUP"
      - alert: PosthornClocksDiffer
        expr: posthorn_cluster_clock_skew_seconds > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clocks of {{ $labels.instance }} and {{ $labels.member }} differ by {{ $value | humanizeDuration }}"
          description: "Synchronize the clocks of both machines, for example with NTP"
      - alert: PosthornStandbyLags
        expr: posthorn_cluster_standby_lag_seconds > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The standby {{ $labels.standby }} lags by {{ $value | humanizeDuration }}: so much would be lost with the main site"
          description: "`posthorn cluster status` shows its lag. See whether it runs, has room on its disk, and reaches the main site"
      - alert: PosthornStandbyHasNoCopy
        expr: posthorn_cluster_standby_complete == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows of no whole copy on the standby {{ $labels.standby }}"
          description: "A standby that is new or was long away gets a copy. If that never ends, the network is slower than the publishers"
      - alert: PosthornGroupHasNoLeader
        expr: posthorn_cluster_groups_without_leader > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of {{ $value }} groups: their queues and actors cannot be used"
          description: "`posthorn cluster status` shows their replicas. Start a majority of them"
      - alert: PosthornClusterHasNoMajority
        expr: posthorn_cluster_majority == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches no majority: nothing can be declared, bound or deleted there"
          description: "Start the other nodes, or mend the network between them"
  # Actors move between nodes, so these rules aggregate all nodes of a job. If one job has several clusters, add their label to each `by` and `on`.
  - name: posthorn-services
    rules:
      - alert: PosthornTurnsFail
        expr: >-
          sum by (job, kind) (rate(posthorn_actor_turns_failed_total[5m]))
          / sum by (job, kind) (rate(posthorn_actor_turn_duration_seconds_count[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the turns of {{ $labels.kind }} fail"
          description: "`posthorn status` shows the error. Fix its cause, or roll back"
      - alert: PosthornTurnsAreSlow
        expr: >-
          histogram_quantile(0.99, sum by (job, kind, le) (rate(posthorn_actor_turn_duration_seconds_bucket[5m]))) > 1
          and on (job, kind) posthorn_actor_kind_info{type=~"actor|workflow"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The p99 duration of the turns of {{ $labels.kind }} is {{ $value | humanizeDuration }}"
          description: "Move slow work into an activity or a step. If workers have a backlog, add some"
      - alert: PosthornActorMessagesWait
        expr: max by (job, kind) (posthorn_actor_oldest_message_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message for {{ $labels.kind }} has waited for {{ $value | humanizeDuration }}"
          description: "`posthorn status` shows stuck actors, and `posthorn actors list` busy ones. Spread the load over more actors, or let an activity run more calls at once"
      - alert: PosthornStepsFail
        expr: sum by (job, kind) (rate(posthorn_workflow_step_failures_total[5m])) * 60 > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The steps of {{ $labels.kind }} fail {{ $value | humanize }} times a minute"
          description: "`posthorn workflows show RUN` shows the error. Check the system that the step calls"
      - alert: PosthornRunsFail
        expr: >-
          sum by (job, kind) (rate(posthorn_workflow_runs_total{event="failed"}[10m]))
          / sum by (job, kind) (rate(posthorn_workflow_runs_total{event=~"completed|failed"}[10m])) > 0.25
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the runs of {{ $labels.kind }} fail"
          description: "`posthorn workflows search {{ $labels.kind }} --state failed` finds them. Fix the cause, then use `posthorn jobs retry`"
      - alert: PosthornRunsAreStopped
        expr: sum by (job, kind) (posthorn_workflow_runs_stopped) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of {{ $labels.kind }} have stopped"
          description: "`posthorn status` shows why. Deploy code that matches their history and does not throw, or cancel them"
      - alert: PosthornCompensationHasFailed
        expr: sum by (job, kind) (posthorn_workflow_runs_in_state{state="compensation_failed"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of {{ $labels.kind }} are not fully undone"
          description: "Fix the cause and use `posthorn workflows retry`, or undo the step by hand and use `posthorn workflows skip`"
      - alert: PosthornServiceHasNoWorker
        expr: >-
          sum by (job, service, release) (posthorn_worker_backlog) > 0
          unless sum by (job, service, release) (posthorn_workers) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} tasks wait, because release {{ $labels.release }} of {{ $labels.service }} has no worker"
          description: "Start a worker, or choose another release with `posthorn services use`"
      - alert: PosthornWorkersAreBehind
        expr: >-
          max by (job, service, release) (posthorn_worker_oldest_task_seconds) > 30
          and sum by (job, service, release) (posthorn_workers) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A task of {{ $labels.service }} has waited for a worker for {{ $value | humanizeDuration }}"
          description: "Add workers, unless `posthorn status` shows another cause"
      - alert: PosthornWorkersAreLost
        expr: sum by (job, service) (increase(posthorn_worker_losses_total[15m])) >= 3
        labels: {severity: warning}
        annotations:
          summary: "Workers of {{ $labels.service }} keep dying or falling silent"
          description: "Read their logs, and check their memory limits. Stop workers with SIGTERM"
