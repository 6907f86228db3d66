{{- $asked := list "intake" "projector" "gateway" }}
{{- $url := include "public-url" . }}
{{- $sessions := include "sessions-secret" . }}
{{- if and $url .Values.mcp.enabled }}
{{- fail "the gateway replaces the MCP server: remove mcp.enabled" }}
{{- end }}
{{- if not (or .Values.tls.secret (eq .Values.tls.plaintext "allow")) }}
{{- fail (print "tokens would cross the network unencrypted: set tls.secret to a certificate, "
  "or set tls.plaintext to `allow` if another layer encrypts the traffic") }}
{{- end }}
{{- if not (or .Values.broker.tlsSecret (not .Values.broker.enabled) (eq .Values.tls.plaintext "allow")) }}
{{- fail (print "the broker's passwords would cross the network unencrypted: set broker.tlsSecret to its certificate, "
  "or set tls.plaintext to `allow` if another layer encrypts the traffic") }}
{{- end }}
{{- if not (or .Values.access.principalsSecret .Values.access.identityProviders) }}
{{- fail "no caller could authenticate: set access.principalsSecret, access.identityProviders, or both" }}
{{- end }}
{{- if and (hasKey (.Values.preStop | default dict) "sleep") (not (include "has-sleep-hook" .)) }}
{{- fail (printf "preStop.sleep needs Kubernetes 1.30, and the cluster runs %s: remove it" .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- if and .Values.storage.location (not (hasPrefix "s3://" .Values.storage.location)) }}
{{- fail "pods share no directory: set storage.location to `s3://BUCKET/PREFIX`" }}
{{- end }}
{{- $services := list "intake" "planner" "verifier" "executor" "projector" }}
{{- if or .Values.notices.secret (include "project-image" .) }}
{{- $services = append $services "notifier" }}
{{- end }}
{{- if $url }}
{{- $services = append $services "gateway" }}
{{- end }}
{{- range $service := $services }}
{{- $pods := dict "root" $ "component" $service }}
{{- $isGateway := eq $service "gateway" }}
{{- $isNotifier := eq $service "notifier" }}
{{- $hasProject := and (or $isGateway $isNotifier) (include "project-image" $) }}
{{- $hasConnections := and $isGateway $hasProject }}
{{- $hasDestinations := and $isNotifier $.Values.notices.secret }}
{{- $hasFiles := and $isNotifier $hasProject $.Values.notices.filesSecret }}
{{- $hasStorage := and (not $isGateway) $.Values.storage.location }}
{{- $isAsked := has $service $asked }}
{{- $hasPrincipals := and $isAsked (not $isGateway) $.Values.access.principalsSecret }}
{{- $isEncrypted := and $isAsked (not (empty $.Values.tls.secret)) }}
{{- $hasPostgres := and (eq $service "projector") ($.Values.postgres | default dict).secret }}
{{- $signs := and (eq $service "projector") (not (hasKey ($.Values.settings | default dict) "CONTROL_PLANE_CHECKPOINT_KEY_FILE")) }}
{{- $probe := dict "httpGet" (dict "path" "/readyz" "port" "http" "scheme" (ternary "HTTPS" "HTTP" $isEncrypted)) }}
{{- $alive := dict "httpGet" (dict "path" "/healthz" "port" "http" "scheme" (ternary "HTTPS" "HTTP" $isEncrypted)) }}
---
apiVersion: apps/v1
kind: {{ ternary "StatefulSet" "Deployment" (eq $service "projector") }}
metadata:
  name: {{ include "name" $ }}-{{ $service }}
  labels: {{ include "chart-labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $service }}
spec:
  replicas: {{ index $.Values.replicas $service }}
  {{- if eq $service "projector" }}
  serviceName: {{ include "name" $ }}-projector
  {{- else }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  {{- end }}
  selector:
    matchLabels: {{ include "labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $service }}
  template:
    metadata:
      labels: {{ include "labels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $service }}
      annotations:
        prometheus.io/scrape: {{ not $isGateway | quote }}
        prometheus.io/port: "8080"
        prometheus.io/scheme: {{ ternary "https" "http" $isEncrypted }}
        {{- with $.Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "pod-place" $ | nindent 6 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ $.Values.terminationGracePeriodSeconds }}
      securityContext: {{ include "pod-security" $ | nindent 8 }}
      topologySpreadConstraints: {{ include "spread" $pods | nindent 8 }}
      {{- if $hasProject }}
      initContainers:
        - name: project
          image: {{ $.Values.project.image }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          {{- if $hasFiles }}
          # The links follow updates of the secret.
          command: [sh, -c, 'cp -R /project/. /copy && mkdir -p "$0" && ln -sf /run/files/* "$0"',
            {{ print "/copy/" $.Values.notices.filesDirectory | quote }}]
          {{- else }}
          command: [cp, -R, /project/., /copy]
          {{- end }}
          resources: {{ index $.Values.resources $service | toYaml | nindent 12 }}
          securityContext: {{ include "container-security" $ | nindent 12 }}
          volumeMounts:
            - { name: project, mountPath: /copy }
            {{- if $hasFiles }}
            - { name: files, mountPath: /run/files, readOnly: true }
            {{- end }}
      {{- end }}
      containers:
        - name: {{ $service }}
          image: {{ include "image" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          args: [service, {{ $service }}]
          ports:
            - { name: http, containerPort: 8080 }
          {{- if and (or $isGateway $hasProject) $.Values.gateway.secret }}
          envFrom:
            - secretRef: { name: {{ $.Values.gateway.secret }} }
          {{- end }}
          env:
            - { name: CONTROL_PLANE_NATS_URL, value: {{ include "broker-url" $ | quote }} }
            - { name: CONTROL_PLANE_NATS_USER, value: {{ $service }} }
            - { name: CONTROL_PLANE_NATS_PASSWORD_FILE, value: /run/broker/{{ $service }}.password }
            - { name: CONTROL_PLANE_DURABILITY, value: {{ $.Values.broker.durability }} }
            - { name: CONTROL_PLANE_STREAMS, value: {{ $.Values.broker.streams | quote }} }
            {{- if $.Values.broker.tlsSecret }}
            - { name: CONTROL_PLANE_NATS_CA_FILE, value: /run/broker-ca/ca.crt }
            {{- end }}
            {{- if $isEncrypted }}
            - { name: CONTROL_PLANE_TLS_CERT_FILE, value: /run/tls/tls.crt }
            - { name: CONTROL_PLANE_TLS_KEY_FILE, value: /run/tls/tls.key }
            {{- else if $isAsked }}
            - { name: CONTROL_PLANE_PLAINTEXT, value: allow }
            {{- end }}
            {{- if $hasPrincipals }}
            - { name: CONTROL_PLANE_PRINCIPALS_FILE, value: /run/principals/principals.json }
            {{- end }}
            {{- if and $isAsked $.Values.access.identityProviders }}
            - { name: CONTROL_PLANE_IDENTITY_PROVIDERS_FILE, value: /run/providers/identity-providers.json }
            {{- end }}
            {{- if and $isAsked $sessions }}
            - { name: CONTROL_PLANE_SESSION_KEY_FILE, value: /run/sessions/sessions.key }
            {{- end }}
            {{- if eq $service "projector" }}
            - { name: CONTROL_PLANE_ARCHIVER_PASSWORD_FILE, value: /run/broker/archiver.password }
            {{- end }}
            {{- if $signs }}
            - { name: CONTROL_PLANE_CHECKPOINT_KEY_FILE, value: /run/checkpoints/checkpoints.pem }
            {{- end }}
            {{- if $hasStorage }}
            # After a restore, the broker records the paths on the operator's machine.
            - { name: CONTROL_PLANE_STORAGE_KEY_FILE, value: /run/storage/key }
            {{- if $.Values.storage.credentialsSecret }}
            - { name: CONTROL_PLANE_STORAGE_CREDENTIALS_FILE, value: /run/storage/credentials }
            {{- end }}
            {{- end }}
            {{- if $hasPostgres }}
            - { name: CONTROL_PLANE_POSTGRES_URL_FILE, value: /run/postgres/url }
            {{- end }}
            {{- if and (eq $service "intake") $.Values.notices.slackSecret }}
            - { name: CONTROL_PLANE_SLACK_FILE, value: /run/slack/slack.json }
            {{- end }}
            {{- if $hasDestinations }}
            - { name: CONTROL_PLANE_NOTICES_FILE, value: /run/notices/destinations.json }
            {{- end }}
            {{- if $isNotifier }}
            {{- with $.Values.notices.consoleUrl | default $url }}
            - { name: CONTROL_PLANE_CONSOLE_URL, value: {{ . | quote }} }
            {{- end }}
            {{- else if and $isAsked $url }}
            - { name: CONTROL_PLANE_CONSOLE_URL, value: {{ $url | quote }} }
            {{- end }}
            {{- if $hasProject }}
            {{- include "project-variables" $ | nindent 12 }}
            {{- end }}
            {{- if $hasConnections }}
            - { name: CONTROL_PLANE_CREDENTIALS_KEY_FILE, value: /run/credentials/credentials.key }
            {{- end }}
            {{- range $name, $value := $.Values.settings }}
            - { name: {{ $name }}, value: {{ include "scalar" $value | quote }} }
            {{- end }}
          {{- with $.Values.preStop | default (and $isGateway (include "has-sleep-hook" $) (dict "sleep" (dict "seconds" 5))) }}
          lifecycle:
            preStop: {{ toYaml . | nindent 14 }}
          {{- end }}
          startupProbe: {{ merge (deepCopy $alive) $.Values.probes.startup | toYaml | nindent 12 }}
          readinessProbe: {{ merge (deepCopy $probe) $.Values.probes.readiness | toYaml | nindent 12 }}
          livenessProbe: {{ merge (deepCopy $alive) $.Values.probes.liveness | toYaml | nindent 12 }}
          resources: {{ index $.Values.resources $service | toYaml | nindent 12 }}
          securityContext: {{ include "container-security" $ | nindent 12 }}
          volumeMounts:
            - { name: broker, mountPath: /run/broker, readOnly: true }
            {{- if $hasStorage }}
            - { name: storage, mountPath: /run/storage, readOnly: true }
            {{- end }}
            {{- if $signs }}
            - { name: checkpoints, mountPath: /run/checkpoints, readOnly: true }
            {{- end }}
            {{- if $.Values.broker.tlsSecret }}
            - { name: broker-ca, mountPath: /run/broker-ca, readOnly: true }
            {{- end }}
            {{- if $isEncrypted }}
            - { name: tls, mountPath: /run/tls, readOnly: true }
            {{- end }}
            {{- if $hasPrincipals }}
            - { name: principals, mountPath: /run/principals, readOnly: true }
            {{- end }}
            {{- if and $isAsked $.Values.access.identityProviders }}
            - { name: providers, mountPath: /run/providers, readOnly: true }
            {{- end }}
            {{- if and $isAsked $sessions }}
            - { name: sessions, mountPath: /run/sessions, readOnly: true }
            {{- end }}
            {{- if eq $service "projector" }}
            - { name: read-model, mountPath: /var/lib/control-plane }
            {{- end }}
            {{- if $hasPostgres }}
            - { name: postgres, mountPath: /run/postgres, readOnly: true }
            {{- end }}
            {{- if and (eq $service "intake") $.Values.notices.slackSecret }}
            - { name: slack, mountPath: /run/slack, readOnly: true }
            {{- end }}
            {{- if $hasDestinations }}
            - { name: notices, mountPath: /run/notices, readOnly: true }
            {{- end }}
            {{- if $hasFiles }}
            - { name: files, mountPath: /run/files, readOnly: true }
            {{- end }}
            {{- if $hasProject }}
            - { name: project, mountPath: /project, readOnly: true }
            {{- end }}
            {{- if $hasConnections }}
            - { name: credentials, mountPath: /run/credentials, readOnly: true }
            {{- end }}
      volumes:
        {{- if $hasConnections }}
        {{- include "credentials-volume" $ | nindent 8 }}
        {{- end }}
        {{- if $hasProject }}
        - name: project
          emptyDir: {}
        {{- end }}
        {{- if $hasStorage }}
        {{- include "storage-volume" $ | nindent 8 }}
        {{- end }}
        {{- if $signs }}
        - name: checkpoints
          secret:
            secretName: {{ include "keys-secret" $ }}
            defaultMode: 0440
            items:
              - { key: checkpoints.pem, path: checkpoints.pem }
        {{- end }}
        # Each service receives only its own password and cannot read the others.
        - name: broker
          secret:
            secretName: {{ $.Values.broker.secret }}
            defaultMode: 0440
            items:
              - { key: {{ $service }}.password, path: {{ $service }}.password }
              {{- if eq $service "projector" }}
              - { key: archiver.password, path: archiver.password }
              {{- end }}
        {{- if $.Values.broker.tlsSecret }}
        {{- include "broker-ca-volume" $ | nindent 8 }}
        {{- end }}
        {{- if $isEncrypted }}
        - name: tls
          secret: { secretName: {{ $.Values.tls.secret }}, defaultMode: 0440 }
        {{- end }}
        {{- if $hasPrincipals }}
        - name: principals
          secret: { secretName: {{ $.Values.access.principalsSecret }}, defaultMode: 0440 }
        {{- end }}
        {{- if and $isAsked $.Values.access.identityProviders }}
        - name: providers
          configMap: { name: {{ include "name" $ }}-identity-providers }
        {{- end }}
        {{- if $hasPostgres }}
        - name: postgres
          secret: { secretName: {{ $.Values.postgres.secret }}, defaultMode: 0440 }
        {{- end }}
        {{- if and (eq $service "intake") $.Values.notices.slackSecret }}
        - name: slack
          secret: { secretName: {{ $.Values.notices.slackSecret }}, defaultMode: 0440 }
        {{- end }}
        {{- if $hasFiles }}
        - name: files
          secret: { secretName: {{ $.Values.notices.filesSecret }}, defaultMode: 0440 }
        {{- end }}
        {{- if $hasDestinations }}
        - name: notices
          secret: { secretName: {{ $.Values.notices.secret }}, defaultMode: 0440 }
        {{- end }}
        {{- if and $isAsked $sessions }}
        - name: sessions
          secret: { secretName: {{ $sessions }}, defaultMode: 0440 }
        {{- end }}
  {{- if eq $service "projector" }}
  volumeClaimTemplates:
    - metadata:
        name: read-model
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: { storage: {{ include "scalar" $.Values.storage.size | quote }} }
  {{- end }}
{{- if $isAsked }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" $ }}-{{ $service }}
  labels: {{ include "chart-labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $service }}
spec:
  selector: {{ include "labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $service }}
  ports:
    - { name: http, port: 8080, targetPort: http }
{{- end }}
{{- include "disruption-budget" $pods }}
{{- end }}
{{- with .Values.access.identityProviders }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" $ }}-identity-providers
  labels: {{ include "chart-labels" $ | nindent 4 }}
data:
  identity-providers.json: {{ toJson . | quote }}
{{- end }}
