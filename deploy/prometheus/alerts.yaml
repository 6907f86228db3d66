# What wakes somebody. Few, and each says what to do; everything else is on the board.
groups:
  - name: control-plane
    rules:
      - alert: ControlPlaneDown
        expr: up{job="control-plane"} == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Look whether it runs. Others take over what it held within 20 s; with none left of its kind, executions stand still, and go on when it is back."

      - alert: ControlPlaneNotReady
        expr: control_plane_ready == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} cannot do its work"
          action: "GET /readyz of {{ $labels.instance }} says why."

      - alert: ControlPlaneIncident
        expr: increase(control_plane_incidents_raised_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "An incident was raised: {{ $labels.code }}"
          action: "It is an event of the log, with what it is about and why. LOG_FORKED and AGGREGATE_CORRUPT mean that something other than the control plane wrote to the log, or that the broker lost some of it."

      - alert: ControlPlaneRestarting
        expr: changes(process_start_time_seconds{job="control-plane"}[30m]) > 2
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} has started {{ $value }} times in half an hour"
          action: "It ends by itself: the last lines of its log say why."

      - alert: ControlPlaneLogPutBack
        expr: increase(control_plane_troubles_total{trouble="fatal"}[15m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} ended, because the log is not as far as it was"
          action: "The broker was put back to an earlier state, or lost what it had acknowledged. Hold the log against the last checkpoint: `controlplane evidence checkpoint --keep <file>`."

      - alert: ControlPlaneStuck
        expr: increase(control_plane_troubles_total{trouble=~"stuck|newer"}[5m]) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} puts messages off: {{ $labels.trouble }}"
          action: "stuck: the broker refuses, its log and the service's say what (space, permissions). newer: an event needs a newer version of {{ $labels.service }}."

      - alert: ControlPlaneAppendsUnanswered
        expr: rate(control_plane_append_seconds_count{outcome=~"unknown|refused"}[5m]) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "The broker does not store what {{ $labels.service }} appends"
          action: "Look at the broker: its leader, its disk, its limits. Nothing is lost meanwhile; nothing moves either."

      - alert: ControlPlaneExecutionsFail
        expr: >-
          sum(increase(control_plane_executions_failed_total{code=~"STEP_FAILED|SKILL_UNAVAILABLE|DEADLINE_EXCEEDED|HISTORY_FULL"}[15m]))
          > 0.1 * sum(increase(control_plane_events_total{event=~"execution.completed|execution.failed"}[15m]))
        labels: { severity: ticket }
        annotations:
          summary: "More than a tenth of the executions fail"
          action: "`controlplane execution list --status failed` says which, and why. A step that may have been done is tried again only with `execution retry --confirm`."

      - alert: ControlPlaneWorkerAway
        expr: sum(increase(control_plane_calls_without_worker_total[1m])) > 0
        for: 3m
        labels: { severity: page }
        annotations:
          summary: "Steps wait for a missing worker or an unreachable tool, and fail within 15 minutes"
          action: "`controlplane doctor` lists the skills without a worker, and `controlplane execution get` shows what a step waits for. Start the worker or the tool, and the steps resume automatically."

      - alert: ControlPlaneApprovalsExpire
        expr: sum(increase(control_plane_executions_failed_total{code="APPROVAL_EXPIRED"}[1h])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "Executions failed because nobody voted in time"
          action: "`controlplane approvals` shows what waits; `execution retry` asks for the vote again."

      - alert: ControlPlaneNoticesNotTaken
        expr: >-
          sum by (destination) (increase(control_plane_notices_total{outcome="failed"}[30m])) > 0
          unless sum by (destination) (increase(control_plane_notices_total{outcome="sent"}[30m])) > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The destination {{ $labels.destination }} takes no notices"
          action: "`controlplane notice list` says why. Its notices are kept for at least a day and sent again; meanwhile `controlplane approvals` shows what waits."

      - alert: ControlPlaneBehind
        expr: sum by (service, consumer) (max by (service, consumer, stream) (control_plane_consumer_pending)) > 5000
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.service }} is behind what it consumes ({{ $labels.consumer }})"
          action: "Start another instance, or look what it waits for."

      - alert: ControlPlaneReadModelBehind
        expr: histogram_quantile(0.99, sum by (le) (rate(control_plane_projection_delay_seconds_bucket[5m]))) > 30
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "Lists and feeds are more than half a minute behind the log"
          action: "Single executions are read from the log and are right. A read model that is being rebuilt catches up; otherwise look at the projector's disk."

      - alert: ControlPlaneNotArchived
        expr: control_plane_archive_failing == 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} cannot archive what has left the live window"
          action: "Its log says which stream, and why. Nothing is purged meanwhile: the streams of the log grow, and everything else goes on."

      - alert: ControlPlaneStoreHalfFull
        expr: >-
          control_plane_broker_store_bytes > 0.5 * (control_plane_broker_store_max_bytes > 0)
          or control_plane_broker_server_bytes > 0.5 * (control_plane_broker_server_max_bytes > 0)
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "The broker's store is more than half full{{ with $labels.server }} on {{ . }}{{ end }}"
          action: "Give the broker more room before it refuses appends. What is archived is compressed and stays; only what is live becomes less, with a shorter live window."

      - alert: ControlPlaneBrokerServerOff
        expr: control_plane_broker_server_stores == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "The broker's server {{ $labels.server }} stores nothing"
          action: "Its disk is full, JetStream is off there, or the others do not reach it: its log says which. With one more server gone, nothing can be stored. After room was made on a full disk, start it again."

      - alert: ControlPlaneCannotTellWhoAsks
        expr: sum by (service) (rate(control_plane_requests_turned_away_total{reason="failed"}[5m])) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} turns callers away because it cannot tell who they are"
          action: "An identity provider's keys cannot be had: its log says whose, and why."

      - alert: ControlPlaneErrors
        expr: >-
          sum by (service) (rate(control_plane_request_seconds_count{status=~"5.."}[5m]))
          / sum by (service) (rate(control_plane_request_seconds_count[5m])) > 0.05
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.service }} answers with errors of its own"
          action: "Its log says which; 503 is a broker that does not answer."
