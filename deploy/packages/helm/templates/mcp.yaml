{{- if .Values.mcp.enabled }}
{{- $url := required "mcp.url is required: set it to the control plane address that agents use" .Values.mcp.url }}
{{- $scheme := ternary "HTTPS" "HTTP" (not (empty .Values.tls.secret)) }}
{{- $probe := dict "httpGet" (dict "path" "/.well-known/oauth-protected-resource" "port" "http" "scheme" $scheme) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "name" . }}-mcp
  labels: {{ include "chart-labels" . | nindent 4 }}
    app.kubernetes.io/component: mcp
spec:
  replicas: {{ .Values.mcp.replicas }}
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: {{ include "labels" . | nindent 6 }}
      app.kubernetes.io/component: mcp
  template:
    metadata:
      labels: {{ include "labels" . | nindent 8 }}
        app.kubernetes.io/component: mcp
      {{- with .Values.podAnnotations }}
      annotations: {{ toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "pod-place" . | nindent 6 }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A call may block until its outcome is known.
      terminationGracePeriodSeconds: 60
      securityContext: {{ include "pod-security" . | nindent 8 }}
      containers:
        - name: mcp
          image: {{ include "image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - mcp
            - --listen=0.0.0.0:8080
            - --url={{ $url }}
            {{- range .Values.mcp.identityProviders }}
            - --identity-provider={{ . }}
            {{- end }}
            {{- range .Values.mcp.scopes }}
            - --scope={{ . }}
            {{- end }}
          ports:
            - { name: http, containerPort: 8080 }
          env:
            {{- if .Values.tls.secret }}
            - { name: CONTROL_PLANE_TLS_CERT_FILE, value: /run/tls/tls.crt }
            - { name: CONTROL_PLANE_TLS_KEY_FILE, value: /run/tls/tls.key }
            {{- else }}
            - { name: CONTROL_PLANE_PLAINTEXT, value: allow }
            {{- end }}
            {{- include "proxy-variables" . | nindent 12 }}
          {{- if or .Values.preStop (include "has-sleep-hook" .) }}
          # This server closes immediately on SIGTERM, so traffic must stop being routed to it before then.
          lifecycle:
            preStop: {{ .Values.preStop | default (dict "sleep" (dict "seconds" 5)) | toYaml | nindent 14 }}
          {{- end }}
          startupProbe: {{ merge (deepCopy $probe) .Values.probes.startup | toYaml | nindent 12 }}
          readinessProbe: {{ merge (deepCopy $probe) .Values.probes.readiness | toYaml | nindent 12 }}
          livenessProbe: {{ merge (deepCopy $probe) .Values.probes.liveness | toYaml | nindent 12 }}
          resources: {{ toYaml .Values.resources.mcp | nindent 12 }}
          securityContext: {{ include "container-security" . | nindent 12 }}
          {{- if .Values.tls.secret }}
          volumeMounts:
            - { name: tls, mountPath: /run/tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: {{ .Values.tls.secret }}, defaultMode: 0440 }
          {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "name" . }}-mcp
  labels: {{ include "chart-labels" . | nindent 4 }}
    app.kubernetes.io/component: mcp
spec:
  selector: {{ include "labels" . | nindent 4 }}
    app.kubernetes.io/component: mcp
  ports:
    - { name: http, port: 8080, targetPort: http }
{{- end }}
