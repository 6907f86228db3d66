{{- if .Values.networkPolicy.enabled }}
# Services connect to the broker and to no other pod in this chart. Callers can reach only their HTTP port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}-services
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" . | nindent 6 }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: NotIn, values: [broker] }
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector: {}
        {{- with .Values.networkPolicy.callers }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - { port: http }
  egress:
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    {{- if .Values.broker.enabled }}
    - to:
        - podSelector:
            matchLabels: {{ include "labels" . | nindent 14 }}
              app.kubernetes.io/component: broker
      ports:
        - { port: client }
    {{- else }}
    - ports:
        - { port: 4222 }
    {{- end }}
    {{- if or .Values.access.identityProviders .Values.notices.slackSecret }}
    - ports:
        - { port: 443 }
    {{- end }}
    {{- with .Values.networkPolicy.egress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- if .Values.storage.location }}
---
# Every service reads the storage. The projector and the installation job also write it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}-storage
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" . | nindent 6 }}
    matchExpressions:
      - { key: app.kubernetes.io/component, operator: NotIn, values: [broker, gateway, mcp, runner] }
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: {{ include "storage-port" . }} }
{{- end }}
{{- if or .Values.notices.secret (include "project-image" .) }}
---
# Only the notifier can reach webhooks and mail servers.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}-notifier
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: notifier
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 443 }
        - { port: 465 }
        - { port: 587 }
{{- end }}
{{- if (.Values.postgres | default dict).secret }}
---
# Only the projector can reach PostgreSQL.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}-postgres
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: projector
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: {{ .Values.postgres.port | default 5432 }} }
{{- end }}
{{- $clients := dict "mcp" .Values.mcp.enabled "gateway" (include "public-url" .) "runner" (include "project-image" .) }}
{{- range $component, $isEnabled := $clients }}
{{- if $isEnabled }}
---
# These pods call HTTPS services: the control plane at its public URL, chat providers, or the APIs of tools.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" $ }}-{{ $component }}
  labels: {{ include "chart-labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" $ | nindent 6 }}
      app.kubernetes.io/component: {{ $component }}
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 443 }
{{- end }}
{{- end }}
{{- if .Values.broker.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}-broker
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: broker
  policyTypes: [Ingress, Egress]
  ingress:
    # Services and workers. The broker's user permissions control what each may do.
    - from:
        - podSelector: {}
        {{- with .Values.networkPolicy.workers }}{{ toYaml . | nindent 8 }}{{ end }}
      ports:
        - { port: client }
    - from:
        - podSelector:
            matchLabels: {{ include "labels" . | nindent 14 }}
              app.kubernetes.io/component: broker
      ports:
        - { port: cluster }
  egress:
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    - to:
        - podSelector:
            matchLabels: {{ include "labels" . | nindent 14 }}
              app.kubernetes.io/component: broker
      ports:
        - { port: cluster }
{{- end }}
{{- end }}
