{{- if .Values.networkPolicy.enabled }}
# Services talk to the broker, and to nobody else of this chart. Callers reach intake and projector alone.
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
    {{- if .Values.access.identityProviders }}
    - ports:
        - { port: 443 }
    {{- end }}
    {{- with .Values.networkPolicy.egress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- if .Values.notices.secret }}
---
# The notifier alone reaches webhooks and servers for mail.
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
{{- if .Values.mcp.enabled }}
---
# The server for agents reaches the control plane as they do.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "name" . }}-mcp
  labels: {{ include "chart-labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: mcp
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 443 }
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
    # Services, and workers. Who may do what is decided by the broker's users.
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
