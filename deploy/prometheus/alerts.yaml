# A small set of alerts, each with a recommended action. Everything else is on the dashboard.
groups:
  - name: control-plane
    rules:
      - alert: ControlPlaneDown
        expr: up{job="control-plane"} == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} is not responding"
          action: >-
            Check that the process is running. Other instances take over its work within 20 s. If no instance of the
            service is left, executions pause and resume when it returns.

      - alert: ControlPlaneNotReady
        expr: control_plane_ready == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} is not ready"
          action: "GET /readyz on {{ $labels.instance }} reports the reason."

      - alert: ControlPlaneIncident
        expr: increase(control_plane_incidents_raised_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "An incident was raised: {{ $labels.code }}"
          action: >-
            The incident is an event in the log that records its subject and cause. LOG_FORKED and AGGREGATE_CORRUPT
            mean that something other than the control plane wrote to the log, or that the broker lost part of it.

      - alert: ControlPlaneRestarting
        expr: changes(process_start_time_seconds{job="control-plane"}[30m]) > 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes"
          action: "The process keeps exiting. Check the last lines of its log for the reason."

      - alert: ControlPlaneLogPutBack
        expr: increase(control_plane_troubles_total{trouble="fatal"}[15m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} exited because the event log was rolled back"
          action: >-
            The broker was restored to an earlier state, or lost acknowledged writes. Verify the log against the last
            checkpoint: `controlplane evidence checkpoint --keep <file>`.

      - alert: ControlPlaneStuck
        expr: increase(control_plane_troubles_total{trouble=~"stuck|newer"}[5m]) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} is postponing messages: {{ $labels.trouble }}"
          action: >-
            stuck: the broker is rejecting requests. Check the broker and service logs for the cause (space,
            permissions). newer: an event requires a newer version of {{ $labels.service }}.

      - alert: ControlPlaneAppendsUnanswered
        expr: rate(control_plane_append_seconds_count{outcome=~"unknown|refused"}[5m]) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The broker is not storing events appended by {{ $labels.service }}"
          action: "Check the broker's leader, disk and limits. No data is lost in the meantime, but nothing progresses."

      - alert: ControlPlaneExecutionsFail
        expr: >-
          sum(increase(control_plane_executions_failed_total{code=~"STEP_FAILED|SKILL_UNAVAILABLE|DEADLINE_EXCEEDED|HISTORY_FULL"}[15m]))
          > 0.1 * sum(increase(control_plane_events_total{event=~"execution.completed|execution.failed"}[15m]))
        labels: { severity: ticket }
        annotations:
          summary: "More than 10% of executions are failing"
          action: >-
            `controlplane execution list --status failed` lists them with the reasons. Retrying a step with an unknown
            outcome requires `execution retry --confirm`.

      - alert: ControlPlaneWorkerAway
        expr: sum(increase(control_plane_calls_without_worker_total[1m])) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "Steps are waiting for a missing worker or an unreachable tool, and will fail within 15 minutes"
          action: "`controlplane doctor` lists the skills without a worker, and `controlplane execution get` shows what a step waits for. Start the worker or the tool, and the steps resume automatically."

      - alert: ControlPlaneApprovalsExpire
        expr: sum(increase(control_plane_executions_failed_total{code="APPROVAL_EXPIRED"}[1h])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Executions failed because their approvals expired"
          action: "`controlplane approvals` lists pending approvals. `execution retry` requests approval again."

      - alert: ControlPlaneNoticesNotTaken
        expr: >-
          sum by (destination) (increase(control_plane_notices_total{outcome="failed"}[30m])) > 0
          unless sum by (destination) (increase(control_plane_notices_total{outcome="sent"}[30m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Notifications to {{ $labels.destination }} are failing"
          action: >-
            `controlplane notice list` shows the reason. Notifications are kept for at least a day and retried. In the
            meantime, `controlplane approvals` lists pending approvals.

      - alert: ControlPlaneBehind
        expr: sum by (service, consumer) (max by (service, consumer, stream) (control_plane_consumer_pending)) > 5000
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.service }} has a consumer backlog ({{ $labels.consumer }})"
          action: "Start another instance, or check what the service is waiting for."

      - alert: ControlPlaneReadModelBehind
        expr: histogram_quantile(0.99, sum by (le) (rate(control_plane_projection_delay_seconds_bucket[5m]))) > 30
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Lists and feeds are lagging more than 30 s behind the log"
          action: >-
            Individual executions are read from the log and are still correct. A read model that is being rebuilt
            catches up automatically. Otherwise, check the projector's disk.

      - alert: ControlPlaneNotArchived
        expr: control_plane_archive_failing == 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} cannot archive events older than the live window"
          action: >-
            Check the process's log for the stream and the reason. Nothing is purged in the meantime, so the event
            streams grow. Everything else continues to work.

      - alert: ControlPlaneBackupBehind
        expr: control_plane_backup_lag_seconds > 60
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has been unable to back up for {{ $value | humanizeDuration }}"
          action: >-
            Check the projector's log for the reason, and the storage's availability, free space and credentials. Unless
            another projector succeeds, newer events exist only in the broker. The backup catches up automatically.

      - alert: ControlPlaneErasureOverdue
        expr: time() - min by (job) (control_plane_erasure_deadline_seconds > 0) > 0
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "The deletion of erased data is {{ $value | humanizeDuration }} overdue"
          action: >-
            Run `controlplane doctor`, and `controlplane erasure list` in the affected workspace for the reason. The
            data is unreadable, but its bytes remain. Deletion resumes once all brokers and the storage are available.

      - alert: ControlPlanePostgresFailing
        # The range covers the moments in which a failing replica is on standby.
        expr: max by (job) (max_over_time(control_plane_postgres_failing[2m])) == 1
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "A projector cannot update PostgreSQL"
          action: >-
            Check the projectors' logs for the reason and the fix. SQL dashboards may show old data. Everything else
            continues to work, and the projection catches up automatically.

      - alert: ControlPlanePostgresBehind
        expr: min by (job) (control_plane_postgres_lag_events) > 10000
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "PostgreSQL is {{ $value | humanize }} events behind the log"
          action: >-
            A projection that is being rebuilt catches up automatically. Otherwise, check the database's load and disk.

      - alert: ControlPlaneStoreHalfFull
        expr: >-
          control_plane_broker_store_bytes > 0.5 * (control_plane_broker_store_max_bytes > 0)
          or control_plane_broker_server_bytes > 0.5 * (control_plane_broker_server_max_bytes > 0)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The broker's store is more than half full{{ with $labels.server }} on {{ . }}{{ end }}"
          action: >-
            Add disk space before the broker starts rejecting appends. The archive stays in the broker unless you run
            `install --storage`. A shorter live window reduces only the space used by live events.

      - alert: ControlPlaneBrokerServerOff
        expr: control_plane_broker_server_stores == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "Broker server {{ $labels.server }} is not storing data"
          action: >-
            Its disk is full, JetStream is disabled on it, or the other servers cannot reach it. Check its log for the
            cause. If one more server fails, nothing can be stored. After freeing space on a full disk, restart it.

      - alert: ControlPlaneCannotTellWhoAsks
        expr: sum by (service) (rate(control_plane_requests_turned_away_total{reason="failed"}[5m])) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} is rejecting callers because it cannot authenticate them"
          action: "An identity provider's keys cannot be fetched. Check the service's log for the provider and reason."

      - alert: ControlPlaneErrors
        expr: >-
          sum by (service) (rate(control_plane_request_seconds_count{status=~"5.."}[5m]))
          / sum by (service) (rate(control_plane_request_seconds_count[5m])) > 0.05
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} is returning server errors"
          action: "Check the service's log for the errors. A 503 means that the broker is not responding."
