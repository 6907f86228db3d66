# Each failure fires its own alert and no other: `promtool test rules alerts.test.yaml`.
rule_files: [alerts.yaml]
evaluation_interval: 15s

tests:
  - name: a quiet hour
    interval: 15s
    input_series:
      - { series: 'up{job="control-plane",instance="executor:8080"}', values: 1x240 }
      - { series: 'process_start_time_seconds{job="control-plane",instance="executor:8080",service="executor"}', values: 1700000000x240 }
      - { series: 'control_plane_ready{service="executor"}', values: 1x240 }
      - { series: 'control_plane_postgres_failing{service="projector"}', values: 0x100 1x8 0x130 }
      - { series: 'control_plane_postgres_lag_events{service="projector"}', values: 200x240 }
      - { series: 'control_plane_incidents_raised_total{service="executor",code="LOG_FORKED"}', values: 0x240 }
      - { series: 'control_plane_troubles_total{service="executor",trouble="transient"}', values: 0+1x240 }
      - { series: 'control_plane_troubles_total{service="executor",trouble="stuck"}', values: 0x240 }
      - { series: 'control_plane_troubles_total{service="executor",trouble="fatal"}', values: 0x240 }
      - { series: 'control_plane_append_seconds_count{service="executor",outcome="conflict"}', values: 0+1x240 }
      - { series: 'control_plane_append_seconds_count{service="executor",outcome="unknown"}', values: 0x240 }
      - { series: 'control_plane_executions_failed_total{service="executor",code="STEP_FAILED"}', values: 0+1x240 }
      - { series: 'control_plane_executions_failed_total{service="executor",code="CANCELLED"}', values: 0+50x240 }
      - { series: 'control_plane_events_total{service="executor",event="execution.completed"}', values: 0+100x240 }
      - { series: 'control_plane_events_total{service="executor",event="execution.failed"}', values: 0+51x240 }
      - { series: 'control_plane_request_seconds_count{service="intake",operation="intent.submit",interface="http",status="201"}', values: 0+100x240 }
      - { series: 'control_plane_request_seconds_count{service="intake",operation="intent.submit",interface="http",status="503"}', values: 0+1x240 }
    promql_expr_test:
      - { expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 1h }

  - name: a service is down
    interval: 15s
    input_series:
      - { series: 'up{job="control-plane",instance="executor:8080"}', values: 1x8 0x12 }
    promql_expr_test:
      - expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ControlPlaneDown"}', value: 1 }]

  - name: a service is not ready
    interval: 15s
    input_series:
      - { series: 'control_plane_ready{service="intake"}', values: 1x8 0x12 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ControlPlaneNotReady"}', value: 1 }]

  - name: one incident
    interval: 15s
    input_series:
      - { series: 'control_plane_incidents_raised_total{service="projector",code="LOG_FORKED"}', values: 0x8 1x12 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ControlPlaneIncident"}', value: 1 }]

  - name: a service restarts repeatedly
    interval: 15s
    input_series:
      - series: 'process_start_time_seconds{job="control-plane",instance="executor:8080",service="executor"}'
        values: 1700000000x8 1700000100x8 1700000200x8 1700000300x12
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
        exp_samples: [{ labels: '{alertname="ControlPlaneRestarting"}', value: 1 }]

  # Its final metrics are scraped before it exits. The next process's metrics start at zero.
  - name: one process exits because the log was rolled back
    interval: 15s
    input_series:
      - { series: 'control_plane_troubles_total{service="verifier",trouble="fatal"}', values: 0x8 1 0x12 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ControlPlaneLogPutBack"}', value: 1 }]

  - name: messages wait for an operator
    interval: 15s
    input_series:
      - { series: 'control_plane_troubles_total{service="executor",trouble="stuck"}', values: 0x8 0+5x40 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="ControlPlaneStuck"}', value: 1 }]

  - name: the broker stores nothing
    interval: 15s
    input_series:
      - { series: 'control_plane_append_seconds_count{service="executor",outcome="unknown"}', values: 0x8 0+1x40 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="ControlPlaneAppendsUnanswered"}', value: 1 }]

  - name: one of five executions fails
    interval: 15s
    input_series:
      - { series: 'control_plane_executions_failed_total{service="executor",code="STEP_FAILED"}', values: 0x8 1x12 }
      - { series: 'control_plane_events_total{service="executor",event="execution.failed"}', values: 0x8 1x12 }
      - { series: 'control_plane_events_total{service="executor",event="execution.completed"}', values: 0x4 1 2 3 4x14 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ControlPlaneExecutionsFail"}', value: 1 }]

  - name: a worker restarts, and later stays down
    interval: 15s
    input_series:
      - { series: 'control_plane_calls_without_worker_total{service="executor"}', values: 0+5x4 20x20 21+1x24 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: []
      - expr: *firing
        eval_time: 12m
        exp_samples: [{ labels: '{alertname="ControlPlaneWorkerAway"}', value: 1 }]

  - name: nobody votes
    interval: 15s
    input_series:
      - { series: 'control_plane_executions_failed_total{service="executor",code="APPROVAL_EXPIRED"}', values: 0x8 1x12 }
      - { series: 'control_plane_events_total{service="executor",event="execution.failed"}', values: 0x8 1x12 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="ControlPlaneApprovalsExpire"}', value: 1 }]

  - name: an executor has a backlog
    interval: 15s
    input_series:
      - { series: 'control_plane_consumer_pending{service="executor",consumer="executions",stream="CONTROL_PLANE_00"}', values: 0x8 6000x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlaneBehind"}', value: 1 }]

  - name: the read model lags
    interval: 15s
    input_series:
      - { series: 'control_plane_projection_delay_seconds_bucket{service="projector",le="10.0"}', values: 0x100 }
      - { series: 'control_plane_projection_delay_seconds_bucket{service="projector",le="60.0"}', values: 0+5x100 }
      - { series: 'control_plane_projection_delay_seconds_bucket{service="projector",le="+Inf"}', values: 0+5x100 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="ControlPlaneReadModelBehind"}', value: 1 }]

  - name: nothing is archived
    interval: 15s
    input_series:
      - { series: 'control_plane_archive_failing{service="projector"}', values: 0x8 1x160 }
    promql_expr_test:
      - expr: *firing
        eval_time: 40m
        exp_samples: [{ labels: '{alertname="ControlPlaneNotArchived"}', value: 1 }]

  - name: the storage fails briefly, and then for ten minutes
    interval: 15s
    input_series:
      - { series: 'control_plane_backup_lag_seconds{service="projector"}', values: 0+15x8 0+15x40 0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="ControlPlaneBackupBehind"}', value: 1 }]
      - expr: *firing
        eval_time: 14m
        exp_samples: []

  - name: erased data is deleted after its deadline
    interval: 15s
    input_series:
      - { series: 'control_plane_erasure_deadline_seconds{service="projector"}', values: 0x12 420x36 0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="ControlPlaneErasureOverdue"}', value: 1 }]
      - expr: *firing
        eval_time: 16m
        exp_samples: []

  - name: the account has used more than half of its limit
    interval: 15s
    input_series:
      - { series: 'control_plane_broker_store_bytes{service="projector"}', values: 600x80 }
      - { series: 'control_plane_broker_store_max_bytes{service="projector"}', values: 1000x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlaneStoreHalfFull"}', value: 1 }]

  # Matches the output of `broker-config`: the account has no limit. One of three servers is filling up.
  - name: a server has used more than half of its disk
    interval: 15s
    input_series:
      - { series: 'control_plane_broker_store_bytes{service="projector"}', values: 600x80 }
      - { series: 'control_plane_broker_store_max_bytes{service="projector"}', values: 0x80 }
      - { series: 'control_plane_broker_server_bytes{service="projector",server="n1"}', values: 200x80 }
      - { series: 'control_plane_broker_server_max_bytes{service="projector",server="n1"}', values: 1000x80 }
      - { series: 'control_plane_broker_server_bytes{service="projector",server="n2"}', values: 200x80 }
      - { series: 'control_plane_broker_server_max_bytes{service="projector",server="n2"}', values: 300x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlaneStoreHalfFull"}', value: 1 }]

  - name: the disk of one server is full
    interval: 15s
    input_series:
      - { series: 'control_plane_broker_server_stores{service="projector",server="n1"}', values: 1x80 }
      - { series: 'control_plane_broker_server_stores{service="projector",server="n2"}', values: 1x8 0x72 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlaneBrokerServerOff"}', value: 1 }]

  - name: notifications fail for one destination and succeed for another
    interval: 15s
    input_series:
      - { series: 'control_plane_notices_total{service="notifier",destination="approvers",outcome="failed"}', values: 0+1x80 }
      - { series: 'control_plane_notices_total{service="notifier",destination="desk",outcome="failed"}', values: 0+1x80 }
      - { series: 'control_plane_notices_total{service="notifier",destination="desk",outcome="sent"}', values: 0+1x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlaneNoticesNotTaken"}', value: 1 }]

  - name: PostgreSQL is unreachable
    interval: 15s
    input_series:
      - { series: 'control_plane_postgres_failing{service="projector"}', values: 0x8 1x72 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlanePostgresFailing"}', value: 1 }]

  - name: PostgreSQL cannot keep up
    interval: 15s
    input_series:
      - { series: 'control_plane_postgres_lag_events{service="projector"}', values: 0+5000x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="ControlPlanePostgresBehind"}', value: 1 }]

  - name: an identity provider is down
    interval: 15s
    input_series:
      - { series: 'control_plane_requests_turned_away_total{service="intake",interface="http",reason="failed"}', values: 0x8 0+1x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="ControlPlaneCannotTellWhoAsks"}', value: 1 }]

  - name: one request in ten returns an error
    interval: 15s
    input_series:
      - { series: 'control_plane_request_seconds_count{service="intake",operation="intent.submit",interface="http",status="201"}', values: 0+90x80 }
      - { series: 'control_plane_request_seconds_count{service="intake",operation="intent.submit",interface="http",status="503"}', values: 0+10x80 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="ControlPlaneErrors"}', value: 1 }]
