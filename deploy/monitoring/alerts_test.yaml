# Run with `promtool test rules`. Each alert has a case in which only it fires, and a similar one in which nothing fires.
rule_files: [alerts.yaml]
tests:
  - name: TurnsFail fires
    interval: 1m
    input_series:
      - {series: 'posthorn_actor_turns_failed_total{instance="a",kind="order"}', values: 0+10x20}
      - {series: 'posthorn_actor_turn_duration_seconds_count{instance="a",kind="order"}', values: 0+100x20}
    promql_expr_test:
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornTurnsFail"}', value: 1}]}
  - name: TurnsFail is quiet if the share in the cluster is small
    interval: 1m
    input_series:
      - {series: 'posthorn_actor_turns_failed_total{instance="a",kind="order"}', values: 0+10x20}
      - {series: 'posthorn_actor_turn_duration_seconds_count{instance="a",kind="order"}', values: 0+100x20}
      - {series: 'posthorn_actor_turn_duration_seconds_count{instance="b",kind="order"}', values: 0+200x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: TurnsAreSlow fires
    interval: 1m
    input_series:
      - {series: 'posthorn_actor_turn_duration_seconds_bucket{instance="a",kind="order",le="1.000000"}', values: 0+90x20}
      - {series: 'posthorn_actor_turn_duration_seconds_bucket{instance="a",kind="order",le="3.000000"}', values: 0+100x20}
      - {series: 'posthorn_actor_turn_duration_seconds_bucket{instance="a",kind="order",le="+Inf"}', values: 0+100x20}
      - {series: 'posthorn_actor_kind_info{instance="a",kind="order",type="actor"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornTurnsAreSlow"}', value: 1}]}
  - name: TurnsAreSlow is quiet for an activity
    interval: 1m
    input_series:
      - {series: 'posthorn_actor_turn_duration_seconds_bucket{instance="a",kind="order",le="1.000000"}', values: 0+90x20}
      - {series: 'posthorn_actor_turn_duration_seconds_bucket{instance="a",kind="order",le="3.000000"}', values: 0+100x20}
      - {series: 'posthorn_actor_turn_duration_seconds_bucket{instance="a",kind="order",le="+Inf"}', values: 0+100x20}
      - {series: 'posthorn_actor_kind_info{instance="a",kind="order",type="activity"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: ActorMessagesWait fires
    interval: 1m
    input_series:
      - {series: 'posthorn_actor_oldest_message_seconds{instance="a",kind="order"}', values: 0+60x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornActorMessagesWait"}', value: 1}]}
  - name: ActorMessagesWait is quiet for a burst
    interval: 1m
    input_series:
      - {series: 'posthorn_actor_oldest_message_seconds{instance="a",kind="order"}', values: 50x17 90x2}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: StepsFail fires
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_step_failures_total{instance="a",kind="order"}', values: 0+6x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornStepsFail"}', value: 1}]}
  - name: StepsFail is quiet for a few retries
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_step_failures_total{instance="a",kind="order"}', values: 0+4x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: RunsFail fires
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_runs_total{instance="a",kind="order",event="failed"}', values: 0+3x20}
      - {series: 'posthorn_workflow_runs_total{instance="b",kind="order",event="completed"}', values: 0+7x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornRunsFail"}', value: 1}]}
  - name: RunsFail is quiet if most runs complete
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_runs_total{instance="a",kind="order",event="failed"}', values: 0+3x20}
      - {series: 'posthorn_workflow_runs_total{instance="b",kind="order",event="completed"}', values: 0+10x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: RunsAreStopped fires
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_runs_stopped{instance="a",kind="order"}', values: 1x17 0x2}
      - {series: 'posthorn_workflow_runs_stopped{instance="b",kind="order"}', values: 0x17 1x2}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornRunsAreStopped"}', value: 1}]}
  - name: RunsAreStopped is quiet after a fix
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_runs_stopped{instance="a",kind="order"}', values: 1x17 0x2}
      - {series: 'posthorn_workflow_runs_stopped{instance="b",kind="order"}', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: CompensationHasFailed fires
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_runs_in_state{instance="a",kind="order",state="compensation_failed"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornCompensationHasFailed"}', value: 1}]}
  - name: CompensationHasFailed is quiet while runs compensate
    interval: 1m
    input_series:
      - {series: 'posthorn_workflow_runs_in_state{instance="a",kind="order",state="compensation_failed"}', values: 0x20}
      - {series: 'posthorn_workflow_runs_in_state{instance="a",kind="order",state="compensating"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: ServiceHasNoWorker fires
    interval: 1m
    input_series:
      - {series: 'posthorn_worker_backlog{instance="a",service="shop",release="2"}', values: 5x20}
      - {series: 'posthorn_workers{instance="a",service="shop",release="2"}', values: 0x20}
      - {series: 'posthorn_workers{instance="b",service="shop",release="1"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornServiceHasNoWorker"}', value: 1}]}
  - name: ServiceHasNoWorker is quiet if another node has the worker
    interval: 1m
    input_series:
      - {series: 'posthorn_worker_backlog{instance="a",service="shop",release="2"}', values: 5x20}
      - {series: 'posthorn_workers{instance="a",service="shop",release="2"}', values: 0x20}
      - {series: 'posthorn_workers{instance="b",service="shop",release="1"}', values: 1x20}
      - {series: 'posthorn_workers{instance="b",service="shop",release="2"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: WorkersAreBehind fires
    interval: 1m
    input_series:
      - {series: 'posthorn_worker_oldest_task_seconds{instance="a",service="shop",release="2"}', values: 40x20}
      - {series: 'posthorn_workers{instance="b",service="shop",release="2"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornWorkersAreBehind"}', value: 1}]}
  - name: WorkersAreBehind is quiet for short waits
    interval: 1m
    input_series:
      - {series: 'posthorn_worker_oldest_task_seconds{instance="a",service="shop",release="2"}', values: 20x20}
      - {series: 'posthorn_workers{instance="b",service="shop",release="2"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: WorkersAreLost fires
    interval: 1m
    input_series:
      - {series: 'posthorn_worker_losses_total{service="shop"}', values: 0x10 1 2 3x7}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornWorkersAreLost"}', value: 1}]}
  - name: WorkersAreLost is quiet for a restarted node and one loss
    interval: 1m
    input_series:
      - {series: 'posthorn_worker_losses_total{service="shop"}', values: 9x10 0 1x8}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: IsDown fires
    interval: 1m
    input_series:
      - {series: 'posthorn_up', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornIsDown"}', value: 1}]}
  - name: IsDown is quiet for a quick start
    interval: 1m
    input_series:
      - {series: 'posthorn_up', values: 1x19 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: HasProblems fires
    interval: 1m
    input_series:
      - {series: 'posthorn_problems{code="stuck"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornHasProblems"}', value: 1}]}
  - name: HasProblems is quiet for a shovel
    interval: 1m
    input_series:
      - {series: 'posthorn_problems{code="link"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: LinkIsDown fires
    interval: 1m
    input_series:
      - {series: 'posthorn_links{state="blocked"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornLinkIsDown"}', value: 1}]}
  - name: LinkIsDown is quiet while it runs
    interval: 1m
    input_series:
      - {series: 'posthorn_links{state="running"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: PublishersWait fires
    interval: 1m
    input_series:
      - {series: 'posthorn_memory_alarm', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornPublishersWait"}', value: 1}]}
  - name: PublishersWait is quiet for a short alarm
    interval: 1m
    input_series:
      - {series: 'posthorn_memory_alarm', values: 0x19 1}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: DiskFillsUp fires
    interval: 1m
    input_series:
      - {series: 'posthorn_disk_free_bytes', values: 1000-5x20}
      - {series: 'posthorn_disk_free_min_bytes', values: 100x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornDiskFillsUp"}', value: 1}]}
  - name: DiskFillsUp is quiet if the space lasts
    interval: 1m
    input_series:
      - {series: 'posthorn_disk_free_bytes', values: 1000-1x20}
      - {series: 'posthorn_disk_free_min_bytes', values: 100x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: MessagesAreNotConsumed fires
    interval: 1m
    input_series:
      - {series: 'posthorn_messages_ready', values: 20000+10x20}
      - {series: 'posthorn_stream_messages', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornMessagesAreNotConsumed"}', value: 1}]}
  - name: MessagesAreNotConsumed is quiet for a stream
    interval: 1m
    input_series:
      - {series: 'posthorn_messages_ready', values: 20000+10x20}
      - {series: 'posthorn_stream_messages', values: 20000+10x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: ConsumerGroupLags fires
    interval: 1m
    input_series:
      - {series: 'posthorn_kafka_group_lag_seconds', values: 301x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornConsumerGroupLags"}', value: 1}]}
  - name: ConsumerGroupLags is quiet for a small lag
    interval: 1m
    input_series:
      - {series: 'posthorn_kafka_group_lag_seconds', values: 299x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: DeadLettersWait fires
    interval: 1m
    input_series:
      - {series: 'posthorn_dead_letters_waiting', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornDeadLettersWait"}', value: 1}]}
  - name: DeadLettersWait is quiet for a short wait
    interval: 1m
    input_series:
      - {series: 'posthorn_dead_letters_waiting', values: 0x15 1x4}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: CommitsAreSlow fires
    interval: 1m
    input_series:
      - {series: 'posthorn_store_commit_duration_seconds_bucket{le="0.200000"}', values: 0+90x20}
      - {series: 'posthorn_store_commit_duration_seconds_bucket{le="0.500000"}', values: 0+100x20}
      - {series: 'posthorn_store_commit_duration_seconds_bucket{le="+Inf"}', values: 0+100x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornCommitsAreSlow"}', value: 1}]}
  - name: CommitsAreSlow is quiet for a fast disk
    interval: 1m
    input_series:
      - {series: 'posthorn_store_commit_duration_seconds_bucket{le="0.200000"}', values: 0+100x20}
      - {series: 'posthorn_store_commit_duration_seconds_bucket{le="0.500000"}', values: 0+100x20}
      - {series: 'posthorn_store_commit_duration_seconds_bucket{le="+Inf"}', values: 0+100x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: ClusterMemberIsDown fires
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_member_up', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornClusterMemberIsDown"}', value: 1}]}
  - name: ClusterMemberIsDown is quiet for a quick restart
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_member_up', values: 1x19 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: CertificateExpires fires
    interval: 1m
    input_series:
      - {series: 'posthorn_certificate_expiry_timestamp_seconds', values: 1200000x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornCertificateExpires"}', value: 1}]}
  - name: CertificateExpires is quiet 15 days ahead
    interval: 1m
    input_series:
      - {series: 'posthorn_certificate_expiry_timestamp_seconds', values: 1300000x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: ClocksDiffer fires
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_clock_skew_seconds', values: 3x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornClocksDiffer"}', value: 1}]}
  - name: ClocksDiffer is quiet for one second
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_clock_skew_seconds', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: StandbyLags fires
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_standby_lag_seconds', values: 61x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornStandbyLags"}', value: 1}]}
  - name: StandbyLags is quiet for a small lag
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_standby_lag_seconds', values: 59x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: StandbyHasNoCopy fires
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_standby_complete', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornStandbyHasNoCopy"}', value: 1}]}
  - name: StandbyHasNoCopy is quiet once it has one
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_standby_complete', values: 0x18 1x1}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: GroupHasNoLeader fires
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_groups_without_leader', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornGroupHasNoLeader"}', value: 1}]}
  - name: GroupHasNoLeader is quiet for an election
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_groups_without_leader', values: 0x19 1}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: ClusterHasNoMajority fires
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_majority', values: 0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: [{labels: '{alertname="PosthornClusterHasNoMajority"}', value: 1}]}
  - name: ClusterHasNoMajority is quiet for a short outage
    interval: 1m
    input_series:
      - {series: 'posthorn_cluster_majority', values: 1x19 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
